"""The lease history: recording, retention, and queries across nodes."""

import math
import sqlite3
import time
from collections.abc import Iterator
from contextlib import closing
from ipaddress import IPv4Address
from pathlib import Path
from typing import Any

import pytest

from ddhcp.core import NodeConfig
from ddhcp.core import effects as f
from ddhcp.core.bindings.forgetting import MAX_INTERVAL_S
from ddhcp.core.effects import HeardMemo, KeepPast, SavePast, StoreEffect
from ddhcp.core.ipv6.holder import holder_key
from ddhcp.core.ipv6.prefix import Prefix
from ddhcp.core.ipv6.slots import slot_of
from ddhcp.core.records import StoredLease
from ddhcp.daemon.api.arguments import RequestError
from ddhcp.daemon.cluster import messages as m
from ddhcp.daemon.cluster.history_exchange import HistoryExchange
from ddhcp.daemon.cluster.requests import RoundTrips
from ddhcp.daemon.history.backfill import HistoryBackfill
from ddhcp.daemon.history.query import History
from ddhcp.daemon.history.recorder import HistoryRecorder
from ddhcp.daemon.runtime.deferred import settled
from ddhcp.dhcp import Message
from ddhcp.dhcp import constants as c
from ddhcp.settings import schema
from ddhcp.store.database import APPLICATION_ID, MIGRATIONS, SqliteStore
from ddhcp.store.history import CLOCK, PRESENT, HistoryQuery, read_periods
from ddhcp.store.periods import HistoryRow, end_mark
from ddhcp.store.schema import PERIOD_COLUMNS
from ddhcp.swarm import MAX_MEMO_BYTES
from ddhcp.system.clock import boot_time
from support.api_host import CONFIG, SERVER_ID, client, lease
from support.cluster import KEYED, Cluster, intercept, pass_time
from support.history_lan import replace_clocks
from support.stores import committed, count_periods, load_store, past

PHONE, PRINTER = bytes((2, 0, 0, 0, 0, 1)), bytes((2, 0, 0, 0, 0, 2))
ADDRESS = 0x0A000307
DAY_S = 86400


def seen(
    at: float, mac: bytes = PHONE, *, until: float | None = None, is_end: bool = False, port: bytes = b""
) -> SavePast:
    return past(*end_mark(ADDRESS, mac, at)[:5]) if is_end else past(ADDRESS, mac, at, at, until, circuit_id=port)


def read(path: Path, subject: int | bytes, at: int | None = None) -> list[HistoryRow]:
    query = HistoryQuery(subject) if at is None else HistoryQuery(subject, at, at)
    return list(filter(query.matches, read_periods(path, query)))


def test_history_is_queried_by_address_mac_and_time(tmp_path: Path) -> None:
    path = tmp_path / "store"
    committed(path, seen(100), seen(150), seen(200, is_end=True), seen(300, PRINTER, until=400), seen(350, PRINTER))
    assert read(path, ADDRESS, 160) == [HistoryRow(ADDRESS, PHONE, 100, 200, 200)]
    assert read(path, ADDRESS, 250) == []
    assert read(path, PRINTER) == [HistoryRow(ADDRESS, PRINTER, 300, 350, None)]
    assert [row.mac for row in read(path, ADDRESS)] == [PRINTER, PHONE]


def test_a_reassignment_is_the_upper_limit_of_an_open_period(tmp_path: Path) -> None:
    committed(tmp_path / "store", seen(100), seen(150), seen(300, PRINTER))
    assert read(tmp_path / "store", ADDRESS)[1] == HistoryRow(ADDRESS, PHONE, 100, 150, 300)


def test_a_move_to_another_port_begins_a_new_period(tmp_path: Path) -> None:
    committed(tmp_path / "store", seen(100), seen(110, port=b"p1"), seen(150), seen(300, port=b"p2"), seen(310))
    assert [(row.began_at, row.ended_at, row.circuit_id) for row in read(tmp_path / "store", PHONE)] == [
        (300, None, b"p2"), (100, 300, b"p1"),
    ]  # fmt: skip


def test_rows_that_ended_before_the_retention_time_are_pruned(tmp_path: Path) -> None:
    path = tmp_path / "store"
    committed(path, seen(100, until=900), seen(200, is_end=True), seen(220, PRINTER, until=900))
    committed(path, KeepPast(250))
    assert [row.mac for row in read(path, ADDRESS)] == [PRINTER]


