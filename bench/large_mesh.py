"""Confirm the evaluation's single events with real daemons, and print each as a line of JSON. Run as root.

"traffic" has the default timers, and takes 14 minutes. "island" has short ones, and takes 4.
"""

import argparse
import json
import math
import random
import subprocess
import tempfile
import time
from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from pathlib import Path

from bench.clients import Clients
from bench.closed_loop import ClosedLoop
from bench.combined_link import CombinedLink
from bench.frames import ClientFrames
from bench.mesh_tap import MeshTap
from bench.servers import ADDRESS
from bench.swarm import Swarm
from ddhcp.core.config import DEFAULT_LEASE_TIME_S, DEFAULT_SPARE_LEASES
from ddhcp.sim.evaluation.lived_in import DEAD_SHARE
from ddhcp.sim.evaluation.mesh import CLIENTS_PER_NODE
from ddhcp.sim.evaluation.single_events import DOWN_S, NEWCOMERS
from ddhcp.testbed import kernel, layout

STEP_S = 0.1
ARRIVAL_S = 40.0
SETTLE_S = 30.0
RESTART_S = 40.0
DEATH_S = 210.0  # until the replicas have noticed
DEAD_S = 90.0
ISLAND_LEASE_S = 20
ISLAND_TIMER_S = 30
SPLIT_S = 90.0  # longer than the timer and the wait for leases


class RealMesh:
    """Running daemons whose devices renew. Device n is at node n modulo the number of nodes."""

    def __init__(self, swarm: Swarm, nodes: int, lease_s: int) -> None:
        self.swarm = swarm
        self.nodes = nodes
        self.residents = range(CLIENTS_PER_NODE * nodes)
        self.off: set[int] = set()  # the nodes whose devices are silent
        self._lease_s = lease_s
        frames = ClientFrames(len(self.residents) + NEWCOMERS)
        self._clients = Clients(CombinedLink(swarm.links(frames)), frames)
        self._loop = ClosedLoop(self._clients, frames.count)
        self._tap = MeshTap(nodes)
        self._due_at: dict[int, float] = {}  # by device: its next request
        self._failed = 0
        self._began_at = time.monotonic()
        self._cpu_s = swarm.cpu_s()

    def let_arrive(self, devices: Iterable[int]) -> None:
        """Let devices arrive at random times, and wait for the last."""
        rng = random.Random(1)
        for device in devices:
            self._due_at[device] = time.monotonic() + rng.uniform(0, ARRIVAL_S)
        self.live(ARRIVAL_S + 1)

    def live(self, seconds: float) -> None:
        """Send the devices' requests as they become due."""
        ends_at = time.monotonic() + seconds
        while (now := time.monotonic()) < ends_at:
            due = [device for device, at in self._due_at.items() if at <= now and device % self.nodes not in self.off]
            self._failed += self._loop.renew(due).failed
            self._failed += self._loop.acquire([device for device in due if not self._clients.addresses[device]]).failed
            self._due_at.update(dict.fromkeys(due, now + self._lease_s / 2))
            self._tap.read()
            time.sleep(STEP_S)

    def report(self, phase: str, idle_multicasts_per_s: float | None = None) -> float:
        """Print the figures since the last report. Returns the multicasts per second."""
        seconds = time.monotonic() - self._began_at
        self._began_at += seconds
        traffic, solicited = self._tap.take()
        sent = traffic.figures()
        figures = {
            "seconds": seconds,
            "bound": len(self._clients.bound_clients(self._due_at)),
            "duplicates": self._clients.duplicates(),
            "failed requests": self._failed,
            "bytes a second": sent["bytes"] / seconds,
            "solicitations a second for dead nodes": sum(solicited[node] for node in self.off) / seconds,
            "CPU ms per node": (self.swarm.cpu_s() - self._cpu_s) / self.nodes * 1000,
            "MB per node": self.swarm.memory_mb(),
        }
        if idle_multicasts_per_s is not None:
            figures["multicasts above idle"] = sent["multicasts"] - idle_multicasts_per_s * seconds
        rounded = {name: round(value, 2) for name, value in (figures | sent).items()}
        print(json.dumps({"phase": phase, **rounded}), flush=True)
        self._failed = 0
        self._cpu_s = self.swarm.cpu_s()
        return sent["multicasts"] / seconds


