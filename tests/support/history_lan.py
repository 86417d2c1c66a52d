"""A LAN in virtual time whose servers keep a lease history in real stores. Each machine has clocks of its own."""

import heapq
import logging
import math
import os
import random
import sqlite3
from collections import Counter
from dataclasses import replace
from functools import partial
from types import SimpleNamespace

from ddhcp.core import Node, Pool
from ddhcp.core import effects as f
from ddhcp.core import events as e
from ddhcp.daemon.cluster import dispatcher
from ddhcp.daemon.effect_runner import EffectRunner
from ddhcp.daemon.history import backfill, query, recorder
from ddhcp.daemon.hooks.runner import Hooks
from ddhcp.daemon.http import devices
from ddhcp.daemon.logs.event_log import EventLog
from ddhcp.daemon.loop import CLOCK_SET_WITHIN_S
from ddhcp.daemon.runtime.deferred import Deferred, settled
from ddhcp.daemon.wiring import build_api
from ddhcp.store import database, history, history_writer
from ddhcp.store.committer import Committer
from ddhcp.store.database import SqliteStore
from support.cluster import KEYED
from support.shared_config import config_manager
from support.virtual_lan import FIRST_SERVER, VirtualLan

DAY_S = 86400
EPOCH = 1_800_000_000  # the Unix time at which the virtual time is 0
RETENTION_S = 30 * DAY_S
POOL = Pool(0x0A000080, 27, 8)


def replace_clocks(patch, wall_time, boot_time):
    """Let the lease history and the store read the time from these functions."""
    for module in (backfill, query, devices):
        patch.setattr(module, "time", SimpleNamespace(time=wall_time))
    patch.setattr(recorder, "time", wall_time)
    for module in (database, history, history_writer):
        patch.setattr(module, "boot_time", boot_time)
    patch.setattr(database, "wall_minus_boot", lambda: wall_time() - boot_time())


class InlineStore:
    """A real store that commits in the caller's thread. ``commits`` counts the commits."""

    is_durable = True

    def __init__(self, path):
        self._store = SqliteStore(path, POOL)
        self.commits = 0

    def __getattr__(self, name):
        return getattr(self._store, name)

    def hand_over(self):
        return None

    def commit(self, effects):
        self.commits += 1
        return self._store.commit(effects)


class Machine:
    """A server's disk and clocks. Its wall clock is ahead by ``skew_s``, and until it is set by ``error_s`` too."""

    def __init__(self, path, booted_at, skew_s):
        self.path = path
        self.booted_at = booted_at
        self.skew_s = skew_s
        self.error_s = 0.0
        self.written_at = 0.0  # by its wall clock
        self.daemon = None


class Daemon:
    """The parts of a daemon that lead from the core to the history, connected as in ``wiring.py`` and ``loop.py``."""

    def __init__(self, lan, number):
        node = lan.nodes[number]
        self._clock = lan.uptime
        self.store = InlineStore(lan.machines[number].path)
        self.stored = self.store.load()
        self.committer = Committer(self.store)
        log = EventLog(logging.NullHandler(), logging.ERROR, self._clock)
        self.runner = EffectRunner(
            node, self.store, self.committer, log, Hooks(None, log), Counter(),
            lambda effect, now: lan.transmit(number, effect), _reraise,
        )  # fmt: skip
        self.shared_config = config_manager(node, self.feed_event)
        api = build_api(node, self, log.recent, self._clock)
        self.cluster = api.cluster
        self.recorder = recorder.HistoryRecorder(node, self.runner.store, api.host_names, self._clock)
        queries = query.History(
            node, self.recorder, self.store.path, lambda work: settled(work()), self.cluster, self._clock
        )
        copies = backfill.HistoryBackfill(node, self.recorder, self.cluster, self.stored.history_until)
        self.history = SimpleNamespace(answer=queries.answer, backfill=copies)
        self._timed = self.cluster.history.requests, self.recorder, copies
        self.runner.on_rows = self.recorder.on_rows
        self.runner.on_memo = self.cluster.receive
        self._node = node
        self._node_due_at = self.due_at = 0.0

    def feed_event(self, event):
        self.runner.feed(event, self._clock())

    def start(self, retention_s):
        self.recorder.set_retention(retention_s, self._clock())

    def wake(self, now):
        if self._node_due_at <= now:
            self.runner.feed(e.Wake(), now)
        for part in self._timed:
            part.run(now)

    def commit(self, now):
        self.runner.flush()
        while not self.committer.is_idle:
            self.runner.on_committed(now)
            self.runner.flush()
        due_at = self._node.deadline()
        self._node_due_at = math.inf if due_at is None else due_at
        self.due_at = min(self._node_due_at, *(part.deadline() for part in self._timed))


def _reraise(error):
    raise error


