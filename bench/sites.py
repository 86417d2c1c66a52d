"""Measure the etcd requests and CPU usage of idle nodes at routed sites, and print them as JSON."""

import argparse
import json
import sys
import tempfile
import time
from collections import Counter
from http.client import HTTPConnection
from pathlib import Path

from prometheus_client.parser import text_string_to_metric_families
from tests.support.testbed.mesh import Mesh
from tests.support.testbed.sites import Sites

from bench.loadgen import process_cpu_s
from ddhcp.testbed import kernel

READY_S = 200.0
SETTLE_S = 60.0
_NET = "10.9"


def metrics(address: str) -> Counter[str]:
    """Fetch an etcd member's Prometheus metrics, summed by name."""
    connection = HTTPConnection(address, 2379, timeout=10)
    connection.request("GET", "/metrics")
    found: Counter[str] = Counter()
    for family in text_string_to_metric_families(connection.getresponse().read().decode()):
        for sample in family.samples:
            found[sample.name] += int(sample.value)
    connection.close()
    return found


def measure(nodes: int, seconds: float) -> dict[str, object]:
    """Measure the load on etcd for ``seconds``, once every node owns a block. Raises TimeoutError."""
    with tempfile.TemporaryDirectory(prefix="ddhcp-sites-") as name, Mesh(nodes) as mesh:
        sites = Sites(mesh, Path(name), _NET, [0])
        sites.start_member(0)
        for realm in range(nodes):
            sites.start_node(realm, "--store", "memory")
        mesh.wait_for_blocks(READY_S)
        time.sleep(SETTLE_S)

        def cpu_s() -> tuple[float, float]:
            of_nodes = sum(process_cpu_s(node.process.pid) or 0.0 for node in mesh.nodes.values())
            return process_cpu_s(sites.members[0].pid) or 0.0, of_nodes

        before, (etcd_cpu_s, node_cpu_s) = metrics(sites.address(0)), cpu_s()
        time.sleep(seconds)
        after, (later_etcd_cpu_s, later_node_cpu_s) = metrics(sites.address(0)), cpu_s()
        requests = after["grpc_server_handled_total"] - before["grpc_server_handled_total"]
        return {
            "nodes": nodes,
            "requests_per_s": round(requests / seconds, 2),
            "keys": after["etcd_debugging_mvcc_keys_total"],
            "watches": after["etcd_debugging_mvcc_watcher_total"],
            "etcd_cpu_percent": round((later_etcd_cpu_s - etcd_cpu_s) / seconds * 100, 2),
            "node_cpu_percent": round((later_node_cpu_s - node_cpu_s) / seconds / nodes * 100, 3),
        }


def main() -> int:
    """Run the benchmark and return the exit status."""
    parser = argparse.ArgumentParser(prog="python -m bench.sites", description=__doc__)
    parser.add_argument("--nodes", type=int, default=50, metavar="N")
    parser.add_argument("--seconds", type=float, default=240.0, metavar="S")
    options = parser.parse_args()
    kernel.isolate()
    print(json.dumps(measure(options.nodes, options.seconds)))
    return 0


if __name__ == "__main__":
    sys.exit(main())
