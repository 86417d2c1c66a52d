"""RFC 4703 conflict resolution against real BIND and Knot."""

import re
import subprocess
from base64 import b64encode
from collections.abc import Iterator
from contextlib import closing
from dataclasses import replace
from ipaddress import ip_address
from pathlib import Path

import pytest

from ddhcp.daemon.names.ddns.client import DnsClient
from ddhcp.daemon.names.ddns.journal import Journal
from ddhcp.daemon.names.ddns.reconciler import Reconciler
from ddhcp.daemon.names.ddns.records import Conflict, NoZone, Registration, Unreachable, UpdateError
from ddhcp.daemon.names.ddns.tsig_key import parse_key
from ddhcp.daemon.names.ddns.updates import DnsUpdates
from ddhcp.daemon.names.leases import DUID_PREFIX
from ddhcp.daemon.names.table import Name
from ddhcp.dhcp import FqdnPolicy
from support.name_servers import ZONES, NameServer

pytestmark = [pytest.mark.netns, pytest.mark.slow]

GUIDE = Path(__file__).parents[2] / "docs/how-to/names.md"


@pytest.fixture(scope="module", params=["bind", "knot"])
def server(isolated: None, request: pytest.FixtureRequest) -> Iterator[NameServer]:
    with closing(NameServer(request.param, "127.0.0.1")) as server:
        server.start()
        yield server


def connect(server: NameServer, *ports: int) -> closing[DnsUpdates]:
    key = parse_key(server.key_file.read_text())
    return closing(DnsUpdates([DnsClient(server.address, port, key) for port in ports], 300))


@pytest.fixture
def updates(server: NameServer) -> Iterator[DnsUpdates]:
    with connect(server, 53) as updates:
        yield updates


def client(label: str, number: int) -> Registration:
    return Registration(f"{label}.home.example", 0x0A000000 + number, bytes((2, 0, 0, 0, 0, number)))


@pytest.mark.parametrize("label", ["pc", "pc.iot"])
def test_records_are_added_once_and_removed_whole(server: NameServer, updates: DnsUpdates, label: str) -> None:
    pc = client(label, 1)
    updates.add(pc)
    assert server.dig(pc.fqdn, "-x", "10.0.0.1") == ["10.0.0.1", f"{pc.fqdn}."]
    assert server.dig(pc.fqdn, "DHCID")
    serials = [server.dig(zone, "SOA") for zone in ZONES]
    updates.add(pc)
    assert [server.dig(zone, "SOA") for zone in ZONES] == serials
    updates.remove(pc)
    assert server.dig(pc.fqdn, "ANY", pc.ip.reverse_pointer, "ANY") == []


@pytest.mark.parametrize("label", ["www", "alias", "first"])
def test_a_taken_name_is_neither_replaced_nor_removed(server: NameServer, updates: DnsUpdates, label: str) -> None:
    updates.add(client("first", 2))
    second = client(label, 3)
    before = server.dig(second.fqdn)
    with pytest.raises(Conflict, match=second.fqdn):
        updates.add(second)
    assert server.dig("-x", "10.0.0.3") == []
    updates.remove(second)
    assert server.dig(second.fqdn) == before != []


def test_the_guides_remedy_frees_a_name_that_was_left_behind(server: NameServer, updates: DnsUpdates) -> None:
    departed = client("left", 41)
    updates.add(departed)
    updates.add(departed._replace(address=int(ip_address("2001:db8::41"))), sibling=departed)
    waiting = client("left", 42)
    with pytest.raises(Conflict):
        updates.add(waiting)
    (typed,) = re.findall(r"^server 127.*?^send\n", GUIDE.read_text(), re.MULTILINE | re.DOTALL)
    first_line = server.key_file.read_text().splitlines()[0]
    key = ["-y", first_line.removeprefix("# ")] if first_line.startswith("#") else ["-k", str(server.key_file)]
    subprocess.run(["nsupdate", *key], input=typed.replace("NAME", "left"), text=True, check=True)
    updates.add(waiting)
    assert server.dig(waiting.fqdn) == ["10.0.0.42"]
    updates.add(client("heir", 43)._replace(address=departed.address))
    assert server.dig("-x", "10.0.0.41") == ["heir.home.example."]


def test_static_records_of_the_clients_own_address_stay(server: NameServer, updates: DnsUpdates) -> None:
    www, other = (client(label, 4)._replace(address=0x0A090909) for label in ("www", "other"))
    updates.add(www)
    updates.remove(www)
    with pytest.raises(Conflict, match="in-addr"):
        updates.add(other)
    updates.remove(other)
    assert server.dig(www.fqdn, "-x", "10.9.9.9") == ["10.9.9.9", "www.home.example."]


def test_the_ptr_record_of_a_dynamic_address_is_taken_over(server: NameServer, updates: DnsUpdates) -> None:
    pc = client("newcomer", 14)._replace(address=0x0A090908)
    assert server.dig("-x", "10.9.9.8") == ["gone.home.example."]
    updates.add(pc, is_dynamic=True)
    assert server.dig("-x", "10.9.9.8") == ["newcomer.home.example."]
    updates.remove(pc)
    assert server.dig("-x", "10.9.9.8") == []


