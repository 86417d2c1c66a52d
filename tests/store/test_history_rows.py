"""The rules that join rows of the lease history, and the rows that are copied from peers."""

import sqlite3
from contextlib import closing
from functools import partial
from itertools import permutations
from types import SimpleNamespace

import pytest

from ddhcp.core.effects import KeepPast, SavePast
from ddhcp.store.database import SqliteStore
from ddhcp.store.history import PRESENT, HistoryQuery, read_periods, read_with_others
from ddhcp.store.periods import BREAK_S, MARK_S, UNKNOWN_NODE, HistoryRow, combined, end_mark
from support.history_lan import DAY_S, replace_clocks
from support.stores import committed, count_periods, load_store, past

BOOTED_AT = 1_800_000_000
PHONE, LAPTOP = b"phone.", b"laptop"


def times(rows):
    return [(row.began_at, row.ended_at) for row in reversed(rows)]


@pytest.mark.parametrize(
    ("rows", "expected"),
    [
        ([(0, 10.2, 10.2), (10, 10, 99)], [(0, 10.2), (10, 99)]),
        ([(10, 10, 10), (10.2, 10.9, 10.9)], [(10, 10.9)]),
        ([(0, 10.2, 99), (0, 10, 10)], [(0, 10)]),
        ([(0, 0, 999), (10, 10, 99)], [(0, 99)]),
        ([(10, 10, 99), (10, 10, 10)], [(10, 10), (10, 99)]),
    ],
    ids=[
        "a new lease in the second of a release",
        "one short period",
        "a peer's release",
        "a shortened lease",
        "two in one second",
    ],
)
def test_rows_in_whole_seconds_join_those_with_fractions(rows, expected):
    assert times(combined(HistoryRow(1, PHONE, *each) for each in rows)) == expected


@pytest.mark.parametrize("at", [10, 11])
def test_of_two_devices_in_one_second_the_later_keeps_its_period(at):
    own = [HistoryRow(1, PHONE, 9.2, 9.2, 9.7), HistoryRow(1, LAPTOP, 9.7, 9.7, 99)]
    peers = [HistoryRow(1, PHONE, 10, 10, at), HistoryRow(1, LAPTOP, at, at, 99)]
    for rows in permutations(own + peers):
        assert times([row for row in combined(rows, bridges=True) if row.mac == LAPTOP]) == [(9.7, 99)]


@pytest.mark.parametrize(
    ("began_at", "heard_at", "ended_at"), [(10, 11, 10.6), (10, 10, 99), (9, 11, 99)], ids=["later", "same", "apart"]
)
def test_of_two_devices_that_came_within_a_second_in_a_cut_the_one_heard_last_stays(began_at, heard_at, ended_at):
    own, peers = HistoryRow(1, PHONE, 10.6, 10.6, 99), HistoryRow(1, LAPTOP, began_at, heard_at, 99)
    assert times([row for row in combined([own, peers]) if row.mac == PHONE]) == [(10.6, ended_at)]


@pytest.mark.parametrize(("heard_at", "ended_at"), [(10, 99), (0, 10)])
def test_a_device_that_came_and_went_ends_only_a_period_that_was_not_heard_of_then(heard_at, ended_at):
    rows = [HistoryRow(1, PHONE, 0, heard_at, 99), HistoryRow(1, LAPTOP, 10, 10, 10)]
    assert times(combined(rows))[0] == (0, ended_at)


def test_a_brief_lease_at_the_end_of_a_period_does_not_vouch_for_all_of_it():
    rows = [HistoryRow(1, PHONE, 0, 0, 50), HistoryRow(1, PHONE, 50, 50, 50)]
    assert times(combined(rows)) == [(0, 50), (50, 50)]


def test_an_answer_bridges_no_break_in_which_another_device_had_the_address():
    rows = [HistoryRow(1, mac, at, at, 99) for mac, at in ((PHONE, 0), (LAPTOP, 10), (PHONE, 13))]
    assert times(combined(rows, bridges=True)) == [(0, 10), (10, 13), (13, 99)]


def test_a_release_in_the_instant_of_its_ack_ends_the_period():
    assert times(combined([end_mark(1, PHONE, 5), HistoryRow(1, PHONE, 5, 5, 99)])) == [(5, 5)]


def test_an_end_mark_leaves_another_devices_period_alone():
    assert times(combined([HistoryRow(1, PHONE, 0, 0, 99), end_mark(1, LAPTOP, 50)])) == [(0, 99)]


