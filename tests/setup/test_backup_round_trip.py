"""Backup and restore on real files, without interfaces and a service manager."""

import argparse
import contextlib
import errno
import gzip
import os
import shutil
import signal
import subprocess
import tempfile
from collections.abc import Callable, Iterator
from pathlib import Path
from unittest.mock import Mock

import pytest

from ddhcp.console.errors import StartError
from ddhcp.core.effects import SaveLease, SaveNode
from ddhcp.core.records import StoredLease, StoredNode
from ddhcp.daemon.names.ddns.journal import Journal
from ddhcp.daemon.names.ddns.records import Registration
from ddhcp.daemon.shared_config.records import EMPTY, Record
from ddhcp.daemon.shared_config.storage import ConfigFile
from ddhcp.migrate.files import decode
from ddhcp.migrate.model import ImportFailed
from ddhcp.settings import schema
from ddhcp.setup import backup, backup_file, commands, instance, restore, restored_settings
from ddhcp.setup.dialogue import Dialogue
from ddhcp.store import stored_files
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
    options = argparse.Namespace(yes=False, client_interface=None, server_interface=None, http=None)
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
    monkeypatch.setattr(restored_settings, "candidate_interfaces", list)
    monkeypatch.setattr(instance, "SYSTEMD", tmp_path / "systemd")
    for name in ("require_no_other_server", "provide_unit"):
        monkeypatch.setattr(restore, name, Mock(return_value=False))
    lines = ["swarm.wait-for-policy = true", f'{schema.CLIENT_INTERFACES.key} = ["lo"]', 'server-interface = "lo"']
    lines.append(f'store.path = "{OLD.store}"')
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


def add_settings(text: str) -> None:
    OLD.config.write_text(f"{OLD.config.read_text()}\n{text}")


def test_every_file_that_a_setting_names_is_restored(saved: Path) -> None:
    unread = ("dhcp.boot-file", "names.file", "log.file", "process.pid-file")
    named = [x for x in schema.SETTINGS if x.key.endswith("file") and x.key not in unread]
    tables = {"registry": ['endpoints = ["https://127.0.0.1:1"]', 'user = "ddhcp"'], "http": ['listen = "8067"']}
    for each in named:
        if not OLD.settings().is_given(each):
            (saved.parent / each.key).write_text(f"content of {each.key}")
            tables.setdefault(each.table, []).append(f'{each.name} = "{saved.parent / each.key}"')
    OLD.config.write_text(OLD.config.read_text().replace('server-interface = "lo"', 'network = "10.0.0.0/24"'))
    add_settings("\n".join(f"{table} = {{ {', '.join(lines)} }}" for table, lines in tables.items()))
    add_settings(f'log.file = "{saved.parent}/lost/log"')
    originals = {each: Path(OLD.settings()[each]) for each in named}
    contents = {each: path.read_bytes() for each, path in originals.items()}
    back_up(saved)
    for path in originals.values():
        path.unlink()
    restore_to(NEW, saved)
    assert {each: Path(NEW.settings()[each]).read_bytes() for each in named} == contents
    assert NEW.settings()[schema.LOG_FILE] is None


def test_the_files_beside_the_store_are_restored(saved: Path, capfd: pytest.CaptureFixture[str]) -> None:
    plain = ("address", "alerts", "devices", "names", "partner", "registered")
    for suffix in plain:
        Path(f"{OLD.store}.{suffix}").write_text(suffix)
    names = [Registration("tv.example", 1, bytes(6))]
    Journal(Path(f"{OLD.store}.ddns")).write(names, [])
    back_up(saved)
    restore_to(NEW, saved)
    assert tuple(Path(f"{NEW.store}.{suffix}").read_text() for suffix in plain) == plain
    assert Journal(Path(f"{NEW.store}.ddns")).load() == names
    Path(f"{OLD.store}.ddns").write_text("damaged" * 100)
    back_up(saved)
    assert ".ddns" in capfd.readouterr().err


def test_a_moved_store_is_backed_up_unless_the_unit_overrides_the_setting(
    saved: Path, capfd: pytest.CaptureFixture[str]
) -> None:
    restore_to(NEW, saved)
    stored_files.NAMES.beside(NEW.store).write_text("came-later")
    stored_files.LOCK.beside(OLD.store).unlink()
    OLD.config.write_text(OLD.config.read_text().replace(str(OLD.store), str(NEW.store)))
    back_up(saved)
    assert b"came-later" in gzip.decompress(saved.read_bytes())
    NEW.store.unlink()
    with pytest.raises(StartError, match="no lease store"):
        back_up(saved)
    instance.SYSTEMD.mkdir()
    back_up(saved)
    assert "store.path names" in capfd.readouterr().err


