"""Ordering of sends and commits: an ACK waits for its own lease row, a claim for all earlier rows."""

import contextlib
import logging
import select
import sqlite3
from collections.abc import Iterator
from pathlib import Path
from typing import cast

import pytest

from ddhcp.core import Node
from ddhcp.core import effects as f
from ddhcp.core import events as e
from ddhcp.core.records import StoredBlock, StoredClaim, StoredLease, StoredPeer
from ddhcp.daemon.effect_runner import EffectRunner
from ddhcp.daemon.hooks.runner import Hooks
from ddhcp.daemon.logs.event_log import EventLog
from ddhcp.store import database as store_module
from ddhcp.store.committer import Committer
from ddhcp.store.database import SqliteStore
from ddhcp.store.pace import Pace

TIMEOUT_S = 30.0
COUNTERS = ("daemon.commit_errors", "daemon.answers_withheld")


class FakeNode:
    """A fake node that returns the effects prepared by the test."""

    def __init__(self) -> None:
        self.effects: list[f.Effect] = []
        self.events: list[e.Event] = []

    def handle(self, event: e.Event, now: float) -> list[f.Effect]:
        self.events.append(event)
        effects, self.effects = self.effects, []
        return effects


class LogRecorder(logging.Handler):
    """Records each log event with the number of datagrams sent before it."""

    def __init__(self, harness: Harness) -> None:
        super().__init__()
        self._harness = harness

    def emit(self, record: logging.LogRecord) -> None:
        self._harness.logged.append(f"{record.getMessage()} after {len(self._harness.sent)}")


class Harness:
    """An effect runner with a real store, which records sent datagrams and log events."""

    def __init__(self, path: Path) -> None:
        self.path = path
        self.script = FakeNode()
        self.sent: list[f.Effect] = []
        store = SqliteStore(path)
        self.committer = Committer(store)
        log = EventLog(LogRecorder(self), logging.DEBUG)
        self.counters = dict.fromkeys(COUNTERS, 0)
        self.logged: list[str] = []
        self.raised: list[Exception] = []
        self.runner = EffectRunner(
            cast(Node, self.script), store, self.committer, log, Hooks(None, log), self.counters, self.send,
            self.raised.append,
        )  # fmt: skip
        self.fails = False

    def send(self, effect: f.Effect, now: float) -> None:
        if self.fails and isinstance(effect, f.SendMulticast):
            self.runner.feed(e.SendFailed(), now)
        else:
            self.sent.append(effect)

    def emit(self, *effects: f.Effect) -> None:
        """Run one loop iteration in which the node emits ``effects``."""
        self.script.effects = list(effects)
        self.runner.feed(e.Wake(), 0.0)
        self.runner.flush()

    def settle(self) -> None:
        """Wait until all submitted rows are committed or have failed."""
        while not self.committer.is_idle:
            ready, _, _ = select.select([self.committer.fileno()], [], [], TIMEOUT_S)
            assert ready, "the commit never ended"
            self.runner.on_committed(0.0)
            self.runner.flush()

    @contextlib.contextmanager
    def failing(self) -> Iterator[None]:
        """Make commits fail by locking the database."""
        with contextlib.closing(sqlite3.connect(self.path, isolation_level=None)) as intruder:
            intruder.execute("begin immediate")
            yield
            intruder.execute("rollback")


@pytest.fixture
def harness(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Harness]:
    monkeypatch.setattr(store_module, "_BUSY_TIMEOUT_S", 0.02)
    harness = Harness(tmp_path / "leases.sqlite")
    yield harness
    harness.committer.close()


def row(address: int) -> f.SaveLease:
    return f.SaveLease(StoredLease(address, b"i%d" % address, bytes(16), "leased", 1e6))


def ack(address: int) -> f.SendDhcp:
    return f.SendDhcp("client0", b"ack", 1, address, 68, None, durable=True, binding=address)


CLAIM = f.SendMulticast(b"claim", durable=True)


def test_an_ack_waits_only_if_its_row_is_not_yet_committed(harness: Harness) -> None:
    harness.emit(row(1), ack(1))
    assert harness.sent == []
    harness.settle()
    assert harness.sent == [ack(1)]
    harness.emit(ack(1))
    assert harness.sent == [ack(1), ack(1)], "a renewal that the row covers"


def test_an_ack_waits_for_a_row_from_the_same_iteration(harness: Harness) -> None:
    harness.emit(row(1), ack(1), ack(1), ack(2))
    assert harness.sent == [ack(2)], "the row of 2 is on disk already"
    harness.settle()
    assert harness.sent == [ack(2), ack(1), ack(1)]


def test_a_grant_is_logged_when_its_ack_is_sent(harness: Harness) -> None:
    granted = f.Log(logging.INFO, "lease-granted", {})
    harness.emit(row(1), ack(1), granted, f.Log(logging.INFO, "peer-up", {}))
    assert [line.split()[0] for line in harness.logged] == ["peer-up"]
    harness.settle()
    harness.emit(ack(1), granted)
    with harness.failing():
        harness.emit(row(2), ack(2), granted)
        harness.settle()
    assert [line for line in harness.logged if "lease-granted" in line] == [
        "lease-granted after 1",
        "lease-granted after 2",
    ]


