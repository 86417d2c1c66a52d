"""A store that works on a full disk goes on working after a restart."""

import contextlib
import shutil
import sqlite3
import subprocess
from pathlib import Path

import pytest

from ddhcp.console.errors import StartError
from ddhcp.core import Pool
from ddhcp.core.effects import SaveLease
from ddhcp.core.records import StoredLease
from ddhcp.store import disk_space
from ddhcp.store.database import SqliteStore
from ddhcp.store.location import stored_pool
from support.stores import past

POOL = Pool(0x0A000000, 24, 32)


def lease(address: int, hostname: bytes = b"") -> StoredLease:
    return StoredLease(address, b"\1" + address.to_bytes(4), bytes(16), "leased", 1e9, hostname)


@pytest.fixture
def path(isolated, tmp_path):
    """A store with one lease on a disk of 40 MB."""
    subprocess.run(["mount", "-t", "tmpfs", "-o", "size=40m", "ddhcp-test", tmp_path], check=True)
    with contextlib.closing(SqliteStore(tmp_path / "store", POOL)) as store:
        store.commit([SaveLease(lease(1))])
    yield store.path
    subprocess.run(["umount", "--lazy", tmp_path], check=True)


def fill(path: Path) -> None:
    with path.with_name("syslog").open("ab", buffering=0) as log:
        log.write(bytes(shutil.disk_usage(path).free))


def addresses(contents) -> list[int]:
    return sorted(each.address for each in contents.leases)


def stop_on_a_full_disk(path: Path) -> None:
    with contextlib.closing(SqliteStore(path)) as store:
        store.commit([SaveLease(lease(2))])
        fill(path)
    fill(path)


@pytest.mark.parametrize("has_index", [True, False])
def test_commits_go_on_after_each_restart(path, has_index):
    stop_on_a_full_disk(path)
    if not has_index:
        Path(f"{path}-shm").unlink()
    for address in (3, 4, 5):
        fill(path)
        assert stored_pool(path) == POOL
        with contextlib.closing(SqliteStore(path)) as store:
            assert addresses(store.load()) == list(range(1, address))
            for number in range(600):  # more than the log holds
                store.commit([SaveLease(lease(address, hostname=b"%d" % number))])


def test_renewals_go_on_if_the_disk_fills_while_new_leases_are_in_the_log(path):
    with contextlib.closing(SqliteStore(path)) as store:
        for address in range(1, 200):
            store.commit([SaveLease(lease(address, bytes(60)))])
        fill(path)
        for number in range(1500):  # more than the log holds
            store.commit([SaveLease(lease(1, b"%d" % number))])
        assert not store.is_full


def test_the_last_pages_are_left_to_renewals_until_there_is_space_again(path):
    def grant(address, at):
        return [SaveLease(lease(address, b"%60d" % at)), past(address, at.to_bytes(6), at, at, None)]

    with contextlib.closing(SqliteStore(path)) as store:
        store.commit(grant(1, 1))
        fill(path)
        leases = 1
        while not store.is_full:
            leases += 1
            store.commit(grant(leases, leases))
        assert leases > 200
    fill(path)
    with contextlib.closing(SqliteStore(path)) as store:
        for number in range(3000):  # each would add a row to the history
            store.commit(grant(1 + number % leases, 10_000 + number))
        assert store.is_full
        path.with_name("syslog").unlink()
        store.commit([])
        assert not store.is_full
        assert len(store.reread().leases) == leases


def test_readers_return_with_the_space(path):
    stop_on_a_full_disk(path)
    Path(f"{path}-shm").unlink()
    fill(path)
    with contextlib.closing(SqliteStore(path)) as store:
        path.with_name("syslog").unlink()
        store.commit([SaveLease(lease(3))])
        assert addresses(store.reread()) == [1, 2, 3]
    assert not list(path.parent.glob("*spare*"))


def test_commits_that_the_database_has_no_room_for_stay_in_the_log(path):
    with contextlib.closing(SqliteStore(path)) as store:
        store.commit([SaveLease(lease(1))])
        fill(path)
        store.commit([SaveLease(lease(address, bytes(255))) for address in range(1, 2000)])
    with contextlib.closing(SqliteStore(path)) as store:
        assert addresses(store.load()) == list(range(1, 2000))


def test_a_spare_log_does_not_change_a_restored_database(path):
    backup = path.read_bytes()
    stop_on_a_full_disk(path)
    path.write_bytes(backup)
    with contextlib.closing(SqliteStore(path)) as store:
        assert addresses(store.load()) == [1]


def test_a_disk_that_has_filled_since_the_stop_fails_only_the_commits(path):
    fill(path)
    with contextlib.closing(SqliteStore(path)) as store, pytest.raises(sqlite3.Error, match="full"):
        store.commit([SaveLease(lease(2))])
    with pytest.raises(StartError, match="the disk is full"):
        SqliteStore(path.with_name("new"))


def test_space_is_low_before_the_disk_is_full(path):
    assert disk_space.free_bytes_if_low(path) is None
    path.with_name("syslog").write_bytes(bytes(37 << 20))
    assert disk_space.free_bytes_if_low(path) == shutil.disk_usage(path).free > 0


def test_renewals_go_on_if_a_reader_has_delayed_the_growth_of_the_file(path):
    with contextlib.closing(SqliteStore(path)) as store:
        with contextlib.closing(sqlite3.connect(path)) as reader:
            reader.execute("begin")
            reader.execute("select * from block").fetchall()
            store.commit([SaveLease(lease(address, bytes(255))) for address in range(1, 1000)])
        store.commit([SaveLease(lease(address, bytes(255))) for address in range(1, 100)])
        fill(path)
        for number in range(1500):  # more than the log holds
            store.commit([SaveLease(lease(1, b"%d" % number))])
        assert not store.is_full
