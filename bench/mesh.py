"""Measure CPU time and peer traffic for a burst of clients across a mesh, and print them as JSON."""

import argparse
import json
import sys
import tempfile
import time
from contextlib import ExitStack, closing
from pathlib import Path

from bench.device_links import Link4, run_until
from bench.device_messages import Dhcp4
from bench.devices import RFC_2131, Device, Devices
from bench.servers import TENTATIVE_S
from bench.swarm import Swarm, quick_options
from ddhcp.testbed import kernel, layout

PATIENCE_S = 60.0
BLOCK_BITS, SPARES = 5, 20


def measure(nodes: int, clients: int, within_s: float) -> dict[str, object]:
    """Start ``clients`` across all nodes within ``within_s``, and return the costs. Raises TimeoutError."""
    with (
        tempfile.TemporaryDirectory(prefix="ddhcp-mesh-") as name,
        Swarm(nodes, Path(name), quick_options(BLOCK_BITS, SPARES)) as swarm,
        ExitStack() as stack,
    ):
        swarm.start_all(SPARES)
        links = [stack.enter_context(closing(Link4(layout.realm_uplink(realm)))) for realm in range(nodes)]

        def send(device: Device, payload: bytes, is_renewal: bool) -> None:
            links[device.number % nodes].send(device, payload, is_renewal)

        devices = Devices(Dhcp4(), send)
        cpu_s, (packets, sent) = swarm.cpu_s(), swarm.sent()
        began = time.monotonic()
        devices.switch_on(devices.add(clients, [RFC_2131]), began, within_s)
        run_until(devices, links, began + PATIENCE_S, lambda: not devices.waiting)
        time.sleep(max(0.0, began + within_s + TENTATIVE_S + 2 - time.monotonic()))  # include late block claims
        after_cpu_s, (after_packets, after_sent) = swarm.cpu_s(), swarm.sent()
        return {
            "nodes": nodes,
            "clients": clients,
            "bound": clients - len(devices.waiting),
            "retries": devices.counts["repeats"],
            "naks": devices.counts["refusals"],
            "duplicates": devices.counts["duplicates"],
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
