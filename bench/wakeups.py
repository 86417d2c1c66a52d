"""Count the wake-ups and disk writes of an idle server of a pair, with HTTP, DNS answers and DHCPv6. Run as root."""

from __future__ import annotations

import argparse
import contextlib
import os
import signal
import subprocess
import tempfile
import time
from pathlib import Path

from bench.loadgen import with_children
from ddhcp.testbed import kernel, layout
from ddhcp.testbed.lan import Lan, new_clients
from ddhcp.testbed.mesh import Mesh

CLIENTS = 20
SETTLE_S = 40.0  # until discovery and the probes of spare addresses are over
DETECTION_S = 30.0  # until a server has noticed that its partner is dead, and has stored that
DAY_S = 86400
SETTINGS = """
http.listen = "127.0.0.1:8067"
names.listen = ["{address}:5353"]
names.domain = "home.arpa"
dhcp.lease-time = "1h"

[[subnet]]
network = "10.0.0.0/20"
ranges = ["10.0.0.100-10.0.0.249"]

[[subnet]]
network = "fd00:1::/64"
"""


def sleeps(pid: int) -> dict[int, int]:
    """Return how often each thread of a process has blocked, which includes waits for the interpreter's lock."""
    found = {}
    for task in Path(f"/proc/{pid}/task").iterdir():
        with contextlib.suppress(OSError):  # the thread has ended
            fields = dict(line.split(":", 1) for line in (task / "status").read_text().splitlines())
            found[int(task.name)] = int(fields["voluntary_ctxt_switches"])
    return found


def written_bytes(pid: int) -> int:
    """Return what a daemon and its store writer have written to disk, in whole pages; see proc_pid_io(5)."""
    lines = (line for each in with_children(pid) for line in Path(f"/proc/{each}/io").read_text().splitlines())
    return sum(int(line.split()[1]) for line in lines if line.startswith("write_bytes:"))


def report(title: str, pid: int, seconds: int) -> None:
    """Watch a daemon, and print its wake-ups by thread, and its writes."""
    sleeps_before, bytes_before = sleeps(pid), written_bytes(pid)
    time.sleep(seconds)
    rates = {thread: (count - sleeps_before.get(thread, 0)) / seconds for thread, count in sleeps(pid).items()}
    size = written_bytes(pid) - bytes_before
    print(title)
    for thread, rate in sorted(rates.items()):
        print(f"{rate:6.2f}  {'event loop' if thread == pid else f'thread {thread}'}")
    print(f"{sum(rates.values()):6.2f}  wake-ups a second")
    print(f"{size / seconds * DAY_S / 1e6:6.2f}  MB written a day ({size:,} bytes in {seconds} s)", flush=True)


def start_pair(lan: Lan, directory: Path) -> None:
    """Start both servers with one key."""
    key = directory / "key"
    key.touch(0o600)
    key.write_text(os.urandom(32).hex())
    for realm, address in enumerate(lan.addresses):
        ipv6 = f"address add fd00:1::{realm + 1}/64 dev {layout.CLIENT_INTERFACE} nodad"
        subprocess.run(["ip", "-n", layout.node_namespace(realm), *ipv6.split()], check=True)
        settings = directory / f"{realm}.toml"
        settings.write_text(SETTINGS.format(address=address))
        store = directory / f"{realm}.sqlite"  # the testbed's own directory is in memory
        lan.start(realm, "--config", str(settings), "--key-file", str(key), "--store", str(store))


def main() -> None:
    """Report on the first server, before and after its partner is killed."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--seconds", type=int, default=600, help="how long to count in each case (default 600)")
    seconds = parser.parse_args().seconds
    kernel.isolate()
    with tempfile.TemporaryDirectory() as directory, Mesh(2) as mesh, contextlib.closing(Lan(mesh)) as lan:
        start_pair(lan, Path(directory))
        lan.lease(new_clients(CLIENTS), timeout_s=90)
        time.sleep(SETTLE_S)
        pid = mesh.nodes[0].process.pid
        if not written_bytes(pid):
            parser.error(f"writes to {directory} are not counted; set TMPDIR to a directory on a disk")
        report("with a live partner", pid, seconds)
        mesh.nodes[1].stop(signal.SIGKILL)
        time.sleep(DETECTION_S)
        report("with a dead partner", pid, seconds)


if __name__ == "__main__":
    main()
