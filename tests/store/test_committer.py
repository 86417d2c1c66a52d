"""Group commit on real database files: one that is locked, one on a full disk, one whose writer is killed."""

import contextlib
import os
import select
import signal
import sqlite3
import subprocess
import sys
import threading
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from ddhcp.core.effects import ForgetLease, SaveBlock, SaveLease, SendMulticast
from ddhcp.core.records import StoredBlock, StoredLease
from ddhcp.store.committer import Batch, Committer
from ddhcp.store.database import Handover, SqliteStore
from ddhcp.store.writer import Writer, WriterThread, make_writer
from ddhcp.system.clock import boot_time
from ddhcp.system.syscalls import pidfd_open

TIMEOUT_S = 30
_WRITER = """
import select, sys
from pathlib import Path
from ddhcp.core.effects import SaveBlock, SaveLease, SendMulticast
from ddhcp.core.records import StoredBlock, StoredLease
from ddhcp.store.committer import Committer
from ddhcp.store import writer
from ddhcp.store.database import SqliteStore

made = getattr(writer, sys.argv[2])()
committer = Committer(SqliteStore(Path(sys.argv[1])), made)
number = 0
while True:
    for _ in range(3):
        number += 1
        rows = [SaveBlock(StoredBlock(number, 1e6)), SaveLease(StoredLease(number, b"id", bytes(16), "leased", 1e6))]
        committer.put(rows, [SendMulticast(b"%d" % number, durable=True)])
    select.select([committer.fileno()], [], [])
    for batch in committer.take_done():
        assert batch.error is None, batch.error
        for effect in batch.waiting:
            print(effect.data.decode(), flush=True)
"""


@pytest.fixture(params=[Writer, WriterThread])
def writer(request: pytest.FixtureRequest) -> Iterator[type[Writer]]:
    """The store writer class: a process, or a thread as on small machines."""
    others = set(threading.enumerate())
    yield request.param
    # A stop abandons a thread that hangs. A process forked by the next test could inherit its locked SQLite mutex.
    for thread in set(threading.enumerate()) - others:
        thread.join(TIMEOUT_S)
        assert not thread.is_alive()


def committing_to(path: Path, writer: type[Writer]) -> Committer:
    made = writer()  # no process may inherit a database that is open
    return Committer(SqliteStore(path), made)


def lease(address: int, hostname: bytes = b"") -> StoredLease:
    return StoredLease(address, b"\x01client", bytes(16), "leased", boot_time() + 300, hostname)


def send(number: int) -> SendMulticast:
    return SendMulticast(number.to_bytes(4, "big"), durable=True)


def until(committer: Committer, is_enough: Callable[[list[Batch]], bool]) -> list[Batch]:
    """Collect completed batches until ``is_enough`` holds."""
    batches: list[Batch] = []
    while not is_enough(batches):
        ready, _, _ = select.select([committer.fileno()], [], [], TIMEOUT_S)
        assert ready, "the commit never ended"
        batches += committer.take_done()
    return batches


def addresses(path: Path) -> set[int]:
    """The leased addresses in the file, as another process would read them."""
    with contextlib.closing(sqlite3.connect(path)) as db:
        return {address for (address,) in db.execute("select address from lease")}


def sent(batches: list[Batch]) -> list[object]:
    return [effect for batch in batches if batch.error is None for effect in batch.waiting]


def test_replies_are_released_in_order_after_their_commit(tmp_path: Path, writer: type[Writer]) -> None:
    path = tmp_path / "leases.sqlite"
    committer = committing_to(path, writer)
    for number in range(1, 101):
        committer.put([SaveLease(lease(number))], [send(number)])
    released: list[object] = []
    while len(released) < 100:
        released += sent(until(committer, bool))
        assert addresses(path) >= set(range(1, len(released) + 1))
    assert released == [send(number) for number in range(1, 101)]
    assert committer.is_clean
    committer.close()


