"""Host name assignment, its exchange between nodes, and the hosts file."""

import math
import os
import random
import threading
from collections.abc import Callable, Iterator
from dataclasses import replace
from pathlib import Path
from unittest.mock import Mock

import pytest
from hypothesis import given
from hypothesis import strategies as st

from ddhcp.core import Node, NodeConfig, Pool
from ddhcp.core import effects as f
from ddhcp.core import events as e
from ddhcp.core.policy import Network, Policy, Profile, Reservation, Subnet
from ddhcp.core.views import PeerView
from ddhcp.daemon.names import messages
from ddhcp.daemon.names.config import NamesConfig
from ddhcp.daemon.names.directory import Directory
from ddhcp.daemon.names.domains import Domains
from ddhcp.daemon.names.exchange import REPLIES_PER_S, NameExchange
from ddhcp.daemon.names.first_use import MAX_PER_MAC, FirstUseTimes
from ddhcp.daemon.names.hosts_file import format_entry
from ddhcp.daemon.names.leases import SILENT_REPLICA_WAIT_S, LocalLeases, NamedLease
from ddhcp.daemon.names.poller import PeerPoller
from ddhcp.daemon.names.service import NameService
from ddhcp.daemon.names.table import Name, NameTable
from ddhcp.daemon.runtime.files import static_names
from ddhcp.daemon.shared_config import document
from ddhcp.dhcp import Message, host_label
from ddhcp.dhcp import constants as c
from ddhcp.settings import parse
from ddhcp.swarm import MAX_MEMO_BYTES
from support.bridged import BridgedNode
from support.dns_queries import memo

TIMEOUT_S = 20


@pytest.mark.parametrize(
    ("hostname", "name"),
    [
        (b"printer", "printer"),
        (b"Annas_Laptop.local", "annas-laptop"),
        (b"my phone", "my-phone"),
        (b"a" * 63, "a" * 63),
        (b"a" * 62 + b"-b", "a" * 62),
        (b"", None),
        (b"<img src=x>", "img-src-x"),
        (b"_x", "x"),
        (b"x-", "x"),
        (b"xn--bro-hoa", "xn--bro-hoa"),
        (b"Ann's iPad", "anns-ipad"),
        ("Ann\u2019s iPad".encode(), "anns-ipad"),
        (b"HP (Office)", "hp-office"),
        (b"Galaxy-S9+", "galaxy-s9"),
        *(("Büro-PC".encode(encoding), "buro-pc") for encoding in ("utf-8", "latin-1", "cp850")),
        ("Bu\u0308ro Straße".encode(), "buro-strasse"),
        ("小明的iPhone".encode(), "iphone"),
        ("电脑".encode(), None),
        (b"10", None),
        ("caf\N{LATIN SMALL LETTER E WITH ACUTE}".encode(), "cafe"),
        (b"\xa7\xbf", None),
        (b"evil\n10.0.0.1 bank", "evil-10"),
        (b"...", None),
    ],
)
def test_a_host_name_is_sanitised_or_rejected(hostname: bytes, name: str | None) -> None:
    assert host_label(hostname) == name


@given(st.binary(max_size=80) | st.text(max_size=80).map(str.encode))
def test_a_sanitised_host_name_is_a_valid_dns_label(hostname: bytes) -> None:
    name = host_label(hostname)
    assert name is None or (len(name) <= 63 and set(name) <= set("abcdefghijklmnopqrstuvwxyz0123456789-"))


def test_both_formats() -> None:
    address, name = 0x0A000009, Name("pc", "mesh.example", bytes(6))
    assert format_entry(replace(name, domain=""), address, "hosts") == "10.0.0.9\tpc\n"
    assert format_entry(name, address, "hosts") == "10.0.0.9\tpc.mesh.example pc\n"
    assert format_entry(name, address, "unbound").splitlines() == [
        'local-data: "pc.mesh.example. 60 IN A 10.0.0.9"',
        'local-data-ptr: "10.0.0.9 60 pc.mesh.example."',
    ]


# -- name assignment ------------------------------------------------------------------------------------------

