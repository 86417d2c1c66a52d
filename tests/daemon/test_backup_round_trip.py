"""Backup and restore on real files, without interfaces and a service manager."""

from __future__ import annotations

import argparse
import contextlib
import errno
import shutil
from collections.abc import Iterator
from pathlib import Path
from unittest.mock import Mock

import pytest

from ddhcp.console.errors import StartError
from ddhcp.core.effects import SaveLease, SaveNode
from ddhcp.core.records import StoredLease, StoredNode
from ddhcp.daemon.shared_config.records import EMPTY, Record
from ddhcp.daemon.shared_config.storage import ConfigFile
from ddhcp.settings import schema
from ddhcp.setup import backup, backup_file, instance, restore
from ddhcp.setup.dialogue import Dialogue
from ddhcp.store.database import SqliteStore
from ddhcp.store.stored_files import CONFIG
from support.stores import load_store
from support.synced_files import SyncedFiles

OLD = instance.Instance("old")
NEW = instance.Instance("new")
SECRETS = {"key": b"k" * 32 + b"\n", "notify": b"json://127.0.0.1/secret\n"}
SHARED = EMPTY.merged([Record("dhcp.lease-time", "600", 1, "00" * 8)])


def back_up(path: Path) -> None:
    backup.back_up(argparse.Namespace(instance=OLD.name, file=str(path), json=False))


def restore_to(server: instance.Instance, path: Path) -> None:
    options = argparse.Namespace(yes=False, client_interface=None)
    restore.restore_backup(path, options, server, Dialogue(is_interactive=False))


def files_in(directory: Path) -> dict[Path, bytes]:
    return {path: path.read_bytes() for path in directory.iterdir() if path.is_file()}


@pytest.fixture
def saved(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Path]:
    """Yield the backup of a server whose store is open, with a lease that is only in the write-ahead log."""
    monkeypatch.setattr(instance, "SERVICE_CONFIGURATIONS", tmp_path)
    monkeypatch.setattr(instance, "SYSTEM_DIRECTORY", tmp_path)
    monkeypatch.setattr(instance, "service_store", lambda name: tmp_path / name / "leases.sqlite")
    monkeypatch.setattr(instance.Instance, "start", Mock())
    monkeypatch.setattr(instance.Instance, "stop", Mock())
    monkeypatch.setattr(shutil, "chown", Mock())
    monkeypatch.setattr(backup, "candidate_interfaces", list)
    monkeypatch.setattr(restore, "adapted", lambda text, *_: text)
    for name in ("require_no_other_server", "provide_unit"):
        monkeypatch.setattr(restore, name, Mock(return_value=False))
    lines = ["swarm.wait-for-policy = true", f'{schema.CLIENT_INTERFACES.key} = ["lo"]']
    for suffix, content in SECRETS.items():
        instance.write_file(OLD.file(suffix), content)
        lines.append(f'{backup_file.SECRETS[suffix].key} = "{OLD.file(suffix)}"')
    OLD.config.write_text("\n".join(lines))
    OLD.file("replaced-keys").write_text("0badc0de\n")
    OLD.store.parent.mkdir()
    with contextlib.closing(SqliteStore(OLD.store)) as store:
        store.commit([SaveNode(StoredNode(bytes(16), bytes(8), 1))])
        store.commit([SaveLease(StoredLease(1, b"\0client", bytes(16), "leased", 1e9))])
        ConfigFile(OLD.store).save(SHARED)
        Path(f"{OLD.store}.former-key").write_bytes(b"revoked")
        back_up(tmp_path / "backup")
        yield tmp_path / "backup"


def test_a_restore_is_whole_private_and_on_disk_before_the_server_can_start(
    saved: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    disk = SyncedFiles(saved.parent, monkeypatch)
    restore_to(NEW, saved)
    assert disk.renamed[-1] == NEW.config
    for path in (NEW.config, NEW.store, CONFIG.beside(NEW.store), *map(NEW.file, SECRETS)):
        assert disk.after_power_cut(path) == path.read_bytes()
        assert not path.stat().st_mode & 0o027
    assert {suffix: NEW.file(suffix).read_bytes() for suffix in SECRETS} == SECRETS
    assert NEW.file("replaced-keys").read_text() == "0badc0de\n"
    assert b"revoked" not in files_in(NEW.store.parent).values()
    assert ConfigFile(NEW.store).load().values == SHARED.values
    stored = load_store(NEW.store)
    assert [lease.identity for lease in stored.leases] == [b"\0client"]
    assert stored.node.forgotten_until is not None


def test_a_restore_overwrites_no_store(saved: Path) -> None:
    OLD.config.unlink()
    with pytest.raises(StartError, match="set up before"):
        restore_to(OLD, saved)
    assert OLD.store.exists()


def test_a_backup_replaces_only_a_backup_and_only_by_a_complete_one(
    saved: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    before = files_in(saved.parent)
    with pytest.raises(StartError, match="not a backup"):
        back_up(OLD.config)
    monkeypatch.setattr(backup_file, "pack", Mock(side_effect=OSError(errno.ENOSPC, "disk full")))
    with pytest.raises(OSError, match="disk full"):
        back_up(saved)
    CONFIG.beside(OLD.store).unlink()
    with pytest.raises(StartError, match="no shared configuration"):
        back_up(saved)
    assert files_in(saved.parent) == before
