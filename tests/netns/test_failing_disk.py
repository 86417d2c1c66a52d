"""The real daemon with a full, read-only, locked or corrupt store.

No lease is acknowledged before it is persisted, renewals continue, and the daemon recovers without a restart.
"""

import contextlib
import fcntl
import os
import random
import shutil
import signal
import sqlite3
import struct
import subprocess
import sys
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from pathlib import Path

import pytest
from bench.kills import Load, Tally, check, daemon
from bench.network import CLIENTS_END, inside, realms

from ddhcp.control_protocol.classic_responses import parse_statistics
from ddhcp.control_protocol.protocol import Command, Request
from ddhcp.ctl.connection import CtlError, ask
from ddhcp.store.connection import PAGE_BYTES
from ddhcp.system.clock import boot_time
from ddhcp.testbed.waiting import wait_until
from support.stores import committed, past

pytestmark = pytest.mark.netns

PATIENCE_S = 20.0
KNOWN, NEW = 30, 30
FAILING_S = 1.5  # how long clients try while the disk fails
_SHARED_AT, _SHARED_SIZE = 0x40000002, 510  # the bytes of a database that SQLite's readers lock


@dataclass
class Site:
    """A daemon with its files on a small disk, and two groups of clients: one with leases, one without."""

    disk: Path
    log: Path
    known: Load
    new: Load
    tally: Tally

    def statistics(self) -> dict[str, int]:
        found = parse_statistics(b"".join(ask(self.disk / "ctl", Request(Command.STATISTICS))).decode())
        return {name: value for name, value in found.items() if isinstance(value, int)}

    def logged(self, event: str) -> bool:
        return f" {event} " in self.log.read_text()

    def holders(self) -> int:
        """How many of the new clients have a lease."""
        return sum(client.address != 0 for client in self.new.clients.values())

    def has_all_leases(self) -> bool:
        """Whether the database has every lease that a client holds."""
        check(self.disk / "leases.sqlite", self.known.clients | self.new.clients, boot_time(), self.tally)
        return self.tally.failures == 0


def addresses(path: Path) -> int:
    """Count the active leases in a database file."""
    with contextlib.closing(sqlite3.connect(path)) as db:
        return int(db.execute("select count(*) from lease where state = 'leased'").fetchone()[0])


@pytest.fixture
def disk(tmp_path: Path, isolated: None) -> Iterator[Path]:
    place = tmp_path / "disk"
    place.mkdir()
    subprocess.run(["mount", "-t", "tmpfs", "-o", "size=768k", "tmpfs", str(place)], check=True)
    yield place
    subprocess.run(["umount", "--lazy", str(place)], check=True)


@pytest.fixture
def site(disk: Path, tmp_path: Path) -> Iterator[Site]:
    tally = Tally()
    with realms():
        known = Load(CLIENTS_END, random.Random(1), tally, count=KNOWN, release_share=0)
        new = Load(CLIENTS_END, random.Random(2), tally, first=1000, count=NEW)
        (disk / "log").symlink_to(tmp_path / "log")  # keep the log off the failing disk
        with daemon(disk, "-L", "-s", str(KNOWN + NEW + 20)):
            assert known.serve_all(PATIENCE_S)
            yield Site(disk, tmp_path / "log", known, new, tally)


def fill(disk: Path) -> Path:
    """Fill the disk and return the filler file."""
    filler = disk / "filler"
    with open(filler, "wb", buffering=0) as file, contextlib.suppress(OSError):
        while True:
            file.write(bytes(4096))
    return filler


def fill_behind_the_log(disk: Path) -> Path:
    """Like :func:`fill`, but first empty the write-ahead log, whose space the next commits would reuse."""
    with contextlib.closing(sqlite3.connect(disk / "leases.sqlite")) as db:
        assert db.execute("pragma wal_checkpoint(truncate)").fetchone() == (0, 0, 0)
    return fill(disk)


def keep_trying(clients: Load, until: Callable[[], bool], what: str) -> None:
    def has_happened() -> bool:
        clients.run(boot_time() + FAILING_S)
        return until()

    wait_until(has_happened, PATIENCE_S, what)


