"""A lease's row holds its running period of the history, until another entry moves that to the table ``past``."""

import math
import re
import sqlite3
from contextlib import closing
from dataclasses import replace
from types import SimpleNamespace

import pytest

from ddhcp.core.effects import ForgetLease, SaveLease, SavePast
from ddhcp.core.records import StoredLease, StoredPast
from ddhcp.store import database
from ddhcp.store.backup import copy_database
from ddhcp.store.database import SqliteStore
from ddhcp.store.history import PRESENT, HistoryQuery, read_periods
from ddhcp.store.periods import UNKNOWN_NODE
from support.history_lan import DAY_S, replace_clocks
from support.releases import ROOT
from support.stores import count_periods, load_store

BOOTED_AT = 1_800_000_000
PHONE, LAPTOP = b"phone.", b"laptop"
LEASE = SaveLease(StoredLease(1, b"a", PHONE + bytes(10), "leased", 1000))
FIRST = StoredPast(1, PHONE, 10, 900, b"name", b"port", node=b"attic", is_since_boot=True, kind="first-ack")


@pytest.fixture
def clock(monkeypatch):
    clock = SimpleNamespace(uptime_s=1000, booted_at=BOOTED_AT)
    replace_clocks(monkeypatch, lambda: clock.booted_at + clock.uptime_s, lambda: clock.uptime_s)
    return clock


@pytest.fixture
def store(tmp_path, clock):
    with closing(SqliteStore(tmp_path / "store")) as made:
        made.commit([LEASE, SavePast(FIRST, 0)])
        yield made


def renewal(**changes):
    return SavePast(replace(FIRST, **{"at": 500, "until": 1400, "kind": "ack"} | changes), 0)


def times(store, subject=1):
    rows = reversed(read_periods(store.path, HistoryQuery(subject)))
    return [tuple(round(at - BOOTED_AT) for at in row[2:5]) for row in rows]


def test_a_new_lease_and_a_renewal_each_write_one_small_page(store):
    def pages():
        return store._connection().execute("pragma wal_checkpoint(restart)").fetchone()[1]

    pages()
    store.commit([SaveLease(replace(LEASE.lease, address=2)), SavePast(replace(FIRST, address=2), 0)])
    assert pages() == 1
    store.commit([LEASE, renewal()])
    assert pages() == 1
    assert store._connection().execute("pragma page_size").fetchone() == (2048,)


@pytest.mark.parametrize("subject", [1, PHONE, "NAME"])
def test_a_running_period_outlasts_the_changes_of_its_row(store, subject):
    store.commit([renewal(hostname=b"", circuit_id=b"")])
    store.commit([LEASE])
    assert (times(store, subject), count_periods(store.path)) == ([(10, 500, 1400)], 0)
    store.commit([ForgetLease(1)])
    assert (times(store, subject), count_periods(store.path)) == ([(10, 500, 1400)], 1)


@pytest.mark.parametrize(
    ("changes", "expected"),
    [
        ({"mac": LAPTOP}, [(10, 10, 500), (500, 500, 1400)]),
        ({"circuit_id": b"other"}, [(10, 500, 500), (500, 500, 1400)]),
        ({"kind": "first-ack"}, [(10, 10, 498), (500, 500, 1400)]),
        ({"at": 950}, [(10, 10, 900), (950, 950, 1400)]),
        ({"kind": "exact-end"}, [(10, 500, 500)]),
        ({"until": 600}, [(10, 500, 600)]),
        ({"at": 10, "until": 600}, [(10, 10, 900)]),
        ({"at": 5, "until": 600}, [(5, 10, 900)]),
    ],
    ids=["device", "port", "break", "expired", "release", "shortened", "the same ACK", "an older ACK"],
)
def test_only_a_plain_renewal_prolongs_a_period(store, changes, expected):
    store.commit([renewal(**changes)])
    assert times(store) == expected


@pytest.mark.parametrize(
    ("nodes", "named"), [([b"cellar"], b"cellar"), ([UNKNOWN_NODE], b"attic"), ([b"", b"cellar"], b"")]
)
def test_a_period_names_this_server_or_else_the_last_that_is_known(store, nodes, named):
    store.commit([renewal(at=at, node=node) for at, node in enumerate(nodes, 500)])
    assert [row.node for row in read_periods(store.path, HistoryQuery(1))] == [named]


def test_a_first_ack_breaks_a_period_of_the_table_too(store):
    store.commit([ForgetLease(1)])
    store.commit([LEASE, renewal(kind="first-ack")])
    assert times(store) == [(10, 10, 498), (500, 500, 1400)]


def test_setting_the_clock_moves_only_the_periods_of_this_boot(tmp_path, clock, monkeypatch):
    for boot, address in (("former", 1), ("present", 2)):
        monkeypatch.setattr(database, "boot_id", boot.__str__)
        with closing(SqliteStore(tmp_path / "store")) as store:
            store.commit([SaveLease(replace(LEASE.lease, address=address)), renewal(address=address)])
            clock.booted_at += 100
            store.commit([])
    assert times(store, 1) + times(store, 2) == [(600, 600, 1500), (700, 700, 1600)]


def test_a_peer_copies_a_running_period_by_its_age_while_the_clock_may_be_unset(store, clock):
    query = HistoryQuery(None, 0, 3 * DAY_S)
    assert [row.began_at for row in read_periods(store.path, query)[1:]] == [PRESENT - 990_000]
    clock.uptime_s = 2 * DAY_S
    assert [row.began_at for row in read_periods(store.path, query)] == [BOOTED_AT + 10]


def test_a_peer_copies_a_period_that_has_ended_since_although_it_was_heard_of_before(store):
    store.commit([ForgetLease(1)])
    assert [len(read_periods(store.path, HistoryQuery(None, BOOTED_AT + since))) for since in (800, 950)] == [1, 0]


@pytest.mark.parametrize(("since", "is_kept"), [(800, True), (950, False), (math.inf, False)])
def test_a_period_that_stays_in_its_row_is_pruned_too(store, since, is_kept):
    store.commit([SavePast(None, BOOTED_AT + since)])
    copy_database(store.path, store.path.with_name("copy"))
    found = load_store(store.path.with_name("copy"))
    assert (found.has_history, len(found.leases)) == (is_kept, 1)


def test_the_statement_for_a_downgrade_copies_the_running_periods(store):
    store.commit([renewal(address=2)])
    (statement,) = re.findall(r"```text\n(insert .*?)```", (ROOT / "docs/how-to/upgrade.md").read_text(), re.DOTALL)
    with closing(sqlite3.connect(store.path)) as db, db:
        db.execute(statement)
        assert db.execute("select address, hostname from past where rowid > 0").fetchall() == [(1, b"name")]
