"""Durability of the lease store under crashes, disk faults, corruption and clock steps."""

import os
import signal
import sqlite3
import stat
import subprocess
import sys
from collections.abc import Iterator
from dataclasses import dataclass, fields, replace
from pathlib import Path

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from ddhcp.console.errors import StartError
from ddhcp.core.effects import (
    ForgetBlock,
    ForgetLease,
    SaveBlock,
    SaveClaim,
    SaveLease,
    SaveNode,
    SavePeer,
    StoreEffect,
    key_of,
)
from ddhcp.core.records import StoredBlock, StoredClaim, StoredLease, StoredNode, StoredPeer
from ddhcp.store import database as module
from ddhcp.store.database import MemoryStore, SqliteStore
from ddhcp.store.lease_rows import COLUMNS
from ddhcp.store.migrations import formats
from ddhcp.store.stored_files import CONFIG
from support import stores

SOURCE = Path(__file__).resolve().parents[2] / "src"
NOW = 1000.0  # boot time when a test begins
WALL = 1_800_000_000.0  # wall-clock time then
TOLERANCE_S = 0.001  # rounding error of large timestamps


@dataclass
class Clocks:
    """The clocks as the store sees them."""

    boot: float = NOW
    wall: float = WALL
    boot_id: str = "first boot"

    def pass_time(self, seconds: float) -> None:
        self.boot += seconds
        self.wall += seconds

    def reboot(self, down_s: float, wall: float | None = None) -> None:
        self.wall = self.wall + down_s if wall is None else wall
        self.boot = 5.0
        self.boot_id += "'"


@pytest.fixture
def clocks(monkeypatch: pytest.MonkeyPatch) -> Clocks:
    clocks = Clocks()
    monkeypatch.setattr(module, "boot_time", lambda: clocks.boot)
    monkeypatch.setattr(module, "wall_minus_boot", lambda: clocks.wall - clocks.boot)
    monkeypatch.setattr(module, "boot_id", lambda: clocks.boot_id)
    return clocks


@pytest.fixture
def path(tmp_path: Path) -> Path:
    return tmp_path / "state" / "leases.sqlite"


def lease(address: int, expires_at: float = NOW + 300, state: str = "leased", hostname: bytes = b"") -> StoredLease:
    return StoredLease(address, b"\x01" + address.to_bytes(4, "big"), bytes(16), state, expires_at, hostname)


def commit_and_close(path: Path, *effects: StoreEffect, clocks: Clocks | None = None) -> None:
    """Open the store, commit and close it. With ``clocks``, set the file's mtime to the fake wall clock."""
    store = SqliteStore(path)
    store.commit(effects)
    store.close()
    if clocks is not None:
        os.utime(path, (clocks.wall, clocks.wall))


def load_store(path: Path) -> tuple[dict[int, StoredBlock], dict[int, StoredLease]]:
    store = SqliteStore(path)
    found = store.load()
    store.close()
    return {block.index: block for block in found.blocks}, {lease.address: lease for lease in found.leases}


# --- persistence ---------------------------------------------------------------------------------------------


def test_committed_rows_are_loaded_unchanged(path: Path, clocks: Clocks) -> None:
    named = lease(0x0A000005, NOW + 60, "declined", b"caf\xc3\xa9 \x00")
    commit_and_close(
        path, SaveBlock(StoredBlock(3, NOW + 700)), SaveLease(named), SaveLease(lease(0x0A000006)), clocks=clocks
    )
    blocks, leases = load_store(path)
    assert blocks[3].promised_until == pytest.approx(NOW + 700, abs=TOLERANCE_S)
    assert leases[0x0A000005].expires_at == pytest.approx(NOW + 60, abs=TOLERANCE_S)
    assert leases[0x0A000005] == StoredLease(
        named.address, named.identity, named.chaddr, "declined", leases[0x0A000005].expires_at, named.hostname
    )
    assert sorted(leases) == [0x0A000005, 0x0A000006]


def test_a_new_store_is_empty(path: Path) -> None:
    assert load_store(path) == ({}, {})


def test_nothing_is_readable_by_others(path: Path) -> None:
    store = SqliteStore(path)
    store.commit([SaveLease(lease(1))])
    assert stat.S_IMODE(path.parent.stat().st_mode) == 0o700
    for file in path.parent.iterdir():
        assert stat.S_IMODE(file.stat().st_mode) == 0o600, file
    store.close()