def assert_degraded(site: Site) -> None:
    """Assert that only existing leases are acknowledged, and that the failure is reported."""
    counters = ("daemon.commit_errors", "daemon.answers_withheld")
    keep_trying(site.new, lambda: all(map(site.statistics().get, counters)), "a failed commit and a withheld ACK")
    site.new.drain()
    assert site.holders() == 0
    assert site.logged("store-failed")
    acks = site.tally.acks
    keep_trying(site.known, lambda: site.tally.acks > acks, "renewals that need no write")
    assert site.has_all_leases()


def assert_recovered(site: Site) -> None:
    """Assert that the same process serves all clients again."""
    assert site.new.serve_all(PATIENCE_S * 2)
    wait_until(lambda: site.logged("store-recovered"), PATIENCE_S, "the report of the recovery")
    assert not site.logged("internal-error")
    assert site.has_all_leases()


@pytest.fixture
def reader(site: Site) -> Iterator[None]:
    """Hold a reader's lock, so that reopening the database does not free space by deleting the write-ahead log."""
    with open(site.disk / "leases.sqlite", "rb") as database:
        # A lock of the process would end when a check closes its own descriptor of the file (fcntl(2)).
        lock = struct.pack("@hhqqi0q", fcntl.F_RDLCK, os.SEEK_SET, _SHARED_AT, _SHARED_SIZE, 0)
        fcntl.fcntl(database, fcntl.F_OFD_SETLK, lock)
        yield


@pytest.mark.slow
@pytest.mark.usefixtures("reader")
def test_the_daemon_recovers_from_a_full_disk(site: Site) -> None:
    filler = fill_behind_the_log(site.disk)
    assert b'"disk-nearly-full"' in b"".join(
        ask(site.disk / "ctl", Request(Command.JSON, arguments={"command": "status"}))
    )
    assert_degraded(site)
    filler.unlink()
    assert_recovered(site)


@pytest.mark.repetition
@pytest.mark.usefixtures("reader")
@pytest.mark.slow  # remounting needs real root
def test_the_daemon_recovers_from_a_read_only_disk(site: Site) -> None:
    filler = fill_behind_the_log(site.disk)
    assert_degraded(site)
    remount = ["mount", "-o", "remount,ro", str(site.disk)]
    wait_until(lambda: subprocess.run(remount, capture_output=True).returncode == 0, PATIENCE_S, "a read-only disk")
    assert_degraded(site)
    subprocess.run(["mount", "-o", "remount,rw", str(site.disk)], check=True)
    filler.unlink()
    assert_recovered(site)


@pytest.mark.repetition
def test_the_daemon_recovers_from_a_locked_database(site: Site) -> None:
    with contextlib.closing(sqlite3.connect(site.disk / "leases.sqlite", isolation_level=None)) as intruder:
        intruder.execute("begin immediate")
        give_up_at = boot_time() + PATIENCE_S
        while not site.logged("store-failed") and boot_time() < give_up_at:
            site.new.run(boot_time() + 0.2)
        assert_degraded(site)
        intruder.execute("rollback")
    assert_recovered(site)


@pytest.fixture
def ext4(tmp_path: Path, isolated: None) -> Iterator[Path]:
    image, place = tmp_path / "image", tmp_path / "disk"
    place.mkdir()
    subprocess.run(["mke2fs", "-q", "-t", "ext4", "-b", "4096", image, "24M"], check=True)
    subprocess.run(["mount", "-o", "loop", image, place], check=True)
    shutil.chown(place, "nobody")
    (place / "log").symlink_to(tmp_path / "log")
    yield place
    subprocess.run(["umount", "--lazy", place], check=True)


