"""Host names of DHCPv6 clients: beside those of DHCPv4, between nodes, in files and in DNS answers."""

import socket
import sqlite3
from contextlib import closing
from ipaddress import ip_address, ip_network
from pathlib import Path

import dns.message
import dns.rcode
import pytest

from ddhcp.core import events as e
from ddhcp.core.policy import Network, Policy, Profile, Reservation, Subnet, Subnet6
from ddhcp.daemon.host_names import HostNames
from ddhcp.daemon.names import messages
from ddhcp.daemon.names.answers.authority import authority
from ddhcp.daemon.names.answers.server import DnsServer
from ddhcp.daemon.names.answers.zones import Zones
from ddhcp.daemon.names.collector import NameCollector
from ddhcp.daemon.names.ddns.journal import Journal
from ddhcp.daemon.names.ddns.records import Registration
from ddhcp.daemon.names.directory import Directory
from ddhcp.daemon.names.exchange import NameExchange
from ddhcp.daemon.names.first_use import FirstUseTimes
from ddhcp.daemon.names.hosts_file import format_entry
from ddhcp.daemon.names.leases import DUID_PREFIX, LocalLeases, NamedLease
from ddhcp.daemon.names.messages import Presence, ServerName
from ddhcp.daemon.names.poller import PeerPoller
from ddhcp.daemon.names.table import Name, NameTable
from ddhcp.dhcp6 import Relay
from ddhcp.dhcp6 import constants as c
from ddhcp.swarm import MAX_MEMO_BYTES
from support.dhcp6 import SUBNET, Client6, FollowingLan, Lan6, address, prefix
from support.dns_queries import ask, memo, values

MAC, OTHER_MAC, UNKNOWN = b"\2\0\0\0\0\1", b"\2\0\0\0\0\2", b"\1\0\0\0\0\3"
FOUR, NEW_FOUR, SIX, NEW_SIX = 0x0A000009, 0x0A00000A, address("2001:db8:1::9"), address("2001:db8:1::a")


class Names:
    """The name collection of one server of a virtual LAN."""

    def __init__(self, lan: Lan6, number: int) -> None:
        self.lan, node = lan, lan.nodes[number]
        self.sent: list[e.SendMemo] = []
        leases = LocalLeases(node, HostNames(node).configured, lambda: lan.now)
        self.exchange = NameExchange(node, leases, self.sent.append, lambda: True)
        self.collector = NameCollector(
            node, self.exchange, lambda work: work(), default_domain="lan", first_use_path=None
        )

    def published(self) -> dict[str, str]:
        self.lan.run_for(5)
        self.collector.update(self.lan.now)
        return {str(ip_address(number)): name.fqdn for number, name in self.collector.table.names.items()}

    def answer(self, request: messages.Message) -> messages.NamesReply:
        self.exchange.receive(memo(messages.encode(request, 0)), self.lan.now)
        assert len(self.sent[-1].data) <= MAX_MEMO_BYTES
        reply = messages.decode(self.sent[-1].data, 0)
        assert isinstance(reply, messages.NamesReply)
        return reply


def called(lan: Lan6, name: str, **settings: object) -> Client6:
    return lan.client(options={c.OPT_CLIENT_FQDN: bytes((1, len(name))) + name.encode()}, **settings)


def test_the_partner_publishes_the_address_but_not_the_prefix_until_the_release() -> None:
    lan = Lan6()
    client, partner = called(lan, "laptop", at=0), Names(lan, 1)
    held, _ = client.boot()
    assert partner.published() == {held: "laptop.lan"}
    lan.kill(0)
    client.at = None
    client.rebind()
    assert partner.published() == {held: "laptop.lan"}
    client.send(c.RELEASE)
    assert partner.published() == {}


def test_reservations_give_names_and_subnets_give_domains() -> None:
    hosts = (Reservation((MAC,), hostname=b"desk"), Reservation(duids=(b"off",), address6=SIX, hostname=b"printer"))
    subnet = Subnet6(SUBNET.network, profile=Profile({15: b"hall.lan"}))
    lan = Lan6(1, policy=Policy(subnets6=(subnet,), reservations=hosts))
    (held,) = called(lan, "other").boot()
    assert Names(lan, 0).published() == {held: "desk.hall.lan", "2001:db8:1::9": "printer.hall.lan"}


def test_a_host_has_the_name_and_domain_of_its_reservation_for_that_subnet_in_both_families() -> None:
    here, there, there6 = Network(0x0A000000, 24), Network(0x0A000100, 24), prefix("2001:db8:2::/64")
    hall = Profile({15: b"hall.lan"})
    hosts = (
        Reservation((MAC, OTHER_MAC), hostname=b"away", subnets=(there,), subnets6=(there6,)),
        Reservation(
            (MAC,), hostname=b"desk", subnets=(here,), subnets6=(SUBNET.network,), profile=Profile({15: b"own"})
        ),
    )
    subnets6 = (Subnet6(there6), Subnet6(SUBNET.network, profile=hall))
    policy = Policy(subnets=(Subnet(there), Subnet(here, profile=hall)), subnets6=subnets6, reservations=hosts)
    lan = Lan6(1, policy=policy)
    (desk,), (other,) = called(lan, "new").boot(), called(lan, "other").boot()
    assert all(map(lan.boot, (1, 2)))
    assert Names(lan, 0).published() == {
        str(ip_address(lan.held[1])): "desk.own",
        desk: "desk.own",
        other: "other.hall.lan",
    }


