"""Damage to the lease history, or to free pages, costs no lease and no more of the history than it must."""

import os
import random
import shutil
import sqlite3
import time
from collections import defaultdict
from contextlib import closing

import pytest

from ddhcp.core.effects import KeepPast, SaveBlock, SaveLease, SavePeer
from ddhcp.core.records import StoredBlock, StoredLease, StoredPeer
from ddhcp.store import database, rescue
from ddhcp.store.backup import copy_database
from ddhcp.store.committer import Committer
from ddhcp.store.connection import PAGE_BYTES
from ddhcp.store.database import SqliteStore
from ddhcp.store.history import HistoryQuery, read_periods
from ddhcp.store.periods import HistoryRow
from ddhcp.store.writer import WriterThread
from support.stores import committed, load_store, past

PAGE = PAGE_BYTES
PERIODS = 2000
ADDRESSES = range(0x0A000064, 0x0A000078)
FIRST_AT = 1_760_000_000
KINDS = ("leaf", "interior", "index leaf", "index interior", "overflow", "free list", "free")
DAMAGES = {
    "zeros": lambda page, rng: bytes(PAGE),
    "erased": lambda page, rng: b"\xff" * PAGE,
    "noise": lambda page, rng: rng.randbytes(PAGE),
    "torn": lambda page, rng: page[: PAGE - 512] + rng.randbytes(512),
}


def lease(address):
    return SaveLease(StoredLease(address, b"\1" + address.to_bytes(4), bytes(16), "leased", 1e6))


def period(number):
    at = FIRST_AT + 600 * number
    hostname = b"n" * 10_000 if number % 500 == 250 else b"laptop-%d" % number
    address = ADDRESSES[number % len(ADDRESSES)]
    return past(address, number.to_bytes(6), at, at + 60, at + 60, hostname)


@pytest.fixture(scope="module")
def whole(tmp_path_factory):
    path = tmp_path_factory.mktemp("whole") / "leases.sqlite"
    peer = StoredPeer(bytes(16), bytes(8), 1e6, terms=b"terms")
    committed(
        path, *map(lease, ADDRESSES), SaveBlock(StoredBlock(3, 1e6)), SavePeer(peer), *map(period, range(PERIODS))
    )
    return path


@pytest.fixture
def path(whole, tmp_path):
    return shutil.copytree(whole.parent, tmp_path / "state") / whole.name