@pytest.mark.slow
@settings(max_examples=40, deadline=None)
@given(
    st.lists(
        st.lists(
            st.one_of(
                st.builds(lambda a, at: SaveLease(lease(a, at)), st.integers(0, 5), st.floats(0, 1e6)),
                st.builds(ForgetLease, st.integers(0, 5)),
                st.builds(lambda i, at: SaveBlock(StoredBlock(i, at)), st.integers(0, 5), st.floats(0, 1e6)),
                st.builds(ForgetBlock, st.integers(0, 5)),
            )
        ),
        max_size=4,
    )
)
def test_the_last_change_of_each_row_wins(
    tmp_path_factory: pytest.TempPathFactory, batches: list[list[StoreEffect]]
) -> None:
    path = tmp_path_factory.mktemp("store") / "s.sqlite"
    expected: dict[tuple[str, int], float] = {}
    for batch in batches:
        commit_and_close(path, *batch)
        for effect in batch:
            expected.pop(key_of(effect), None)
            if isinstance(effect, SaveLease):
                expected[key_of(effect)] = effect.lease.expires_at
            elif isinstance(effect, SaveBlock):
                expected[key_of(effect)] = effect.block.promised_until
    blocks, leases = load_store(path)
    found = {("block", index): block.promised_until for index, block in blocks.items()}
    found |= {("lease", address): lease.expires_at for address, lease in leases.items()}
    assert found == pytest.approx(expected, abs=TOLERANCE_S)


def test_a_commit_is_all_or_nothing(path: Path) -> None:
    store = SqliteStore(path)
    with pytest.raises((AttributeError, TypeError)):  # the latter from compiled code
        store.commit([SaveLease(lease(1)), object()])  # type: ignore[list-item]
    store.commit([SaveLease(lease(2))])
    store.close()
    assert list(load_store(path)[1]) == [2]


def test_invalid_rows_are_skipped_and_counted(path: Path) -> None:
    """I9, CVE-2019-6474: an unreadable row does not affect the others."""
    commit_and_close(path, SaveLease(lease(1)), SaveBlock(StoredBlock(1, NOW)))
    good = (2, b"i", bytes(16), "leased", WALL, b"", 300, WALL)
    bad = [
        (-1, *good[1:]),
        (1 << 62, *good[1:]),
        (10, "text", *good[2:]),
        (11, b"", *good[2:]),
        (12, b"i" * 5000, *good[2:]),
        (13, b"i", b"short", *good[3:]),
        (14, b"i", bytes(16), "odd", *good[4:]),
        (15, b"i", bytes(16), "leased", "soon", *good[5:]),
        (16, b"i", bytes(16), "leased", float("inf"), *good[5:]),
        (17, b"i", bytes(16), "leased", WALL, "text", *good[6:]),
        (18, b"i", bytes(16), "leased", WALL, b"h" * 5000, *good[6:]),
        (19, *good[1:6], "long", WALL),
        (20, *good[1:6], -1, WALL),
        (21, *good[1:6], 300, "later"),
        (22, *good[1:6], 300, 1e30),
    ]
    with sqlite3.connect(path) as db:
        db.executemany(f"insert into lease ({', '.join(COLUMNS[:8])}) values (?, ?, ?, ?, ?, ?, ?, ?)", [good, *bad])
        db.executemany("insert into block values (?, ?)", [(-5, WALL), (6, "soon")])
    db.close()
    store = SqliteStore(path)
    found = store.load()
    store.close()
    assert [lease.address for lease in found.leases] == [1, 2]
    assert [block.index for block in found.blocks] == [1]
    assert found.skipped == len(bad) + 2


def test_the_memory_store_persists_nothing() -> None:
    store = MemoryStore()
    store.commit([SaveLease(lease(1))])
    assert store.load().leases == []
    assert not store.is_durable


# -- time -----------------------------------------------------------------------------------------------------


@pytest.mark.parametrize("step", [-1e9, -3600, 0, 3600, 1e9])
def test_a_step_of_the_wall_clock_does_not_matter_within_one_boot(path: Path, clocks: Clocks, step: float) -> None:
    """Wall clock steps do not affect leases (H3)."""
    commit_and_close(path, SaveLease(lease(1, NOW + 300)), clocks=clocks)
    clocks.pass_time(10)
    clocks.wall += step
    assert load_store(path)[1][1].expires_at == pytest.approx(NOW + 300, abs=TOLERANCE_S)


