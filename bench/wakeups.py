"""Count how often an idle server of a pair wakes up, with HTTP, DNS answers and DHCPv6. Run as root."""

from __future__ import annotations

import argparse
import contextlib
import os
import subprocess
import tempfile
import time
from pathlib import Path

from ddhcp.testbed import kernel, layout
from ddhcp.testbed.lan import Lan, new_clients
from ddhcp.testbed.mesh import Mesh

CLIENTS = 20
SETTLE_S = 40.0  # until discovery and the probes of spare addresses are over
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
        lan.start(realm, "--config", str(settings), "--key-file", str(key))


def main() -> None:
    """Print the wake-ups of the first server, by thread."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--seconds", type=int, default=60, help="how long to count (default 60)")
    seconds = parser.parse_args().seconds
    kernel.isolate()
    with tempfile.TemporaryDirectory() as directory, Mesh(2) as mesh, contextlib.closing(Lan(mesh)) as lan:
        start_pair(lan, Path(directory))
        lan.lease(new_clients(CLIENTS), timeout_s=90)
        time.sleep(SETTLE_S)
        pid = mesh.nodes[0].process.pid
        before = sleeps(pid)
        time.sleep(seconds)
        rates = {thread: (count - before.get(thread, 0)) / seconds for thread, count in sleeps(pid).items()}
    for thread, rate in sorted(rates.items()):
        print(f"{rate:6.2f}  {'event loop' if thread == pid else f'thread {thread}'}")
    print(f"{sum(rates.values()):6.2f}  wake-ups a second")


if __name__ == "__main__":
    main()
