"""A power cut under load loses no acknowledged lease. Unlike the death of a process, it empties the page cache."""

import compileall
import contextlib
import os
import signal
import subprocess
import sys
from pathlib import Path

import pytest

from ddhcp.store.database import SqliteStore
from ddhcp.testbed import kernel
from support import seeds

pytestmark = [pytest.mark.slow, pytest.mark.emulated]

ROOT = Path(__file__).resolve().parents[2]
ACKS = 100  # of each daemon, before the cut

Leases = set[tuple[int, bytes]]  # address and chaddr


def acknowledged_until_the_cut(images: list[Path]) -> list[Leases]:
    compileall.compile_dir(ROOT / "src", quiet=1)  # or the machine would, slowly
    disks = [word for image in images for word in ("--disk", image)]
    environment = [f"PATH=/usr/bin:/usr/sbin:{ROOT}/build/programs/bin", f"PYTHONPATH={ROOT}/src:{ROOT}/tests"]
    environment += seeds.assignments()
    program = [sys.executable, Path(__file__).with_name("loaded_daemons.py")]
    acknowledged: dict[str, Leases] = {"vda": set(), "vdb": set()}
    is_cut = False
    with subprocess.Popen(
        [ROOT / "tools/vm", "--virtual-time", *disks, "env", *environment, *program],
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
        text=True,
        start_new_session=True,
        preexec_fn=kernel.die_with_parent,
    ) as machine:
        for line in machine.stdout:
            if not (line.startswith("ack ") and line.endswith("\n")):
                print(line, end="")
                continue
            _, disk, address, chaddr = line.split()
            acknowledged[disk].add((int(address), bytes.fromhex(chaddr)))
            if not is_cut and min(map(len, acknowledged.values())) >= ACKS:
                os.killpg(machine.pid, signal.SIGTERM)  # QEMU exits without telling the guest
                is_cut = True
    assert is_cut, "the machine has stopped by itself"
    return list(acknowledged.values())


def stored(image: Path) -> Leases:
    """Replay the file system's journal as a boot does, and open the store as the daemon does."""
    assert subprocess.run(["e2fsck", "-p", image], check=False).returncode in (0, 1)
    place = image.with_suffix("")
    place.mkdir()
    subprocess.run(["debugfs", "-R", f"rdump state {place}", image], check=True)
    with contextlib.closing(SqliteStore(place / "state" / "store")) as store:
        return {(row.address, row.chaddr) for row in store.load().leases if row.state == "leased"}


def test_acknowledged_leases_survive_a_power_cut_but_not_without_syncs(tmp_path: Path) -> None:
    subprocess.run([ROOT / "tools/vm"], check=True)
    images = [tmp_path / "synced.img", tmp_path / "unsynced.img"]
    for image in images:
        subprocess.run(["mke2fs", "-q", "-t", "ext4", image, "64M"], check=True)
    acknowledged = acknowledged_until_the_cut(images)
    lost = [leases - stored(image) for leases, image in zip(acknowledged, images, strict=True)]
    print("acknowledged", [len(each) for each in acknowledged], "lost", [len(each) for each in lost])
    assert not lost[0]
    assert lost[1], "this test cannot notice a missing sync"