def test_an_open_period_of_an_earlier_version_gets_the_end_that_its_stored_lease_allows(tmp_path: Path) -> None:
    path, now, slot = tmp_path / "store", boot_time(), slot_of(0x20010DB8 << 96, 128)
    leases = [
        StoredLease(1, b"a", PHONE + bytes(10), "leased", now + 600, granted_s=600, held_until=now + 4200),
        StoredLease(2, b"a", PRINTER + bytes(10), "leased", now + 600),
        StoredLease(3, b"a", PHONE + bytes(10), "released", now),
    ]
    periods = (past(address, PHONE, 100, 100, None) for address in (1, 2, 3, 4, slot))
    committed(path, *map(f.SaveLease, leases), *periods)
    with closing(sqlite3.connect(path)) as db:  # as version 0.15 has left it
        db.executescript("drop view running;" + "".join(f"alter table lease drop {x};" for x in PERIOD_COLUMNS))
    load_store(path)
    ends = [row.ended_at for row in sorted(read(path, PHONE), key=lambda row: row.address)]
    assert ends == [pytest.approx(time.time() + 4200, abs=60), 100, 100, 100, None]


def test_a_start_does_not_search_the_whole_history_for_open_periods(tmp_path: Path, monkeypatch) -> None:
    monkeypatch.setattr("ddhcp.store.migrations.period_columns._END_OPEN", "delete from past")
    committed(tmp_path / "store", seen(100, until=200))
    assert not load_store(tmp_path / "store").skipped
    assert count_periods(tmp_path / "store") == 1


def test_a_period_that_would_never_end_is_pruned_unless_its_lease_runs(tmp_path: Path) -> None:
    periods = (past(address, PHONE, 100, 100, 2.0**32) for address in (1, 2))
    running = f.SaveLease(StoredLease(1, b"a", PHONE + bytes(10), "leased", 2.0**32))
    committed(tmp_path / "store", running, *periods)
    committed(tmp_path / "store", KeepPast(200))
    assert [row.address for row in read(tmp_path / "store", PHONE)] == [1]


def test_a_peers_lease_ends_at_its_estimated_expiry_unless_renewed(tmp_path: Path) -> None:
    path = tmp_path / "store"
    committed(path, seen(100, until=400), seen(300, until=600), seen(900, until=1200))
    assert [(row.began_at, row.ended_at) for row in read(path, PHONE)] == [(900, 1200), (100, 600)]
    assert read(path, ADDRESS, 700) == []


def test_the_ipv6_history_of_format_8_is_found_by_its_prefix(tmp_path: Path) -> None:
    path, delegated = tmp_path / "leases.sqlite", Prefix(0x20010DB81000 << 80, 56)
    slot, holder = slot_of(delegated.first, 56), holder_key(b"", delegated.first, 56, b"duid")
    with closing(sqlite3.connect(path)) as db, db:
        db.executescript(f"{''.join(MIGRATIONS[:8])} pragma application_id = {APPLICATION_ID}; pragma user_version = 8")
        db.execute("insert into past (address, mac, began_at, heard_at) values (?, ?, 1, 2)", (slot % 2**32, holder))
    SqliteStore(path).close()
    assert [(x.address, x.mac) for x in read_periods(path, HistoryQuery(delegated))] == [(slot, holder)]


def test_a_store_of_format_4_is_migrated(tmp_path: Path) -> None:
    path = tmp_path / "store"
    with closing(sqlite3.connect(path)) as db, db:
        db.executescript(f"{''.join(MIGRATIONS[:4])} pragma application_id = {APPLICATION_ID}; pragma user_version = 4")
        db.execute("insert into lease values (?, x'01', zeroblob(16), 'leased', 1.0, x'', 0, 0.0)", (ADDRESS,))
    store = SqliteStore(path)
    assert [row.address for row in store.load().leases] == [ADDRESS]
    store.commit([seen(100)])
    store.close()
    found = load_store(path)
    assert (found.skipped, count_periods(path)) == (0, 1)
    with closing(sqlite3.connect(path)) as db:
        assert db.execute("pragma user_version").fetchone() == (len(MIGRATIONS),) == (11,)


@pytest.mark.parametrize("subject", [ADDRESS, PHONE, "Büro", None])
def test_history_messages_round_trip(subject: int | bytes | str | None) -> None:
    longest = HistoryRow(ADDRESS, PHONE, 1, 2, None, b"n" * 255, b"c" * 255, b"r" * 255, b"x" * 68)
    page = m.periods_page(7, [longest] * 2)
    assert (page.rows, page.has_more) == ((longest,), True)
    for message in (m.PeriodsRequest(7, HistoryQuery(subject, 5, 9), 3), page):
        assert m.read(m.write(message)) == message
        assert len(m.write(message)) <= MAX_MEMO_BYTES