def test_a_removal_passes_a_server_with_an_empty_copy_of_the_zone(server: NameServer) -> None:
    pc, key = client("leaver", 15), parse_key(server.key_file.read_text())
    address = "127.0.0.2"
    subprocess.run(["ip", "address", "replace", address, "dev", "lo"], check=True)  # BIND uses only assigned addresses
    with closing(NameServer("bind", address, is_writable=False)) as other:
        other.key_file.write_text(
            f'key {key.name} {{ algorithm {key.algorithm}; secret "{b64encode(key.secret).decode()}"; }};'
        )
        other.start()
        with closing(DnsUpdates([DnsClient(each.address, 53, key) for each in (other, server)], 300)) as updates:
            updates.add(pc)
            assert server.dig(pc.fqdn, "-x", "10.0.0.15") == ["10.0.0.15", f"{pc.fqdn}."]
            updates.remove(pc)
            assert server.dig(pc.fqdn, "-x", "10.0.0.15") == []
            serials = [server.dig(zone, "SOA") for zone in ZONES]
            updates.remove(pc)
            assert [server.dig(zone, "SOA") for zone in ZONES] == serials


def test_a_late_removal_spares_the_new_address_and_the_next_client(server: NameServer, updates: DnsUpdates) -> None:
    old = client("mover", 5)
    updates.add(old)
    updates.add(old._replace(address=0x0A000006))
    updates.add(client("next", 7)._replace(address=old.address))
    updates.remove(old)
    assert server.dig(old.fqdn, "-x", "10.0.0.5") == ["10.0.0.6", "next.home.example."]
    assert server.dig(old.fqdn, "DHCID")


def test_a_dhcid_made_from_the_client_identifier_is_recognised(server: NameServer, updates: DnsUpdates) -> None:
    pc = client("migrated", 8)
    updates.add(pc._replace(client_id=b"\1" + pc.mac, address=0x0A000009))
    updates.add(pc)
    assert server.dig(pc.fqdn) == ["10.0.0.8"]


def test_a_wildcard_is_no_conflict(server: NameServer, updates: DnsUpdates) -> None:
    updates.add(client("pc.wild", 10))
    assert server.dig("pc.wild.home.example") == ["10.0.0.10"]


def test_only_the_ptr_record_is_written_for_a_client_that_updates_itself(
    server: NameServer, updates: DnsUpdates
) -> None:
    updates.add(client("windows", 11)._replace(forward=False))
    assert server.dig("windows.home.example", "-x", "10.0.0.11") == ["windows.home.example."]


def test_the_next_server_is_tried(server: NameServer) -> None:
    with connect(server, 54) as updates, pytest.raises(Unreachable, match="port 54"):
        updates.add(client("spare", 12))
    with connect(server, 54, 53) as updates:
        updates.add(client("spare", 12))
    assert server.dig("spare.home.example") == ["10.0.0.12"]


def test_a_name_has_a_local_and_a_global_address_and_needs_no_ip6_arpa_zone(
    server: NameServer, updates: DnsUpdates
) -> None:
    old, local, new = (
        client("roamer", 9)._replace(address=int(ip_address(each))) for each in ("2001:db8::9", "fd00::9", "3fff::9")
    )
    updates.add(old)
    updates.add(local, sibling=old)
    updates.add(new, sibling=local)
    assert sorted(server.dig(new.fqdn, "AAAA")) == ["3fff::9", "fd00::9"]
    updates.remove(local, sibling=new)
    assert server.dig(new.fqdn, "AAAA") == ["3fff::9"]


def test_update_errors_name_the_setting_to_fix(server: NameServer, updates: DnsUpdates) -> None:
    pc = client("unlucky", 13)
    with pytest.raises(UpdateError, match="key-file") as error:
        updates.add(pc._replace(fqdn="pc.fixed.example"))
    assert "fixed.example" in str(error.value)
    with pytest.raises(NoZone, match="reverse = false"):
        updates.add(pc._replace(address=0xC0A80101))
    key = parse_key(server.key_file.read_text())
    for wrong in (replace(key, secret=b"wrong"), replace(key, name="wrong"), None):
        with closing(DnsClient(server.address, 53, wrong)) as session, pytest.raises(UpdateError, match="key-file"):
            DnsUpdates([session], 300).add(pc)


@pytest.mark.parametrize("first", [4, 6])
@pytest.mark.parametrize("leaving", [(4,), (6,), (4, 6)])
def test_a_and_aaaa_share_a_name_whatever_identifies_the_host(
    server: NameServer, updates: DnsUpdates, first: int, leaving: tuple[int, ...]
) -> None:
    ips = {4: ip_address("10.0.0.46"), 6: ip_address("2001:db8:1::46")}
    names = {
        4: Name("dual", "home.example", bytes((2, 0, 0, 0, 0, 46))),
        6: Name("dual", "home.example", b"\1" * 6, DUID_PREFIX + b"\0\4" + bytes(16)),
    }
    reconciler = Reconciler(updates, Journal(None), FqdnPolicy(True, True), lambda *_: None, lambda _: True)

    def publish(changes: dict[int, Name | None]) -> set[str]:
        reconciler.publish({int(ips[version]): name for version, name in changes.items()}, is_complete=True)
        reconciler.step(0)
        assert (reconciler.status.backlog, reconciler.status.conflicts) == (0, 0)
        return set(server.dig("dual.home.example", "A", "dual.home.example", "AAAA"))

    publish({first: names[first]})
    assert publish(dict(names)) == set(map(str, ips.values()))
    assert server.dig("-x", str(ips[6])) == ["dual.home.example."]
    assert publish(dict.fromkeys(leaving)) == {str(ips[version]) for version in ips.keys() - leaving}
    publish(dict.fromkeys(ips))
    assert server.dig("dual.home.example", "ANY", ips[6].reverse_pointer, "ANY") == []
