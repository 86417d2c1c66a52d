"""What the daemon has confirmed survives a power cut, and other users cannot read its files."""

import argparse
import contextlib
import os
import shutil
import sqlite3
import stat
from collections.abc import Iterator
from pathlib import Path

import pytest

from ddhcp.core.effects import SaveLease, SaveNode
from ddhcp.core.records import StoredLease, StoredNode
from ddhcp.ctl.join_token import dashboard_token
from ddhcp.ctl.main import main as ddhcpctl
from ddhcp.daemon.alerts import saved_state
from ddhcp.daemon.names.ddns.journal import Journal
from ddhcp.daemon.names.ddns.records import Registration
from ddhcp.daemon.process.former_key import FormerKey
from ddhcp.daemon.process.privileges import Identity, create_directories
from ddhcp.daemon.runtime.append_log import AppendLog
from ddhcp.daemon.shared_config.records import EMPTY, Record, RecordMap
from ddhcp.daemon.shared_config.storage import ConfigFile
from ddhcp.settings import parse
from ddhcp.setup import backup
from ddhcp.setup.instance import Instance, write_file
from ddhcp.setup.rotation import Rotation
from ddhcp.store.database import SqliteStore
from ddhcp.store.location import move_store
from ddhcp.store.stored_files import CONFIG
from ddhcp.swarm import Key
from ddhcp.system.durable_files import replacing
from support.stores import committed, load_store
from support.synced_files import SyncedFiles

LEASE = SaveLease(StoredLease(1, b"\0client", bytes(16), "leased", 1e9))
PARTNER = SaveNode(StoredNode(bytes(16), bytes(8), 1, has_partner=True))
FULL = 2  # pragma synchronous


@pytest.fixture(autouse=True)
def _no_umask() -> Iterator[None]:
    before = os.umask(0)
    yield
    os.umask(before)


def configurations() -> tuple[RecordMap, RecordMap]:
    first = EMPTY.merged([Record("dhcp.lease-time", "600", 1, "00" * 8)])
    return first, first.merged([Record("dhcp.lease-time", "900", 2, "00" * 8)])


def mode(path: Path) -> int:
    return stat.S_IMODE(path.stat().st_mode)


@pytest.fixture
def writers(monkeypatch: pytest.MonkeyPatch) -> list[tuple[int, str]]:
    """Return a list that receives the sync level and journal mode of each closed connection that has written."""
    found = []

    class Watched(sqlite3.Connection):
        def close(self) -> None:
            if self.total_changes:
                found.append(self.execute("select * from pragma_synchronous, pragma_journal_mode").fetchone())
            super().close()

    connect = sqlite3.connect
    monkeypatch.setattr(sqlite3, "connect", lambda *given, **options: connect(*given, **options, factory=Watched))
    return found


def test_the_store_and_its_writer_sync_every_commit(tmp_path: Path, writers: list) -> None:
    with contextlib.closing(SqliteStore(tmp_path / "store")) as store:
        store.commit([PARTNER])
        assert store.reread().node is not None
        writer = SqliteStore.from_handover(store.hand_over())
        writer.commit([LEASE])
        assert len(store.reread().leases) == 1
        writer.disconnect()
    assert writers == [(FULL, "wal")] * 2


def test_the_dns_journal_syncs_every_commit(tmp_path: Path, writers: list) -> None:
    Journal(tmp_path / "journal").write([Registration("tv.example", 1, bytes(6))], [])
    assert writers == [(FULL, "delete")]


