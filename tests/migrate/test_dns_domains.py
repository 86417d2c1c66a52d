"""The import keeps out of DNS whom the old server did, and lists first what else could be published."""

import json
from ipaddress import IPv4Address
from pathlib import Path

import pytest
from imported import Imported

from ddhcp.migrate.lease_import import import_leases
from ddhcp.migrate.main import _config
from ddhcp.migrate.model import Lease
from ddhcp.migrate.report import Severity
from ddhcp.settings import parse
from ddhcp.store.database import SqliteStore

LAN = "eth0 10.1.0.1/24"
D2 = {"forward-ddns": {"ddns-domains": [{"name": "lan.", "dns-servers": [{"ip-address": "10.1.0.53"}]}]}}
ON = {"dhcp-ddns": {"enable-updates": True}, "ddns-qualifying-suffix": "lan."}
OFF = {"ddns-send-updates": False}
POOL = {"pool": "10.1.0.64/26"}
HOST = {"hw-address": "02:00:5e:00:00:01", "ip-address": "10.1.0.9", "hostname": "printer"}
DHCPD = """ddns-update-style standard; zone lan. { primary 10.1.0.53; } option domain-name "lan";
class "guests" { match if option vendor-class-identifier = "guest"; ddns-updates off; }
subnet 10.1.0.0 netmask 255.255.255.0 { range 10.1.0.10 10.1.0.99; ddns-domainname "staff.lan"; }
host a { hardware ethernet 02:00:5e:00:00:01; fixed-address 10.1.0.2; ddns-updates off; }
host b { hardware ethernet 02:00:5e:00:00:02; fixed-address 10.1.0.3; }
"""


def kea(directory: Path, subnet: dict, dhcp4: dict = ON, **more: object) -> Imported:
    document = {"Dhcp4": dhcp4 | {"subnet4": [{"subnet": "10.1.0.0/24", "pools": [POOL]} | subnet]}, "DhcpDdns": D2}
    return Imported(directory, {"kea.conf": json.dumps(document | more)}, LAN)


def warned(result: Imported) -> list[str]:
    return [note.statement for note in result.model.notes if note.severity is Severity.NAMES and note.statement]


@pytest.mark.parametrize(
    ("subnet", "domain", "statements"),
    [
        (OFF | {"reservations": [HOST]}, "none", []),
        ({"pools": [POOL | OFF]}, "none", []),
        ({"ddns-qualifying-suffix": "Staff.lan"}, "staff.lan", []),
        ({"ddns-qualifying-suffix": "wlan"}, "wlan", ["wlan"]),
        ({"reservations": [HOST]}, "lan", ["printer.lan"]),
        ({"ddns-override-no-update": False, "ddns-ttl-percent": 0.5}, "lan", ["ddns-override-no-update"]),
        ({"pools": [POOL, {"pool": "10.1.0.128/26"} | OFF]}, "lan", ["10.1.0.128-10.1.0.191"]),
    ],
)
def test_the_scopes_of_kea(tmp_path: Path, subnet: dict, domain: str, statements: list[str]) -> None:
    result = kea(tmp_path, subnet)
    assert (result.document["dhcp"]["dns-domain"], warned(result)) == (domain, statements)
    assert Severity.NAMES.value in result.text.splitlines()[2]


@pytest.mark.parametrize(("dhcp4", "dhcp6", "domains"), [(ON, {}, ("lan", "none")), ({}, ON, ("none", "lan"))])
def test_an_ip_version_without_updates_gets_no_names(tmp_path: Path, dhcp4: dict, dhcp6: dict, domains: tuple) -> None:
    subnet6 = {"subnet": "2001:db8:1::/64", "pools": [{"pool": "2001:db8:1::100-2001:db8:1::1ff"}]}
    document = kea(tmp_path, {}, dhcp4, Dhcp6=dhcp6 | {"subnet6": [subnet6]}).document
    assert (document["dhcp"]["dns-domain"], document["subnet"][1]["dns-domain"]) == domains


def test_the_scopes_of_dhcpd(tmp_path: Path) -> None:
    result = Imported(tmp_path, {"dhcpd.conf": DHCPD}, LAN)
    document = result.document
    assert (document["dhcp"]["dns-domain"], document["options"]["domain-name"]) == ("staff.lan", "lan")
    assert [each.get("dns-domain") for each in (*document["class"], *document["reservation"])] == ["none", "none", None]
    assert warned(result) == ["10.1.0.3"]


def test_an_imported_lease_has_no_name_while_its_classes_are_unknown(tmp_path: Path) -> None:
    config = Imported(tmp_path, {"dhcpd.conf": DHCPD}, LAN).config
    import_leases([Lease(IPv4Address("10.1.0.10"), 1, b"\2\0\0\0\0\1", b"", None, b"www")], [], config, tmp_path / "db")
    store = SqliteStore(tmp_path / "db", config.pool)
    assert [lease.fqdn_flags >> 4 for lease in store.load().leases] == [config.policy.domain_tags[""]]
    store.close()


@pytest.mark.parametrize("field", ["10.1.0.010", "10.1.0.300", "10.1.0", "10.1.0.9/24"])
def test_a_malformed_address_of_dnsmasq_is_no_name(tmp_path: Path, field: str) -> None:
    text = f"dhcp-range=10.1.0.10,10.1.0.99\ndhcp-host=02:00:5e:00:00:01,{field},printer\nno-hosts\n"
    result = Imported(tmp_path, {"dnsmasq.conf": text}, LAN)
    assert result.document["reservation"] == [{"mac": "02:00:5e:00:00:01", "hostname": "printer"}]
    assert field in [note.statement for note in result.model.notes]


def test_the_imported_minimum_follows_a_shorter_lease_time(tmp_path: Path) -> None:
    text = kea(tmp_path, {}).text.replace('\nlease-time = "2h"', '\nlease-time = "10m"')
    assert _config(parse(text.encode(), "ddhcp.toml")).lease_time_s == 600


@pytest.mark.parametrize(("style", "is_told"), [("interim", True), ("standard", False)])
def test_the_report_says_how_to_free_the_names_of_the_interim_style(tmp_path: Path, style: str, is_told: bool) -> None:
    text = DHCPD.replace("standard", style) + "zone 1.10.in-addr.arpa. { primary 10.1.0.53; }"
    model = Imported(tmp_path, {"dhcpd.conf": text}, LAN).model
    commands = [line for lines in model.next_steps.values() for line in lines if "nsupdate" in line]
    assert [line.partition(" |")[0] for line in commands] == ["dig -k KEYFILE -p 53 @10.1.0.53 -q lan. AXFR"] * is_told
    assert any("TXT record" in note.cause for note in model.notes) == is_told