PRINTER, STRANGER = bytes.fromhex("0200000000b1"), bytes.fromhex("0200000000b2")


def labels(table: NameTable) -> dict[int, str]:
    table.resolve()
    return {address: name.label for address, name in table.names.items()}


def test_the_first_client_to_use_a_name_keeps_priority() -> None:
    table = NameTable(FirstUseTimes())
    table.put(NamedLease(9, "printer", PRINTER), "", 1)
    table.put(NamedLease(2, "printer", STRANGER), "", 2)
    assert labels(table) == {9: "printer"}
    table.remove(9)
    assert labels(table) == {2: "printer"}
    table.put(NamedLease(7, "printer", PRINTER), "", 3)
    assert labels(table) == {7: "printer"}


@pytest.mark.parametrize("version_0_2", [False, True])
def test_first_use_times_survive_a_restart(version_0_2: bool) -> None:
    holders = FirstUseTimes()
    NameTable(holders).put(NamedLease(9, "printer", PRINTER), "", 1)
    NameTable(holders).put(NamedLease(2, "printer", STRANGER), "", 2)
    table = NameTable(FirstUseTimes("junk\nprinter 0200000000b1 \n" if version_0_2 else holders.dump()))
    table.put(NamedLease(2, "printer", STRANGER), "", 3)
    table.put(NamedLease(9, "printer", PRINTER), "", 4)
    assert labels(table) == {9: "printer"}


@pytest.mark.parametrize(("identifier", "holders"), [(b"", [9, 9, 9]), (b"\xffIAID\xaa\xbb", [2, 9, 2])])
def test_renewals_move_a_name_only_among_one_hosts_leases(identifier: bytes, holders: list[int]) -> None:
    table = NameTable(FirstUseTimes())
    leases = [NamedLease(2, "phone", STRANGER, identifier), NamedLease(9, "phone", PRINTER, identifier)]
    for lease in leases:
        table.put(lease, "", 1)
    for turn, holder in enumerate(holders):
        table.put(replace(leases[turn % 2], renewed_at=10 + turn), "", 10 + turn)
        assert labels(table) == {holder: "phone"}


def test_a_machine_is_recognised_by_its_duid() -> None:
    table = NameTable(FirstUseTimes("laptop 0200000000c1 aabb\n"))
    table.put(NamedLease(3, "laptop", STRANGER), "", 2)
    table.put(NamedLease(4, "laptop", PRINTER, b"\xffIAID\xaa\xbb"), "", 3)
    assert labels(table) == {4: "laptop"}


def test_a_name_follows_its_client_while_the_old_lease_still_runs() -> None:
    table = NameTable(FirstUseTimes())
    for now, address in enumerate((3, 9, 3), 1):
        table.put(NamedLease(address, "laptop", PRINTER, renewed_at=now), "", now)
        assert labels(table) == {address: "laptop"}


@pytest.mark.parametrize(("old", "new"), [(3, 9), (9, 3)])
def test_a_name_follows_its_client_within_one_second(old: int, new: int) -> None:
    tables = [NameTable(FirstUseTimes()) for _ in range(2)]
    for address, now in ((old, 5.2), (new, 5.6)):
        for clock_offset, table in enumerate(tables):
            table.put(NamedLease(address, "laptop", PRINTER, renewed_at=now), "", now, clock_offset)
            assert labels(table) == {address: "laptop"}
    for receiver, sender in (tables, tables[::-1]):
        receiver.merge(sender.rankings())
        assert labels(receiver) == {new: "laptop"}


