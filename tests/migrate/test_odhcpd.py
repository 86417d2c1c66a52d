"""OpenWrt's DHCPv6 service moves to ddhcp."""

from ipaddress import IPv6Address
from pathlib import Path

import pytest
from imported6 import LAN, TOMORROW, Imported6

from ddhcp.dhcp6 import constants as c
from support.dhcp6 import NA, PD, ia

DUID, SERVER = "0003000102005e000001", "0004" + "ab" * 16
NETWORK = f"""config globals globals
option ula_prefix fd00:1::/48
option dhcp_default_duid {SERVER}
config interface lan
option device eth0
option proto static
option ipaddr 10.1.0.1/24
option ip6assign 60
option ip6hint 10
"""
DHCP = f"""config dnsmasq
option domain home.example
option rapidcommit 1
config dhcp lan
option dhcpv6 server
option ra server
list ntp fd00:1::123
config host
option name nas
option mac 02:00:5e:00:00:01
option ip 10.1.0.23
option duid 0003000102005e0000aa
config host
option name printer
option duid {DUID}%1
option hostid 5a
option leasetime 10m
config boot6
option url tftp://a/any
config boot6
option url tftp://a/efi
option arch 7
"""
PROVIDER = "config interface wan6\noption proto dhcpv6\n"


def commands(result: Imported6) -> list[str]:
    return [line for lines in result.model.next_steps.values() for line in lines if "disabled" in line]


def test_clients_get_what_odhcpd_gave(tmp_path: Path) -> None:
    result = Imported6(tmp_path, {"dhcp": DHCP, "network": NETWORK, "hosts": ""}, LAN)
    result._own = ((int(IPv6Address("fd00:1:0:10::1")), 64),)
    assert result.notes == result.noted("router advertisements")
    got = result.gets({61: b"\0\7"}, kinds=(NA, PD))
    address, prefix = got.pop("held")
    assert IPv6Address("fd00:1:0:10::100") <= IPv6Address(address) <= IPv6Address("fd00:1:0:10::fff")
    assert prefix in [f"fd00:1:0:{each}::/62" for each in ("14", "18", "1c")]
    assert got.pop("times") == (1350, 2160, 2700, 5400)
    assert {key: str(value).strip('"') for key, value in got.items()} == {
        "dns-servers": "fd00:1:0:10::1", "domain-search": "home.example", "boot-url": "tftp://a/efi",
        "ntp-servers": "fd00:1::123", "sntp-servers": "fd00:1::123",
    }  # fmt: skip
    assert result.gets(mac="02:00:5e:00:00:01")["held"] == ["fd00:1:0:10::23"]
    printer = result.gets(duid=DUID)
    assert (printer["held"], printer["times"][3]) == (["fd00:1:0:10::5a"], 600)
    assert result.document["dhcp"]["route-prefixes"]
    assert commands(result) == ["uci set dhcp.lan.dhcpv4=disabled", "uci set dhcp.lan.dhcpv6=disabled"]


def test_a_client_renews_its_lease_with_the_duid_of_odhcpd(tmp_path: Path) -> None:
    leases = f"# eth0 0003000102005e000009 1 tv {TOMORROW} abc 128 fd00:1:0:10::abc/128\n"
    result = Imported6(tmp_path, {"dhcp": DHCP, "network": NETWORK, "odhcpd": leases}, LAN, "eth0 fd00:1:0:10::1/60")
    assert result.counts.running == 1
    client = result.client(duid="0003000102005e000009")
    client.server_id, client.ias = bytes.fromhex(SERVER), [ia(NA, "fd00:1:0:10::abc")]
    assert client.renew() == ["fd00:1:0:10::abc"]
    assert client.reply.options[c.OPT_SERVER_ID].hex() == SERVER


@pytest.mark.parametrize(
    ("network", "networks"),
    [
        (NETWORK + PROVIDER, ["::/64"]),
        (NETWORK.replace("ip6assign 60", "ip6assign 80") + PROVIDER, []),
        (NETWORK.replace("ip6assign 60", "ip6assign 64") + PROVIDER, ["::/64"]),
        (NETWORK + "list ip6class local\n" + PROVIDER, ["fd00:1:0:10::/64"]),
        (NETWORK.replace("ip6assign 60", "ip6addr 2001:db8::1/64") + PROVIDER, ["2001:db8::/64"]),
        (NETWORK + "config interface wan\nlist ip6prefix 2001:db8::/56", ["2001:db8:0:10::/64", "fd00:1:0:10::/64"]),
        (NETWORK.replace("option ip6hint 10", "config interface guest\noption ip6assign 64"), []),
    ],
)
def test_which_prefixes_move(tmp_path: Path, network: str, networks: list[str]) -> None:
    result = Imported6(tmp_path, {"dhcp": DHCP, "network": network}, LAN)
    assert [each["network"] for each in result.document["subnet"][1:]] == networks
    assert bool(result.noted("odhcpd keeps serving DHCPv6")) == (not networks) == (len(commands(result)) == 1)