@pytest.mark.parametrize("target", ["backup", "missing", "pipe", "output"])
def test_a_backup_is_written_through_a_link(saved: Path, target: str) -> None:
    link = saved.with_name("link")
    saved.write_bytes(b"")
    reading, writing = os.pipe()
    with saved.with_name("output").open("w") as output, open(reading, "rb") as pipe:
        descriptors = {"pipe": f"/dev/fd/{writing}", "output": f"/dev/fd/{output.fileno()}"}
        link.symlink_to(descriptors.get(target, target))
        with contextlib.redirect_stdout(output):
            back_up(link)
        os.close(writing)
        assert SECRETS["key"] in gzip.decompress(pipe.read() or link.read_bytes())
    assert link.is_symlink()


@pytest.mark.parametrize("number", [signal.SIGTERM, signal.SIGHUP])
def test_an_interrupted_backup_leaves_nothing(saved: Path, number: int, monkeypatch: pytest.MonkeyPatch) -> None:
    temporary = saved.with_name("tmp")
    temporary.mkdir()

    def interrupt(descriptor: int) -> None:
        assert not any(SECRETS["key"] in each.read_bytes() for each in temporary.glob("*/*")), "SIGKILL would leave it"
        signal.raise_signal(number)

    monkeypatch.setattr(tempfile, "tempdir", str(temporary))
    monkeypatch.setattr(os, "fsync", interrupt)
    monkeypatch.setattr(os, "geteuid", lambda: 0)
    monkeypatch.setattr(backup, "signing_secret", lambda path: SECRETS["key"])
    before = files_in(saved.parent)
    handler = signal.signal(number, Mock())
    try:
        assert commands.main(["backup", str(saved), "--instance", OLD.name]) == 130
    finally:
        signal.signal(number, handler)
    assert files_in(saved.parent) == before
    assert not any(temporary.iterdir())


@pytest.mark.parametrize("compress", [bytes, gzip.compress])
def test_an_unpacked_or_recompressed_backup_of_0_7_is_restored(
    saved: Path, compress: Callable[[bytes], bytes], monkeypatch: pytest.MonkeyPatch
) -> None:
    released = Path(__file__).parents[1] / "promises/4ae3c7fc/backup.tar.gz"
    saved.write_bytes(compress(gzip.decompress(released.read_bytes())))
    assert backup_file.is_backup(saved)
    monkeypatch.setattr(restore, "adapted", lambda unpacked, *_: (unpacked / "settings.toml").read_bytes())
    restore_to(NEW, saved)
    assert sum(lease.state == "leased" for lease in load_store(NEW.store).leases) == 51


@pytest.mark.parametrize("members", ["b", "b.tar", "./manifest.json ./settings.toml", "leases.sqlite manifest.json"])
def test_a_backup_that_was_packed_again_gets_a_remedy_that_works(saved: Path, tmp_path: Path, members: str) -> None:
    def shell(command: str) -> None:
        subprocess.run(command, shell=True, cwd=place, check=True)

    place = tmp_path / "unpacked"
    place.mkdir()
    shell(f"cp {saved} b; gunzip <b >b.tar; tar xf b.tar; tar cf again {members}")
    assert not backup_file.is_backup(place / "again")
    with pytest.raises(ImportFailed, match="is a tar archive") as refusal:
        decode((place / "again").read_bytes(), "again")
    shell(str(refusal.value).rpartition(": ")[2])
    assert backup_file.is_backup(place / "ddhcp.backup")
    restore_to(NEW, place / "ddhcp.backup")


def test_endless_zeros_after_a_compressed_backup_are_not_read(saved: Path) -> None:
    os.truncate(saved, 1 << 20)
    with pytest.raises(StartError, match="damaged"):
        restore_to(NEW, saved)
    os.truncate(saved, 1 << 16)
    restore_to(NEW, saved)


def test_a_huge_file_is_judged_by_its_start(saved: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    saved.write_bytes(gzip.decompress(saved.read_bytes()))
    os.truncate(saved, 1 << 40)
    assert restore.find_export(argparse.Namespace(old_files=[saved])) is None
    with pytest.raises(StartError, match="damaged"):
        restore_to(NEW, saved)
    monkeypatch.setattr(shutil, "disk_usage", lambda path: Mock(free=1000))
    with pytest.raises(StartError, match="TMPDIR"):
        restore_to(NEW, saved)
    saved.rename(stored_files.DEVICES.beside(OLD.store))
    monkeypatch.delattr(shutil, "copyfile")
    with pytest.raises(StartError, match="at most 8 GiB"):
        back_up(saved)
    stored_files.DEVICES.beside(OLD.store).unlink()
