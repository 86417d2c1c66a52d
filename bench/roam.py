"""Measure lease renewals of clients that have roamed to another node, and print the results as JSON."""

import argparse
import json
import sys
import tempfile
from pathlib import Path

from bench.clients import Clients
from bench.closed_loop import ClosedLoop, Outcome
from bench.frames import ClientFrames
from bench.packet_socket import BatchLink
from bench.servers import BLOCK_BITS
from bench.swarm import Swarm, quick_options
from ddhcp.testbed import kernel

SPARES = 300


def measure(clients: int, window: int, rounds: int) -> dict[str, object]:
    """Measure renewals at the node that granted the leases, then at its peer. Raises TimeoutError."""
    with (
        tempfile.TemporaryDirectory(prefix="ddhcp-roam-") as name,
        Swarm(2, Path(name), quick_options(BLOCK_BITS, SPARES)) as swarm,
    ):
        swarm.start_all(SPARES)
        frames = ClientFrames(clients)
        home, away = swarm.links(frames)
        held = Clients(home, frames)
        taken = ClosedLoop(held, window, swarm.cpu_s).acquire(range(clients))
        order = list(range(clients)) * rounds
        at_home = ClosedLoop(held, window, swarm.cpu_s).renew(order)
        held.link = away
        roamed = ClosedLoop(held, window, swarm.cpu_s).renew(order)
        alone = _alone(held, home, away, range(min(clients, 200)))
    return {"taken": taken.summary(), "home": at_home.summary(), "roamed": roamed.summary(), **alone}


def _alone(held: Clients, home: BatchLink, away: BatchLink, order: range) -> dict[str, object]:
    """Measure renewal latency with one exchange in flight, at the granting node and at its peer."""
    found: dict[str, object] = {}
    for name, link in (("home_alone", home), ("roamed_alone", away)):
        held.link = link
        outcome: Outcome = ClosedLoop(held, 1).renew(list(order) * 5)
        found[name] = outcome.summary()
    return found


def main() -> int:
    """Run the benchmark and return the exit status."""
    parser = argparse.ArgumentParser(prog="roam", description=__doc__)
    parser.add_argument("--clients", type=int, default=250, metavar="N")
    parser.add_argument("--window", type=int, default=64, metavar="W")
    parser.add_argument("--rounds", type=int, default=20, metavar="N")
    options = parser.parse_args()
    kernel.isolate()
    print(json.dumps(measure(options.clients, options.window, options.rounds)))
    return 0


if __name__ == "__main__":
    sys.exit(main())