def test_time_passes_while_the_machine_is_off(path: Path, clocks: Clocks) -> None:
    commit_and_close(path, SaveLease(lease(1, NOW + 300)), SaveBlock(StoredBlock(0, NOW + 50)), clocks=clocks)
    clocks.reboot(down_s=100)
    blocks, leases = load_store(path)
    assert leases[1].expires_at == pytest.approx(clocks.boot + 200, abs=TOLERANCE_S)
    assert blocks[0].promised_until == pytest.approx(clocks.boot - 50, abs=TOLERANCE_S), "it ended meanwhile"


def test_a_clock_that_starts_in_1970_lets_no_time_pass(path: Path, clocks: Clocks) -> None:
    """No common clock is needed (M8)."""
    commit_and_close(path, SaveLease(lease(1, NOW + 300)), clocks=clocks)
    clocks.reboot(down_s=0, wall=12.0)
    assert load_store(path)[1][1].expires_at == pytest.approx(clocks.boot + 300, abs=TOLERANCE_S)


def test_leases_written_before_the_clock_was_set_do_not_expire_early(path: Path, clocks: Clocks) -> None:
    clocks.wall = 60.0
    commit_and_close(path, SaveLease(lease(1, NOW + 300)), clocks=clocks)
    clocks.reboot(down_s=0, wall=WALL)
    assert load_store(path)[1][1].expires_at == pytest.approx(clocks.boot + 300, abs=TOLERANCE_S)


@pytest.mark.parametrize("step", [-86400.0, 3600.0, 86400.0])
def test_stored_timestamps_follow_a_wall_clock_step(path: Path, clocks: Clocks, step: float) -> None:
    store = SqliteStore(path)
    renewed = StoredLease(3, b"p", bytes(16), "leased", NOW + 300, b"", 300, NOW + 3900)
    store.commit([SaveLease(lease(1, NOW + 300)), SaveLease(renewed), SaveBlock(StoredBlock(0, NOW + 700))])
    clocks.wall += step
    store.commit([SaveLease(lease(2, NOW + 400))])
    store.close()
    os.utime(path, (clocks.wall, clocks.wall))
    clocks.reboot(down_s=100)
    blocks, leases = load_store(path)
    assert leases[1].expires_at == pytest.approx(clocks.boot + 200, abs=TOLERANCE_S)
    assert leases[2].expires_at == pytest.approx(clocks.boot + 300, abs=TOLERANCE_S)
    assert blocks[0].promised_until == pytest.approx(clocks.boot + 600, abs=TOLERANCE_S)
    assert leases[3].held_until == pytest.approx(clocks.boot + 3800, abs=TOLERANCE_S)


def test_an_unset_clock_after_a_reboot_does_not_shift_stored_timestamps(path: Path, clocks: Clocks) -> None:
    commit_and_close(path, SaveLease(lease(1, NOW + 300)), clocks=clocks)
    clocks.reboot(down_s=0, wall=12.0)
    commit_and_close(path, SaveLease(lease(2, clocks.boot + 300)), clocks=clocks)
    with sqlite3.connect(path) as db:
        instants = [row[0] for row in db.execute("select expires_at from lease")]
    db.close()
    assert instants == pytest.approx([WALL + 300, WALL + 300], abs=TOLERANCE_S)


def test_a_commit_that_fails_does_not_shift_time_twice(path: Path, clocks: Clocks) -> None:
    store = SqliteStore(path)
    store.commit([SaveLease(lease(1, NOW + 300))])
    clocks.wall += 3600
    with pytest.raises((AttributeError, TypeError)):
        store.commit([object()])  # type: ignore[list-item]
    store.commit([])
    store.close()
    clocks.boot_id = "unknown"  # so that the wall clock must be used
    assert load_store(path)[1][1].expires_at == pytest.approx(NOW + 300, abs=TOLERANCE_S)


# --- corrupt and foreign files -------------------------------------------------------------------------------


def overwrite(path: Path, offset: int, data: bytes) -> None:
    with open(path, "r+b") as file:
        file.seek(offset)
        file.write(data)


