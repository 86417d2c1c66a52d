"""A pair's history shows what was granted, although the lease table holds an address for longer."""

from __future__ import annotations

import sqlite3
from contextlib import closing
from types import SimpleNamespace

import pytest

from ddhcp.core import dotted
from ddhcp.core import effects as f
from ddhcp.daemon.history import recorder
from ddhcp.daemon.history.periods import Period, combined
from ddhcp.store.database import MIGRATIONS
from ddhcp.store.history import HistoryRow, write_history
from support.api_host import Host
from support.virtual_lan import VirtualLan

LEASE_S = 60


class RecordingPair(VirtualLan):
    """As in the daemon, the entries for an event's rows follow those for its hooks."""

    def __init__(self):
        self.recorders = {}
        self.entries = [[], []]
        self.batches = [[], []]
        super().__init__(lease_time_s=LEASE_S)

    def time(self):
        return self.now

    def attach(self, number, stored=()):
        names = SimpleNamespace(of=lambda lease: b"")
        made = recorder.HistoryRecorder(self.nodes[number], self.entries[number].append, lambda: names, self.time)
        made.start(86400, self.now, has_history=True, stored=stored)
        self.recorders[number] = made

    def _perform(self, number, effect):
        super()._perform(number, effect)
        if isinstance(effect, f.RunHook) and number in self.recorders:
            self.recorders[number].on_hook(effect.arguments)
        elif isinstance(effect, f.SaveLease):
            self.batches[number].append(effect)

    def feed(self, number, event):
        result = super().feed(number, event)
        if number in self.recorders:
            rows = self.batches[number]
            self.recorders[number].on_rows(rows)
            self.entries[number] += [row for row in rows if isinstance(row, f.SavePast)]
            rows.clear()
        return result

    def crash(self, numbers, seconds):
        self.stopped.update(numbers)
        self.run_for(seconds)
        for number in numbers:
            del self.recorders[number]
            stored = self.disks[number].start_event().leases
            self.restart(number)
            self.attach(number, stored)

    def periods(self, number):
        with closing(sqlite3.connect(":memory:")) as db:
            db.executescript("".join(MIGRATIONS))
            write_history(db, self.entries[number])
            return db.execute("select began_at, ended_at from past").fetchall()


@pytest.fixture
def pair(monkeypatch):
    lan = RecordingPair()
    monkeypatch.setattr(recorder, "time", lan)
    for number in (0, 1):
        lan.attach(number)
    assert lan.boot(1, at=0)
    lan.run_for(5)
    return lan


@pytest.mark.parametrize("crashed", [(), (0,), (1,), (0, 1)])
def test_a_device_that_has_left_has_one_period_that_ends_with_its_lease(pair, crashed):
    pair.crash(crashed, 150)
    pair.run_for(400)
    for number in (0, 1):
        ((began_at, ended_at),) = pair.periods(number)
        assert ended_at - began_at == pytest.approx(LEASE_S, abs=5)


@pytest.mark.parametrize("granter", [0, 1])
def test_a_renewal_after_a_crash_continues_the_period(pair, granter):
    pair.crash((0, 1), 5)
    pair.run_for(20)
    host = Host(pair, granter)
    assert "may have ended sooner" in str(host.ask("explain", subject=dotted(pair.held[1])))
    assert pair.renew_by_unicast([1], granter) == {LEASE_S}
    assert "may have ended sooner" not in str(host.ask("explain", subject=dotted(pair.held[1])))
    renewed_at = pair.now
    pair.run_for(400)
    for number in (0, 1):
        ((_, ended_at),) = pair.periods(number)
        assert ended_at - renewed_at == pytest.approx(LEASE_S, abs=5)
        assert not pair.recorders[number]._last_ends


def test_explain_does_not_doubt_an_end_that_was_stored_exactly():
    lan = VirtualLan(1, lease_time_s=3600, renewal_slack_s=0)
    assert lan.boot(1)
    lan.stop(0)
    lan.start(0)
    said = str(Host(lan, 0).ask("explain", subject=dotted(lan.held[1])))
    assert "is leased to" in said
    assert "sooner" not in said


def test_two_servers_that_have_served_a_device_name_the_same_one():
    def named(*reports):
        return combined(Period(HistoryRow(1, b"m", *times, None), name, True) for name, *times in reports)[0].node

    # A peer reports whole seconds, so its row seems to begin first.
    assert named(("p", 1.5, 9.5), ("q", 1, 9)) == named(("p", 1, 9), ("q", 1.5, 9.5))
    assert named(("p", 1.5, 20), ("q", 1, 9)) == "p"


@pytest.mark.parametrize(("outage_s", "count"), [(5, 1), (150, 2)])
def test_a_device_that_starts_over_after_an_outage_has_a_new_period_if_its_lease_ran_out(pair, outage_s, count):
    pair.crash((0, 1), outage_s)
    pair.run_for(15)
    assert pair.boot(1)
    pair.run_for(5)
    assert pair.boot(1)
    pair.run_for(5)
    for number in (0, 1):
        *ended, _ = pair.periods(number)
        assert [end - start for start, end in ended] == pytest.approx([LEASE_S] * (count - 1), abs=5)


def test_unrecorded_renewals_before_a_crash_make_no_gap(pair):
    def renew():
        for _ in range(5):
            pair.run_for(25)
            assert pair.renew_by_unicast([1], 0)

    renew()
    pair.crash((0, 1), 5)
    renew()
    assert pair.boot(1)
    pair.run_for(5)
    assert [len(pair.periods(number)) for number in (0, 1)] == [1, 1]


@pytest.mark.parametrize("stopped", [0, 1])
def test_the_restart_of_a_partner_is_no_sign_of_the_device(pair, stopped):
    left_at = pair.now
    pair.stop(stopped)
    pair.crash((stopped,), 20)
    pair.run_for(20)
    assert max(entry.past.at for entries in pair.entries for entry in entries) < left_at