def test_names_follow_the_prefix_and_have_a_local_and_a_global_address() -> None:
    lan, forever = (
        FollowingLan(2, reservations=(Reservation(duids=(b"off",), address6=9, hostname=b"nas"),)),
        (9e9, 9e9),
    )
    lan.set_prefixes({"2001:db8:1::": forever, "fd00:1::": forever})
    client, names = called(lan, "laptop", kinds=(c.OPT_IA_NA,)), Names(lan, 1)
    old, local = client.boot()
    lasting = {local: "laptop.lan", "fd00:1::9": "nas.lan"}
    assert names.published() == lasting | {old: "laptop.lan", "2001:db8:1::9": "nas.lan"}
    lan.set_prefixes({"2001:db8:1::": (0, 7200), "2001:db8:2::": forever, "fd00:1::": forever})
    assert names.published() == lasting | {"2001:db8:2::9": "nas.lan"}
    new = client.renew()[0]
    assert names.published() == lasting | {new: "laptop.lan", "2001:db8:2::9": "nas.lan"}


@pytest.mark.parametrize("servers", [1, 2])
def test_names_do_not_return_to_a_former_prefix_after_a_restart(servers: int) -> None:
    lan = FollowingLan(servers)
    laptop, sleeper = (called(lan, name, kinds=(c.OPT_IA_NA,)) for name in ("laptop", "sleeper"))
    assert laptop.boot() + sleeper.boot()
    assert called(lan, "phone").register("2001:db8:1::aa", 86400)
    assert len(Names(lan, 0).published()) == 3
    registered = tuple(lan.nodes[0]._components.dhcp6.registrations.by_slot.values())
    lan.set_prefixes({"2001:db8:2::": (9e9, 9e9)})
    (new,) = laptop.renew()
    lan.run_for(15)
    assert laptop.renew() == [new]  # shows that the client has given up its former address
    lan.start(0)
    lan.feed(0, e.RestoreRegistrations(registered))
    names = Names(lan, 0)
    assert names.published() == {new: "laptop.lan"}
    lan.set_prefixes({"2001:db8:1::": (9e9, 9e9)})
    assert set(names.published().values()) == {"sleeper.lan", "phone.lan"}


def test_a_reserved_name_is_published_for_a_relayed_client_that_only_its_duid_identifies() -> None:
    lan = Lan6(1, policy=Policy(subnets6=(SUBNET,), reservations=(Reservation((OTHER_MAC,), hostname=b"desk"),)))
    relays = [Relay(0, address("2001:db8:1::fe"), address("fe80::77"))]
    held, _ = lan.client(duid=b"\0\3\0\1" + OTHER_MAC, relays=relays).boot()
    assert Names(lan, 0).published() == {held: "desk.lan"}


def test_a_registered_address_has_its_name_until_it_expires() -> None:
    lan = Lan6(1)
    names = Names(lan, 0)
    called(lan, "phone").register("2001:db8:1:0:a:b:c:d", 60)
    assert names.published() == {"2001:db8:1:0:a:b:c:d": "phone.lan"}
    lan.run_for(60)
    assert names.published() == {}


def test_a_peer_fetches_all_pages() -> None:
    lan = Lan6(1)
    expected = {called(lan, label, kinds=(c.OPT_IA_NA,)).boot()[0]: label for label in (f"{n:x<60}" for n in range(20))}
    names = Names(lan, 0)
    poller = PeerPoller(lambda peer, request: poller.receive(peer, names.answer(request), 0))
    listings = poller.poll([b"p"], [], 0).unwrapped()
    assert {str(ip_address(each.address)): each.label for each in listings[b"p"]} == expected


def table_with(*leases: tuple[int, bytes, bytes]) -> NameTable:
    table = NameTable(FirstUseTimes())
    for at, (number, mac, duid) in enumerate(leases, 100):
        table.put(NamedLease(number, "pc", mac, duid and DUID_PREFIX + duid, renewed_at=at), "lan", at)
    table.resolve()
    return table