def pages_by_kind(path):
    """Find the pages of the history and the free pages, by SQLite's file format."""
    data = path.read_bytes()
    found = defaultdict(list)

    def number_at(page, offset, size=4):
        at = (page - 1) * PAGE + offset
        return int.from_bytes(data[at : at + size])

    def walk(page):
        kind = {2: "index interior", 5: "interior", 10: "index leaf", 13: "leaf"}[number_at(page, 0, 1)]
        found[kind].append(page)
        if kind.endswith("interior"):
            cells = [number_at(page, 12 + 2 * cell, 2) for cell in range(number_at(page, 3, 2))]
            for child in [number_at(page, at) for at in (*cells, 8)]:
                walk(child)

    with closing(sqlite3.connect(path)) as db:
        for (root,) in db.execute("select rootpage from sqlite_schema where tbl_name = 'past'"):
            walk(root)
    trunk = number_at(1, 32)
    while trunk:
        found["free list"].append(trunk)
        found["free"] += [number_at(trunk, 8 + 4 * leaf) for leaf in range(number_at(trunk, 4))]
        trunk = number_at(trunk, 0)
    filled = (page for page in range(1, len(data) // PAGE + 1) if data.startswith(b"n" * 999, (page - 1) * PAGE + 4))
    overflow = (page for page in filled if page not in found["free"])
    found["overflow"] = sorted(overflow, key=lambda page: not number_at(page, 0))  # a chain's last page has no link
    return found


def damage(path, page, how="zeros"):
    with open(path, "r+b") as file:
        file.seek((page - 1) * PAGE)
        damaged = DAMAGES[how](file.read(PAGE), random.Random(page))
        file.seek((page - 1) * PAGE)
        file.write(damaged)


def count(path):
    return len(read_periods(path, HistoryQuery(None), limit=2 * PERIODS))


def assert_survives(path, kind):
    """Start from a damaged store, and use all of its history."""
    found = load_store(path)
    assert [row.address for row in found.leases] == list(ADDRESSES)
    assert ([block.index for block in found.blocks], found.peers[0].terms) == ([3], b"terms")
    assert (found.set_aside, found.was_deleted, found.skipped) == (None, False, 0)
    lost = PERIODS - count(path)
    assert lost <= {"leaf": 100, "interior": PERIODS, "overflow": 2}.get(kind, 0)
    committed(path, lease(1), *map(period, range(PERIODS, PERIODS + len(ADDRESSES))), KeepPast(FIRST_AT + 9000))
    assert len(load_store(path).leases) == len(ADDRESSES) + 1
    assert all(read_periods(path, HistoryQuery(address)) for address in ADDRESSES)
    return found.history_loss, lost


@pytest.mark.parametrize("kind", KINDS)
def test_a_start_keeps_the_leases_and_says_what_is_lost(path, kind):
    damage(path, pages_by_kind(path)[kind][0])
    damaged = path.read_bytes()
    loss, lost = assert_survives(path, kind)
    if kind == "free":
        assert loss is None
        return
    assert loss.startswith(f"{lost:,} entr" if lost else "no entries")
    assert [each.read_bytes() for each in path.parent.glob("*.corrupt-*")] == [damaged]
    assert path.stat().st_mode & 0o777 == 0o600


@pytest.mark.repetition
@pytest.mark.parametrize("how", DAMAGES)
def test_no_page_of_the_history_can_cost_a_lease(whole, tmp_path, how):
    for kind, pages in pages_by_kind(whole).items():
        for page in pages[:3] if kind == "free" else pages:
            path = shutil.copy(whole, tmp_path / f"store{page}")
            damage(path, page, how)
            assert_survives(path, kind)


def test_the_loss_is_dated_and_the_rows_between_two_damaged_pages_are_kept(path):
    leaves = pages_by_kind(path)["leaf"]
    damage(path, leaves[0])
    damage(path, leaves[-1])
    loss = load_store(path).history_loss
    assert PERIODS - 200 < count(path) < PERIODS
    with closing(sqlite3.connect(path)) as db:
        lost = {HistoryRow(*period(number).row).heard_at for number in range(PERIODS)} - {
            at for (at,) in db.execute("select heard_at from past")
        }
    first, last = (time.strftime("%Y-%m-%d %H:%M", time.localtime(at)) for at in (min(lost), max(lost)))
    assert loss == f"{len(lost)} entries from between {first} and {last}"


def test_with_the_index_damaged_too_the_loss_is_unknown(path):
    pages = pages_by_kind(path)
    for page in (pages["leaf"][3], *pages["index interior"]):
        damage(path, page)
    assert assert_survives(path, "leaf")[0] == "an unknown number of entries"


def test_a_file_that_has_lost_its_last_pages_keeps_its_leases(path):
    pages = pages_by_kind(path)
    with open(path, "r+b") as file:
        file.truncate((max(pages["leaf"]) - 1) * PAGE)
    assert assert_survives(path, "interior")[0]


@pytest.mark.parametrize("percent", [30, 90])
def test_a_file_that_has_lost_its_end_in_a_power_cut_keeps_the_leases_in_its_log(path, tmp_path, percent):
    with closing(SqliteStore(path)) as store:
        store.commit([lease(1)])
        cut = shutil.copytree(path.parent, tmp_path / "cut") / path.name
    os.truncate(cut, cut.stat().st_size // PAGE * percent // 100 * PAGE)
    assert [row.address for row in load_store(cut).leases] == [1, *ADDRESSES]


def test_a_damaged_page_of_the_leases_is_not_passed_off_as_rescued(path):
    with closing(sqlite3.connect(path)) as db:
        (page,) = db.execute("select rootpage from sqlite_schema where name = 'lease'").fetchone()
    damage(path, page, "torn")
    found = load_store(path)
    assert (found.leases, found.history_loss, found.set_aside is None) == ([], None, False)


def test_without_room_for_the_history_the_leases_are_rescued_alone(path, monkeypatch):
    copy_tables = rescue._copy_tables

    def fill_the_disk(old, new, tables):
        copy_tables(old, new, tables)
        new.execute("pragma max_page_count = 40")

    monkeypatch.setattr(rescue, "_copy_tables", fill_the_disk)
    damage(path, pages_by_kind(path)["leaf"][0])
    assert assert_survives(path, "interior")[0].startswith("2,000 entries")


@pytest.mark.parametrize("kind", ["interior", "index interior", "free list"])
def test_a_commit_that_meets_the_damage_succeeds_and_reports_it_once(path, kind):
    committer = Committer(SqliteStore(path), WriterThread())
    damage(path, pages_by_kind(path)[kind][0])
    batches = []
    for number in (250, 750):
        committer.put([lease(number), period(PERIODS + number)], [])
        while not committer.is_idle:
            batches += committer._take_results(10)
    committer.close()
    assert [(each.error, each.history_loss is None) for each in batches] == [(None, False), (None, True)]
    assert len(load_store(path).leases) == len(ADDRESSES) + 2


@pytest.mark.parametrize("column", ["address", "mac", "began_at", "heard_at", "ended_at", "hostname", "node"])
def test_a_value_of_the_wrong_type_hides_only_its_row(path, column):
    with closing(sqlite3.connect(path)) as db, db:
        db.execute(f"update past set {column} = cast(x'ff' as text) where began_at = {FIRST_AT}")
    committed(path, lease(1), period(0))
    assert count(path) == PERIODS


def test_a_row_with_an_invalid_text_does_not_count_as_lost(path):
    with closing(sqlite3.connect(path)) as db, db:
        db.execute("update past set hostname = cast(x'ff' as text)")
    damage(path, pages_by_kind(path)["index leaf"][0])
    assert assert_survives(path, "index leaf") == ("no entries", 0)


def test_the_file_is_not_replaced_while_a_reader_keeps_commits_in_its_log(path):
    page = pages_by_kind(path)["leaf"][0]
    with closing(sqlite3.connect(path, isolation_level=None)) as reader:
        reader.execute("begin")
        reader.execute("select count(*) from lease").fetchall()
        committed(path, lease(1))
        damage(path, page)
        with pytest.raises(OSError, match="another program"):
            rescue.rescue(path)
    assert len(load_store(path).leases) == len(ADDRESSES) + 1


def test_a_commit_that_fails_again_after_the_rescue_gives_the_file_up(path, monkeypatch):
    def fail(*_):
        raise database._CorruptError("malformed")

    with closing(SqliteStore(path)) as store:
        monkeypatch.setattr(store, "_commit", fail)
        with pytest.raises(OSError, match="the file is now"):
            store.commit([lease(1)])


def test_another_database_is_not_rescued(tmp_path):
    with closing(sqlite3.connect(tmp_path / "other")) as db:
        db.execute("create table past (heard_at)")
    assert rescue.rescue(tmp_path / "other") is None


def test_a_rescue_does_not_hide_that_the_clock_is_behind_the_last_write(path, monkeypatch):
    monkeypatch.setattr(database, "boot_id", lambda: "another boot")
    damage(path, pages_by_kind(path)["leaf"][0])
    os.utime(path, (time.time() + 5000,) * 2)
    assert load_store(path).leases[0].expires_at == pytest.approx(1e6 - 5000, abs=60)


def test_a_backup_of_a_damaged_store_has_the_leases(path):
    damage(path, pages_by_kind(path)["leaf"][0])
    copy_database(path, path.with_name("copy"))
    found = load_store(path.with_name("copy"))
    assert (len(found.leases), found.history_loss) == (len(ADDRESSES), None)