@pytest.fixture
def clock(monkeypatch):
    clock = SimpleNamespace(uptime_s=1000, booted_at=BOOTED_AT)
    replace_clocks(monkeypatch, lambda: clock.booted_at + clock.uptime_s, lambda: clock.uptime_s)
    return clock


@pytest.fixture
def store(tmp_path, clock):
    with closing(SqliteStore(tmp_path / "store")) as made:
        yield made


def entry(at, until, mac=PHONE):
    """Return a recent row: an ACK, or an exact end if ``until`` is ``at``."""
    return SavePast((end_mark(1, mac, at) if at == until else HistoryRow(1, mac, at, at, until)), True)


def copy(began_at, heard_at, ended_at, mac=PHONE, node=b""):
    return past(1, mac, BOOTED_AT + began_at, BOOTED_AT + heard_at, BOOTED_AT + ended_at, node=node)


def periods(store, subject=1):
    return times([row.with_times(lambda at: at - BOOTED_AT) for row in read_periods(store.path, HistoryQuery(subject))])


def test_a_second_copy_is_not_stored_but_one_that_knows_more_is(store):
    store.commit([entry(10, 99), entry(11, 100), entry(10, 10), copy(10, 50, 150)])
    assert count_periods(store.path) == 3


def test_on_a_full_disk_no_row_is_moved(store, clock):
    store.commit([entry(10, 99)])
    store.is_full = True
    clock.booted_at += 500
    store.commit([])
    assert periods(store) == [(10, 99)]


def test_a_peer_gets_an_end_mark_as_one_in_whole_seconds_too(store, clock):
    clock.uptime_s = 2 * DAY_S
    store.commit([entry(10, 99), entry(50.5, 50.5), entry(50.7, 200)])
    rows = read_periods(store.path, HistoryQuery(None, 0, DAY_S))
    copied = combined(row.with_times(lambda at: int(at) - BOOTED_AT) for row in rows)
    assert [row[2:5] for row in copied] == [(50, 50, 200), (10, 49, 49)]


def test_a_copy_adds_the_servers_name_once(store):
    for node in (UNKNOWN_NODE, UNKNOWN_NODE, b"attic", b"attic"):
        store.commit([copy(10, 10, 99, node=node)])
    assert (count_periods(store.path), read_periods(store.path, HistoryQuery(1))[0].node) == (2, b"attic")


def test_a_device_that_gets_its_address_back_within_seconds_is_copied_twice(store):
    store.commit([entry(at, at + 90, mac) for at, mac in ((10, PHONE), (11, LAPTOP), (12, PHONE))])
    assert periods(store, PHONE) == [(10, 11), (12, 102)]


def test_a_device_is_copied_again_after_another_of_the_same_instant(store):
    store.commit([entry(at, at + 90, mac) for at, mac in ((10, PHONE), (10, LAPTOP), (11, PHONE))])
    assert count_periods(store.path) == 3


def test_a_devices_period_ends_where_a_recent_row_has_the_next_device(store):
    store.commit([copy(0, 0, 900), entry(500, 2000, LAPTOP)])
    assert periods(store, PHONE) == [(0, 500)]


def test_the_rows_of_one_second_do_not_multiply_with_each_copy(store):
    for _ in range(3):
        store.commit([copy(10, 10, 10, LAPTOP), copy(10, 50, 99)])
    assert count_periods(store.path) == 2


def test_a_brief_lease_does_not_hide_the_device_that_ends_a_period(store):
    store.commit([copy(0, 10, 900), copy(10, 10, 10, LAPTOP), copy(500, 600, 600, LAPTOP)])
    assert periods(store, PHONE) == [(0, 500)]


def test_a_copied_period_ends_that_of_the_former_device(store, clock):
    store.commit([copy(0, 0, 9e5)])
    store.commit([copy(100, 200, 200, LAPTOP)])
    clock.uptime_s = 2 * DAY_S
    store.commit([entry(DAY_S, DAY_S + 50)])
    assert periods(store, PHONE) == [(0, 100), (DAY_S, DAY_S + 50)]


@pytest.mark.parametrize(
    ("pages", "expected"),
    [
        ([copy(0, 0, 990), copy(100, 100, 990, LAPTOP)], [(0, 100), (500, 990), (2000, 2050)]),
        ([copy(0, 700, 700)], [(0, 700), (2000, 2050)]),
    ],
    ids=["before the page that ends it", "heard of since"],
)
def test_a_copy_joins_a_later_period_only_if_it_reaches_that(store, clock, pages, expected):
    clock.uptime_s = 2 * DAY_S
    for change in (entry(500, 990 if len(pages) > 1 else 9000), *pages, entry(2000, 2050)):
        store.commit([change])
    assert periods(store, PHONE) == expected