@pytest.mark.repetition
def test_a_daemon_without_root_renews_on_a_full_ext4_across_restarts(
    ext4: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """ext4 keeps its last blocks for root, so space that the daemon frees is lost to it."""
    capabilities = "+net_admin,+net_raw,+net_bind_service,+dac_read_search"
    as_nobody = ("setpriv", "--reuid=nobody", "--regid=nogroup", "--clear-groups", f"--inh-caps={capabilities}")
    as_nobody += (f"--ambient-caps={capabilities}",)
    monkeypatch.setattr("bench.kills.inside", lambda realm, command: inside(realm, [*as_nobody, *command]))
    (tmp_path / "ddhcp.toml").write_text("store.renewal-slack = 0")
    options = ("-F", str(tmp_path / "ddhcp.toml"), "-L", "-s", "100")
    tally = Tally()
    with realms():
        known = Load(CLIENTS_END, random.Random(1), tally, count=80, release_share=0)
        for end in (signal.SIGTERM, signal.SIGKILL, signal.SIGTERM):
            with daemon(ext4, *options) as process:
                assert known.serve_all(PATIENCE_S * 2)
                subprocess.run(["sh", "-c", "cat /dev/zero >>syslog"], cwd=ext4, capture_output=True, check=False)
                assert shutil.disk_usage(ext4).free == 0
                wanted = tally.acks + 2000
                while tally.acks < wanted:
                    assert known.serve_all(PATIENCE_S)
                process.send_signal(end)
                process.wait(PATIENCE_S)
            check(ext4 / "leases.sqlite", known.clients, boot_time(), tally)
    assert tally.failures == 0
    assert "store-failed" not in (tmp_path / "log").read_text()


def delete(path: Path) -> None:
    for suffix in ("", "-wal", "-shm"):
        Path(f"{path}{suffix}").unlink(missing_ok=True)


def replace(path: Path) -> None:
    """Replace the database with random bytes."""
    delete(path)
    path.write_bytes(os.urandom(50_000))


@pytest.mark.repetition
@pytest.mark.parametrize("damage", [delete, replace])
def test_a_database_lost_at_runtime_is_recreated(site: Site, damage: Callable[[Path], None]) -> None:
    path = site.disk / "leases.sqlite"
    damage(path)
    assert site.new.serve_all(PATIENCE_S * 2)
    assert site.logged("store-begun-anew")
    wait_until(lambda: addresses(path) > NEW, PATIENCE_S, "the earlier leases in the new file")
    site.tally.set_aside = 0
    assert site.has_all_leases()


@pytest.mark.slow
def test_the_status_says_what_a_damaged_history_has_lost(disk: Path) -> None:
    path = disk / "leases.sqlite"
    committed(path, past(1, b"device", 1.7e9, 1.7e9, 1.7e9 + 60))
    with contextlib.closing(sqlite3.connect(path)) as db:
        (page,) = db.execute("select rootpage from sqlite_schema where name = 'past'").fetchone()
    with open(path, "r+b") as file:
        file.seek((page - 1) * PAGE_BYTES)
        file.write(bytes(PAGE_BYTES))
    with realms(), daemon(disk, "-L", "-s", "40"):
        wait_until(lambda: is_up(disk / "ctl"), PATIENCE_S, "the daemon")
        ctl = [Path(sys.executable).with_name("ddhcpctl"), "-C", disk / "ctl", "status", "--json"]
        assert b"has lost 1 entry from between 2023-11" in subprocess.run(ctl, capture_output=True, check=False).stdout
        assert "history-damaged" in (disk / "log").read_text()


@pytest.mark.slow
def test_a_database_found_damaged_at_the_start_is_set_aside(disk: Path, tmp_path: Path) -> None:
    tally = Tally()
    with realms():
        load = Load(CLIENTS_END, random.Random(1), tally, count=KNOWN, release_share=0)
        with daemon(disk, "-L", "-s", "40"):
            assert load.serve_all(PATIENCE_S)
        replace(disk / "leases.sqlite")
        damaged = (disk / "leases.sqlite").read_bytes()
        with daemon(disk, "-L", "-s", "40"):
            wait_until(lambda: is_up(disk / "ctl"), PATIENCE_S, "the daemon")
            assert "store-corrupt" in (disk / "log").read_text()
            ctl = [Path(sys.executable).with_name("ddhcpctl"), "-C", disk / "ctl"]
            status = subprocess.run([*ctl, "status", "--json"], capture_output=True, check=False).stdout
            assert b'"store-replaced"' in status
            assert b'"forgotten"' in status, "the damaged store may have named a partner"
            (aside,) = disk.glob("leases.sqlite.corrupt-*")
            assert aside.read_bytes() == damaged, "preserved unchanged"
            subprocess.run([*ctl, "end-wait"], check=True)
            served_before = load.answered_at
            load.run(boot_time() + PATIENCE_S, until_answered=True)
            assert load.answered_at > served_before, "clients are served from a fresh database"


def is_up(path: Path) -> bool:
    try:
        return bool(list(ask(path, Request(Command.STATISTICS))))
    except CtlError:
        return False
