"""Play the evaluation's calm phases with real daemons, beside the simulator. Takes 11 minutes; run as root."""

from __future__ import annotations

import argparse
import json
import random
import sys
import tempfile
import time
from collections import Counter
from collections.abc import Callable
from dataclasses import asdict
from functools import partial
from pathlib import Path

from bench.clients import Clients
from bench.closed_loop import ClosedLoop
from bench.frames import ClientFrames
from bench.mesh import CombinedLink
from bench.servers import ADDRESS
from bench.swarm import Swarm
from ddhcp.sim.evaluation import measurement as scenario
from ddhcp.sim.setup import Setup
from ddhcp.sim.simulation import Simulation
from ddhcp.testbed import kernel

PHASES = ("start", "arrival", "idle")
Step = tuple[float, Callable[[], object]]  # at so many seconds after the beginning


class Run:
    """The scenario's steps on a real swarm, and the figures of each phase."""

    def __init__(self, swarm: Swarm, setup: Setup) -> None:
        self._swarm = swarm
        self._setup = setup
        frames = ClientFrames(setup.clients)
        self._clients = Clients(CombinedLink(swarm.links(frames)), frames)
        self._counters = Counter[str]()
        self._cpu_s = 0.0
        self.phases: dict[str, dict[str, object]] = {}

    def steps(self) -> list[Step]:
        """Return all steps in order."""
        setup, rng = self._setup, random.Random(1)
        started_s = scenario.start_s(setup)
        arrived_s = started_s + scenario.ARRIVAL_S + scenario.SETTLE_S
        ends_s = (started_s, arrived_s, arrived_s + scenario.QUIET_S)
        steps: list[Step] = [(at, partial(self._end, name)) for at, name in zip(ends_s, PHASES, strict=True)]
        steps += [(rng.uniform(0, scenario.BOOT_S), self._swarm.start_next) for _ in range(setup.nodes)]
        loop = ClosedLoop(self._clients, 1)
        for client in range(setup.clients):
            at = started_s + rng.uniform(0, scenario.ARRIVAL_S)
            steps.append((at, partial(loop.acquire, [client])))
            while (at := at + setup.lease_s / 2) < ends_s[-1]:
                steps.append((at, partial(loop.renew, [client])))
        return sorted(steps, key=lambda step: step[0])

    def _end(self, phase: str) -> None:
        cpu_s = self._swarm.cpu_s()
        counters = self._swarm.counters()
        added = counters - self._counters
        self.phases[phase] = {
            "multicasts": added["mcast.send_pkg"],
            "unicasts": added["direct.send_pkg"],
            "node_cpu_ms": round((cpu_s - self._cpu_s) / self._setup.nodes * 1000),
            "node_mb": round(self._swarm.memory_mb(), 1),
            "bound": len(self._clients.bound_clients(range(self._setup.clients))),
            "duplicates": self._clients.duplicates(),
            "sent": {name: count for name, count in added.items() if ".send_" in name},
        }
        self._counters = counters
        self._cpu_s = self._swarm.cpu_s()
        print(f"{phase}: {self.phases[phase]}", file=sys.stderr, flush=True)


def main() -> None:
    """Print the figures of each phase as JSON."""
    parser = argparse.ArgumentParser(prog="python -m bench.large_mesh", description=__doc__)
    parser.add_argument("--nodes", type=int, default=100, metavar="N", help="up to 250 (default 100)")
    setup = scenario.setup_for("ours", parser.parse_args().nodes, 0.0, scenario.CLIENTS_PER_NODE)
    options = ["-N", f"{ADDRESS.network.network_address}/{setup.pool_prefix_len}", "-o", f"lease-time={setup.lease_s}"]
    kernel.isolate()
    with tempfile.TemporaryDirectory(prefix="ddhcp-mesh-") as name, Swarm(setup.nodes, Path(name), options) as swarm:
        run = Run(swarm, setup)
        began = time.monotonic()
        for at, step in run.steps():
            time.sleep(max(0.0, began + at - time.monotonic()))
            step()
    simulated = map(asdict, scenario.calm_phases(Simulation(setup, 1)))
    print(json.dumps({"real": run.phases, "simulated": dict(zip(PHASES, simulated, strict=True))}))


if __name__ == "__main__":
    main()