def test_a_recent_row_does_not_prolong_a_period_past_the_next_device(store):
    store.commit([copy(0, 0, 100), copy(100, 200, 200, LAPTOP), entry(50, 990)])
    assert periods(store, PHONE) == [(0, 100)]


def test_a_copied_period_does_not_bridge_a_recent_end(store):
    store.commit([copy(0, 0, 900), entry(100, 100)])
    store.commit([copy(500, 600, 990), copy(700, 700, 990, LAPTOP)])
    assert periods(store) == [(0, 100), (500, 700), (700, 990)]


def test_an_outdated_copy_does_not_bridge_a_release_that_came_in_a_later_period(store, clock):
    store.commit([copy(0, 0, 900), copy(100, 200, 200), entry(800, 990)])
    assert periods(store) == [(0, 200), (800, 990)]


def test_a_peer_gets_the_periods_and_then_the_recent_rows_by_their_age(store):
    store.commit([entry(500, 990), entry(600, 600), entry(100, 200), copy(0, 0, 50)])
    clock, *rows = read_periods(store.path, HistoryQuery(None, 0, DAY_S))
    assert clock.heard_at == 1000 * (BOOTED_AT + 1000)
    assert [row.began_at for row in rows] == [BOOTED_AT, *(PRESENT - 1000 * age_s for age_s in (500, 400, 900))]


def test_a_peer_gets_a_prompt_release_after_its_ack(store):
    store.commit([entry(10, 99), entry(10.1, 10.1)])
    rows = read_periods(store.path, HistoryQuery(None, 0, DAY_S))
    assert [row.with_times(int).is_end_mark for row in rows[1:]] == [False, True]


def test_a_short_retention_time_does_not_revive_a_released_lease(store):
    store.commit([entry(10, 9000), entry(100, 100)])
    store.commit([KeepPast(BOOTED_AT + 200)])
    assert periods(store) == []


@pytest.mark.parametrize(("node", "until"), [(b"peer", 5), (b"", 9 - DAY_S)])
def test_neither_own_entries_nor_those_from_the_future_hide_when_a_peer_was_last_heard(tmp_path, clock, node, until):
    heard, own, future = copy(0, 5, 5, node=node), copy(8, 9, 9, LAPTOP), copy(2**30, 2**30, 2**31, node=node)
    committed(tmp_path / "store", heard, own, future)
    assert load_store(tmp_path / "store").history_until == BOOTED_AT + until


def test_one_peers_entries_do_not_hide_that_another_was_out_of_reach(tmp_path, clock):
    earlier, later = copy(0, 5, 5, node=b"attic"), copy(8, 9, 9, LAPTOP, node=b"cellar")
    committed(tmp_path / "store", earlier, later)
    assert load_store(tmp_path / "store").history_until == BOOTED_AT + 5


@pytest.mark.parametrize(
    "action",
    [
        lambda store: periods(store, LAPTOP),
        lambda store: store.commit([copy(0, 5, 5)]),
        lambda store: store.commit([copy(-100, -95, -95)]),
        lambda store: store.commit([copy(-19_000, -18_995, -18_995)]),
        lambda store: store.commit([entry(30, 99)]),
        lambda store: store.commit([entry(50, 50)]),
    ],
    ids=["a query", "a new copy", "a recent copy again", "an old copy again", "a copy of a recent row", "a release"],
)
def test_the_other_periods_of_a_busy_address_are_not_read(action, tmp_path, clock, monkeypatch):
    path, count, steps = tmp_path / "store", 2000, []
    sensor = (copy(at, at + 5, at + 5) for at in range(-10 * count, 0, 10))
    committed(path, copy(-DAY_S, -DAY_S, -DAY_S, LAPTOP), *sensor, entry(10, 99))

    class Counting(sqlite3.Connection):
        def __init__(self, *arguments, **options):
            super().__init__(*arguments, **options)
            self.set_progress_handler(lambda: steps.append(1), 1)

    monkeypatch.setattr(sqlite3, "connect", partial(sqlite3.connect, factory=Counting))
    with closing(SqliteStore(path)) as store:
        steps.clear()
        action(store)
    assert 0 < len(steps) < count


