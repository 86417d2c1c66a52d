"""A lease's row holds its running period of the history, until a write ends that and files it in the table ``past``."""

import math
from contextlib import closing
from dataclasses import replace
from types import SimpleNamespace

import pytest

from ddhcp.core.effects import ForgetLease, KeepPast, SaveLease
from ddhcp.core.records import StoredLease, StoredPeriod
from ddhcp.store import database
from ddhcp.store.changes import pack, unpack
from ddhcp.store.database import SqliteStore
from ddhcp.store.history import PRESENT, HistoryQuery, read_periods
from ddhcp.store.periods import UNKNOWN_NODE
from support.history_lan import DAY_S, replace_clocks
from support.stores import count_periods, past

BOOTED_AT = 1_800_000_000
PHONE, LAPTOP = b"phone.", b"laptop"
LEASE = StoredLease(1, b"a", PHONE + bytes(10), "leased", 1000, relay_info=b"\1\4port")


def ack(since=10, at=500, until=1400, node=b"attic", **changes):
    period = StoredPeriod(since, at, until, hostname=b"name", server_name=node)
    return SaveLease(replace(LEASE, period=period, **changes))


def end(at=None, since=10):
    times = (-math.inf, -math.inf, math.inf) if at is None else (since, at, at)
    return SaveLease(replace(LEASE, state="released", period=StoredPeriod(*times, is_over=True)))


@pytest.fixture
def clock(monkeypatch):
    clock = SimpleNamespace(uptime_s=600, booted_at=BOOTED_AT)
    replace_clocks(monkeypatch, lambda: clock.booted_at + clock.uptime_s, lambda: clock.uptime_s)
    return clock


@pytest.fixture
def store(tmp_path, clock):
    with closing(SqliteStore(tmp_path / "store")) as made:
        made.commit(unpack(pack([ack(at=10, until=900)])))
        yield made


def times(store, subject=1):
    rows = reversed(read_periods(store.path, HistoryQuery(subject)))
    return [tuple(round(at - BOOTED_AT) for at in row[2:5]) for row in rows]


def test_a_new_lease_and_a_renewal_each_write_one_small_page(store):
    def pages():
        return store._connection().execute("pragma wal_checkpoint(restart)").fetchone()[1]

    pages()
    store.commit([ack(address=2)])
    assert pages() == 1
    store.commit([ack()])
    assert pages() == 1
    assert store._connection().execute("pragma page_size").fetchone() == (2048,)


@pytest.mark.parametrize("subject", [1, PHONE, "NAME"])
def test_a_running_period_outlasts_the_changes_of_its_row(store, subject):
    store.commit([ack()])
    store.commit([SaveLease(replace(LEASE, chaddr=LAPTOP + bytes(10)))])
    assert (times(store, subject), count_periods(store.path)) == ([(10, 500, 1400)], 0)
    store.commit([ForgetLease(1)])
    assert (times(store, subject), count_periods(store.path)) == ([(10, 500, 1400)], 1)


CHANGES = {
    "device": (ack(since=500, chaddr=LAPTOP + bytes(10)), [(10, 10, 500), (500, 500, 1400)], 1),
    "the same ACK's device": (ack(at=10, until=900, chaddr=LAPTOP + bytes(10)), [(10, 10, 900)], 0),
    "a later ACK's device": (ack(chaddr=LAPTOP + bytes(10)), [(10, 10, 10), (10, 500, 1400)], 1),
    "port": (ack(relay_info=b"\1\5other"), [(10, 500, 500), (500, 500, 1400)], 1),
    "break": (ack(since=500), [(10, 10, 498), (500, 500, 1400)], 1),
    "expired": (ack(since=950, at=950), [(10, 10, 900), (950, 950, 1400)], 1),
    "release": (end(500), [(10, 500, 500)], 1),
    "release after a restart": (end(500, since=-math.inf), [(10, 500, 500)], 2),
    "unseen end": (end(), [(10, 10, 600)], 2),
    "shortened": (ack(until=600), [(10, 500, 600)], 0),
    "an older ACK": (ack(since=5, at=5, until=600), [(5, 10, 900)], 1),
}