@pytest.mark.parametrize("polled_at", [5.7, 6.1, 6.4, 6.9])
@pytest.mark.parametrize("is_replicated", [False, True])
def test_the_first_of_two_clients_within_a_second_keeps_the_name(polled_at: float, is_replicated: bool) -> None:
    granted = [NamedLease(9, "pc", PRINTER, renewed_at=5.2), NamedLease(2, "pc", STRANGER, renewed_at=5.6)]
    tables = [NameTable(FirstUseTimes()) for _ in granted]
    for table, own, other in zip(tables, granted, granted[::-1], strict=True):
        reply = messages.decode(messages.encode(messages.NamesReply(1, 0, (other,)), polled_at), polled_at)
        assert isinstance(reply, messages.NamesReply)
        undated = [replace(other, renewed_at=-math.inf)] if is_replicated else []
        directory = Directory()
        directory.set_local({each.address: each for each in (own, *undated)}, ())
        directory.set_remote({b"peer": reply.leases}, polled_at)
        for lease in filter(None, directory.take_changed().values()):
            table.put(lease, "", 7)
        table.resolve()
    for receiver, sender in (tables, tables[::-1]):
        receiver.merge(sender.rankings())
    assert [labels(table) for table in tables] == [{9: "pc"}] * 2


def test_reserved_names_cannot_be_taken_by_other_clients() -> None:
    table = NameTable(FirstUseTimes())
    table.put(NamedLease(2, "printer", STRANGER), "", 1)
    assert labels(table) == {2: "printer"}
    table.protect({"printer": frozenset(), "gateway": frozenset()})
    assert labels(table) == {}
    table.put(NamedLease(9, "printer", PRINTER, is_configured=True), "", 2)
    table.put(NamedLease(8, "gateway", PRINTER, is_configured=True), "", 2)
    assert labels(table) == {9: "printer", 8: "gateway"}
    table.protect({})
    table.remove(9)
    assert labels(table) == {8: "gateway", 2: "printer"}


def test_names_in_etc_hosts_are_protected() -> None:
    hosts = "127.0.0.1 localhost\n10.0.0.1\tNode7.mesh.example # router\n10.0.0.9 nas\n0.0.0.0 pc.ads.example\nx"
    table = NameTable(FirstUseTimes())
    table.protect(static_names(hosts, {"mesh.example"}))
    for address, name in enumerate(("localhost", "wpad", "node7", "router", "nas", "pc"), 1):
        table.put(NamedLease(address, name, STRANGER), "", 1)
    table.put(NamedLease(0x0A000009, "nas", PRINTER), "", 2)
    assert labels(table) == {6: "pc", 0x0A000009: "nas"}


def test_a_client_that_keeps_renaming_itself_evicts_nobody_else() -> None:
    holders = FirstUseTimes()
    holders.record("printer", ("b1", ""), 1)
    for number in range(3 * MAX_PER_MAC):
        holders.record(f"x{number}", ("b2", ""), 2)
    assert len(holders) == 1 + MAX_PER_MAC
    assert holders.record("printer", ("b1", ""), 3) == 1


def test_namesakes_in_two_domains_have_one_short_name() -> None:
    table = NameTable(FirstUseTimes())
    table.put(NamedLease(9, "tv", PRINTER), "home", 1)
    table.put(NamedLease(2, "tv", STRANGER), "guest", 2)
    lines = {format_entry(name, address, "hosts") for address, name in table.resolve().items() if name}
    assert lines == {"0.0.0.9\ttv.home tv\n", "0.0.0.2\ttv.guest\n"}


@given(st.lists(st.tuples(st.integers(1, 5), st.sampled_from(["pc", "tv", None]), st.integers(1, 3), st.booleans())))
def test_each_name_has_one_address_and_each_address_one_name(steps: list[tuple[int, str | None, int, bool]]) -> None:
    table = NameTable(FirstUseTimes())
    wanted: dict[int, str] = {}
    for now, (address, name, holder, is_configured) in enumerate(steps):
        if name:
            table.put(NamedLease(address, name, bytes([holder] * 6), is_configured=is_configured), "", now)
            wanted[address] = name
        else:
            table.remove(address)
            wanted.pop(address, None)
        assert sorted(labels(table).values()) == sorted(set(wanted.values()))
        assert labels(table).items() <= wanted.items()


