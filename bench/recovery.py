"""Restart one server of a pair with an empty store, time its recovery while the other renews, and print JSON."""

import argparse
import json
import sys
import time

from bench.clients import Clients
from bench.closed_loop import ClosedLoop
from bench.scenarios import DDHCP, UNWRITTEN_PAIR
from bench.servers import ADDRESS
from bench.statistics import quantile_ms
from bench.throughput import WINDOW, serving
from ddhcp.testbed import kernel

LEASES = 40_000


def measure(count: int) -> dict[str, float]:
    """Return the time to recover ``count`` leases, and the slowest renewal meanwhile. Raises OSError."""
    with serving(UNWRITTEN_PAIR, DDHCP, count) as (servers, clients):
        assert isinstance(clients, Clients)
        loop = ClosedLoop(clients, WINDOW)
        leases = len(loop.acquire(range(count)).whole_ns)
        renewing = [client for client in range(count) if clients.server_of(client) == int(ADDRESS.ip)][:WINDOW]
        renewals_ns: list[int] = []

        def has_recovered() -> bool:
            renewals_ns.extend(loop.renew(renewing).whole_ns)
            time.sleep(0.1)
            return servers.stored_leases(1) >= leases

        servers.kill(1)
        began = time.monotonic()
        servers.start(1)
        servers.wait_until(has_recovered, f"the recovery of {leases} leases")
        return {"leases": leases, "seconds": time.monotonic() - began, "slowest_ms": quantile_ms(renewals_ns, 1.0) or 0}


def main() -> int:
    """Run the benchmark and return the exit status."""
    parser = argparse.ArgumentParser(prog="python -m bench.recovery", description=__doc__)
    parser.add_argument("--leases", type=int, default=LEASES, metavar="N")
    leases = parser.parse_args().leases
    kernel.isolate()
    print(json.dumps(measure(leases)))
    return 0


if __name__ == "__main__":
    sys.exit(main())