@pytest.mark.slow
def test_a_locked_database_withholds_answers_and_the_next_commit_writes_their_rows(
    tmp_path: Path, writer: type[Writer]
) -> None:
    path = tmp_path / "leases.sqlite"
    committer = committing_to(path, writer)
    with contextlib.closing(sqlite3.connect(path, isolation_level=None)) as intruder:
        intruder.execute("begin immediate")
        committer.put([SaveLease(lease(1)), SaveLease(lease(2))], [send(1)])
        failed = until(committer, bool)[0]
        assert failed.error is not None
        assert "locked" in failed.error
        assert not committer.is_clean
        intruder.execute("rollback")
    assert addresses(path) == set()
    committer.put([ForgetLease(2), SaveLease(lease(3))], [send(3)])
    assert sent(until(committer, sent_any)) == [send(3)], "a withheld answer must not leave later"
    assert addresses(path) == {1, 3}, "a kept row must not overwrite a newer one of its key"
    committer.close()


def sent_any(batches: list[Batch]) -> bool:
    return bool(sent(batches))


@pytest.fixture
def small_disk(tmp_path: Path, isolated: None) -> Iterator[Path]:
    """A file system of 512 KiB."""
    place = tmp_path / "disk"
    place.mkdir()
    subprocess.run(["mount", "-t", "tmpfs", "-o", "size=512k", "tmpfs", str(place)], check=True)
    yield place
    subprocess.run(["umount", "--lazy", str(place)], check=True)


def test_a_full_disk_withholds_answers_until_there_is_room(small_disk: Path, writer: type[Writer]) -> None:
    path = small_disk / "leases.sqlite"
    committer = committing_to(path, writer)
    committer.put([SaveLease(lease(1))], [send(1)])
    assert sent(until(committer, bool)) == [send(1)]
    filler = small_disk / "filler"
    with open(filler, "wb", buffering=0) as file, contextlib.suppress(OSError):
        while True:
            file.write(bytes(4096))
    committer.put([SaveLease(lease(number, bytes(255))) for number in range(2, 200)], [send(2)])
    failed = until(committer, bool)[0]
    assert failed.error is not None
    assert addresses(path) == {1}, "a batch is written whole or not at all"
    filler.unlink()
    committer.put([SaveBlock(StoredBlock(1, boot_time()))], [send(3)])
    assert sent(until(committer, sent_any)) == [send(3)]
    assert addresses(path) == set(range(1, 200))
    committer.close()


@pytest.mark.slow
def test_a_failing_commit_does_not_block_shutdown(tmp_path: Path, writer: type[Writer]) -> None:
    path = tmp_path / "leases.sqlite"
    committer = committing_to(path, writer)
    with contextlib.closing(sqlite3.connect(path, isolation_level=None)) as intruder:
        intruder.execute("begin immediate")
        committer.put([SaveLease(lease(1))], [send(1)])
        committer.close()
        assert addresses(path) == set()
    SqliteStore(path).close()  # the lock was released


@pytest.mark.parametrize(
    ("processors", "megabytes", "addresses"), [({0}, 4096, 65536), ({0, 1}, 256, 65536), ({0, 1}, 4096, 16384)]
)
def test_a_small_machine_or_pool_has_no_second_process(
    monkeypatch: pytest.MonkeyPatch, processors: set[int], megabytes: int, addresses: int
) -> None:
    monkeypatch.setattr("os.sysconf", {"SC_PHYS_PAGES": megabytes << 8, "SC_PAGE_SIZE": 4096}.__getitem__)
    monkeypatch.setattr("os.sched_getaffinity", lambda pid: processors)
    others = children()
    writer = make_writer(addresses)
    assert children() == others
    assert writer.end(TIMEOUT_S)


