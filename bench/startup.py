"""Measure the daemon's startup time and memory with an empty or a full lease store, and print JSON."""

import argparse
import json
import os
import subprocess
import sys
import tempfile
import time
from collections.abc import Sequence
from ipaddress import IPv4Network
from pathlib import Path

from bench.core_cost import stored
from bench.loadgen import process_cpu_s, resident_mb
from bench.network import inside, realms
from bench.servers import compiled_environment, daemon_command
from ddhcp.control_protocol.classic_responses import parse_statistics
from ddhcp.control_protocol.protocol import Command, Request
from ddhcp.core import Pool
from ddhcp.core.effects import SaveBlock, SaveLease
from ddhcp.ctl.connection import CtlError, ask
from ddhcp.store.database import SqliteStore
from ddhcp.system.clock import boot_time
from ddhcp.testbed import kernel

NETWORK, BLOCK_BITS = IPv4Network("10.0.0.0/8"), 5
LEASES = 100_000
GIVE_UP_S = 60.0
SETTLE_S = 1.5  # for the first claims, before memory is measured
_POLL_S = 0.002
_CHUNK = 10_000


def fill(path: Path, leases: int) -> None:
    """Create a lease store with ``leases`` active leases."""
    pool = Pool(int(NETWORK.network_address), NETWORK.prefixlen, 1 << BLOCK_BITS)
    blocks, rows = stored(pool, leases, boot_time())
    store = SqliteStore(path)
    store.load()
    store.commit([SaveBlock(block) for block in blocks])
    for start in range(0, len(rows), _CHUNK):
        store.commit([SaveLease(row) for row in rows[start : start + _CHUNK]])
    store.close()


def measure(directory: Path, leases: int, prefix: Sequence[str] = (), options: Sequence[str] = ()) -> dict[str, float]:
    """Return the daemon's startup time, CPU time and memory with ``leases`` stored leases. Raises RuntimeError.

    ``prefix``: a command that runs the daemon. ``options``: further arguments for it.
    """
    store, control = directory / "leases.sqlite", directory / "ctl"
    if leases:
        fill(store, leases)
    command = [*prefix, *daemon_command(), "-L", "-N", str(NETWORK), "-b", str(BLOCK_BITS), *options]
    command += ["-i", "server0", "-c", "client0", "--store", str(store), "-C", str(control)]
    with realms(), (directory / "start.log").open("wb") as output:
        began = time.monotonic()
        process = subprocess.Popen(
            inside(0, command), stdin=subprocess.DEVNULL, stdout=output, stderr=subprocess.STDOUT,
            env={**os.environ, **compiled_environment(), "DDHCP_STATE_DIR": str(directory)},
        )  # fmt: skip
        try:
            while not _serves(control, leases):
                if process.poll() is not None or time.monotonic() - began > GIVE_UP_S:
                    text = (directory / "start.log").read_text(errors="replace")
                    raise RuntimeError(f"the daemon does not serve: {text.strip().splitlines()[-1:]}")
                time.sleep(_POLL_S)
            taken_s = time.monotonic() - began
            cpu_s = process_cpu_s(process.pid) or 0.0
            time.sleep(SETTLE_S)
            return {
                "ready_s": round(taken_s, 3),
                "cpu_s": round(cpu_s, 3),
                "memory_mb": resident_mb(process.pid) or 0.0,
            }
        finally:
            process.terminate()
            process.wait()


def _serves(control: Path, leases: int) -> bool:
    """Return whether the daemon responds and has restored its address blocks, if it had any."""
    try:
        found = parse_statistics(b"".join(ask(control, Request(Command.STATISTICS))).decode())
    except CtlError, ValueError, OSError:
        return False
    ours = found.get("ddhcp.blocks.ours", 0)
    return not leases or (isinstance(ours, int) and ours > 0)


def main() -> int:
    """Run the benchmark and return the exit status."""
    parser = argparse.ArgumentParser(prog="python -m bench.startup", description=__doc__)
    parser.add_argument("--leases", type=int, default=LEASES, metavar="N")
    leases = parser.parse_args().leases
    kernel.isolate()
    one_cpu, http = ("taskset", "-c", str(min(os.sched_getaffinity(0)))), ("--http", "8067")
    cases = {
        "full": (leases, (), ()), "empty": (0, (), ()), "http": (0, (), http),
        "small": (0, one_cpu, ()), "small_http": (0, one_cpu, http),
    }  # fmt: skip
    found: dict[str, object] = {"leases": leases}
    for name, case in cases.items():
        with tempfile.TemporaryDirectory(prefix="ddhcp-start-") as directory:
            found[name] = measure(Path(directory), *case)
    print(json.dumps(found))
    return 0


if __name__ == "__main__":
    sys.exit(main())