@given(st.lists(st.tuples(st.permutations(range(1, 6)), st.integers(0, 9)), min_size=2, max_size=4))
def test_nodes_agree_despite_different_orders_and_clocks(nodes: list[tuple[list[int], int]]) -> None:
    tables = [NameTable(FirstUseTimes()) for _ in nodes]
    for table, (order, clock_offset) in zip(tables, nodes, strict=True):
        for now, address in enumerate(order, 1):
            table.put(NamedLease(address, "pc", bytes([address % 3] * 6), renewed_at=now), "", now, clock_offset)
        table.resolve()
    for _ in range(2):  # the first round settles the client, the second its lease
        rankings = [ranking for table in tables for ranking in table.rankings()]
        for table in tables:
            table.merge(rankings)
            table.resolve()
    assert len({tuple(labels(table)) for table in tables}) == 1


def test_the_narrowest_domain_applies() -> None:
    subnets = tuple(
        Subnet(Network(0x0A000000 + 256 * number, 24), profile=Profile({15: domain}))
        for number, domain in enumerate((b"IoT.example. other.example", b"", b'x"\ninclude:'))
    )
    host = Reservation((PRINTER,), address=0x0A000009, profile=Profile({15: b"print.example"}))
    policy = Policy(subnets=subnets, reservations=(host,))
    config = NodeConfig(Pool(0x0A000000, 20, 32), options={15: b"lan"}, policy=policy)
    found = [Domains(config, None).of(0x0A000000 + offset) for offset in (9, 10, 300, 600, 900)]
    assert found == ["print.example", "iot.example", "", "", "lan"]
    assert Domains(config, "Home.Example.").of(0x0A000900) == "home.example"


def test_names_of_a_silent_peer_last_until_their_leases_expire() -> None:
    directory, lease = Directory(), NamedLease(9, "pc", PRINTER, expires_at=100)
    directory.set_remote({b"owner": [lease]}, 0)
    directory.set_remote({}, 99)
    assert directory.take_changed() == {9: lease}
    directory.set_remote({}, 100)
    assert directory.take_changed() == {9: None}


def test_a_release_at_the_replica_ends_the_name_that_a_dead_owner_reported() -> None:
    directory, lease = Directory(), NamedLease(9, "pc", PRINTER)
    directory.set_remote({b"owner": [lease]}, 0)
    directory.set_remote({b"replica": [lease]}, 1)
    directory.set_remote({b"replica": []}, 2)
    assert directory.take_changed() == {9: None}


# -- the file -------------------------------------------------------------------------------------------------


class Daemon(BridgedNode):
    """A node with a client."""

    def __init__(self) -> None:
        node = Node(NodeConfig(Pool(0x0A000000, 20, 32), learning_phase=False), random.Random(1))
        node.handle(e.ClientLinkUp(e.ClientLink("client0", 0x0A000001, 20, bytes(6))), 0.0)
        node.handle(e.Start(), 0.0)
        node.handle(e.ServerLinkUp(b"\x02\0\0\0\0\1", b"\xfe\x80" + bytes(13) + b"\1"), 0.0)
        super().__init__(node, 0.0)
        self.wait(30.0)
        self.leases = LocalLeases(node, lambda lease: self.api.host_names().configured(lease), lambda: self.now)
        self.sent: list[e.SendMemo] = []
        self.shares_leases = True
        self.exchange = NameExchange(node, self.leases, self.sent.append, lambda: self.shares_leases)

    def wait(self, seconds: float) -> None:
        """Let time pass."""
        until = self.now + seconds
        while self.now < until:
            self.now = max(self.now + 0.01, self.node.deadline() or 0.0)
            self.node.handle(e.Wake(), self.now)

    def lease(self, number: int, hostname: bytes) -> None:
        """Lease an address to a client, and pass the hook call to the name service."""
        self.wait(2.0)  # until addresses are known to be free
        chaddr = bytes((2, 0, 0, 0, 0, number)).ljust(16, b"\0")
        options = {c.OPT_MESSAGE_TYPE: bytes((c.DISCOVER,)), c.OPT_HOSTNAME: hostname}
        effects = self.say(Message(xid=1, chaddr=chaddr, options=options))
        (offer,) = (Message.decode(effect.payload) for effect in effects if isinstance(effect, f.SendDhcp))
        options |= {c.OPT_MESSAGE_TYPE: bytes((c.REQUEST,)), 50: offer.yiaddr.to_bytes(4, "big"), 54: b"\x0a\0\0\1"}
        for effect in self.say(Message(xid=1, chaddr=chaddr, options=options)):
            if isinstance(effect, f.RunHook):
                self.leases.note_hook(effect.arguments)

    def say(self, message: Message) -> list[f.Effect]:
        return self.node.handle(e.DhcpReceived("client0", message.encode(), 0, 0xFFFFFFFF), self.now)


