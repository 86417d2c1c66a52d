"""Count what names, HTTP and alerts add to the traffic of a mesh whose devices only renew. Run as root.

Each mesh has a key, DHCPv6 and leases of five minutes, takes 12 minutes, and gives a line of JSON.
"""

import argparse
import itertools
import json
import random
import secrets
import select
import socket
import tempfile
import time
from collections import Counter
from collections.abc import Sequence
from contextlib import closing
from pathlib import Path

from bench.clients6 import ALL_SERVERS, SERVER_PORT, Clients6, MulticastLink
from bench.closed_loop import ClosedLoop
from bench.frames import mac
from bench.mesh_tap import MeshTap
from bench.network import PREFIX6, dual_stack_realms
from bench.servers import ADDRESS
from bench.swarm import NODE, Swarm
from bench.wakeups import DAY_S, disk_bytes, writes
from ddhcp.core.bindings.late_ends import MESH_PERIOD_S
from ddhcp.core.config import DEFAULT_LEASE_TIME_S, DEFAULT_SPARE_LEASES
from ddhcp.testbed import kernel, layout
from ddhcp.testbed.dhcpclient import ClientGroup, DhcpClient

DEVICES_PER_NODE = 5
STEP_S = 0.5
RETRY_S = 10.0
ARRIVAL_S = 1.0  # between two visitors of a node
WRITTEN = "MB written per node and day"
ALERT_URL = "http://127.0.0.1:9/"  # in each node's own namespace, where nothing listens
SETTINGS = f"""
network = "{ADDRESS.network.network_address}/17"
block-bits = 2
claiming.tentative-timeout = 15
subnet = [{{ network = "{PREFIX6}" }}]
"""
FEATURES = f"""
names = {{ domain = "mesh.example", listen = "{ADDRESS.ip}:1053" }}
http.listen = "127.0.0.1:8067"
alerts.delay = 3600  # the test network lacks a router, which is not worth a message
"""


