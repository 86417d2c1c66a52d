"""An IPv4 and an IPv6 configuration become one file, in which neither changes what the other's clients get."""

import json
from pathlib import Path

import pytest
from imported6 import LAN, LAN6, Imported6, strings

DUID, MAC = "00:03:00:01:02:00:5e:00:00:01", "02:00:5e:00:00:01"
SUBNET4 = "subnet 10.1.0.0 netmask 255.255.255.0 { range 10.1.0.50 10.1.0.99; }\n"
SUBNET6 = "subnet6 2001:db8:1::/64 { range6 2001:db8:1::100 2001:db8:1::1ff; }\n"


def isc(directory: Path, four: str, six: str, **more: str) -> Imported6:
    files = {"dhcpd.conf": SUBNET4 + four, "dhcpd6.conf": SUBNET6 + six} | {f"in/{x}": text for x, text in more.items()}
    return Imported6(directory, files, LAN, LAN6)


@pytest.mark.parametrize(
    ("four", "six", "count"),
    [
        ({"hw-address": MAC}, {"hw-address": MAC}, 1),
        ({"client-id": f"ff:00:00:00:01:{DUID}"}, {"duid": DUID}, 1),
        ({"duid": DUID, "hostname": "a"}, {"duid": DUID, "hostname": "a"}, 1),
        ({"hw-address": MAC, "hostname": "a"}, {"duid": DUID, "hostname": "a"}, 2),
        ({"hw-address": MAC, "hostname": "a"}, {"hw-address": MAC, "hostname": "b"}, 2),
    ],
)
def test_identifiers_show_whether_it_is_one_host(tmp_path: Path, four: dict, six: dict, count: int) -> None:
    subnet4 = {"subnet": "10.1.0.0/24", "reservations": [four | {"ip-address": "10.1.0.5"}]}
    subnet6 = {"subnet": "2001:db8:1::/64", "reservations": [six | {"ip-addresses": ["2001:db8:1::5"]}]}
    files = {
        "4.conf": json.dumps({"Dhcp4": {"subnet4": [subnet4]}}),
        "6.conf": json.dumps({"Dhcp6": {"subnet6": [subnet6]}}),
    }
    result = Imported6(tmp_path, files, LAN, LAN6)
    assert len(result.document["reservation"]) == count
    assert result.gets(mac=MAC, duid=DUID)["held"] == ["2001:db8:1::5"]
    client_id = bytes.fromhex(f"ff00000001{DUID.replace(':', '')}")
    assert result.offered_options({61: client_id}, mac=MAC)["address"] == "10.1.0.5"


def test_both_files_include_one_file_of_hosts(tmp_path: Path) -> None:
    hosts = f"""host a {{ hardware ethernet {MAC}; fixed-address 10.1.0.5; fixed-address6 2001:db8:1::5; }}
        host b {{ host-identifier option dhcp6.client-id 0:3:0:9; fixed-address6 2001:db8:1::6; }}"""
    result = isc(tmp_path, 'include "in/hosts";', 'include "in/hosts";', hosts=hosts)
    assert [each["address"] for each in result.document["reservation"]] == [
        ["10.1.0.5", "2001:db8:1::5"],
        "2001:db8:1::6",
    ]
    assert result.notes == result.noted("DUID changes")


def test_settings_stay_in_their_family(tmp_path: Path) -> None:
    four = f"""default-lease-time 700; option dhcp-renewal-time 100; option domain-search "four.example";
        class "a" {{ match if option vendor-class-identifier = "a"; default-lease-time 400; }}
        host a {{ hardware ethernet {MAC}; fixed-address 10.1.0.5; default-lease-time 500; }}
        host b {{ hardware ethernet 02:00:5e:00:00:02; deny booting; }}"""
    six = f"""default-lease-time 8000;
        class "a" {{ match if substring(option dhcp6.vendor-class, 6, 1) = "b"; default-lease-time 4000; }}
        host a {{ hardware ethernet {MAC}; fixed-address6 2001:db8:1::5; }}
        host c {{ hardware ethernet 02:00:5e:00:00:03; default-lease-time 1600; }}"""
    result = isc(tmp_path, four, six)
    clients = [(b"", ""), (b"a", ""), (b"b", ""), (b"", MAC), (b"", "02:00:5e:00:00:02"), (b"", "02:00:5e:00:00:03")]
    offers = [result.offered_options({60: vendor} if vendor else {}, mac=mac) for vendor, mac in clients]
    replies = [result.gets({16: bytes(4) + strings(vendor)}, mac=mac) for vendor, mac in clients]
    assert [each.get("lease-time") for each in offers] == ["700", "400", "700", "500", None, "700"]
    assert [each["times"][3] for each in replies] == [8000, 8000, 4000, 8000, 8000, 1600]
    assert replies[0]["times"] == (2500, 4000, 5000, 8000)
    assert not any("domain-search" in each for each in replies)


def test_a_host_for_everywhere_yields_to_the_one_with_an_address(tmp_path: Path) -> None:
    host = f"host a {{ hardware ethernet {MAC}; default-lease-time 800; "
    result = isc(tmp_path, "", f"{host} }} {host} fixed-address6 2001:db8:1::5; }}")
    assert result.gets(mac=MAC)["held"] == ["2001:db8:1::5"]
    assert result.offered_options(mac=MAC)["lease-time"] == "43200"


def test_dhcpv6_statements_without_their_configuration_are_reported(tmp_path: Path) -> None:
    text = f"{SUBNET4}host a {{ hardware ethernet {MAC}; fixed-address 10.1.0.5; fixed-address6 2001:db8:1::5; }}"
    (note,) = Imported6(tmp_path, {"dhcpd.conf": text}, LAN, LAN6).notes
    assert "pass dhcpd6.conf too" in note


@pytest.mark.parametrize(("network", "subnets"), [("0.0.0.0/0", ["10.1.0.0/24"]), ("::/0", ["2001:db8:1::/64"])])
def test_one_family_can_be_chosen(tmp_path: Path, network: str, subnets: list[str]) -> None:
    result = Imported6(tmp_path, {"dhcpd.conf": SUBNET4 + SUBNET6}, LAN, LAN6, network=network)
    assert [each["network"] for each in result.document["subnet"]] == subnets
    assert bool(result.offered_options()) != bool(result.gets())
