"""Who had which address when: for as long as the operator wants, and not at all unless he does."""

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
from test_client_list import Together
from test_shared_reservations import command, pass_time
from test_store import committed, remembered

from ddhcp.core import Node, NodeConfig, Pool
from ddhcp.core.effects import HeardMemo, SaveHost, SavePast, StoreEffect
from ddhcp.core.records import StoredHost, StoredPast
from ddhcp.daemon.api import history as module
from ddhcp.daemon.api.arguments import RequestError
from ddhcp.daemon.api.history import PRUNE_INTERVAL_S, WRITE_INTERVAL_S, History
from ddhcp.daemon.cluster.dispatcher import ClusterDispatcher
from ddhcp.daemon.cluster.lease_query import BURST, REQUESTS_PER_S
from ddhcp.daemon.cluster.messages import HISTORY_PER_MESSAGE, HistoryReply, HistoryRequest, read, write
from ddhcp.daemon.cluster.poll import Polls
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


def test_who_had_an_address_at_a_moment(tmp_path: Path) -> None:
    path = tmp_path / "store"
    committed(path, seen(100), seen(150), seen(200, is_end=True), seen(300, PRINTER))
    committed(path, seen(350, PRINTER))
    assert read_history(path, ADDRESS, 160) == [HistoryRow(ADDRESS, PHONE, 100, 200, 200)]
    assert read_history(path, ADDRESS, 250) == []
    assert read_history(path, PRINTER, None) == [HistoryRow(ADDRESS, PRINTER, 300, 350, None)]
    assert [past.mac for past in read_history(path, ADDRESS, None)] == [PRINTER, PHONE]


def test_an_address_that_goes_to_somebody_else_was_had_until_it_was_last_heard(tmp_path: Path) -> None:
    committed(tmp_path / "store", seen(100), seen(150), seen(300, PRINTER))
    assert read_history(tmp_path / "store", ADDRESS, None)[1] == HistoryRow(ADDRESS, PHONE, 100, 150, 150)


def test_nothing_is_kept_for_longer_than_it_may_be(tmp_path: Path) -> None:
    path = tmp_path / "store"
    committed(path, seen(100), seen(200, is_end=True), seen(300, PRINTER, kept_since=250))
    assert [past.mac for past in read_history(path, ADDRESS, None)] == [PRINTER]
    assert remembered(path).has_history
    committed(path, SavePast(None, math.inf))
    assert not remembered(path).has_history


def test_it_gets_to_the_writing_process_as_it_is() -> None:
    effects: list[StoreEffect] = [
        seen(100), SavePast(None, math.inf), SaveHost(StoredHost(PHONE, None, b"x", 1, bytes(8), is_removed=True))
    ]  # fmt: skip
    assert unpack(pack(effects)) == effects


def test_a_lease_of_another_node_is_taken_to_have_ended_when_nothing_is_heard_of_it(tmp_path: Path) -> None:
    path = tmp_path / "store"
    committed(path, seen(100, until=400), seen(300, until=600), seen(900, until=1200))
    assert [(past.began_at, past.ended_at) for past in read_history(path, PHONE, None)] == [(900, 1200), (100, 600)]
    assert read_history(path, ADDRESS, 700) == []


def node() -> Node:
    return Node(NodeConfig(Pool(0x0A000000, 20, 32)), random.Random(1))


def exchange() -> ClusterDispatcher:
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


def test_a_client_that_renews_often_is_not_written_down_each_time(clock: Clock) -> None:
    saved: list[SavePast] = []
    history = History(node(), saved.append, None, BackgroundTasks(lambda *_: None, lambda _: None), exchange())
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


def test_without_a_record_it_is_said_how_to_get_one() -> None:
    history = History(node(), lambda _: None, None, BackgroundTasks(lambda *_: None, lambda _: None), exchange())
    with pytest.raises(RequestError, match=r"store\.history"):
        history.answer({"subject": "10.0.3.7"})
    with pytest.raises(RequestError, match="neither"):
        history.answer({"subject": "yesterday"})


def test_a_store_of_the_released_version_is_taken_over(tmp_path: Path) -> None:
    path = tmp_path / "store"
    with closing(sqlite3.connect(path)) as db, db:
        db.executescript(f"{''.join(MIGRATIONS[:4])} pragma application_id = {APPLICATION_ID}; pragma user_version = 4")
        db.execute("insert into lease values (?, x'01', zeroblob(16), 'leased', 1.0, x'', 0, 0.0)", (ADDRESS,))
    host = StoredHost(PRINTER, ADDRESS, b"printer", 7, b"author12")
    store = SqliteStore(path)
    assert [row.address for row in store.load().leases] == [ADDRESS]
    store.commit([SaveHost(host), seen(100)])
    store.close()
    found = remembered(path)
    assert (found.hosts, found.skipped, found.has_history) == ([host], 0, True)
    with closing(sqlite3.connect(path)) as db:
        assert db.execute("pragma user_version").fetchone() == (len(MIGRATIONS),) == (7,)


