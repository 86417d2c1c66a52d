"""Which result of the writer completes which batch, with a writer whose results the test supplies."""

import contextlib
import select
from pathlib import Path
from types import SimpleNamespace

import pytest

from ddhcp.core.effects import ForgetLease, KeepPast, SaveReplicaSet, SendMulticast
from ddhcp.core.records import StoredMember, StoredReplicaSet
from ddhcp.store.changes import pack, unpack
from ddhcp.store.committer import CLOSE_WITHIN_S, Committer
from ddhcp.store.database import MemoryStore, SqliteStore
from ddhcp.store.writer import CommitResult, Writer
from support.stores import committed, load_store, past

WRITTEN = CommitResult(is_retry=False, error=None, is_recreated=False, seconds=0.1)
REPLY = SendMulticast(b"reply", durable=True)


class ScriptedWriter(Writer):
    """``waits_s``: for how long each call was allowed to block."""

    def __init__(self, *results: CommitResult) -> None:
        self.results = list(results)
        self.batches = []
        self.waits_s = []

    def begin(self, handover) -> None:
        pass

    def write(self, rows) -> None:
        self.batches.append(list(rows))

    def result(self, wait_s: float = 0.0) -> CommitResult:
        self.waits_s.append(wait_s)
        return self.results.pop(0)

    def end(self, within_s: float) -> bool:
        self.waits_s.append(within_s)
        return True


def test_a_retry_that_succeeds_does_not_release_the_replies_of_the_next_batch(tmp_path: Path) -> None:
    writer = ScriptedWriter(WRITTEN._replace(error="disk full"), WRITTEN._replace(is_retry=True), WRITTEN)
    with contextlib.closing(Committer(SqliteStore(tmp_path / "store"), writer)) as committer:
        committer.put([ForgetLease(1)], [])
        committer.take_done()
        assert not committer.is_clean
        committer.put([ForgetLease(2)], [REPLY])
        done = [(list(batch.rows.values()), batch.waiting) for _ in range(2) for batch in committer.take_done()]
        assert done == [([ForgetLease(1)], []), ([ForgetLease(2)], [REPLY])]
        assert committer.is_clean
        assert set(writer.waits_s) == {0}, "the event loop never blocks"


def test_only_commits_that_write_rows_are_timed(tmp_path: Path) -> None:
    writer = ScriptedWriter(WRITTEN, WRITTEN._replace(seconds=2.0), WRITTEN._replace(error="disk full"))
    with contextlib.closing(Committer(SqliteStore(tmp_path / "store"), writer)) as committer:
        for rows in ([], [ForgetLease(1)], [ForgetLease(2)]):
            committer.put(rows, [REPLY])
            committer.take_done()
        assert committer.durations.sum_s == 2.0


def test_a_nearly_full_disk_is_not_spent_on_preallocation(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("os.fstatvfs", lambda descriptor: SimpleNamespace(f_bavail=1024, f_frsize=4096))
    with contextlib.closing(SqliteStore(tmp_path / "store")) as store:
        store.commit([ForgetLease(1)])
        assert (tmp_path / "store-wal").stat().st_size < 1 << 20


def test_a_stop_submits_the_batch_behind_a_running_commit_and_waits_a_bounded_time(tmp_path: Path) -> None:
    writer = ScriptedWriter(WRITTEN, WRITTEN)
    with contextlib.closing(Committer(SqliteStore(tmp_path / "store"), writer)) as committer:
        committer.put([ForgetLease(1)], [])
        committer.put([ForgetLease(2)], [])
    assert (writer.batches, writer.results) == ([[ForgetLease(1)], [ForgetLease(2)]], [])
    assert max(writer.waits_s) <= CLOSE_WITHIN_S


def test_without_a_disk_a_batch_completes_in_the_next_iteration() -> None:
    with contextlib.closing(Committer(MemoryStore())) as committer:
        assert not select.select([committer], [], [], 0)[0]
        committer.put([], [REPLY])
        assert select.select([committer], [], [], 0)[0]
        assert [(batch.waiting, batch.is_recreated) for batch in committer.take_done()] == [([REPLY], False)]


def test_the_history_reaches_the_writer() -> None:
    effects = [past(1, bytes(6), 1.0, 2.0, 3.0, b"a", b"b", is_since_boot=True), KeepPast(1.0, is_on=False)]
    assert unpack(pack(effects)) == effects


def test_a_restart_knows_whose_leases_are_covered(tmp_path: Path) -> None:
    members = tuple(StoredMember(bytes((rank,)) * 16, rank, 2, is_covered=rank == 1) for rank in (1, 2))
    row = StoredReplicaSet(1, 1, b"", (StoredMember(b"", 0, 1), *members))
    committed(tmp_path / "store", SaveReplicaSet(row))
    assert list(load_store(tmp_path / "store").replica_sets) == [row]