class HistoryLan(VirtualLan):
    """Close it after use. ``patch`` replaces the clocks by those of the machine whose code is running.

    ``skew_s``: by how much a clock that is set may still be wrong.
    """

    def __init__(self, directory, patch, servers, *, seed=0, skew_s=0.0, **settings):
        self.skew_s = skew_s
        self._directory = directory
        self.machines = {}
        self._current = None
        self._disks = 0
        replace_clocks(patch, lambda: self._wall_time(self._current), self.uptime)
        patch.setattr(database, "boot_id", lambda: str(self._current.booted_at))
        patch.setattr(dispatcher, "random", SimpleNamespace(Random=partial(random.Random, seed)))
        patch.setattr(sqlite3, "connect", _without_syncs(sqlite3.connect))
        super().__init__(servers, seed=seed, pool=POOL, keys=KEYED.keys, **settings)

    def close(self):
        for number in self.running():
            self.crash(number)

    def uptime(self):
        """Return the time since boot of the machine whose code is running."""
        return self.now - self._current.booted_at

    def _wall_time(self, machine):
        return EPOCH + self.now + machine.skew_s + machine.error_s

    def _enter(self, number):
        """Let a machine's code run. Returns its daemon and its uptime."""
        self._current = self.machines[number]
        return self._current.daemon, self.uptime()

    def _leave(self, number):
        daemon, now = self._enter(number)
        before = daemon.store.commits
        daemon.commit(now)
        if daemon.store.commits != before:
            self._current.written_at = self._wall_time(self._current)

    # --- what befalls a server ----------------------------------------------------------------------

    def new_machine(self, number, uptime_s):
        self._disks += 1
        skew_s = self.rng.uniform(-self.skew_s, self.skew_s)
        self.machines[number] = Machine(self._directory / f"store{self._disks}", self.now - uptime_s, skew_s)

    def _boot(self, number, *, has_carrier=True):
        self.new_machine(number, 2 * DAY_S)
        self.launch(number, replace(self.nodes[number].config, name=f"server{number}"))

    def launch(self, number, config, retention_s=RETENTION_S):
        """Start a server's daemon."""
        self.install_core(number, Node(config, random.Random(self.rng.random())))
        self.stopped.discard(number)
        self._enter(number)
        daemon = self._current.daemon = Daemon(self, number)
        daemon.feed_event(e.ClientLinkUp(self.client_link(number)))
        daemon.start(retention_s)
        daemon.feed_event(daemon.stored.start_event())
        self.feed(number, e.ServerLinkUp(self.server_mac(number), self.addresses[number]))

    def set_retention(self, number, retention_s):
        daemon, now = self._enter(number)
        daemon.recorder.set_retention(retention_s, now)
        self._leave(number)

    def crash(self, number):
        """End a server's daemon at once."""
        daemon, _ = self._enter(number)
        self.stopped.add(number)
        daemon.committer.close()
        os.utime(self._current.path, (self._current.written_at,) * 2)

    def stop(self, number):
        """Stop a server's daemon cleanly."""
        self.feed(number, e.Stop())
        until = self.now + 5
        while not self.machines[number].daemon.runner.has_stopped and self.now < until:
            self.run_for(0.1)
        self.feed(number, e.Exit())
        self.crash(number)

    def power_on(self, number, error_s=0.0):
        """Boot a machine, whose wall clock is then wrong by ``error_s``."""
        self.machines[number].booted_at = self.now - 20
        self.machines[number].error_s = error_s

    def set_clock(self, number, error_s=0.0):
        """Step a machine's wall clock."""
        machine = self.machines[number]
        step_s = error_s - machine.error_s
        machine.error_s = error_s
        if number not in self.stopped:
            if step_s > 0 and self.now - machine.booted_at > CLOCK_SET_WITHIN_S:
                self.feed(number, e.ClockStoodStill(step_s))
            self._leave(number)

    def history(self, number, subject, at=None):
        """Return the periods with which a server answers ``ddhcpctl history``."""
        daemon, _ = self._enter(number)
        answer = daemon.history.answer({"subject": subject, "at": at})
        self._leave(number)
        while isinstance(answer := answer.unwrapped(), Deferred):
            self.run_for(0.05)
            daemon.cluster.run(self._enter(number)[1])
            self._leave(number)
        return answer["history"]

    # --- the event loops ----------------------------------------------------------------------------

    def feed(self, number, event):
        interrupted = self._current
        self._enter(number)[0].feed_event(event)
        self._leave(number)
        self._current = interrupted

    def wake(self, number):
        daemon, now = self._enter(number)
        daemon.wake(now)
        self._leave(number)

    def transmit(self, number, effect):
        if isinstance(effect, f.ProbeAddress):
            self._deliver(number, e.AddressProbed(effect.link, effect.address, False))
        else:
            self._perform(number, effect)

    def _on_beacon(self, effect):
        receiver = effect.address - FIRST_SERVER
        self._deliver(receiver, e.DhcpReceived("client0", effect.payload, effect.source, effect.address))

    def _deliver(self, number, event):
        self._sequence += 1
        heapq.heappush(self._in_flight, (self.now, self._sequence, number, event))

    def run_until(self, instant):
        while True:
            # The microsecond makes up for the rounding between the virtual time and an uptime.
            due = [(self.machines[n].daemon.due_at + self.machines[n].booted_at + 1e-6, n) for n in self.running()]
            at, number = min(due, default=(math.inf, None))
            if self._in_flight and self._in_flight[0][0] <= min(at, instant):
                at, _, number, event = heapq.heappop(self._in_flight)
                self.now = max(self.now, at)
                if number not in self.stopped:
                    self.feed(number, event)
            elif at <= instant:
                self.now = max(self.now, at)
                self.wake(number)
            else:
                self.now = instant
                return


def _without_syncs(connect):
    """A virtual power cut loses nothing that was committed, so the syncs would only take time."""

    class Connection(sqlite3.Connection):
        def execute(self, statement, *values):
            return super().execute(statement.replace("synchronous = full", "synchronous = off"), *values)

    return partial(connect, factory=Connection)
