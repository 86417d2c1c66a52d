"""Generate load for any DHCPv4 server on a link, and print the results as JSON. Requires root.

Each client has its own MAC address. Frames bypass the IP stack through a packet socket.

There are three phases: "unloaded" acquires leases one at a time, "acquire" keeps a fixed number of exchanges in flight,
and "renew" renews those leases several times.
"""

import argparse
import json
import sys
import time
from collections.abc import Callable
from contextlib import suppress
from dataclasses import asdict, dataclass
from pathlib import Path

from bench.clients import Clients
from bench.closed_loop import ClosedLoop
from bench.frames import FRAME_SIZE, SLOT_SIZE, ClientFrames
from bench.packet_socket import BatchLink

CLIENT_PORT = 68
_CPUCLOCK_SCHED = 2


@dataclass(frozen=True, slots=True)
class Plan:
    """The size of a load test.

    ``window``: exchanges in flight. ``rounds``: renewals per client. ``unloaded``: extra clients that run first, one at
    a time.
    """

    clients: int
    window: int
    rounds: int
    unloaded: int


def measure(clients: Clients, plan: Plan, server_cpu_s: Callable[[], float | None]) -> dict[str, object]:
    """Measure unloaded latency, lease acquisition and renewal. Needs ``plan.clients + plan.unloaded`` clients."""
    alone = ClosedLoop(clients, 1, server_cpu_s).acquire(range(plan.clients, plan.clients + plan.unloaded))
    loop = ClosedLoop(clients, plan.window, server_cpu_s)
    acquired = loop.acquire(range(plan.clients))
    renewed = loop.renew(list(range(plan.clients)) * plan.rounds)
    return {
        "plan": asdict(plan),
        "unloaded": alone.summary(),
        "acquire": acquired.summary(),
        "renew": renewed.summary(),
        "check": {"duplicates": clients.duplicates(), "foreign_replies": clients.foreign},
    }


def with_children(pid: int) -> list[int]:
    """Return the PIDs of a process and its descendants. Raises OSError if it has exited."""
    found = [pid]
    for task in Path(f"/proc/{pid}/task").iterdir():
        for child in (task / "children").read_text().split():
            found += with_children(int(child))
    return found


def process_cpu_s(pid: int) -> float | None:
    """Return the CPU seconds used by a process and its descendants, or None if unavailable."""
    try:
        # The clock of clock_getcpuclockid(3), which unlike /proc/PID/task includes the threads that have ended.
        return sum(time.clock_gettime(~each << 3 | _CPUCLOCK_SCHED) for each in with_children(pid))
    except OSError:
        return None


def resident_mb(pid: int) -> float | None:
    """Return the proportional set size of a process and its descendants in MB, or None if it has exited."""
    kilobytes = 0
    with suppress(OSError):
        for each in with_children(pid):
            lines = Path(f"/proc/{each}/smaps_rollup").read_text().splitlines()
            kilobytes += sum(int(line.split()[1]) for line in lines if line.startswith("Pss:"))
        return round(kilobytes * 1024 / 1e6, 1)
    return None


def main() -> int:
    """Run the load generator and return the exit status."""
    parser = argparse.ArgumentParser(prog="loadgen", description=__doc__)
    parser.add_argument("--interface", required=True)
    parser.add_argument("--clients", type=int, default=2000, metavar="N")
    parser.add_argument("--window", type=int, default=64, metavar="W", help="clients in flight")
    parser.add_argument("--rounds", type=int, default=5, metavar="N", help="renewals of each client")
    parser.add_argument("--unloaded", type=int, default=200, metavar="N", help="clients for the latency phase")
    parser.add_argument("--broadcast", action="store_true", help="set the broadcast flag")
    parser.add_argument("--wait", type=float, metavar="SECONDS", help="only wait until a server offers")
    parser.add_argument("--server-pid", type=int, metavar="PID", help="report this process's CPU time")
    options = parser.parse_args()
    frames = ClientFrames(options.clients + options.unloaded + 1, options.broadcast)
    link = BatchLink(options.interface, CLIENT_PORT, FRAME_SIZE, frames.buffer, SLOT_SIZE)
    clients = Clients(link, frames)
    if options.wait is not None:
        return 0 if clients.probe(frames.count - 1, options.wait) else 1
    plan = Plan(options.clients, options.window, options.rounds, options.unloaded)
    pid = options.server_pid
    print(json.dumps(measure(clients, plan, lambda: None if pid is None else process_cpu_s(pid))))
    return 0


if __name__ == "__main__":
    sys.exit(main())