@pytest.mark.parametrize(("ended_at", "is_exact"), [(10.2, True), (10.8, False)])
def test_whole_seconds_do_not_make_an_upper_limit_exact(ended_at, is_exact):
    page = m.read(m.write(m.periods_page(7, [HistoryRow(ADDRESS, PHONE, 5, 10.2, ended_at)])))
    assert page.rows[0].is_closed == is_exact


class Recording(Cluster):
    """Three nodes that record their history in real stores. The Unix time is that of the virtual swarm."""

    def __init__(self, directory: Path, patch: pytest.MonkeyPatch, config: NodeConfig = KEYED) -> None:
        super().__init__(config)
        replace_clocks(patch, self.time, self.time)
        self.stores = [SqliteStore(directory / f"store{number}") for number in range(3)]
        self.deaf: set[int] = set()  # the nodes whose stores miss all rows
        self.backfills: dict[int, HistoryBackfill] = {}
        self.recorders = [self._attach(number) for number in range(3)]
        perform = self.swarm._perform

        def record(number: int, effect: f.Effect) -> None:
            perform(number, effect)
            if isinstance(effect, f.SaveLease) and number not in self.deaf:
                rows: list[StoreEffect] = [effect]
                self.recorders[number].on_rows(rows)
                self.stores[number].commit(rows)

        patch.setattr(self.swarm, "_perform", record)

    def time(self) -> float:
        return self.swarm.now

    def _attach(self, number: int) -> HistoryRecorder:
        host, store = self.hosts[number], self.stores[number]

        recorder = HistoryRecorder(host.node, lambda effect: store.commit([effect]), host.api.host_names, self.time)
        queries = History(host.node, recorder, store.path, lambda work: settled(work()), host.api.cluster, self.time)
        host.history = queries.answer  # type: ignore[attr-defined]
        self.backfills[number] = HistoryBackfill(host.node, recorder, host.api.cluster, 0.0)
        return recorder

    def run_timers(self, seconds: int) -> None:
        for _ in range(seconds):
            pass_time(self, 1)
            for each in (*self.recorders, *self.backfills.values()):
                each.run(self.time())

    def keep(self, retention_s: int) -> None:
        for recorder in self.recorders:
            recorder.set_retention(retention_s, self.swarm.now)

    def history(self, node: int, subject: str, **arguments: object) -> Any:
        return self.run(node, "history", subject=subject, **arguments)["history"]


@pytest.fixture
def cluster(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, request: pytest.FixtureRequest) -> Iterator[Recording]:
    made = Recording(tmp_path, monkeypatch, getattr(request, "param", KEYED))
    made.keep(DAY_S)
    yield made
    for store in made.stores:
        store.close()


@pytest.mark.first_case_quick
@pytest.mark.parametrize("dead", [None, 1, 2])
def test_a_period_is_listed_once_whichever_node_is_dead(cluster: Recording, dead: int | None) -> None:
    began = int(cluster.time())
    address = lease(cluster.swarm, 1, 1, b"Laptop")
    pass_time(cluster, 60)
    ended = cluster.time()
    cluster.run(1, "release", address=address)
    pass_time(cluster, 60)
    other = lease(cluster.swarm, 1, 2, b"phone")
    pass_time(cluster, 5)
    cluster.isolate(dead)
    (row,) = cluster.history(0, "laptop")
    assert (row["address"], row["hostname"], row["node"]) == (address, "Laptop", cluster.hosts[1].node.config.name)
    assert (row["began_at"], row["ended_at"]) == pytest.approx((began, ended), abs=3)
    assert cluster.history(0, row["mac"], at=began + 30) == [row]
    assert cluster.history(0, row["mac"], at=0, until=began + 5) == [row]
    assert cluster.history(0, row["mac"], at=began + 90) == []
    pass_time(cluster, 100)
    assert cluster.history(0, other)[0]["ended_at"] is None


def test_a_node_that_missed_the_end_does_not_prolong_the_period(cluster: Recording) -> None:
    address = lease(cluster.swarm, 1, 1)
    pass_time(cluster, 10)
    cluster.deaf = {0, 2}
    cluster.run(1, "release", address=address)
    pass_time(cluster, 30)
    (row,) = cluster.history(0, address)
    assert row["ended_at"] == pytest.approx(cluster.time() - 30, abs=3)
    assert cluster.history(0, address, at=int(cluster.time()) - 10) == []


def test_a_node_that_missed_the_next_device_does_not_prolong_a_devices_period(cluster: Recording) -> None:
    cluster.stores[0].commit([seen(100, until=900), seen(200, PRINTER, until=300)])
    cluster.stores[1].commit([seen(100, until=900)])
    assert [(row["began_at"], row["ended_at"]) for row in cluster.history(0, PHONE.hex(":"))] == [(100, 200)]