@pytest.fixture
def daemon() -> Iterator[Daemon]:
    daemon = Daemon()
    yield daemon
    daemon.close()


@pytest.fixture
def make_file(daemon: Daemon, tmp_path: Path) -> Callable[..., NameService]:
    def make(path: Path = tmp_path / "hosts") -> NameService:
        return NameService(
            NamesConfig("mesh.example", path), daemon.node, daemon.exchange,
            store=tmp_path / "store", request_queue=daemon.request_queue, log=daemon.log, clock=lambda: daemon.now,
        )  # fmt: skip

    return make


def test_the_file_follows_the_leases(
    daemon: Daemon, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, make_file: Callable[..., NameService]
) -> None:
    monkeypatch.setattr("ddhcp.daemon.names.service.INTERVAL_S", 0.05)
    monkeypatch.setattr("ddhcp.daemon.names.collector.SCAN_INTERVAL_S", 600)
    monkeypatch.setattr(PeerPoller, "next_round_at", lambda _: math.inf)
    path = tmp_path / "hosts"
    written = threading.Event()
    rename = os.replace

    def noticed(source: str, target: Path) -> None:
        rename(source, target)
        if target == path:
            written.set()

    monkeypatch.setattr("os.replace", noticed)
    names = make_file()
    names.start()
    assert written.wait(TIMEOUT_S)
    assert len(path.read_text().splitlines()) == 1
    assert path.stat().st_mode & 0o777 == 0o644
    written.clear()
    daemon.request_queue.call_soon(lambda: daemon.lease(7, b"Printer"))
    daemon.request_queue.call_soon(lambda: names.run(daemon.now))
    assert written.wait(TIMEOUT_S)
    assert path.read_text().splitlines()[1].endswith("\tprinter.mesh.example printer")
    names.close()
    assert {file.name for file in tmp_path.iterdir()} == {"hosts", "store.names"}