def test_nothing_is_acknowledged_after_the_writer_dies(tmp_path: Path) -> None:
    path = tmp_path / "leases.sqlite"
    others = children()
    committer = Committer(SqliteStore(path))
    committer.put([SaveLease(lease(1))], [send(1)])
    assert sent(until(committer, bool)) == [send(1)]
    (writer,) = children() - others
    os.kill(writer, signal.SIGKILL)
    while not committer.failure:
        committer.put([SaveLease(lease(2))], [send(2)])
        committer.take_done()  # the kill may come after another commit
    committer.put([SaveLease(lease(3))], [send(3)])
    assert committer.take_done() == []
    assert not committer.is_clean
    committer.close()
    assert writer not in children()
    assert 3 not in addresses(path)
    SqliteStore(path).close()  # the lock was released


@pytest.mark.slow
def test_the_writer_dies_with_the_daemon_and_inherits_no_lock_or_pipe(tmp_path: Path) -> None:
    path = tmp_path / "leases.sqlite"
    environment = os.environ | {"PYTHONPATH": os.pathsep.join(sys.path)}
    with subprocess.Popen(
        [sys.executable, "-c", _WRITER, str(path), "Writer"], stdout=subprocess.PIPE, env=environment
    ) as daemon:
        assert daemon.stdout is not None
        daemon.stdout.readline()
        (writer,) = children(daemon.pid)
        held = {os.readlink(each) for each in Path(f"/proc/{writer}/fd").iterdir()}
        assert not any("lock" in name or "pipe" in name for name in held)
        ended = pidfd_open(writer)
        daemon.send_signal(signal.SIGKILL)
        ready, _, _ = select.select([ended], [], [], TIMEOUT_S)
        assert ready
        os.close(ended)


def test_inherited_code_that_writes_to_its_descriptor_cannot_reach_the_store(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Python's support for perf writes to a file that it opens right after a fork."""
    path, take_over = tmp_path / "leases.sqlite", SqliteStore.from_handover
    with (tmp_path / "map").open("wb") as file:

        def open_store(handover: Handover) -> SqliteStore:
            store = take_over(handover)
            os.write(file.fileno(), b"a function's name")
            return store

        monkeypatch.setattr(SqliteStore, "from_handover", open_store)
        committer = committing_to(path, Writer)
    committer.put([SaveLease(lease(1))], [send(1)])
    committer.close()
    assert addresses(path) == {1}


def children(pid: int | None = None) -> set[int]:
    """Return the unreaped children of ``pid``, by default of this process."""
    found: set[int] = set()
    for task in Path(f"/proc/{os.getpid() if pid is None else pid}/task").iterdir():
        with contextlib.suppress(FileNotFoundError, ProcessLookupError):  # a thread of an earlier test has ended
            found.update(map(int, (task / "children").read_text().split()))
    return found


@pytest.mark.slow
@pytest.mark.first_case_in_ci
@pytest.mark.parametrize("acknowledged", [1, 50, 200])
def test_acknowledged_leases_survive_sigkill(tmp_path: Path, writer: type[Writer], acknowledged: int) -> None:
    path = tmp_path / "leases.sqlite"
    environment = os.environ | {"PYTHONPATH": os.pathsep.join(sys.path)}
    command = [sys.executable, "-c", _WRITER, str(path), writer.__name__]
    with subprocess.Popen(command, stdout=subprocess.PIPE, env=environment) as daemon:
        assert daemon.stdout is not None
        lines = [daemon.stdout.readline() for _ in range(acknowledged)]
        daemon.send_signal(signal.SIGKILL)
        lines += daemon.stdout.readlines()  # output from before the kill
    numbers = {int(line) for line in lines if line.endswith(b"\n")}
    assert len(numbers) >= acknowledged
    store = SqliteStore(path)
    found = store.load()
    store.close()
    assert found.set_aside is None
    assert found.skipped == 0
    blocks, leases = {block.index for block in found.blocks}, {kept.address for kept in found.leases}
    assert numbers <= leases
    assert blocks == leases, "a batch is written whole or not at all"