@pytest.mark.slow
def test_an_end_that_no_store_has_recorded_is_an_upper_limit(cluster: Recording) -> None:
    address = lease(cluster.swarm, 1, 1)
    pass_time(cluster, 5)
    cluster.deaf = {0, 1, 2}
    cluster.run(1, "release", address=address)
    pass_time(cluster, KEYED.lease_time_s + KEYED.renewal_slack_s)
    (row,) = cluster.history(0, address)
    assert (row["ended_at"], row["at_most"]) == (pytest.approx(cluster.time() - 5, abs=3), True)


def test_turning_it_on_shows_the_running_leases_and_off_deletes_those_that_end(cluster: Recording) -> None:
    cluster.keep(0)
    address = lease(cluster.swarm, 1, 1, b"laptop")
    pass_time(cluster, 5)
    assert cluster.history(0, address) == []
    cluster.keep(DAY_S)
    cluster.isolate(1)
    assert [row["hostname"] for row in cluster.history(0, address)] == ["laptop"]
    cluster.keep(0)
    cluster.run(1, "release", address=address)
    assert cluster.recorders[1].deadline() == math.inf
    assert read(Path(str(cluster.stores[1].path)), int(IPv4Address(address))) == []


def test_a_lease_that_outlasts_the_retention_time_is_not_pruned(cluster: Recording) -> None:
    cluster.keep(10)
    address = lease(cluster.swarm, 1, 1)
    pass_time(cluster, 60)
    cluster.keep(10)
    assert len(read(Path(str(cluster.stores[1].path)), int(IPv4Address(address)))) == 1
    assert cluster.recorders[1].deadline() <= cluster.time() + MAX_INTERVAL_S