@pytest.mark.parametrize("step", [1, -1])
@pytest.mark.parametrize(
    ("duid_in_ipv4", "mac_in_ipv6", "is_one_host"),
    [(b"", MAC, True), (b"duid", OTHER_MAC, True), (b"", UNKNOWN, True), (b"", OTHER_MAC, False)],
)
def test_only_one_host_has_both_records(step: int, duid_in_ipv4: bytes, mac_in_ipv6: bytes, is_one_host: bool) -> None:
    leases = [(FOUR, MAC, duid_in_ipv4), (SIX, mac_in_ipv6, b"duid")][::step]
    table = table_with(*leases)
    assert table.names.keys() == ({FOUR, SIX} if is_one_host else {leases[0][0]})
    assert bool(table.rankings()) != is_one_host
    assert messages.decode(messages.encode(table.rankings(), 0), 0) == table.rankings()


def test_both_records_pass_to_the_next_host_if_the_holder_is_gone() -> None:
    table = table_with((SIX, MAC, b"old"), (FOUR, MAC, b""), (NEW_SIX, OTHER_MAC, b"new"), (NEW_FOUR, OTHER_MAC, b""))
    assert table.names.keys() == {FOUR, SIX}
    assert [query.address for query, _ in table.presence_queries(200)] == [FOUR]
    table.note_presence(Presence(FOUR, MAC, 200, is_present=False))
    table.resolve()
    assert table.names.keys() == {NEW_FOUR, NEW_SIX}


@pytest.mark.parametrize(("mac", "named"), [(MAC, {FOUR, SIX}), (OTHER_MAC, {SIX})])
def test_a_name_reserved_for_a_duid_is_also_that_of_the_hosts_ipv4_lease(mac: bytes, named: set[int]) -> None:
    directory, table = Directory(), NameTable(FirstUseTimes())
    directory.set_reservations([Reservation(duids=(b"duid",), address6=SIX, hostname=b"pc")])
    directory.set_local({SIX: NamedLease(SIX, "pc", MAC, is_configured=True), FOUR: NamedLease(FOUR, "pc", mac)}, ())
    table.protect({"pc": frozenset()})
    for lease in filter(None, directory.take_changed().values()):
        table.put(lease, "lan", 0)
    assert table.resolve().keys() == named


def test_hosts_file_formats() -> None:
    assert format_entry(Name("pc", "lan", MAC), SIX, "hosts") == "2001:db8:1::9\tpc.lan pc\n"
    assert 'local-data: "pc.lan. 60 IN AAAA 2001:db8:1::9"' in format_entry(Name("pc", "lan", MAC), SIX, "unbound")


@pytest.mark.parametrize(
    ("name", "kind", "rcode", "expected"),
    [
        ("pc.lan", "AAAA", "NOERROR", ["2001:db8:1::9"]),
        ("pc.lan", "A", "NOERROR", ["10.0.0.9"]),
        (ip_address(SIX).reverse_pointer.upper(), "PTR", "NOERROR", ["pc.lan."]),
        (ip_address(SIX).reverse_pointer[8:], "PTR", "NOERROR", []),
        (ip_address(NEW_SIX).reverse_pointer, "PTR", "NXDOMAIN", []),
        (ip_address("2001:db8:1:3::1").reverse_pointer, "PTR", "NXDOMAIN", []),
        (ip_address("2001:db8:1:4::1").reverse_pointer, "PTR", "REFUSED", []),
    ],
)
def test_dns_answers(name: str, kind: str, rcode: str, expected: list[str]) -> None:
    domains = Names(Lan6(1, policy=Policy(subnets6=(Subnet6(prefix("2001:db8:1::/62")),))), 0).collector.domains
    zones = Zones()
    zones.authority = authority(domains, [ip_network("2001:db8:1::/62")], ServerName("attic", ()), {})
    zones.publish(dict.fromkeys((FOUR, SIX), Name("pc", "lan", MAC)))
    zones.is_complete = True
    response = ask(dns.message.make_query(name, kind), zones)
    assert (dns.rcode.to_text(response.rcode()), values(response)) == (rcode, expected)


def test_further_addresses_come_and_go_and_a_taken_one_is_reported() -> None:
    warnings: list[str] = []
    with (
        socket.create_server(("127.0.0.1", 0)) as taken,
        closing(DnsServer([], lambda wire, is_tcp: wire, warnings.append)) as server,
    ):
        free = ("127.0.0.2", taken.getsockname()[1])
        server.addresses = frozenset((free, taken.getsockname()))
        server.follow_addresses()
        assert ["another program" in each for each in warnings] == [True]
        socket.create_connection(free).close()
        server.addresses = frozenset()
        server.follow_addresses()
        with pytest.raises(ConnectionRefusedError):
            socket.create_connection(free)


def test_the_journal_keeps_ipv6_in_a_table_of_its_own(tmp_path: Path) -> None:
    both = [Registration("pc.lan", FOUR, MAC), Registration("pc.lan", SIX, MAC, DUID_PREFIX + b"duid")]
    journal = Journal(tmp_path / "journal")
    journal.write(both, ())
    assert journal.load() == both
    with closing(sqlite3.connect(tmp_path / "journal")) as database:
        assert database.execute("SELECT address FROM registrations").fetchall() == [(FOUR,)]
    journal.write((), both)
    assert journal.load() == []
