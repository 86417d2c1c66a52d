"""Measure the peer traffic of an idle ddhcp or ddhcpd mesh with one client per node, and print it as JSON."""

import argparse
import json
import subprocess
import sys
import time
from dataclasses import asdict

from tests.support.testbed.mesh import Mesh

from bench.network import inside
from bench.servers import classic_program
from ddhcp.testbed import kernel, lifecycle
from ddhcp.testbed.programs import BUILTIN

READY_S = 90.0
# Clients start within 10 s and renew after 135 to 150 s. Replication follows within 15 s. Capture between the first
# renewals and the second.
SETTLE_S = 170.0
_POOL = "10.0.0.0/20"


def measure(nodes: int, seconds: float, *, is_classic: bool) -> lifecycle.IdleTraffic:
    """Start an idle mesh and measure its peer traffic for ``seconds``."""
    program = classic_program() if is_classic else None
    with Mesh(nodes) as mesh:
        running = []
        for realm in range(nodes):
            options = ["-L", "-t", "2", "-s", "2", "-N", _POOL, "-i", "server0", "-c", "client0"]
            if program is None:
                mesh.start(realm, *options, "--store", "memory")
            else:
                command = [program, "-D", *options, "-C", str(mesh.network.runtime_directory(realm) / "ctl")]
                running.append(
                    subprocess.Popen(
                        inside(realm, command), env=mesh.network.node_environment(realm),
                        stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL,
                    )
                )  # fmt: skip
        try:
            clients = [mesh.join(realm, BUILTIN) for realm in range(nodes)]
            for client in clients:
                mesh.wait_for_lease(client, READY_S)
            time.sleep(SETTLE_S)
            return lifecycle.measure(mesh.network, seconds)
        finally:
            for process in running:
                process.terminate()
                process.wait()


def main() -> int:
    """Run the benchmark and return the exit status."""
    parser = argparse.ArgumentParser(prog="idle", description=__doc__)
    parser.add_argument("--nodes", type=int, default=10, metavar="N")
    parser.add_argument("--seconds", type=float, default=100.0, metavar="S")
    parser.add_argument("--classic", action="store_true", help="measure ddhcpd instead of ddhcp")
    options = parser.parse_args()
    kernel.isolate()
    print(json.dumps(asdict(measure(options.nodes, options.seconds, is_classic=options.classic))))
    return 0


if __name__ == "__main__":
    sys.exit(main())