def asked_of_others(config: NodeConfig) -> tuple[dict[bytes, tuple[HistoryRow, ...]], set[bytes]]:
    """What two other nodes answer, of which the second is then cut off."""
    together = Together(config)
    pass_time(together, 30)
    for number, host in enumerate(together.hosts):
        seen_there = HistoryRow(ADDRESS, PHONE, 100 + number, 200, None if number == 1 else 300)
        host.api.cluster.read_history = lambda subject, at, row=seen_there: settled([row] if subject == ADDRESS else [])  # type: ignore[misc]
    together.swarm.cut = lambda sender, receiver: 2 in (sender, receiver)
    found: list[Any] = []
    together.hosts[0].api.cluster.query_history(ADDRESS, 0, together.swarm.now).then(found.append)
    pass_time(together, 3)
    (answer,) = found
    return answer  # type: ignore[no-any-return]


def test_any_node_that_has_the_key_is_told_what_others_remember() -> None:
    key = Key.derive(b"0123456789abcdef0123456789abcdef")
    answers, silent = asked_of_others(replace(CONFIG, keys=KeyRing(key, (key,))))
    assert list(answers.values()) == [(HistoryRow(ADDRESS, PHONE, 101, 200, None),)]
    assert len(silent) == 1


def test_without_a_key_the_past_stays_at_its_node() -> None:
    assert asked_of_others(CONFIG) == ({}, set())
    together = Together()
    node = together.hosts[1]
    node.api.cluster.read_history = lambda subject, at: pytest.fail("a stranger asked")
    question = HeardMemo(write(HistoryRequest(1, ADDRESS, 0)), together.swarm.addresses[0], is_trusted=True)
    node.api.cluster.receive(question, together.swarm.now)


def test_of_a_thousand_nodes_a_few_are_asked_at_a_time() -> None:
    polls: Polls[int] = Polls()
    asked: list[tuple[bytes, int]] = []
    nodes = [number.to_bytes(16, "big") for number in range(1000)]
    ended: list[object] = []
    polls.begin(nodes, lambda node, number: asked.append((node, number)), 0.0).then(ended.append)
    assert len(asked) == BURST
    now = 0.0
    while not ended:
        for node, number in asked[-BURST:]:
            polls.handle_reply(node, number, 1)
        now = polls.deadline()
        polls.run(now)
    assert len(asked) == len(set(asked)) == 1000
    assert now >= 1000 / REQUESTS_PER_S - 1
    assert polls.deadline() == math.inf


@pytest.mark.parametrize("subject", [ADDRESS, PHONE])
def test_questions_about_the_past_are_read_as_they_were_written(subject: int | bytes) -> None:
    asked = HistoryRequest(7, subject, 1_700_000_000)
    assert read(write(asked)) == asked
    told = HistoryReply(
        7, (HistoryRow(ADDRESS, PHONE, 1, 2, None), HistoryRow(ADDRESS, PRINTER, 1, 2, 3)) * (HISTORY_PER_MESSAGE // 2)
    )
    assert read(write(told)) == told


def test_a_row_ends_with_its_lease_although_its_node_missed_the_release(monkeypatch: pytest.MonkeyPatch) -> None:
    together = Together()
    monkeypatch.setattr(module, "boot_time", lambda: together.swarm.now)
    address, host = grant(together.swarm, 1, 1), together.hosts[0]
    history = History(
        host.node, lambda _: None, None, BackgroundTasks(lambda *_: None, lambda _: None), host.api.cluster
    )
    history.set_retention(3600, 0.0)
    row = HistoryRow(int(IPv4Address(address)), client(1)[:6], 100, 200, None)
    monkeypatch.setattr(history, "read", lambda subject, at: settled([row]))
    monkeypatch.setattr(host, "history", history.answer, raising=False)
    assert command(together, host, "history", subject=address)["history"][0]["ended_at"] is None
    command(together, together.hosts[1], "release", address=address)
    pass_time(together, 2)
    assert command(together, host, "history", subject=address)["history"][0]["ended_at"] == 200