def test_every_saved_configuration_survives_a_power_cut(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """The first change writes a snapshot, and the second is appended."""
    disk = SyncedFiles(tmp_path, monkeypatch)
    file = ConfigFile(tmp_path / "store")
    path = CONFIG.beside(tmp_path / "store")
    for shared in configurations():
        file.save(shared)
        assert disk.after_power_cut(path) == path.read_bytes()
    assert disk.renamed == [path]


@pytest.mark.parametrize("has_group", [False, True])
@pytest.mark.parametrize("command", ["init", "key"])
def test_a_secret_survives_a_power_cut_and_only_the_service_reads_it(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, command: str, has_group: bool
) -> None:
    def chown(path: Path, group: str) -> None:
        assert (mode(path), group) == (0o600, "ddhcp")
        if not has_group:
            raise LookupError(group)

    monkeypatch.setattr(shutil, "chown", chown)
    disk = SyncedFiles(tmp_path, monkeypatch)
    path = tmp_path / "key"
    if command == "init":
        write_file(path, b"secret")
    else:
        assert ddhcpctl(["key", "generate", str(path)]) == 0
    assert disk.after_power_cut(path) == path.read_bytes()
    assert mode(path) == (0o640 if has_group else 0o600)


def test_generated_keys_are_long_and_differ(tmp_path: Path) -> None:
    for name in "ab":
        ddhcpctl(["key", "generate", str(tmp_path / name)])
    first, second = (path.read_text().strip() for path in tmp_path.iterdir())
    assert first != second
    assert len(first) >= 43, "256 bits"


def test_a_power_cut_neither_loses_nor_revives_the_former_key(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    disk = SyncedFiles(tmp_path, monkeypatch)
    former = FormerKey(tmp_path / "store")
    former.save(Key.derive(bytes(16)), signs=True)
    (path,) = tmp_path.iterdir()
    assert (disk.after_power_cut(path), mode(path)) == (path.read_bytes(), 0o600)
    former.remove()
    assert disk.after_power_cut(path) is None


def test_a_backup_is_private_and_survives_a_power_cut(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    disk = SyncedFiles(tmp_path, monkeypatch)
    path = tmp_path / "backup"
    with backup._writing(path) as file:
        file.write(b"backup")
    assert (disk.after_power_cut(path), mode(path)) == (path.read_bytes(), 0o600)


def test_a_power_cut_during_a_move_leaves_a_whole_store(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    source = tmp_path / "store"
    target = tmp_path / "new" / "moved"
    committed(source, LEASE)
    ConfigFile(source).save(EMPTY)
    os.utime(source, (1.8e9, 1.8e9))
    contents = [source.read_bytes(), CONFIG.beside(source).read_bytes()]
    disk = SyncedFiles(tmp_path, monkeypatch)
    unlink = os.unlink

    def checked_unlink(path: Path) -> None:
        unlink(path)
        assert not source.exists()
        assert disk.after_power_cut(target.parent) is not None
        assert [disk.after_power_cut(each) for each in (target, CONFIG.beside(target))] == contents

    with monkeypatch.context() as patch:
        patch.setattr(os, "unlink", checked_unlink)
        move_store(source, target)
    assert disk.renamed[-1] == target
    assert list(tmp_path.iterdir()) == [target.parent]
    assert (mode(target.parent), mode(target), target.stat().st_mtime) == (0o700, 0o600, 1.8e9)
    assert len(load_store(target).leases) == 1


def test_a_failed_replacement_leaves_only_the_old_file(tmp_path: Path) -> None:
    path = tmp_path / "file"
    path.write_bytes(b"old")
    with contextlib.suppress(InterruptedError), replacing(path) as file:
        file.write(b"new")
        raise InterruptedError
    assert [each.read_bytes() for each in tmp_path.iterdir()] == [b"old"]


def test_a_replacement_removes_an_unfinished_one_and_never_mixes_with_it(tmp_path: Path) -> None:
    path = tmp_path / "file"
    earlier = replacing(path)
    earlier.__enter__().write(b"earlier")
    with replacing(path) as later:
        with pytest.raises(FileNotFoundError):
            earlier.__exit__(None, None, None)
        later.write(b"later")
    assert [each.read_bytes() for each in tmp_path.iterdir()] == [b"later"]


def test_no_write_follows_a_link(tmp_path: Path) -> None:
    other = tmp_path / "other"
    path = CONFIG.beside(tmp_path / "store")
    (tmp_path / f".{path.name}.0123456789ab.new").symlink_to(other)
    file = ConfigFile(tmp_path / "store")
    first, second = configurations()
    file.save(first)
    assert not other.exists()
    path.symlink_to(path.rename(other))
    with pytest.raises(OSError, match="symbolic link"):
        file.save(second)
    with pytest.raises(OSError, match="symbolic link"):
        AppendLog().append(path, 1, lambda: "line")()


def test_the_files_beside_the_store_are_private(tmp_path: Path) -> None:
    state = tmp_path / "state"
    create_directories([state], Identity("", os.geteuid(), os.getegid()))
    committed(state / "store", PARTNER)
    ConfigFile(state / "store").save(EMPTY)
    Journal(state / "journal").load()
    saved_state.save(state / "alerts", {})
    AppendLog().rewrite(state / "log", 0, str)()
    assert mode(state) == 0o700
    assert [path.name for path in state.iterdir() if mode(path) != 0o600] == []


def test_a_change_too_large_to_append_is_saved_as_a_snapshot(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("ddhcp.daemon.shared_config.storage.MAX_APPENDED_BYTES", 2)
    disk = SyncedFiles(tmp_path, monkeypatch)
    file = ConfigFile(tmp_path / "store")
    for shared in configurations():
        file.save(shared)
        assert file.peek() == shared
    assert len(disk.renamed) == 2


def test_a_rotation_durably_replaces_the_token_and_then_the_key(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    old, new = b"o" * 32, b"n" * 32
    key, token = tmp_path / "lan.key", tmp_path / "lan.token"
    for path, content in ((key, old), (token, dashboard_token(old).encode())):
        path.touch(0o640)
        path.write_bytes(content)
    settings = parse(f'swarm.key-file = "{key}"\nhttp.token-file = "{token}"'.encode(), "lan.toml")
    monkeypatch.setattr(Instance, "settings", lambda self: settings)
    monkeypatch.setattr(Instance, "file", lambda self, suffix: tmp_path / f"{self.name}.{suffix}")
    disk = SyncedFiles(tmp_path, monkeypatch)
    Rotation(argparse.Namespace(instance="lan"))._install(new)
    assert disk.renamed[-2:] == [token, key]
    assert (disk.after_power_cut(key), disk.after_power_cut(token)) == (new + b"\n", dashboard_token(new).encode())
    assert mode(key) == mode(token) == 0o640