@contextmanager
def _populated(options: argparse.Namespace, lease_s: int, settings: str = "") -> Iterator[RealMesh]:
    with tempfile.TemporaryDirectory(prefix="ddhcp-mesh-") as name:
        file = Path(name, "mesh.toml")
        file.write_text(f"dhcp.lease-time = {lease_s}\n{settings}\n")
        pool = f"{ADDRESS.network.network_address}/17"
        flags = ["-F", str(file), "-N", pool, "-b", str(options.block_bits), "-t", "15"]
        with Swarm(options.nodes, Path(name), flags) as swarm:
            swarm.start_all(DEFAULT_SPARE_LEASES)
            mesh = RealMesh(swarm, options.nodes, lease_s)
            mesh.let_arrive(mesh.residents)
            mesh.live(SETTLE_S)
            mesh.report(f"arrival, with leases of {lease_s} s")
            yield mesh


def _set_ports(nodes: Iterable[int], *change: str) -> None:
    for node in nodes:
        subprocess.run(["ip", "link", "set", layout.server_port(node), *change], check=True)


def traffic(options: argparse.Namespace) -> None:
    """Count a round of renewals, one node's diskless reboot, and the death of a tenth of the nodes."""
    with _populated(options, DEFAULT_LEASE_TIME_S) as mesh:
        mesh.live(DEFAULT_LEASE_TIME_S / 2)
        mesh.report("before the first renewals are replicated")
        mesh.live(DEFAULT_LEASE_TIME_S / 2)
        idle_per_s = mesh.report("renewals")

        mesh.off.add(0)
        mesh.swarm.stop(0)
        mesh.live(DOWN_S)
        mesh.swarm.start_diskless(0)
        mesh.live(RESTART_S / 2)
        mesh.off.clear()
        mesh.live(RESTART_S / 2)
        mesh.report("reboot", idle_per_s)

        dead = range(mesh.nodes - math.ceil(DEAD_SHARE * mesh.nodes), mesh.nodes)
        mesh.off.update(dead)
        _set_ports(dead, "down")  # otherwise their kernels would answer neighbour solicitations
        idle_per_s *= 1 - len(dead) / mesh.nodes
        mesh.live(DEATH_S)
        mesh.report(f"death of {len(dead)}", idle_per_s)
        mesh.live(DEAD_S)
        mesh.report(f"{len(dead)} stay dead", idle_per_s)


def island(options: argparse.Namespace) -> None:
    """Cut a quarter of the nodes off for longer than the timer, let newcomers arrive on both sides, and heal."""
    with _populated(options, ISLAND_LEASE_S, f"failover.peer-down-after = {ISLAND_TIMER_S}") as mesh:
        cut_off = range(max(1, mesh.nodes // 4))
        subprocess.run(["ip", "link", "add", "br-island", "up", "type", "bridge", "mcast_snooping", "0"], check=True)
        _set_ports(cut_off, "master", "br-island")
        mesh.live(SPLIT_S)
        mesh.let_arrive(range(len(mesh.residents), len(mesh.residents) + NEWCOMERS))
        mesh.report(f"island, with {NEWCOMERS} newcomers")
        _set_ports(cut_off, "master", layout.SWARM_BRIDGE)
        mesh.live(SETTLE_S)
        mesh.report("healed")


def main() -> None:
    """Play the chosen parts, each on a new mesh."""
    parts = {"traffic": traffic, "island": island}
    parser = argparse.ArgumentParser(prog="python -m bench.large_mesh", description=__doc__)
    parser.add_argument("--nodes", type=int, default=40, metavar="N", help="2 to 250 (default 40)")
    parser.add_argument("--block-bits", type=int, default=2, metavar="B", help="the daemons' -b (default 2)")
    parser.add_argument("--only", choices=parts, help="play one part")
    options = parser.parse_args()
    kernel.isolate()
    for name, play in parts.items():
        if options.only in (None, name):
            play(options)


if __name__ == "__main__":
    main()
