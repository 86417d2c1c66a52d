"""Measure latency, CPU time and peer traffic for a burst of clients across a mesh, and print them as JSON."""

import argparse
import json
import random
import select
import sys
import tempfile
import time
from collections.abc import Sequence
from pathlib import Path

from bench.avalanche import OpenLoop
from bench.clients import Clients
from bench.frames import ClientFrames
from bench.packet_socket import BatchLink
from bench.servers import TENTATIVE_S
from bench.swarm import Swarm, quick_options
from ddhcp.testbed import kernel

PATIENCE_S = 60.0
BLOCK_BITS, SPARES = 5, 20


class CombinedLink:
    """Combines the client links of all nodes into one transport. Client n uses link n modulo the number of links."""

    def __init__(self, links: Sequence[BatchLink]) -> None:
        self._links = links
        self._current = links[0]
        self._poll = select.poll()
        self._by_descriptor = {link.fileno(): link for link in links}
        for descriptor in self._by_descriptor:
            self._poll.register(descriptor, select.POLLIN)

    @property
    def incoming(self) -> bytearray:
        """The receive buffer."""
        return self._current.incoming

    @property
    def starts(self) -> Sequence[int]:
        """The offset of each frame in the receive buffer."""
        return self._current.starts

    def send(self, numbers: Sequence[int]) -> None:
        """Send each client's frame on the link to its node."""
        of_realm: dict[int, list[int]] = {}
        for number in numbers:
            of_realm.setdefault(number % len(self._links), []).append(number)
        for realm, some in of_realm.items():
            self._links[realm].send(some)

    def receive(self, wait_s: float) -> int:
        """Receive from the first readable link, waiting up to ``wait_s``; return the number of frames."""
        for descriptor, _ in self._poll.poll(wait_s * 1000):
            self._current = self._by_descriptor[descriptor]
            return self._current.receive(0)
        return 0

    def length(self, index: int) -> int:
        """Return the length of a received frame in bytes."""
        return self._current.length(index)


def measure(nodes: int, clients: int, within_s: float) -> dict[str, object]:
    """Start ``clients`` across all nodes within ``within_s``, and return the costs. Raises TimeoutError."""
    with (
        tempfile.TemporaryDirectory(prefix="ddhcp-mesh-") as name,
        Swarm(nodes, Path(name), quick_options(BLOCK_BITS, SPARES)) as swarm,
    ):
        swarm.start_all(SPARES)
        frames = ClientFrames(clients)
        arriving = Clients(CombinedLink(swarm.links(frames)), frames)
        cpu_s, (packets, sent) = swarm.cpu_s(), swarm.sent()
        outcome = OpenLoop(arriving, random.Random(1)).run(range(clients), within_s, PATIENCE_S)
        time.sleep(max(0.0, within_s + TENTATIVE_S + 2 - outcome.seconds))  # include late block claims
        after_cpu_s, (after_packets, after_sent) = swarm.cpu_s(), swarm.sent()
        summary = outcome.summary()
        return {
            "nodes": nodes,
            **summary,
            "duplicates": arriving.duplicates(),
            "cpu_s": round(after_cpu_s - cpu_s, 3),
            "packets": after_packets - packets,
            "bytes": after_sent - sent,
            "node_cpu_ms": round((after_cpu_s - cpu_s) / nodes * 1000, 1),
            "node_packets": round((after_packets - packets) / nodes, 1),
        }


def main() -> int:
    """Run the benchmark and return the exit status."""
    parser = argparse.ArgumentParser(prog="mesh", description=__doc__)
    parser.add_argument("--nodes", type=int, default=10, metavar="N")
    parser.add_argument("--clients", type=int, default=2000, metavar="N")
    parser.add_argument("--within", type=float, default=10.0, metavar="SECONDS")
    options = parser.parse_args()
    kernel.isolate()
    print(json.dumps(measure(options.nodes, options.clients, options.within)))
    return 0


if __name__ == "__main__":
    sys.exit(main())
