"""Count the wake-ups and disk writes of an idle server of a pair, with HTTP, DNS answers and DHCPv6. Run as root."""

import argparse
import contextlib
import os
import signal
import subprocess
import tempfile
import time
from collections import Counter
from pathlib import Path

from tests.support.testbed.lan import Lan, new_clients
from tests.support.testbed.mesh import Mesh

from bench.loadgen import with_children
from ddhcp.testbed import kernel, layout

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


def writes(pid: int) -> Counter[tuple[Path, str]]:
    """Return the counters of proc_pid_io(5) for a daemon's processes and threads, by directory and name."""
    found: Counter[tuple[Path, str]] = Counter()
    for process in (Path(f"/proc/{each}") for each in with_children(pid)):
        for task in (process, *(process / "task").iterdir()):
            with contextlib.suppress(OSError):  # the thread has ended
                for name, count in (line.split(":") for line in (task / "io").read_text().splitlines()):
                    found[task, name] = int(count)
    return found


def disk_bytes(counters: Counter[tuple[Path, str]]) -> int:
    """Return the bytes that were written, less those of the threads that wrote nothing to a disk.

    ``write_bytes`` itself is too high: it counts the whole folio of the page cache, such as 64 kB for 4 kB.
    """
    written = {task: count for (task, name), count in counters.items() if name == "wchar"}
    threads = {task for task in written if task.parent.name == "task"}
    elsewhere = sum(written[task] for task in threads if not counters[task, "write_bytes"])
    return max(0, sum(written[task] for task in written.keys() - threads) - elsewhere)


def report(title: str, pid: int, seconds: int) -> None:
    """Watch a daemon, and print its wake-ups by thread, and its writes."""
    sleeps_before, writes_before = sleeps(pid), writes(pid)
    time.sleep(seconds)
    rates = {thread: (count - sleeps_before.get(thread, 0)) / seconds for thread, count in sleeps(pid).items()}
    size = disk_bytes(writes(pid) - writes_before)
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
        if not writes(pid)[Path(f"/proc/{pid}"), "write_bytes"]:
            parser.error(f"writes to {directory} are not counted; set TMPDIR to a directory on a disk")
        report("with a live partner", pid, seconds)
        mesh.nodes[1].stop(signal.SIGKILL)
        time.sleep(DETECTION_S)
        report("with a dead partner", pid, seconds)


if __name__ == "__main__":
    main()