def test_while_the_disk_fails_covered_renewals_are_answered_and_nothing_else(harness: Harness) -> None:
    harness.emit(row(1), ack(1))
    harness.settle()
    with harness.failing():
        harness.emit(row(2), ack(2))
        harness.settle()
        harness.emit(ack(1), ack(2), CLAIM, f.SendMulticast(b"refresh"))
        harness.settle()
        assert harness.sent == [ack(1), ack(1), f.SendMulticast(b"refresh")]
    assert harness.counters["daemon.answers_withheld"] == 3
    harness.emit(row(3), ack(3), ack(2))
    harness.settle()
    assert harness.sent[3:] == [ack(3), ack(2)], "the disk is back"


def test_a_newer_row_keeps_the_ack_waiting_after_an_older_one_is_written(harness: Harness) -> None:
    harness.emit(row(1))
    newer = row(1)
    harness.emit(newer, ack(1))
    while harness.sent == []:
        select.select([harness.committer.fileno()], [], [], TIMEOUT_S)
        harness.runner.on_committed(0.0)
        harness.runner.flush()
    with contextlib.closing(sqlite3.connect(harness.path)) as db:
        assert db.execute("select count(*) from lease").fetchone() == (1,)
    assert harness.committer.is_clean


def test_a_claim_that_was_withheld_counts_as_not_sent(harness: Harness) -> None:
    with harness.failing():
        harness.emit(f.SaveBlock(StoredBlock(1, 1e6)), CLAIM)
        harness.settle()
    assert harness.sent == []
    assert [type(event) for event in harness.script.events] == [e.Wake, e.SendFailed, e.StoreHealth]


def test_an_ack_that_depends_on_an_unsent_claim_is_withheld(harness: Harness) -> None:
    """The link went down while both waited for the commit."""
    harness.fails = True
    harness.emit(row(1), CLAIM, ack(1), f.Log(logging.INFO, "lease-granted", {}))
    harness.settle()
    harness.emit(CLAIM, ack(1))
    assert (harness.sent, harness.logged, harness.counters["daemon.answers_withheld"]) == ([], [], 2)
    harness.fails = False
    harness.emit(CLAIM, ack(1))
    assert harness.sent == [CLAIM, ack(1)]


def test_a_recreated_store_gets_the_whole_state(harness: Harness) -> None:
    harness.emit(row(1), ack(1))
    harness.settle()
    harness.path.unlink()
    for suffix in ("-wal", "-shm"):
        Path(f"{harness.path}{suffix}").unlink(missing_ok=True)
    known = [StoredLease(number, b"i", bytes(16), "leased", 1e6) for number in (1, 2)]
    others = [f.SaveClaim(StoredClaim(4, bytes(8), bytes(16), 1e6)), f.SavePeer(StoredPeer(bytes(16), bytes(8), 1e6))]
    harness.script.snapshot = lambda now: [*map(f.SaveLease, known), *others]  # type: ignore[attr-defined]
    harness.emit(row(2), ack(2))
    harness.settle()
    with contextlib.closing(sqlite3.connect(harness.path)) as db:
        assert db.execute("select address from lease order by address").fetchall() == [(1,), (2,)]
        assert db.execute("select first_address from claim").fetchall() == [(4,)]
        assert db.execute("select address from peer").fetchall() == [(bytes(16),)]


def store_health(harness: Harness) -> list[bool]:
    return [event.is_writable for event in harness.script.events if isinstance(event, e.StoreHealth)]


def test_the_node_learns_of_a_failing_store_and_of_its_recovery_without_traffic(harness: Harness) -> None:
    with harness.failing():
        for address in (1, 2):
            harness.emit(row(address))
            harness.settle()
    assert store_health(harness) == [False]
    while harness.runner.store_error is not None:
        assert select.select([harness.committer.fileno()], [], [], TIMEOUT_S)[0]
        harness.runner.on_committed(0.0)
    assert store_health(harness) == [False, True]


def test_a_hanging_commit_counts_as_a_failure_until_it_completes(
    harness: Harness, monkeypatch: pytest.MonkeyPatch
) -> None:
    harness.emit(row(1), ack(1))
    monkeypatch.setattr("ddhcp.store.committer.STALLED_AFTER_S", -1.0)
    harness.emit()
    assert store_health(harness) == [False]
    harness.settle()
    assert (store_health(harness), harness.sent) == ([False, True], [ack(1)])


def test_a_late_commit_is_no_recovery_but_timely_trials_are(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    durations = [7.0, 0.1, 3.0, 0.1, 0.1, 0.1, 0.1, 0.1]
    note = Pace.note
    monkeypatch.setattr(Pace, "note", lambda pace, seconds: note(pace, durations.pop(0)))
    monkeypatch.setattr("ddhcp.store.pace.MAX_TRIAL_GAP_S", 0.0)
    harness = Harness(tmp_path / "leases.sqlite")
    with contextlib.closing(harness.committer):
        harness.emit(row(1), ack(1))
        seen = []
        for _ in range(8):
            assert select.select([harness.committer.fileno()], [], [], TIMEOUT_S)[0]
            harness.runner.on_committed(0.0)
            harness.runner.flush()
            seen.append(harness.runner.slowness)
    assert seen == ["the disk is too slow"] * 7 + [None]
    assert harness.script.events[1:] == [e.Slowness(True, 7), e.Slowness(True, 3), e.Slowness(False)]
    assert harness.sent == [ack(1)]


def test_a_rebuilt_node_learns_again_that_it_is_slow(harness: Harness) -> None:
    harness.runner.set_starved(True)
    harness.runner.flush()
    harness.runner.node_was_reset()
    harness.runner.flush()
    assert harness.script.events == [e.Slowness(True)] * 2