def test_a_copy_of_the_last_hour_does_not_read_the_periods_of_former_days(tmp_path, clock, monkeypatch):
    path, count, steps = tmp_path / "store", 500, []
    committed(path, *(copy(at, at + 5, at + 5) for at in range(-9 * DAY_S, -9 * DAY_S + 10 * count, 10)), copy(0, 5, 5))

    class Counting(sqlite3.Connection):
        def __init__(self, *arguments, **options):
            super().__init__(*arguments, **options)
            self.set_progress_handler(lambda: steps.append(1), 1)

    monkeypatch.setattr(sqlite3, "connect", partial(sqlite3.connect, factory=Counting))
    assert len(read_periods(path, HistoryQuery(None, BOOTED_AT - 3600))) == 1
    assert 0 < len(steps) < 2 * count


def test_a_query_by_name_reads_the_history_once(tmp_path, clock, monkeypatch):
    path, count, reads = tmp_path / "store", 100, []
    committed(path, *(copy(at, at + 5, at + 5) for at in range(-10 * count, 0, 10)), entry(10, 99))

    class Counting(sqlite3.Connection):
        def __init__(self, *arguments, **options):
            super().__init__(*arguments, **options)
            self.create_function("lower", 1, lambda name: reads.append(name) or "same", deterministic=True)

    monkeypatch.setattr(sqlite3, "connect", partial(sqlite3.connect, factory=Counting))
    assert read_periods(path, HistoryQuery("sensor"))
    assert count <= len(reads) < 2 * count


def test_a_copy_of_a_long_period_joins_it_across_the_brief_leases_of_a_duplicate(store, clock):
    clock.uptime_s = 2 * DAY_S
    store.commit([copy(0, 100, 900), *(copy(at, at + 5, at + 5, LAPTOP) for at in (10, 20, 30))])
    store.commit([copy(200, 200, 990)])
    assert periods(store, PHONE) == [(0, 990)]


def test_a_row_that_has_missed_a_release_does_not_stand_for_the_copy_of_the_next_lease(store):
    store.commit([copy(10.9, 11.8, 99), copy(10, 11, 11), copy(11, 11, 99)])
    assert periods(store) == [(10, 11), (11, 99)]


def test_an_answer_bridges_a_break_whose_end_mark_was_dated_by_another_clock_and_rounded(store, clock):
    clock.uptime_s = 2 * DAY_S
    renewed_at = 100.8
    marked_at = BOOTED_AT + renewed_at - BREAK_S - 2.6
    store.commit([copy(0, 0, 900), past(1, PHONE, marked_at, marked_at, marked_at - MARK_S)])
    copied = (row.with_times(lambda at: int(at) - BOOTED_AT) for row in read_periods(store.path, HistoryQuery(None)))
    assert times(combined([*copied, HistoryRow(1, PHONE, renewed_at, renewed_at, 990)], bridges=True)) == [(0, 990)]


@pytest.mark.parametrize(("brief_at", "ended_at"), [(11, 99), (14, 14)])
def test_a_brief_lease_ends_a_period_only_if_no_clock_can_have_put_it_after_the_last_ack(brief_at, ended_at):
    rows = [HistoryRow(1, PHONE, 10.8, 10.8, 99), HistoryRow(1, PHONE, brief_at, brief_at, brief_at)]
    assert times(combined(rows)) == [(10.8, ended_at)]


def test_a_copy_in_whole_seconds_moves_an_upper_limit_by_less_than_a_second(store, clock):
    clock.uptime_s = 2 * DAY_S
    at = BOOTED_AT + 50.5
    store.commit([copy(0, 0, 900), past(1, PHONE, at, at, at - MARK_S), copy(50.7, 50.7, 990)])
    copied = (row.with_times(lambda at: int(at) - BOOTED_AT) for row in read_periods(store.path, HistoryQuery(None)))
    assert times(combined(copied)) == [(0, 50), (50, 990)]


def test_a_renewal_just_before_an_upper_limit_does_not_make_that_exact():
    former, _ = reversed(combined([HistoryRow(1, PHONE, 0, 0, 50.9), HistoryRow(1, PHONE, 50.3, 50.3, 99)]))
    assert not former.is_closed


def test_a_query_for_a_device_bridges_no_other_that_came_seconds_after_its_end(store):
    store.commit([copy(0, 0, 50), copy(52, 52, 55, LAPTOP), copy(55, 55, 99)])
    known = [row for rows in read_with_others(store.path, HistoryQuery(PHONE)) for row in rows]
    assert [row.mac for row in combined(known, bridges=True)] == [PHONE, LAPTOP, PHONE]
