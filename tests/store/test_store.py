"""The lease store across restarts and with corrupt data, and group commit on a failing disk."""

import select
import shutil
import sqlite3
import threading
from collections.abc import Iterable
from pathlib import Path

import pytest

from ddhcp.console.errors import StartError
from ddhcp.core.effects import (
    ForgetBlock,
    ForgetClaim,
    ForgetLease,
    ForgetPeer,
    SaveBlock,
    SaveClaim,
    SaveLease,
    SavePeer,
    SendMulticast,
    StoreEffect,
)
from ddhcp.core.records import StoredBlock, StoredClaim, StoredLease, StoredPeer
from ddhcp.store.committer import MAX_WAITING, Batch, Committer
from ddhcp.store.database import Handover, MemoryStore, SqliteStore
from ddhcp.store.writer import WriterThread
from ddhcp.system.clock import boot_time
from support.stores import committed, load_store

TIMEOUT_S = 10


def lease(address: int, state: str = "leased", seconds: float = 300.0) -> StoredLease:
    return StoredLease(address, b"\x01client", bytes(16), state, boot_time() + seconds, b"host\x00\xff")


def test_committed_rows_survive_a_restart(tmp_path: Path) -> None:
    path = tmp_path / "state" / "leases.sqlite"
    block, kept = StoredBlock(7, boot_time() + 60), lease(0x0A000005)
    committed(path, SaveBlock(StoredBlock(8, 1.0)), SaveLease(lease(0x0A000006)), SaveBlock(block), SaveLease(kept))
    committed(path, ForgetBlock(8), ForgetLease(0x0A000006))
    found = load_store(path)
    assert [(b.index, round(b.promised_until)) for b in found.blocks] == [(7, round(block.promised_until))]
    (got,) = found.leases
    assert (got.address, got.identity, got.chaddr, got.state, got.hostname) == (
        kept.address,
        kept.identity,
        kept.chaddr,
        kept.state,
        kept.hostname,
    )
    assert got.expires_at == pytest.approx(kept.expires_at, abs=1.0)
    assert path.parent.stat().st_mode & 0o777 == 0o700


def test_the_write_ahead_log_is_preallocated(tmp_path: Path) -> None:
    path, crashed = tmp_path / "leases.sqlite", tmp_path / "crashed.sqlite"
    log = Path(f"{path}-wal")
    store = SqliteStore(path)
    sizes = set()
    for address in range(1, 20):
        store.commit([SaveLease(lease(address))])
        sizes.add(log.stat().st_size)
    for suffix in ("", "-wal"):
        shutil.copy(f"{path}{suffix}", f"{crashed}{suffix}")
    store.close()
    assert len(sizes) == 1
    found = [each.address for each in load_store(crashed).leases]
    assert sorted(found) == list(range(1, 20)), "the zeros are the log's end, not damage"


def test_claims_of_peers_survive_a_restart(tmp_path: Path) -> None:
    path = tmp_path / "leases.sqlite"
    claim = StoredClaim(7, b"\x01" * 8, b"\xfe" * 16, boot_time() + 60)
    committed(path, SaveClaim(claim), SaveClaim(StoredClaim(8, bytes(8), bytes(16), boot_time() + 60)))
    committed(path, ForgetClaim(8))
    with sqlite3.connect(path) as db:
        db.execute("insert into claim values (9, 'somebody', 'else', 1.0)")
    db.close()
    found = load_store(path)
    assert [(known.index, known.owner_id, known.owner) for known in found.claims] == [(7, claim.owner_id, claim.owner)]
    assert found.claims[0].closed_until == pytest.approx(claim.closed_until, abs=1.0)
    assert found.skipped == 1


def test_known_peers_survive_a_restart(tmp_path: Path) -> None:
    path = tmp_path / "leases.sqlite"
    peer = StoredPeer(b"\xfe" * 16, b"\x01" * 8, boot_time() + 60)
    committed(path, SavePeer(peer), SavePeer(StoredPeer(b"\xfd" * 16, bytes(8), boot_time() + 60)))
    committed(path, ForgetPeer(b"\xfd" * 16))
    with sqlite3.connect(path) as db:
        db.execute("insert into peer (address, node_id, known_until) values ('somewhere', 'somebody', 1.0)")
    db.close()
    found = load_store(path)
    assert [(known.address, known.node_id) for known in found.peers] == [(peer.address, peer.node_id)]
    assert found.peers[0].known_until == pytest.approx(peer.known_until, abs=1.0)
    assert found.skipped == 1


def test_an_invalid_row_is_skipped_and_counted(tmp_path: Path) -> None:
    path = tmp_path / "leases.sqlite"
    committed(path, SaveLease(lease(1)), SaveLease(lease(2)))
    with sqlite3.connect(path) as db:
        db.execute("update lease set state = 'borrowed' where address = 1")
        db.execute("insert into block values (3, 'soon')")
    db.close()
    found = load_store(path)
    assert [kept.address for kept in found.leases] == [2]
    assert found.skipped == 2


def test_a_corrupt_file_is_renamed_and_replaced(tmp_path: Path) -> None:
    path = tmp_path / "leases.sqlite"
    committed(path, SaveLease(lease(1)))
    path.write_bytes(b"this is not a database, but it is long enough to be read as one" * 99)
    before = path.read_bytes()
    found = load_store(path)
    assert found.leases == []
    assert found.set_aside is not None
    assert found.set_aside.name.startswith("leases.sqlite.corrupt-")
    assert found.set_aside.read_bytes() == before
    committed(path, SaveLease(lease(1)))
    assert len(load_store(path).leases) == 1