@pytest.mark.parametrize(
    ("offset", "data"),
    [(0, b"garbage " * 512), (0, bytes(4096)), (4096, b"\xff" * 8192)],
    ids=["garbage", "zeros", "a torn page"],
)
def test_a_corrupt_file_is_renamed_and_replaced(path: Path, offset: int, data: bytes) -> None:
    commit_and_close(path, *(SaveLease(lease(n)) for n in range(500)))
    overwrite(path, offset, data)
    damaged = path.read_bytes()
    store = SqliteStore(path)
    found = store.load()
    assert found.set_aside is not None
    assert found.set_aside.name.startswith("leases.sqlite.corrupt-")
    assert found.set_aside.read_bytes() == damaged, "not deleted, not changed"
    assert found.leases == []
    store.commit([SaveLease(lease(7))])
    store.close()
    assert list(load_store(path)[1]) == [7]


def test_several_corrupt_files_are_all_kept(path: Path, clocks: Clocks) -> None:
    for _ in range(3):
        commit_and_close(path, SaveLease(lease(1)))
        overwrite(path, 0, b"garbage " * 512)
        SqliteStore(path).close()
    assert len(list(path.parent.glob("*.corrupt-*"))) == 3


def test_a_file_of_another_kind_is_left_alone(tmp_path: Path) -> None:
    path = tmp_path / "passwd"
    path.write_text("root:x:0:0:root:/root:/bin/bash\n" * 100)
    with pytest.raises(StartError, match="passwd"):
        SqliteStore(path)
    assert path.read_text().startswith("root:x")
    assert not list(tmp_path.glob("*corrupt*"))


def test_a_database_of_another_program_is_left_alone(tmp_path: Path) -> None:
    path = tmp_path / "other.sqlite"
    with sqlite3.connect(path) as db:
        db.execute("create table bookmarks (url text)")
    db.close()
    with pytest.raises(StartError, match="another program"):
        SqliteStore(path)
    with sqlite3.connect(path) as db:
        assert [row[0] for row in db.execute("select name from sqlite_schema")] == ["bookmarks"]
    db.close()


def test_a_file_of_a_newer_version_is_left_alone(path: Path) -> None:
    commit_and_close(path, SaveLease(lease(1)))
    with sqlite3.connect(path) as db:
        db.execute(f"pragma user_version = {len(module.MIGRATIONS) + 1}")
    db.close()
    with pytest.raises(StartError, match="newer"):
        SqliteStore(path)


