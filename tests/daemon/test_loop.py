"""The event loop with handler exceptions, a dead store writer and clock jumps."""

import logging
import os
import random
import signal
from pathlib import Path
from types import SimpleNamespace
from typing import Any, cast

import pytest

from ddhcp.core import Node, NodeConfig, Pool
from ddhcp.core import events as e
from ddhcp.core.effects import Effect, ForgetLease, KeepPast, Log, Stopped, StoreEffect
from ddhcp.core.policy import Policy
from ddhcp.daemon.hooks.runner import Hooks
from ddhcp.daemon.logs.event_log import EventLog
from ddhcp.daemon.logs.setup import make_handler
from ddhcp.daemon.loop import Loop
from ddhcp.daemon.runtime.timer import BootTimer
from ddhcp.daemon.wiring import Parts
from ddhcp.store.committer import Committer
from ddhcp.store.database import MemoryStore, SqliteStore
from ddhcp.store.writer import Writer
from ddhcp.system.clock import boot_time
from support.shared_config import unstarted_manager


class FailingNode:
    """A node whose every Wake is overdue and fails, until the last one stops it."""

    inspect = SimpleNamespace(peers=lambda now: [])
    subnets = SimpleNamespace(
        reach=SimpleNamespace(has_partners=False), supply=SimpleNamespace(silent_shares=SimpleNamespace())
    )
    config = SimpleNamespace(policy=Policy(), keys=None, has_registry=False)
    registrations = None

    def __init__(self, failures: int) -> None:
        self.failures = failures
        self.events: list[e.Event] = []
        self.woken = 0

    def deadline(self) -> float | None:
        return boot_time() - 1.0 if self.woken <= self.failures else None

    def check_invariants(self) -> None:
        """Pass: the failures change nothing."""

    def handle(self, event: e.Event, now: float) -> list[Effect]:
        if not isinstance(event, e.Wake):
            self.events.append(event)
            return []
        self.woken += 1
        if self.woken <= self.failures:
            raise ValueError("a bug")
        return [Log(logging.INFO, "recovered"), ForgetLease(7), Stopped()]


class RecordingStore(MemoryStore):
    is_durable = True

    def __init__(self) -> None:
        self.rows: list[StoreEffect] = []
        self.is_closed = False

    def commit(self, effects: Any) -> bool:
        self.rows += effects
        return False

    def close(self) -> None:
        self.is_closed = True


@pytest.mark.slow
@pytest.mark.interpreted
def test_a_failing_timer_handler_is_logged_once_and_retried(tmp_path: Path) -> None:
    log = EventLog(make_handler(file=str(tmp_path / "log"), syslog=False, as_json=False), logging.INFO)
    node, store = FailingNode(failures=2), RecordingStore()
    parts = Parts(
        cast(Node, node),
        log,
        store,
        server_interface="no-such-link",
        client_interfaces=["no-such-link"],
        hooks=Hooks(None, log),
        config=unstarted_manager(),
    )
    loop = Loop(parts)
    loop.run()
    text = (tmp_path / "log").read_text()
    assert node.woken == 3
    assert text.count("internal-error") == 1
    assert text.count("Traceback") == 1
    assert "ValueError: a bug" in text
    assert "recovered" in text
    assert text.count("server-link-down") == 1
    loop.close()
    assert [row for row in store.rows if not isinstance(row, KeepPast)] == [ForgetLease(7)]
    assert store.is_closed


class StoppingNode(FailingNode):
    """Stops at its first wake, and has one more row to write at its exit."""

    def __init__(self, store: RecordingStore) -> None:
        super().__init__(failures=0)
        self.store = store
        self.written_before_exit: list[StoreEffect] = []

    def handle(self, event: e.Event, now: float) -> list[Effect]:
        if not isinstance(event, e.Exit):
            return super().handle(event, now)
        self.written_before_exit = list(self.store.rows)
        return [ForgetLease(8)]


@pytest.mark.interpreted
def test_a_stopped_node_writes_its_last_rows_after_the_commit_that_its_last_messages_wait_for(tmp_path: Path) -> None:
    log = EventLog(make_handler(file=str(tmp_path / "log"), syslog=False, as_json=False), logging.INFO)
    store = RecordingStore()
    node = StoppingNode(store)
    parts = Parts(
        cast(Node, node), log, store, server_interface="no-such-link", client_interfaces=["no-such-link"],
        hooks=Hooks(None, log), config=unstarted_manager(),
    )  # fmt: skip
    loop = Loop(parts)
    assert loop.run()
    assert node.written_before_exit[-1:] == [ForgetLease(7)]
    assert store.rows[-1] == ForgetLease(8)
    loop.close()