def test_the_store_is_locked_against_a_second_daemon(tmp_path: Path) -> None:
    first = SqliteStore(tmp_path / "leases.sqlite")
    with pytest.raises(StartError, match="in use"):
        SqliteStore(tmp_path / "leases.sqlite")
    first.close()
    SqliteStore(tmp_path / "leases.sqlite").close()


def test_a_newer_schema_and_an_unusable_path_are_refused(tmp_path: Path) -> None:
    path = tmp_path / "leases.sqlite"
    committed(path)
    with sqlite3.connect(path) as db:
        db.execute("pragma user_version = 99")
    db.close()
    with pytest.raises(StartError, match="newer"):
        SqliteStore(path)
    (tmp_path / "file").touch()
    with pytest.raises(StartError, match="--store"):
        SqliteStore(tmp_path / "file" / "leases.sqlite")
    (tmp_path / "directory").mkdir()
    with pytest.raises(StartError, match=r"directory: Is a directory; .*--store"):
        SqliteStore(tmp_path / "directory")


def committing_to(disk: FakeDisk) -> Committer:
    return Committer(disk, WriterThread(lambda handover: disk))


class FakeDisk(MemoryStore):
    """A store that records commits, and blocks or fails on demand."""

    def __init__(self) -> None:
        self.is_full = self.is_pruning = False
        self.history_loss = None
        self.is_new = False
        self.may_write = threading.Event()
        self.may_write.set()
        self.entered = threading.Event()
        self.commits: list[list[StoreEffect]] = []
        self.written = threading.Event()

    def hand_over(self) -> Handover:
        return "", None, 0.0, False

    def disconnect(self) -> None:
        """There is no file."""

    def commit(self, effects: Iterable[StoreEffect]) -> bool:
        self.entered.set()
        assert self.may_write.wait(TIMEOUT_S)
        if self.is_full:
            raise sqlite3.OperationalError("database or disk is full")
        self.commits.append(list(effects))
        self.written.set()
        return self.is_new


def finished(committer: Committer, count: int = 1) -> list[Batch]:
    """Wait for ``count`` completed batches."""
    batches: list[Batch] = []
    while len(batches) < count:
        ready, _, _ = select.select([committer.fileno()], [], [], TIMEOUT_S)
        assert ready, "the commit never ended"
        batches += committer.take_done()
    return batches


def send(number: int) -> SendMulticast:
    return SendMulticast(number.to_bytes(4, "big"), durable=True)


def test_rows_submitted_during_a_commit_are_grouped_into_the_next() -> None:
    disk = FakeDisk()
    committer = committing_to(disk)
    disk.may_write.clear()
    committer.put([ForgetBlock(0)], [send(0)])
    assert disk.entered.wait(TIMEOUT_S)
    later = [SaveLease(lease(1)), ForgetLease(1), ForgetLease(2)]
    for number, row in enumerate(later, 1):
        committer.put([row], [send(number)])
    assert not committer.is_clean
    assert committer.take_done() == [], "nothing may leave before its rows are on disk"
    disk.may_write.set()
    assert [batch.waiting for batch in finished(committer, 2)] == [[send(0)], [send(1), send(2), send(3)]]
    assert disk.commits == [[ForgetBlock(0)], later[1:]], "of two rows with one key the later counts"
    committer.close()


def test_answers_are_withheld_while_the_disk_is_full_and_rows_are_kept() -> None:
    disk = FakeDisk()
    committer = committing_to(disk)
    disk.is_full = True
    committer.put([ForgetLease(1)], [send(1)])
    (failed,) = finished(committer)
    assert failed.error is not None
    assert "full" in failed.error
    assert committer.is_idle
    assert not committer.is_clean, "a later answer must wait for these rows too"
    disk.is_full = False
    committer.put([], [send(2)])
    recovered = [batch for batch in finished(committer) if batch.waiting]
    while not recovered:  # the thread may have tried again by itself in between
        recovered = [batch for batch in finished(committer) if batch.waiting]
    assert [(batch.waiting, batch.error) for batch in recovered] == [([send(2)], None)]
    assert disk.commits[0] == [ForgetLease(1)]
    assert committer.is_clean
    committer.close()


def test_rows_of_a_failed_commit_are_tried_again_without_new_ones() -> None:
    disk = FakeDisk()
    committer = committing_to(disk)
    disk.is_full = True
    committer.put([ForgetLease(1)], [])
    assert finished(committer)[0].error is not None
    disk.is_full = False
    assert disk.written.wait(TIMEOUT_S)
    assert disk.commits == [[ForgetLease(1)]]
    committer.close()


def test_the_reply_queue_is_bounded_while_the_disk_stalls() -> None:
    disk = FakeDisk()
    committer = committing_to(disk)
    disk.may_write.clear()
    committer.put([ForgetBlock(0)], [])
    assert disk.entered.wait(TIMEOUT_S)
    for number in range(MAX_WAITING + 5):
        committer.put([ForgetLease(number % 10)], [send(number)])
    assert committer.dropped == 5
    disk.may_write.set()
    assert [len(batch.waiting) for batch in finished(committer, 2)] == [0, MAX_WAITING]
    committer.close()


def test_a_recreated_store_is_reported() -> None:
    disk = FakeDisk()
    committer = committing_to(disk)
    for is_new in (False, True, False):
        disk.is_new = is_new
        committer.put([ForgetLease(1)], [])
        assert [batch.is_recreated for batch in finished(committer)] == [is_new]
    committer.close()


def test_close_commits_the_remaining_rows() -> None:
    disk = FakeDisk()
    committer = committing_to(disk)
    committer.put([ForgetLease(1)], [])
    committer.close()
    assert disk.commits == [[ForgetLease(1)]]