@pytest.mark.parametrize(("change", "expected", "filed"), CHANGES.values(), ids=CHANGES)
def test_only_a_plain_renewal_prolongs_a_period(store, change, expected, filed):
    store.commit(unpack(pack([change])))
    assert (times(store), count_periods(store.path)) == (expected, filed)


def test_an_ack_that_a_delay_dates_before_the_last_release_follows_it(store):
    store.commit([end(500.1)])
    store.commit([ack(since=499.9, at=499.9)])
    assert times(store) == [(10, 500, 500), (500, 500, 1400)]


def test_a_port_that_becomes_known_begins_no_period(store):
    store.commit([ack(at=10, address=2, relay_info=b"")])
    store.commit([ack(address=2)])
    assert (times(store, 2), count_periods(store.path)) == ([(10, 500, 1400)], 0)


@pytest.mark.parametrize(
    ("nodes", "named"), [([b"cellar"], b"cellar"), ([UNKNOWN_NODE], b"attic"), ([b"", b"cellar"], b"cellar")]
)
def test_a_period_names_the_last_server_that_is_known(store, nodes, named):
    for at, node in enumerate(nodes, 500):
        store.commit([ack(at=at, node=node)])
    assert [row.node for row in read_periods(store.path, HistoryQuery(1))] == [named]


def test_a_copy_of_a_running_period_is_not_stored_again(store):
    store.commit([past(1, PHONE, 10, 10, 900, circuit_id=b"port", is_since_boot=True)])
    assert count_periods(store.path) == 0


def test_a_running_period_ends_at_a_device_that_only_a_copy_has(store):
    store.commit([past(1, LAPTOP, 100, 200, 200, is_since_boot=True)])
    assert times(store, PHONE) == [(10, 10, 100)]


@pytest.mark.parametrize("change", [KeepPast(0, is_on=False), None], ids=["off", "a full disk"])
def test_no_period_is_filed_without_a_history_or_room(store, change):
    store.is_full = change is None
    store.commit([*filter(None, [change]), end(500)])
    assert times(store) == []


def test_setting_the_clock_moves_only_the_times_of_this_boot(tmp_path, clock, monkeypatch):
    for boot, rows in (("former", [ack(), ack(address=2), ForgetLease(2)]), ("present", [ack(address=3), end(550)])):
        monkeypatch.setattr(database, "boot_id", boot.__str__)
        with closing(SqliteStore(tmp_path / "store")) as store:
            for row in rows:
                store.commit([row])
            clock.booted_at += 100
            store.commit([])
    expected = [(110, 750, 750), (110, 600, 1500), (210, 700, 1600)]
    assert times(store, 1) + times(store, 2) + times(store, 3) == expected


def test_a_peer_copies_a_running_period_by_its_age_while_the_clock_may_be_unset(store, clock):
    query = HistoryQuery(None, 0, 3 * DAY_S)
    assert [row.began_at for row in read_periods(store.path, query)[1:]] == [PRESENT - 590_000]
    clock.uptime_s = 2 * DAY_S
    assert [row.began_at for row in read_periods(store.path, query)] == [BOOTED_AT + 10]


def test_a_peer_copies_a_period_that_has_ended_since_although_it_was_heard_of_before(store):
    store.commit([end()])
    assert [len(read_periods(store.path, HistoryQuery(None, BOOTED_AT + since))) for since in (500, 650)] == [2, 0]


@pytest.mark.parametrize(
    ("mac", "state", "ended_at"), [(PHONE, "leased", 600), (LAPTOP, "leased", 900), (PHONE, "released", 900)]
)
def test_the_end_of_a_lease_without_a_period_ends_only_the_copied_period_of_its_device(store, mac, state, ended_at):
    lease = replace(LEASE, address=2, state=state)
    store.commit([SaveLease(lease), past(2, mac, BOOTED_AT + 10, BOOTED_AT + 10, BOOTED_AT + 900)])
    store.commit([SaveLease(replace(end().lease, address=2))])
    assert times(store, 2) == [(10, 10, ended_at)]


def test_an_unseen_end_is_in_the_periods_row_too_since_copies_in_whole_seconds_are_ordered_by_it(store):
    store.commit([end()])
    assert [round(row.until - BOOTED_AT) for row in read_periods(store.path, HistoryQuery(None))] == [600, 599]
