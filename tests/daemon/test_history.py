"""The lease history: recording, retention, and queries across nodes."""

from __future__ import annotations

import math
import random
import sqlite3
from contextlib import closing
from dataclasses import replace
from ipaddress import IPv4Address
from pathlib import Path
from typing import Any

import pytest
from test_api import CONFIG, client
from test_api import lease as grant
from test_client_list import VirtualCluster
from test_shared_reservations import command, pass_time
from test_store import committed, load_store

from ddhcp.core import Node, NodeConfig, Pool
from ddhcp.core.effects import HeardMemo, SaveHost, SavePast, StoreEffect
from ddhcp.core.records import StoredHost, StoredPast
from ddhcp.daemon.api import history as module
from ddhcp.daemon.api.arguments import RequestError
from ddhcp.daemon.api.history import PRUNE_INTERVAL_S, WRITE_INTERVAL_S, History
from ddhcp.daemon.cluster.dispatcher import ClusterDispatcher
from ddhcp.daemon.cluster.messages import HISTORY_PER_MESSAGE, HistoryReply, HistoryRequest, read, write
from ddhcp.daemon.host_names import HostNames
from ddhcp.daemon.runtime.background_task import BackgroundTasks
from ddhcp.daemon.runtime.deferred import settled
from ddhcp.store.changes import pack, unpack
from ddhcp.store.database import APPLICATION_ID, MIGRATIONS, SqliteStore
from ddhcp.store.history import HistoryRow, read_history
from ddhcp.swarm import Key, KeyRing
from support.shared_config import unstarted_manager

PHONE, PRINTER = bytes((2, 0, 0, 0, 0, 1)), bytes((2, 0, 0, 0, 0, 2))
ADDRESS = 0x0A000307


def seen(
    at: float, mac: bytes = PHONE, *, until: float | None = None, is_end: bool = False, kept_since: float = 1.0
) -> SavePast:
    return SavePast(StoredPast(ADDRESS, mac, at, at if is_end else until), kept_since)


def test_history_is_queried_by_address_mac_and_time(tmp_path: Path) -> None:
    path = tmp_path / "store"
    committed(path, seen(100), seen(150), seen(200, is_end=True), seen(300, PRINTER))
    committed(path, seen(350, PRINTER))
    assert read_history(path, ADDRESS, 160) == [HistoryRow(ADDRESS, PHONE, 100, 200, 200)]
    assert read_history(path, ADDRESS, 250) == []
    assert read_history(path, PRINTER, None) == [HistoryRow(ADDRESS, PRINTER, 300, 350, None)]
    assert [past.mac for past in read_history(path, ADDRESS, None)] == [PRINTER, PHONE]


def test_a_reassignment_ends_the_previous_lease_at_its_last_renewal(tmp_path: Path) -> None:
    committed(tmp_path / "store", seen(100), seen(150), seen(300, PRINTER))
    assert read_history(tmp_path / "store", ADDRESS, None)[1] == HistoryRow(ADDRESS, PHONE, 100, 150, 150)


def test_rows_older_than_the_retention_time_are_pruned(tmp_path: Path) -> None:
    path = tmp_path / "store"
    committed(path, seen(100), seen(200, is_end=True), seen(300, PRINTER, kept_since=250))
    assert [past.mac for past in read_history(path, ADDRESS, None)] == [PRINTER]
    assert load_store(path).has_history
    committed(path, SavePast(None, math.inf))
    assert not load_store(path).has_history


def test_history_changes_round_trip_to_the_writer() -> None:
    effects: list[StoreEffect] = [
        seen(100), SavePast(None, math.inf), SaveHost(StoredHost(PHONE, None, b"x", 1, bytes(8), is_removed=True))
    ]  # fmt: skip
    assert unpack(pack(effects)) == effects


def test_a_peers_lease_ends_at_its_estimated_expiry_unless_renewed(tmp_path: Path) -> None:
    path = tmp_path / "store"
    committed(path, seen(100, until=400), seen(300, until=600), seen(900, until=1200))
    assert [(past.began_at, past.ended_at) for past in read_history(path, PHONE, None)] == [(900, 1200), (100, 600)]
    assert read_history(path, ADDRESS, 700) == []


def node() -> Node:
    return Node(NodeConfig(Pool(0x0A000000, 20, 32)), random.Random(1))


def dispatcher() -> ClusterDispatcher:
    return ClusterDispatcher(node(), lambda event: None, lambda: HostNames(()), unstarted_manager())


class Clock:
    def __init__(self) -> None:
        self.now = 1e9

    def time(self) -> float:
        return self.now


@pytest.fixture
def clock(monkeypatch: pytest.MonkeyPatch) -> Clock:
    clock = Clock()
    monkeypatch.setattr(module, "time", clock)
    return clock