@pytest.mark.interpreted
def test_the_daemon_exits_when_the_store_writer_dies(tmp_path: Path) -> None:
    log = EventLog(make_handler(file=str(tmp_path / "log"), syslog=False, as_json=False), logging.INFO)
    writer = Writer()
    parts = Parts(
        cast(Node, FailingNode(failures=0)), log, SqliteStore(tmp_path / "leases.sqlite"),
        server_interface="no-such-link", client_interfaces=["no-such-link"], hooks=Hooks(None, log),
        config=unstarted_manager(), writer=writer,
    )  # fmt: skip
    loop = Loop(parts)
    os.kill(writer.pid, signal.SIGKILL)
    assert not loop.run()
    loop.close()
    assert (tmp_path / "log").read_text().count("store-process-ended") == 1


def test_nothing_is_pending_in_a_new_committer() -> None:
    committer = Committer(MemoryStore())
    assert committer.is_idle
    assert committer.is_clean
    committer.close()


@pytest.mark.parametrize(("booted_s", "is_reported"), [(60.0, False), (6000.0, True)])
@pytest.mark.interpreted
def test_a_clock_step_soon_after_boot_is_not_taken_for_a_suspend(
    booted_s: float, is_reported: bool, tmp_path: Path
) -> None:
    log = EventLog(make_handler(file=str(tmp_path / "log"), syslog=False, as_json=False), logging.INFO)
    node = FailingNode(failures=0)
    parts = Parts(
        cast(Node, node), log, RecordingStore(), server_interface="no-such-link",
        client_interfaces=["no-such-link"], hooks=Hooks(None, log),
        config=unstarted_manager(),
    )  # fmt: skip
    loop = Loop(parts)
    loop._wall_minus_boot -= 3600
    loop._detect_clock_jump(booted_s)
    assert [type(event) for event in node.events] == [e.ClockStoodStill] * is_reported


@pytest.mark.parametrize("is_busy", [True, False])
@pytest.mark.interpreted
def test_a_timer_that_was_set_between_two_surveys_runs(is_busy: bool, tmp_path: Path) -> None:
    log = EventLog(make_handler(file=str(tmp_path / "log"), syslog=False, as_json=False), logging.INFO)
    parts = Parts(
        cast(Node, FailingNode(failures=-1)), log, MemoryStore(), server_interface="no-such-link",
        client_interfaces=["no-such-link"], hooks=Hooks(None, log), config=unstarted_manager(),
    )  # fmt: skip
    loop = Loop(parts)
    always_ready, give_up = os.eventfd(1), BootTimer()
    give_up_at = boot_time() + 30
    give_up.arm(give_up_at)
    parts.watch(give_up.fileno(), lambda now: None)
    parts.watch(always_ready, lambda now: None)
    loop._iterate()
    if not is_busy:
        parts.unwatch(always_ready)
    loop._links._rescan_at = boot_time()
    while "server-link-down" not in (tmp_path / "log").read_text():
        loop._iterate()
        assert boot_time() < give_up_at
    loop.close()
    give_up.close()
    os.close(always_ready)


def test_interfaces_are_checked_in_the_iteration_that_brings_a_policy(tmp_path: Path) -> None:
    log = EventLog(make_handler(file=str(tmp_path / "log"), syslog=False, as_json=False), logging.INFO)
    node, manager = Node(NodeConfig(Pool(0x0A000000, 24, 32)), random.Random(0)), unstarted_manager()
    parts = Parts(
        node, log, MemoryStore(), server_interface="no-such-link", client_interfaces=["no-such-link"],
        hooks=Hooks(None, log), config=manager,
    )  # fmt: skip
    loop = Loop(parts)
    loop._links.rescan(boot_time())
    parts.unwatch(loop._timer.fileno())  # or a timer that is due would check them
    due_at, ready = loop._links._rescan_at, os.eventfd(1)
    parts.watch(ready, lambda now: manager._activate(manager.effective))
    loop._iterate()
    assert loop._links._rescan_at > due_at  # each check of a missing interface sets the time of the next
    loop.close()
    os.close(ready)