@pytest.mark.parametrize("delegates", [0, 1])
def test_of_a_providers_60_the_first_64_is_served_and_the_loss_is_named(tmp_path: Path, delegates: int) -> None:
    dhcp = DHCP.replace("option ra server", f"option dhcpv6_pd {delegates}")
    result = Imported6(tmp_path, {"dhcp": dhcp, "network": NETWORK + PROVIDER}, LAN)
    result._own = ((int(IPv6Address("2001:db8:0:10::1")), 60),)
    got = result.gets(mac="02:00:5e:00:00:01")
    assert (got["held"], got["dns-servers"]) == (["2001:db8:0:10::23"], "2001:db8:0:10::1")
    assert len(result.noted('prefix-pools = [{ prefix = "::/60", length = 62 }]')) == delegates


GUEST = (
    "config interface guest\noption device eth1\noption ipaddr 10.2.0.1/24\noption ip6assign 64\noption ip6hint 20\n"
)


def two_networks(directory: Path, more: str, *, provider: str = "", guests: str = "server") -> Imported6:
    """Import the hosts nas and plug, which have the last number 20 in two networks, and the option ``more``."""
    dhcp = f"config dhcp lan\noption dhcpv6 server\nconfig dhcp guest\noption dhcpv6 {guests}\n"
    for n, name in enumerate(("nas", "plug"), 1):
        dhcp += f"config host\noption name {name}\noption mac 02:00:5e:00:00:0{n}\noption ip 10.{n}.0.20\n"
        dhcp += f"{more.format(n)}\n"
    return Imported6(directory, {"dhcp": dhcp, "network": NETWORK + GUEST + provider}, LAN)


def reserved(result: Imported6) -> list[tuple[str, str, object]]:
    return [(each["hostname"], each["mac"][-1], each["address"]) for each in result.document["reservation"]]


@pytest.mark.parametrize(("guests", "noted"), [("server", ["nas", "plug"]), ("disabled", ["nas"])])
def test_a_host_without_duid_or_hostid_gets_no_ipv6_reservation(tmp_path: Path, guests: str, noted: list[str]) -> None:
    result = two_networks(tmp_path, "", provider=PROVIDER, guests=guests)
    assert reserved(result) == [("nas", "1", "10.1.0.20"), ("plug", "2", "10.2.0.20")]
    assert [note.partition(" ::20: ")[0] for note in result.noted("no duid or hostid")] == noted
    result._own = ((int(IPv6Address("2001:db8::1")), 64),)
    (address,) = result.gets(mac="02:00:5e:00:00:01")["held"]
    assert IPv6Address(address) >= IPv6Address("2001:db8::100")


@pytest.mark.parametrize("option", ["option hostid 20", "option duid 0003000102005e00000{}"])
def test_an_ipv6_address_is_reserved_only_on_the_link_of_the_ipv4_address(tmp_path: Path, option: str) -> None:
    result = two_networks(tmp_path, option)
    assert reserved(result) == [
        ("nas", "1", ["10.1.0.20", "fd00:1:0:10::20"]),
        ("plug", "2", ["10.2.0.20", "fd00:1:0:20::20"]),
    ]
    assert not result.noted("::20")


def test_hosts_of_two_links_do_not_share_the_suffix_of_a_providers_prefix(tmp_path: Path) -> None:
    result = two_networks(tmp_path, "option hostid 20", provider=PROVIDER)
    assert reserved(result) == [("nas", "1", ["10.1.0.20", "::20"]), ("plug", "2", "10.2.0.20")]
    assert result.noted("plug ::20: not reserved")


@pytest.mark.parametrize("ipv4", ["", "option ip 10.1.0.24"])
def test_a_second_duid_shares_the_address_of_a_host(tmp_path: Path, ipv4: str) -> None:
    second = f"config host\noption duid 0003000102005e0000bb\noption hostid 23\n{ipv4}"
    result = Imported6(tmp_path, {"dhcp": DHCP + second, "network": NETWORK}, LAN, "eth0 fd00:1:0:10::1/60")
    assert result.gets(duid="0003000102005e0000bb")["held"] == ["fd00:1:0:10::23"]


def test_a_host_of_unknown_link_shares_the_suffix_and_one_without_identifier_is_left_to_dhcpv4(tmp_path: Path) -> None:
    dhcp = "config dhcp lan\noption dhcpv6 server\nconfig dhcp guest\noption dhcpv6 server\n"
    dhcp += f"config host\noption duid {DUID}\noption ip 10.2.0.20\nconfig host\noption name tv\noption ip 10.1.0.9\n"
    dhcp += "config host\noption duid 0003000102005e0000bb\noption hostid 20\n"
    result = Imported6(tmp_path, {"dhcp": dhcp, "network": NETWORK + GUEST + PROVIDER}, LAN)
    assert [len(each["duid"]) for each in result.document["reservation"] if each["address"] == "::20"] == [2]
    assert not result.noted("not reserved")