def test_an_older_file_is_migrated_with_its_leases(path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    commit_and_close(path, SaveLease(lease(1)))
    more = (*module.MIGRATIONS, "create table tag (name text);", "insert into tag values ('migrated');")
    for reader in (module, formats):
        monkeypatch.setattr(reader, "MIGRATIONS", more)
    for _ in range(2):  # the second time there is nothing left to do
        assert list(load_store(path)[1]) == [1]
    with sqlite3.connect(path) as db:
        assert db.execute("select name from tag").fetchall() == [("migrated",)]
    db.close()


def test_a_file_of_the_first_version_is_read_with_its_leases(path: Path) -> None:
    path.parent.mkdir()
    with sqlite3.connect(path) as db:
        db.executescript(module.MIGRATIONS[0])
        db.execute(f"pragma application_id = {module.APPLICATION_ID}")
        db.execute("pragma user_version = 1")
        db.execute("insert into clock values (1, ?, ?)", (module.boot_id(), module.wall_minus_boot()))
        wall = module.wall_minus_boot()
        db.execute("insert into lease values (1, ?, ?, 'leased', ?, ?)", (b"i", bytes(16), wall + NOW + 300, b"host"))
        db.execute("insert into block values (3, ?)", (wall + NOW + 700,))
    db.close()
    blocks, leases = load_store(path)
    assert blocks[3].promised_until == pytest.approx(NOW + 700, abs=TOLERANCE_S)
    assert leases[1] == StoredLease(1, b"i", bytes(16), "leased", leases[1].expires_at, b"host")
    assert leases[1].latest_end(NOW) == pytest.approx(NOW + 300, abs=TOLERANCE_S)
    commit_and_close(path, SaveLease(StoredLease(2, b"j", bytes(16), "leased", NOW + 300, b"", 300, NOW + 3900)))
    assert load_store(path)[1][2].latest_end(NOW + 900) == pytest.approx(NOW + 1200, abs=TOLERANCE_S)


def test_a_second_daemon_on_one_store_is_refused(path: Path) -> None:
    store = SqliteStore(path)
    with pytest.raises(StartError, match="in use"):
        SqliteStore(path)
    store.close()
    SqliteStore(path).close()


def test_an_unusable_path_is_refused_in_one_line(tmp_path: Path) -> None:
    (tmp_path / "file").touch()
    for path in (tmp_path / "file" / "s.sqlite", tmp_path):
        with pytest.raises(StartError, match="--store") as refusal:
            SqliteStore(path)
        assert "\n" not in str(refusal.value)


# -- disks that fail and come back ----------------------------------------------------------------------------


def test_a_full_disk_fails_the_commit_and_nothing_else(small_disk: Path) -> None:
    store = SqliteStore(small_disk / "s.sqlite")
    store.commit([SaveLease(lease(1))])
    filler = small_disk / "filler"
    free = os.statvfs(small_disk)
    filler.write_bytes(bytes(free.f_bavail * free.f_bsize))
    with pytest.raises(sqlite3.Error):
        store.commit([SaveLease(lease(n, hostname=bytes(64))) for n in range(2, 2000)])
    filler.unlink()
    assert store.commit([SaveLease(lease(3000))]) is False, "what was there is still there"
    store.close()
    assert sorted(load_store(small_disk / "s.sqlite")[1]) == [1, 3000]


@pytest.mark.slow  # remounting needs real root
def test_a_read_only_disk_is_refused_at_start_in_one_line(small_disk: Path) -> None:
    subprocess.run(["mount", "-o", "remount,ro", small_disk], check=True)
    with pytest.raises(StartError, match="ead-only"):
        SqliteStore(small_disk / "s.sqlite")


def test_commits_fail_while_the_database_is_locked(path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(module, "_BUSY_TIMEOUT_S", 0.05)
    store = SqliteStore(path)
    other = sqlite3.connect(path, isolation_level=None)
    other.execute("begin immediate")
    with pytest.raises(sqlite3.OperationalError, match="locked"):
        store.commit([SaveLease(lease(1))])
    other.execute("rollback")
    other.close()
    store.commit([SaveLease(lease(2))])
    store.close()
    assert list(load_store(path)[1]) == [2]


@pytest.mark.parametrize("has_partner", [False, True])
@pytest.mark.parametrize("loss", ["deleted", "truncated", "log overwritten", None])
def test_a_partner_knows_that_its_store_was_emptied(path: Path, loss: str | None, has_partner: bool) -> None:
    store = SqliteStore(path)
    store.commit([SaveNode(StoredNode(bytes(15) + b"\1", bytes(8), 1, has_partner)), SaveLease(lease(1))])
    before_checkpoint = path.read_bytes()
    store.close()
    if loss == "deleted":
        path.unlink()
    elif loss is not None:
        path.write_bytes(b"" if loss == "truncated" else before_checkpoint)
        Path(f"{path}-wal").write_bytes(b"\xa5" * 8192)
    store = SqliteStore(path)
    start = store.load().start_event()
    store.close()
    assert (len(start.leases), start.is_damaged) == ((0, has_partner) if loss else (1, False))


def test_a_deleted_file_is_recreated_and_reported(path: Path) -> None:
    store = SqliteStore(path)
    assert store.commit([SaveLease(lease(1))]) is False, "the file was made at start"
    for file in path.parent.glob("leases.sqlite*"):
        if not file.name.endswith(".lock"):
            file.unlink()
    assert store.commit([SaveLease(lease(2))]) is True
    assert store.commit([SaveLease(lease(3))]) is False
    store.close()
    assert list(load_store(path)[1]) == [2, 3]


def test_a_file_corrupted_at_run_time_is_renamed(path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(module, "_BUSY_TIMEOUT_S", 0.05)
    store = SqliteStore(path)
    store.commit([SaveLease(lease(1))])
    other = sqlite3.connect(path, isolation_level=None)
    other.execute("begin immediate")
    with pytest.raises(sqlite3.OperationalError):
        store.commit([])
    other.close()
    for suffix in ("-wal", "-shm"):
        Path(f"{path}{suffix}").unlink(missing_ok=True)
    overwrite(path, 0, b"garbage " * 512)
    with pytest.raises(OSError, match="corrupt-"):
        store.commit([SaveLease(lease(2))])
    assert store.commit([SaveLease(lease(2))]) is True
    store.close()
    assert list(load_store(path)[1]) == [2]
    assert len(list(path.parent.glob("*.corrupt-*"))) == 1


@pytest.fixture
def small_disk(isolated: None, tmp_path: Path) -> Iterator[Path]:
    """A file system of half a megabyte."""
    subprocess.run(["mount", "-t", "tmpfs", "-o", "size=512k", "ddhcp-test", tmp_path], check=True)
    yield tmp_path
    subprocess.run(["umount", tmp_path], check=True)


# -- processes that are killed --------------------------------------------------------------------------------

WRITER = """
import sys
from pathlib import Path
from ddhcp.core.effects import SaveLease
from ddhcp.core.records import StoredLease
from ddhcp.store.lease_rows import COLUMNS
from ddhcp.store.database import SqliteStore
store = SqliteStore(Path(sys.argv[1]))
for address in range(1, 1 << 20):
    store.commit([SaveLease(StoredLease(address, b"i", bytes(16), "leased", 1e6, b""))])
    print(address, flush=True)
"""


@pytest.mark.slow
def test_committed_leases_survive_sigkill(path: Path) -> None:
    for kills in range(5):
        writer = subprocess.Popen(
            [sys.executable, "-c", WRITER, path],
            stdout=subprocess.PIPE,
            env={**os.environ, "PYTHONPATH": str(SOURCE)},
            text=True,
        )
        assert writer.stdout is not None
        for _ in range(10 + 7 * kills):
            writer.stdout.readline()
        writer.send_signal(signal.SIGKILL)
        acknowledged = [int(line) for line in writer.stdout.read().split()]
        writer.wait()
        leases = load_store(path)[1]
        last = acknowledged[-1] if acknowledged else 10 + 7 * kills
        assert set(range(1, last + 1)) <= set(leases), "every commit that returned"


def test_the_daemon_rereads_the_same_ends_after_a_reboot_and_after_a_clock_step(path: Path, clocks: Clocks) -> None:
    commit_and_close(path, SaveLease(lease(1)), clocks=clocks)
    clocks.reboot(100)
    store = SqliteStore(path)
    writer = SqliteStore.from_handover(store.hand_over())
    ends_at = [store.reread().leases[0].expires_at]
    clocks.wall += 5000
    writer.commit([SaveLease(lease(2))])
    ends_at.append(store.reread().leases[0].expires_at)
    writer.disconnect()
    store.close()
    assert ends_at == pytest.approx([clocks.boot + 200] * 2)


@pytest.mark.parametrize("sign", ["configuration", "partner"])
def test_an_existing_store_leaves_a_sign_by_which_its_loss_is_noticed(path: Path, sign: str) -> None:
    path = path.parent / "nested" / path.name
    commit_and_close(path)
    commit_and_close(path, SaveNode(StoredNode(bytes(16), bytes(8), 1, has_partner=sign == "partner")))
    if sign == "configuration":
        CONFIG.beside(path).touch()
    assert not stores.load_store(path).was_deleted
    path.unlink()
    assert stores.load_store(path).was_deleted


def test_a_wall_clock_step_moves_no_time_of_any_table(path: Path, clocks: Clocks) -> None:
    def dated(row):
        return replace(row, **{each.name: NOW for each in fields(row) if each.name.endswith(("_at", "_until"))})

    store = SqliteStore(path)
    store.commit(
        [
            SaveLease(replace(lease(1), granted_s=300, held_until=NOW + 900)),
            SaveBlock(StoredBlock(1, NOW)),
            SaveClaim(StoredClaim(2, bytes(8), bytes(16), NOW)),
            SavePeer(dated(StoredPeer(bytes(16), bytes(8), NOW))),
            SaveNode(dated(StoredNode(bytes(16), bytes(8), 1, ledger=b"x"))),
        ]
    )
    before = store.reread()
    assert all((before.leases, before.blocks, before.claims, before.peers, before.node))
    assert (before.node, before.peers[0]) == (dated(before.node), dated(before.peers[0]))
    clocks.wall += 5000
    store.commit([ForgetLease(9)])
    assert store.reread() == before
    store.close()