def test_history_writes_for_a_renewing_client_are_rate_limited(clock: Clock) -> None:
    saved: list[SavePast] = []
    history = History(node(), saved.append, None, BackgroundTasks(lambda *_: None, lambda _: None), dispatcher())
    history.record(("lease", "10.0.3.7", "02:00:00:00:00:01"))
    assert saved == []
    history.set_retention(3600, 0.0, has_history=False)
    for _ in range(10):
        history.record(("lease", "10.0.3.7", "02:00:00:00:00:01"))
        clock.now += WRITE_INTERVAL_S / 5
    assert len(saved) == 2
    history.record(("release", "10.0.3.7", "02:00:00:00:00:01"))
    assert saved[-1].past is not None
    assert saved[-1].past.until == clock.now
    saved.clear()
    history.run(PRUNE_INTERVAL_S)
    assert saved == [SavePast(None, clock.now - 3600)]
    history.set_retention(0, 0.0)
    assert saved[-1] == SavePast(None, math.inf)
    assert history.deadline() == math.inf


def test_a_query_with_history_disabled_names_the_setting() -> None:
    history = History(node(), lambda _: None, None, BackgroundTasks(lambda *_: None, lambda _: None), dispatcher())
    with pytest.raises(RequestError, match=r"store\.history"):
        history.answer({"subject": "10.0.3.7"})
    with pytest.raises(RequestError, match="neither"):
        history.answer({"subject": "yesterday"})


def test_a_store_of_format_4_is_migrated(tmp_path: Path) -> None:
    path = tmp_path / "store"
    with closing(sqlite3.connect(path)) as db, db:
        db.executescript(f"{''.join(MIGRATIONS[:4])} pragma application_id = {APPLICATION_ID}; pragma user_version = 4")
        db.execute("insert into lease values (?, x'01', zeroblob(16), 'leased', 1.0, x'', 0, 0.0)", (ADDRESS,))
    host = StoredHost(PRINTER, ADDRESS, b"printer", 7, b"author12")
    store = SqliteStore(path)
    assert [row.address for row in store.load().leases] == [ADDRESS]
    store.commit([SaveHost(host), seen(100)])
    store.close()
    found = load_store(path)
    assert (found.hosts, found.skipped, found.has_history) == ([host], 0, True)
    with closing(sqlite3.connect(path)) as db:
        assert db.execute("pragma user_version").fetchone() == (len(MIGRATIONS),) == (7,)


def query_peer_history(config: NodeConfig) -> tuple[dict[bytes, tuple[HistoryRow, ...]], set[bytes]]:
    """Query the lease history of two peers, of which the second is unreachable."""
    cluster = VirtualCluster(config)
    pass_time(cluster, 30)
    for number, host in enumerate(cluster.hosts):
        seen_there = HistoryRow(ADDRESS, PHONE, 100 + number, 200, None if number == 1 else 300)
        host.api.cluster.read_history = lambda subject, at, row=seen_there: settled([row] if subject == ADDRESS else [])  # type: ignore[misc]
    cluster.swarm.cut = lambda sender, receiver: 2 in (sender, receiver)
    found: list[Any] = []
    cluster.hosts[0].api.cluster.query_history(ADDRESS, 0, cluster.swarm.now).then(found.append)
    pass_time(cluster, 3)
    (answer,) = found
    return answer  # type: ignore[no-any-return]


def test_authenticated_peers_share_their_history() -> None:
    key = Key.derive(b"0123456789abcdef0123456789abcdef")
    answers, silent = query_peer_history(replace(CONFIG, keys=KeyRing(key, (key,))))
    assert list(answers.values()) == [(HistoryRow(ADDRESS, PHONE, 101, 200, None),)]
    assert len(silent) == 1


def test_history_is_not_shared_without_a_swarm_key() -> None:
    assert query_peer_history(CONFIG) == ({}, set())
    cluster = VirtualCluster()
    node = cluster.hosts[1]
    node.api.cluster.read_history = lambda subject, at: pytest.fail("a stranger asked")
    request = HeardMemo(write(HistoryRequest(1, ADDRESS, 0)), cluster.swarm.addresses[0], is_trusted=True)
    node.api.cluster.receive(request, cluster.swarm.now)


@pytest.mark.parametrize("subject", [ADDRESS, PHONE])
def test_history_messages_round_trip(subject: int | bytes) -> None:
    asked = HistoryRequest(7, subject, 1_700_000_000)
    assert read(write(asked)) == asked
    reported = HistoryReply(
        7, (HistoryRow(ADDRESS, PHONE, 1, 2, None), HistoryRow(ADDRESS, PRINTER, 1, 2, 3)) * (HISTORY_PER_MESSAGE // 2)
    )
    assert read(write(reported)) == reported


def test_a_row_ends_with_its_lease_although_its_node_missed_the_release(monkeypatch: pytest.MonkeyPatch) -> None:
    cluster = VirtualCluster()
    monkeypatch.setattr(module, "boot_time", lambda: cluster.swarm.now)
    address, host = grant(cluster.swarm, 1, 1), cluster.hosts[0]
    history = History(
        host.node, lambda _: None, None, BackgroundTasks(lambda *_: None, lambda _: None), host.api.cluster
    )
    history.set_retention(3600, 0.0)
    row = HistoryRow(int(IPv4Address(address)), client(1)[:6], 100, 200, None)
    monkeypatch.setattr(history, "read", lambda subject, at: settled([row]))
    monkeypatch.setattr(host, "history", history.answer, raising=False)
    assert command(cluster, host, "history", subject=address)["history"][0]["ended_at"] is None
    command(cluster, cluster.hosts[1], "release", address=address)
    pass_time(cluster, 2)
    assert command(cluster, host, "history", subject=address)["history"][0]["ended_at"] == 200
