"""The file of a backup, and what clients get from a store that is days old."""

import contextlib
from ipaddress import IPv4Interface
from pathlib import Path

import pytest

from ddhcp.console.errors import StartError
from ddhcp.dhcp import constants as c
from ddhcp.setup import backup_file
from ddhcp.store.backup import rollback_rows
from support.api_host import Host, problems
from support.virtual_lan import LEASE_S, VirtualLan

MANIFEST = backup_file.Manifest("attic", 1_800_000_000, {"eth0": IPv4Interface("192.168.1.2/24")})
FILES = {"settings.toml": b"# settings", "leases.sqlite": b"leases", "secret.key": b"key"}


def packed(directory: Path, files: dict[str, bytes]) -> Path:
    (directory / "in").mkdir()
    for name, content in files.items():
        (directory / "in" / name).write_bytes(content)
    with (directory / "backup").open("wb") as target:
        backup_file.pack(MANIFEST, directory / "in", {}, target)
    return directory / "backup"


def test_no_cut_or_changed_byte_yields_other_content(tmp_path: Path) -> None:
    path = packed(tmp_path, FILES)
    assert backup_file.unpack(path, tmp_path) == MANIFEST
    whole = path.read_bytes()
    for at in range(len(whole)):
        path.write_bytes(whole[:at])
        with pytest.raises(StartError, match="damaged"):
            backup_file.unpack(path, tmp_path)
        path.write_bytes(whole[:at] + bytes([whole[at] ^ 4]) + whole[at + 1 :])
        with contextlib.suppress(StartError):  # gzip's header has bytes without a meaning
            assert backup_file.unpack(path, tmp_path) == MANIFEST
            assert {name: (tmp_path / name).read_bytes() for name in FILES} == FILES


@pytest.mark.parametrize("files", [FILES | {"notes.txt": b""}, {"settings.toml": b""}])
def test_an_archive_with_other_members_is_refused(files: dict[str, bytes], tmp_path: Path) -> None:
    with pytest.raises(StartError, match="nothing was changed"):
        backup_file.unpack(packed(tmp_path, files), tmp_path)


def test_a_newer_format_asks_for_an_upgrade(tmp_path: Path) -> None:
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(backup_file, "FORMAT", backup_file.FORMAT + 1)
        path = packed(tmp_path, FILES | {"addition": b""})
    with pytest.raises(StartError, match="upgrade"):
        backup_file.unpack(path, tmp_path)


@pytest.mark.parametrize("servers", [1, 2])
def test_devices_keep_their_addresses_although_the_backups_leases_have_expired(servers: int) -> None:
    lan = VirtualLan(servers)
    sleeping = lan.arrive(10)
    backup = lan.disks[0].copy()
    later = lan.arrive(20)
    lan.keep_renewing(sleeping + later, 3 * LEASE_S)
    lan.stopped.update(range(servers))
    lan.run_for(300)

    for row in list(rollback_rows(backup.start_event(), lan.now)):
        backup.apply(row)
    lan.restart(0, backup)
    lan.run_for(20)
    assert lan.exchange(c.DISCOVER, 900) is None
    if servers == 2:
        lan.retire(1, at=0)
        lan.join()
    lan.run_for(120)
    assert 0 not in lan.keep_renewing(later, 900)
    assert len(lan.arrive(20)) == 20
    assert 0 not in lan.renew(sleeping)
    assert len(set(lan.held.values())) == len(lan.held)


def test_a_restored_pair_says_when_it_serves_new_devices_and_replicates_the_later_leases() -> None:
    lan = VirtualLan()
    lan.arrive(10)
    backup = lan.disks[0].copy()
    later = lan.arrive(6)
    lan.stopped.update((0, 1))
    for row in list(rollback_rows(backup.start_event(), lan.now)):
        backup.apply(row)
    lan.restart(0, backup)
    lan.run_for(20)
    assert "serves new" not in Host(lan, 0).ask("status")["redundancy"]["peers"][0]["at_end"]
    lan.retire(1, at=0)
    assert 0 not in lan.renew(later)
    lan.join()
    lan.run_for(120)
    assert not any(lan.boot(900) for _ in range(6))
    for server in (0, 2):
        assert Host(lan, server).ask("status")["redundancy"]["leases"] == 16
        assert "for another 7m" in problems(lan, server)["clients-unanswered"]["text"]
    lan.run_for(8 * 60)
    assert lan.boot(900)


def test_a_restore_beside_the_running_partner_learns_the_later_leases() -> None:
    lan = VirtualLan()
    earlier = lan.arrive(10)
    backup = lan.disks[0].copy()
    later = lan.arrive(40)
    lan.kill(0)
    for row in list(rollback_rows(backup.start_event(), lan.now)):
        backup.apply(row)
    lan.restart(0, backup)
    lan.run_for(700)
    assert lan.phases(0) == lan.phases(1) == ["normal"]
    lan.kill(1)
    assert len(lan.arrive(20)) == 20
    assert lan.renew(earlier + later) == {LEASE_S}
    assert len(set(lan.held.values())) == len(lan.held)