class _Links6(MulticastLink):
    """Sends the DHCPv6 messages of each device on the link of its node."""

    def send(self, numbers: Sequence[int]) -> None:
        for number in numbers:
            link = socket.if_nametoindex(layout.realm_uplink(number // DEVICES_PER_NODE))
            self._socket.sendto(self.outgoing[number], (ALL_SERVERS, SERVER_PORT, 0, link))


def _device(number: int) -> DhcpClient:
    """Return a started client. The first of each node has the same name, as phones of one make do."""
    name = b"pc%d" % number if number % DEVICES_PER_NODE else b"phone"
    client = DhcpClient(mac(number), random.Random(number), hostname=name)
    client.start(time.monotonic())
    return client


class Devices:
    """Devices with a lease of each address family, which they renew."""

    def __init__(self, nodes: int) -> None:
        count = nodes * DEVICES_PER_NODE
        self._clients = [_device(number) for number in range(count)]
        self._groups = [
            ClientGroup(layout.realm_uplink(node), self._clients[node * DEVICES_PER_NODE :][:DEVICES_PER_NODE])
            for node in range(nodes)
        ]
        self._clients6 = Clients6(_Links6(layout.realm_uplink(0), count))
        self._loop6 = ClosedLoop(self._clients6, count)
        self._due_at = [time.monotonic() + RETRY_S * number / count for number in range(count)]

    def live(self, seconds: float, tap: MeshTap) -> None:
        """Send the devices' requests as they become due, and answer ARP."""
        ends_at = time.monotonic() + seconds
        addresses6 = self._clients6.addresses
        while (now := time.monotonic()) < ends_at:
            for group in self._groups:
                group.poll()
            if due := [number for number, at in enumerate(self._due_at) if at <= now]:
                self._loop6.renew(due)
                self._loop6.acquire([number for number in due if not addresses6[number]])
            for number in due:
                self._due_at[number] = now + (DEFAULT_LEASE_TIME_S / 2 if addresses6[number] else RETRY_S)
            tap.read()
            select.select(self._groups, [], [], STEP_S)

    def receive_visitors(self, per_node: int, tap: MeshTap) -> None:
        """Let visitors come to each node and leave without a release, and wait until their leases have ended."""
        numbers = itertools.count(len(self._clients))
        visits = []
        for _ in range(per_node):
            for group in self._groups:
                visitor = _device(next(numbers))
                group.clients[visitor.mac] = visitor
                visits.append((group, visitor))
            self.live(ARRIVAL_S, tap)
        self.live(RETRY_S, tap)
        for group, visitor in visits:
            del group.clients[visitor.mac]
        self.live(DEFAULT_LEASE_TIME_S + MESH_PERIOD_S, tap)  # until the nodes have ended the expired leases

    def leases(self) -> int:
        """Return the number of leases that the devices have."""
        return sum(map(bool, [*(client.address for client in self._clients), *self._clients6.addresses]))

    def changes(self) -> Counter[str]:
        """Count the DHCPv4 clients' events so far, such as RENEW."""
        return Counter(change.reason for client in self._clients for change in client.changes)

    def close(self) -> None:
        """Close the sockets."""
        self._clients6.link.close()
        for group in self._groups:
            group.close()


def _private_file(path: Path, text: str) -> Path:
    path.touch(0o600)
    path.write_text(text)
    return path


def measure(nodes: int, has_features: bool, seconds: float, directory: Path, visitors: int = 0) -> dict[str, float]:
    """Let the devices arrive and the mesh settle, and return the figures of the following ``seconds``.

    ``visitors``: how many devices have left each node before. The node keeps their blocks, as in an aged mesh.
    """
    file = directory / "mesh.toml"
    key = _private_file(directory / "key", secrets.token_hex())
    urls = _private_file(directory / "urls", ALERT_URL)
    file.write_text(f'{SETTINGS}{FEATURES}alerts.url-file = "{urls}"' if has_features else SETTINGS)
    flags = ["-F", str(file), "--key-file", str(key), "--name", f"node{NODE}"]
    if has_features:
        flags += ["--hosts-file", str(directory / f"{NODE}.hosts")]
    with Swarm(nodes, directory, flags, dual_stack_realms) as swarm:
        swarm.start_in_turn()
        swarm.start_all(DEFAULT_SPARE_LEASES)
        tap = MeshTap(nodes)
        with closing(Devices(nodes)) as devices:
            if visitors:
                devices.receive_visitors(visitors, tap)
            devices.live(1.2 * min(seconds, DEFAULT_LEASE_TIME_S), tap)
            tap.take()
            changes = devices.changes()
            cpu_s = swarm.cpu_s()
            written = {pid: writes(pid) for pid in swarm.pids()}
            devices.live(seconds, tap)
            traffic, _ = tap.take()
            size = sum(disk_bytes(writes(pid) - before) for pid, before in written.items())
            files = [set(path.read_text().splitlines()[1:]) for path in directory.glob("*.hosts")]
            return {
                "leases": devices.leases(),
                **{f"DHCPv4 {reason}": count for reason, count in (devices.changes() - changes).items()},
                "names in all hosts files": len(set.intersection(*files)) if len(files) == nodes else 0,
                WRITTEN: size / 1e6 / nodes / seconds * DAY_S,
                "CPU ms per node and second": 1000 * (swarm.cpu_s() - cpu_s) / nodes / seconds,
                **{f"{name} a second": value for name, value in traffic.figures(seconds).items()},
            }


def main() -> None:
    """Measure each size without and with the features."""
    parser = argparse.ArgumentParser(prog="python -m bench.mesh_features", description=__doc__)
    parser.add_argument("--nodes", type=int, nargs="+", default=[10, 40], metavar="N", help="default: 10 40")
    parser.add_argument("--features", nargs="+", choices=("off", "on"), default=["off", "on"], help="default: both")
    parser.add_argument("--seconds", type=float, default=DEFAULT_LEASE_TIME_S, help="to count (default %(default)s)")
    options = parser.parse_args()
    kernel.isolate()
    for nodes in options.nodes:
        for features in options.features:
            with tempfile.TemporaryDirectory(prefix="ddhcp-mesh-") as name:
                figures = measure(nodes, features == "on", options.seconds, Path(name))
            rounded = {name: round(value, 2) for name, value in figures.items()}
            print(json.dumps({"nodes": nodes, "features": features, **rounded}), flush=True)


if __name__ == "__main__":
    main()
