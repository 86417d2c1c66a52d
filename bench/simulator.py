"""Measure the simulator's speed and memory use on one core.

python -m bench.simulator                                       # 100 idle nodes, an hour after they have booted
python -m bench.simulator --nodes 1000 --clients 20000 --boot 0 # a whole hour, from the boot on
PYTHONPATH=build/simulator python -m bench.simulator             # with the core and the simulator compiled
"""

import argparse
import math
import sys
import time
from collections.abc import Sequence
from pathlib import Path

import ddhcp.core.node
from ddhcp.sim.memory import LARGE_NODES, uncollected, use_large_pages
from ddhcp.sim.setup import Setup
from ddhcp.sim.simulation import Simulation

STEP_S = 60.0  # virtual time between progress lines
BLOCK_SIZE = 32
POOL_FACTOR = 4  # pool size as a multiple of the blocks needed
PAGE_BYTES = 4096


def setup_for(nodes: int, clients: int) -> Setup:
    """Return a simulation setup with default timers, no faults, and clients that only renew."""
    blocks = nodes + clients / BLOCK_SIZE
    prefix_len = max(9, 32 - math.ceil(math.log2(POOL_FACTOR * blocks * BLOCK_SIZE)))
    return Setup(
        nodes=nodes, clients=clients, pool_prefix_len=prefix_len, faults=(), acts_randomly=False, commit_s=0.002
    )  # fmt: skip


def resident_bytes() -> int:
    """Return the resident set size of this process."""
    return int(Path("/proc/self/statm").read_text().split()[1]) * PAGE_BYTES


def _log_progress(line: str) -> None:
    """Print a progress line to standard error."""
    if sys.stderr.isatty():
        print(f"\r{line} ", end="", file=sys.stderr, flush=True)
    else:
        print(line, file=sys.stderr, flush=True)


class Run:
    """A simulation whose CPU time and memory are measured in phases."""

    def __init__(self, setup: Setup, seed: int) -> None:
        self._empty_bytes = resident_bytes()
        self.simulation = Simulation(setup, seed)
        self._start()

    def _start(self) -> None:
        simulation = self.simulation
        simulation.start_all(simulation.setup.boot_spread_s)
        rng = simulation.stream("arrivals")
        for client in simulation.clients.values():
            host = simulation.random_host(rng, None)
            simulation.engine.at(rng.random() * simulation.setup.join_s, client.join, host)

    def measure(self, title: str, seconds: float) -> None:
        """Simulate ``seconds`` of virtual time, and print the CPU time and memory used."""
        simulation, network = self.simulation, self.simulation.network
        before, began_at, took_s = network.deliveries, simulation.now, time.process_time()
        while simulation.now < began_at + seconds:
            simulation.run_for(min(STEP_S, began_at + seconds - simulation.now))
            used_s = time.process_time() - took_s
            _log_progress(f"{title}: {simulation.now - began_at:.0f} of {seconds:.0f} s, {used_s:.0f} s of CPU time")
        took_s = time.process_time() - took_s
        deliveries = network.deliveries - before
        memory = (resident_bytes() - self._empty_bytes) / simulation.setup.nodes
        print(
            f"{title}: {seconds:.0f} s in {took_s:.1f} s of CPU time, {seconds / took_s:.0f} x real time; "
            f"{deliveries} deliveries, {1e6 * took_s / max(1, deliveries):.2f} us each; "
            f"{simulation.allocations} acknowledgements to clients that waited; {memory / 1e3:.0f} kB for each node",
            flush=True,
        )


def main(arguments: Sequence[str] | None = None) -> int:
    """Run the benchmark and return the exit status."""
    parser = argparse.ArgumentParser(prog="bench.simulator", description="Measure the simulator.")
    parser.add_argument("--nodes", type=int, default=100, metavar="N")
    parser.add_argument("--clients", type=int, default=0, metavar="N")
    parser.add_argument(
        "--boot", type=float, default=200.0, metavar="S", help="duration of a separate boot phase; 0 for none"
    )
    parser.add_argument("--seconds", type=float, default=3600.0, metavar="S", help="virtual time after the boot phase")
    parser.add_argument("--seed", type=int, default=1, metavar="N")
    options = parser.parse_args(arguments)
    if arguments is None and options.nodes >= LARGE_NODES:
        use_large_pages()
    is_pure = Path(ddhcp.core.node.__file__).suffix == ".py"
    print(f"{options.nodes} nodes, {options.clients} clients, {'pure Python' if is_pure else 'compiled'}", flush=True)
    with uncollected():
        run = Run(setup_for(options.nodes, options.clients), options.seed)
        if options.boot:
            run.measure("boot", options.boot)
        run.measure("steady state" if options.boot else "all", options.seconds)
    print(f"violations: {len(run.simulation.observer.violations)}; trace {run.simulation.observer.trace.digest()}")
    return 0


if __name__ == "__main__":
    sys.exit(main())