def test_only_changed_leases_are_read_between_scans(
    daemon: Daemon, tmp_path: Path, make_file: Callable[..., NameService], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("ddhcp.daemon.names.collector.SCAN_INTERVAL_S", 60)
    for number in range(1, 20):
        daemon.lease(number, f"host{number}".encode())
    names = make_file()
    names.publish()
    asked: list[object] = []
    monkeypatch.setattr(daemon.leases, "page", lambda *arguments: asked.append(arguments))
    daemon.lease(20, b"late")
    daemon.lease(3, b"renamed")
    names.publish()
    text = (tmp_path / "hosts").read_text()
    assert len(text.splitlines()) == 21
    assert " late\n" in text
    assert " renamed\n" in text
    assert " host3\n" not in text
    assert asked == []


def test_idle_names_wake_the_event_loop_once_per_scan(
    daemon: Daemon, make_file: Callable[..., NameService], monkeypatch: pytest.MonkeyPatch
) -> None:
    daemon.lease(1, b"printer")
    names = make_file()
    names.publish()
    call = Mock(wraps=daemon.request_queue.call)
    monkeypatch.setattr(daemon.request_queue, "call", call)
    names.publish()
    assert call.call_count == 0
    daemon.wait(600)
    names.publish()
    assert call.call_count == 1
    daemon.wait(600)
    names.run(daemon.now)  # a round of polling brings the scan along
    names.publish()
    assert call.call_count == 1


def test_the_pause_after_an_update_delays_no_scan(
    daemon: Daemon, make_file: Callable[..., NameService], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("ddhcp.daemon.names.collector.IDLE_FACTOR", 0)
    monkeypatch.setattr(daemon.leases, "pages", pages := Mock(wraps=daemon.leases.pages))
    names = make_file()
    names.publish()
    daemon.now += 2.5
    names.publish()
    assert pages.call_count == 2


def test_a_scan_does_not_undo_a_later_lease(
    daemon: Daemon, tmp_path: Path, make_file: Callable[..., NameService], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("ddhcp.daemon.names.collector.SCAN_INTERVAL_S", 600)
    names = make_file()
    names.publish()
    take_changed = daemon.leases.take_changed

    def after_a_scan_and_a_lease() -> object:
        names.run(daemon.now)
        daemon.lease(2, b"late")
        return take_changed()

    monkeypatch.setattr(daemon.leases, "take_changed", after_a_scan_and_a_lease)
    daemon.lease(1, b"printer")
    for _ in range(2):
        names.publish()
        assert " late\n" in (tmp_path / "hosts").read_text()


def test_an_unwritable_hosts_file_is_logged_once(
    daemon: Daemon, tmp_path: Path, make_file: Callable[..., NameService]
) -> None:
    names = make_file(tmp_path / "missing" / "hosts")
    names.publish()
    names.publish()
    heard = threading.Event()
    daemon.request_queue.call_soon(heard.set)  # runs after the queued log calls
    assert heard.wait(TIMEOUT_S)
    assert [event.name for event in daemon.log.recent.after(0, 10)[0]] == ["names-failed"]
    assert names.error == "No such file or directory"
    (tmp_path / "missing").mkdir()
    names.publish()
    assert (tmp_path / "missing" / "hosts").exists()
    assert names.error is None


def test_reservations_have_names_without_a_lease_and_nodes_keep_theirs(
    daemon: Daemon, tmp_path: Path, make_file: Callable[..., NameService], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("socket.gethostname", lambda: "node8.mesh.example")
    daemon.lease(1, b"printer")
    daemon.lease(2, b"node8")
    names = make_file()
    names.publish()
    policy = Policy(reservations=(Reservation((PRINTER,), address=0x0A000F09, hostname=b"Printer"),))
    daemon.feed_event(e.Reconfigure(replace(daemon.node.config, policy=policy)))
    names.publish()
    assert (tmp_path / "hosts").read_text().splitlines()[1:] == ["10.0.15.9\tprinter.mesh.example printer"]


# -- exchange between nodes -----------------------------------------------------------------------------------


def running_peer(address: bytes) -> PeerView:
    return PeerView(address, bytes(8), 0.0, True, None, 0, 0, "ddhcp", name="older", reads_memos=True)


def test_the_event_loop_polls_a_peer_without_notices_every_three_seconds(
    daemon: Daemon, tmp_path: Path, make_file: Callable[..., NameService], monkeypatch: pytest.MonkeyPatch
) -> None:
    peer = running_peer(memo(b"").source)
    monkeypatch.setattr(type(daemon.node.inspect), "peers", lambda *_: [peer])
    names = make_file()
    assert names.deadline() == math.inf
    names.publish()
    for label in ("laptop", "renamed"):
        names.run(daemon.now)
        request = messages.decode(daemon.sent.pop().data, 0)
        reply = messages.NamesReply(request.number, 0, (NamedLease(0x0A000009, label, PRINTER, expires_at=99),))
        daemon.exchange.receive(memo(messages.encode(reply, 0)), daemon.now)
        names.publish()
        assert (tmp_path / "hosts").read_text().endswith(f" {label}\n")
        assert names.deadline() == daemon.now + 3
        daemon.now += 3


def test_a_peer_fetches_all_pages_although_every_other_message_is_lost(daemon: Daemon) -> None:
    names = {f"{number}".ljust(63, "x") for number in range(15)}
    for number, name in enumerate(names, 1):
        daemon.lease(number, name.encode())

    def send(peer: bytes, message: messages.Message) -> None:
        daemon.exchange.receive(memo(messages.encode(message, 0)), daemon.now)
        reply = messages.decode(daemon.sent[-1].data, 0)
        assert isinstance(reply, messages.NamesReply)
        if len(daemon.sent) % 2 == 0:
            poller.receive(peer, reply, daemon.now)

    def poll() -> dict[bytes, list[NamedLease]]:
        listings = poller.poll([b"peer"], [], daemon.now)
        while poller.deadline() < math.inf:
            daemon.now = poller.deadline()
            poller.run(daemon.now)
        return listings.unwrapped()

    poller = PeerPoller(send)
    assert sorted(lease.label for lease in poll()[b"peer"]) == sorted(names)
    assert max(len(sent.data) for sent in daemon.sent) <= MAX_MEMO_BYTES
    daemon.shares_leases = False
    assert poll() == {b"peer": []}


def test_requests_are_authenticated_and_rate_limited(daemon: Daemon) -> None:
    request = messages.encode(messages.NamesRequest(1, 2**64 - 1), 0)
    daemon.exchange.receive(memo(request, is_trusted=False), daemon.now)
    daemon.exchange.receive(memo(request[:5]), daemon.now)
    assert not daemon.sent
    for _ in range(2 * REPLIES_PER_S):
        daemon.exchange.receive(memo(request), daemon.now)
    assert len(daemon.sent) == REPLIES_PER_S


def test_a_reply_round_trips_and_cannot_carry_an_invalid_name() -> None:
    reply = messages.NamesReply(1, 2, (NamedLease(9, "pc", PRINTER, b"id", True, 5, 3.0, 99.0),))
    data = messages.encode(reply, 10)
    assert messages.decode(data, 10) == reply
    for bad in (data[:-1], data[:20], data.replace(b"pc", b'p"')):
        with pytest.raises(ValueError, match="memo"):
            messages.decode(bad, 10)


def test_a_presence_query_is_passed_to_the_node_where_the_client_renewed(
    daemon: Daemon, monkeypatch: pytest.MonkeyPatch
) -> None:
    asker, place = bytes(16), b"p" * 16
    monkeypatch.setattr(type(daemon.node.inspect), "place", lambda *_: place)
    monkeypatch.setattr(type(daemon.node.inspect), "peers", lambda *_: [running_peer(place)])
    query = messages.PresenceQuery(0x0A000009, PRINTER, daemon.now, may_forward=True)
    result = messages.Presence(query.address, PRINTER, daemon.now, True)
    for source, message in (
        (asker, replace(query, address=0xC0A80109)),
        (asker, query),
        (place, result),
        (place, result),
    ):
        daemon.exchange.receive(replace(memo(messages.encode(message, daemon.now)), source=source), daemon.now)
    assert [(sent.destination, messages.decode(sent.data, daemon.now)) for sent in daemon.sent] == [
        (place, replace(query, may_forward=False)),
        (asker, result),
    ]


# -- start and reload -----------------------------------------------------------------------------------------


def test_nothing_is_published_or_listed_before_the_leases_are_compared(
    daemon: Daemon, tmp_path: Path, make_file: Callable[..., NameService], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(type(daemon.node.inspect), "uncompared_peers", lambda _: {b"partner"})
    names, request = make_file(), memo(messages.encode(messages.NamesRequest(1, 0), 0))
    for is_overdue in (False, True):
        names.publish()
        daemon.exchange.receive(request, daemon.now)
        assert (tmp_path / "hosts").exists() == bool(daemon.sent) == is_overdue
        daemon.wait(SILENT_REPLICA_WAIT_S)


def test_domain_and_format_change_without_a_restart(
    daemon: Daemon, tmp_path: Path, make_file: Callable[..., NameService]
) -> None:
    daemon.lease(1, b"printer")
    names = make_file()
    names.publish()
    names.configure(parse(b'names.domain = "new.example"\nnames.format = "unbound"', "file"))
    names.publish()
    assert (tmp_path / "hosts").read_text().splitlines()[1].startswith('local-data: "printer.new.example. ')


def test_policy_is_shared_but_paths_and_addresses_are_not() -> None:
    text = '[names]\ndomain = "lan"\nlisten = "10.0.0.2"\nfile = "/x"\n[ddns]\nservers = "10.0.0.53"\nkey-file = "/k"\n'
    shared = document.read(text, "file")
    assert shared.values.keys() == {"names.domain", "ddns.servers"}
    assert sorted(shared.ignored) == ["ddns.key-file", "names.file", "names.listen"]