@pytest.mark.slow
def test_a_long_history_with_ports_arrives_whole_although_datagrams_are_lost(cluster: Recording) -> None:
    rows = [seen(at, is_end=bool(at % 2), port=b"Gi1/0/%d" % (at // 2)) for at in range(2, 802)]
    cluster.stores[1].commit([*rows, seen(900, port=b"\0\4")])
    heard: list[HeardMemo] = []
    intercept(cluster, 0, lambda memo: heard.append(memo) is None and len(heard) % 3 == 1)  # type: ignore[func-returns-value]
    answer = cluster.run(0, "history", subject="10.0.3.7")
    assert answer["silent"] == []
    assert [row["circuit_id"] for row in answer["history"]] == ["00:04", *(f"Gi1/0/{n}" for n in range(400, 0, -1))]


@pytest.mark.slow
def test_a_returning_node_also_copies_an_older_entry_that_may_stand_for_a_missed_renewal(cluster: Recording) -> None:
    cluster.swarm.run_for(2 * KEYED.renewal_slack_s)
    cluster.run_timers(22)
    cluster.stores[1].commit([seen(cluster.time() - KEYED.renewal_slack_s, until=cluster.time() + 60)])
    for node in (0, None):
        cluster.isolate(node)
        cluster.swarm.run_for(900)
        cluster.run_timers(12)
    assert len(read(Path(str(cluster.stores[0].path)), ADDRESS)) == 1


def test_a_node_whose_history_was_damaged_copies_it_again(cluster: Recording) -> None:
    cluster.run_timers(12)
    cluster.stores[1].commit([seen(100), seen(200, is_end=True)])
    cluster.backfills[0].start_over()
    cluster.run_timers(12)
    assert len(read(Path(str(cluster.stores[0].path)), ADDRESS)) == 1


def test_an_unreachable_node_is_named(cluster: Recording) -> None:
    cluster.isolate(2)
    assert cluster.run(0, "history", subject="10.0.3.7")["silent"] == ["yard"]


@pytest.mark.parametrize("cluster", [CONFIG], indirect=True)
def test_history_is_not_shared_without_a_swarm_key(cluster: Recording) -> None:
    cluster.stores[1].commit([seen(100)])
    assert cluster.history(0, "10.0.3.7") == []
    node = cluster.hosts[1].api.cluster
    node.history.read = lambda *_: pytest.fail("a stranger asked")
    request = m.PeriodsRequest(1, HistoryQuery(ADDRESS), 0)
    node.receive(HeardMemo(m.write(request), cluster.swarm.addresses[0], is_trusted=True), cluster.swarm.now)
    cluster.keep(0)
    with pytest.raises(RequestError, match="config set history=30d"):
        cluster.history(0, "10.0.3.7")
    for subject in ("10.0.3.777", "10.0.3.0/24"):
        with pytest.raises(RequestError, match="neither"):
            cluster.history(0, subject)


def test_no_file_or_restore_deletes_the_history_by_omission() -> None:
    cluster = Cluster()
    version = cluster.run(0, "config-set", values={"lease-time": 99})["version"]
    cluster.run(0, "config-set", values={"history": "30d"})
    cluster.run(1, "config-apply", toml="dhcp.lease-time = 98", prune=True)
    cluster.run(1, "config-restore", version=version)
    assert [host.shared_config.effective.settings[schema.HISTORY] for host in cluster.hosts] == [30 * DAY_S] * 3


def test_a_replica_knows_the_relay_port(cluster: Recording) -> None:
    cluster.run(0, "config-set", values={"relays": "10.0.0.2", "probe": "never"})
    options = {c.OPT_MESSAGE_TYPE: bytes((c.DISCOVER,)), 82: b"\1\7Gi1/0/7\2\3sw1"}
    discover = Message(xid=1, chaddr=client(1), giaddr=0x0A000002, options=options)
    (offer,) = cluster.swarm.client_sends(1, discover, source=discover.giaddr, destination=SERVER_ID)
    options |= {c.OPT_MESSAGE_TYPE: bytes((c.REQUEST,)), 50: offer.yiaddr.to_bytes(4), 54: SERVER_ID.to_bytes(4)}
    request = Message(xid=1, chaddr=client(1), giaddr=discover.giaddr, options=options)
    cluster.swarm.client_sends(1, request, source=discover.giaddr, destination=SERVER_ID)
    pass_time(cluster, 2)
    cluster.isolate(1)
    (row,) = cluster.history(0, str(IPv4Address(offer.yiaddr)))
    assert (row["circuit_id"], row["remote_id"]) == ("Gi1/0/7", "sw1")


@pytest.mark.slow
@pytest.mark.parametrize("has_restarted", [False, True])
def test_a_node_that_returns_has_the_history_of_its_absence_when_the_others_fail(
    cluster: Recording, has_restarted: bool
) -> None:
    lease(cluster.swarm, 1, 3, b"earlier")
    cluster.run_timers(20)
    cluster.isolate(0)
    cluster.run_timers(30)
    for number in (1, 2):  # the node may have to obtain free addresses first
        options = {c.OPT_MESSAGE_TYPE: bytes((c.DISCOVER,))}
        cluster.swarm.client_sends(1, Message(xid=9, chaddr=client(number), options=options))
    cluster.run_timers(8)
    began = cluster.time()
    visitor, resident = lease(cluster.swarm, 1, 1, b"visitor"), lease(cluster.swarm, 1, 2, b"resident")
    brief = [(began + at, began + at + 0.5, began + at + 0.5, b"", b"p%d" % at) for at in range(100)]
    cluster.stores[1].commit([past(ADDRESS, PHONE, *each) for each in brief])
    cluster.run_timers(100)
    cluster.run(1, "release", address=visitor)
    cluster.run_timers(20)
    cluster.isolate(None)
    if has_restarted:
        cluster.recorders[0] = cluster._attach(0)
        cluster.recorders[0].set_retention(DAY_S, cluster.time())
    cluster.run_timers(90)
    expected = [cluster.history(1, subject) for subject in (visitor, resident, "earlier", "10.0.3.7")]
    assert [len(rows) for rows in expected] == [1, 1, 1, 100]
    cluster.isolate(0)
    found = [cluster.history(0, subject) for subject in (visitor, resident, "earlier", "10.0.3.7")]
    for rows in (*expected, *found):
        for row in rows:
            del row["heard_at"]
    assert found == expected
    assert found[0][0]["began_at"] == pytest.approx(began, abs=2)


def test_a_copy_knows_when_it_asked_for_a_page_and_does_not_count_the_clock() -> None:
    requests, asked_at = [], []
    exchange = HistoryExchange(lambda peer, request: requests.append(request), RoundTrips())
    exchange.copy(b"peer", HistoryQuery(None), lambda rows, at: asked_at.append(at), 10.0)
    page = HistoryRow(CLOCK, bytes(6), PRESENT, 0, None), HistoryRow(ADDRESS, PHONE, PRESENT, PRESENT, PRESENT)
    for now in (10.1, 10.2):
        reply = m.PeriodsReply(requests[-1].number, page, has_more=True)
        exchange.requests.handle_reply(b"peer", reply.number, reply, now)
    assert ([request.skip for request in requests], asked_at) == ([0, 1, 2], [10.0, 10.1])
