"""Measure how long new clients wait for claims and probes, with the cores in simulated time, and print JSON.

The network has no delay, a sync takes no time, and a message takes ``core_load.MESSAGE_S``. The machine's load changes
nothing.
"""

import argparse
import json

from bench.core_load import IN_FLIGHT, SETUPS, Run, Setup
from bench.throughput import BURST

RAMP_CLIENTS = 6000  # enough for the stock of probed addresses to catch up
PAUSE_S = 30.0  # between the cases, so that each meets an idle server


def measure(setup: Setup, ramp_clients: int = RAMP_CLIENTS) -> dict[str, float]:
    """Return the longest wait in each case, and for how long the servers stand idle during a ramp-up; in ms."""
    run = Run(setup)

    def slowest_s(clients: range, *, with_hints: bool = False) -> float:
        run.bind(clients, len(clients), with_hints=with_hints)
        run.pause(PAUSE_S)
        return max(run.waits_s[-len(clients) :])

    found = {"first": slowest_s(range(1)), "hint": slowest_s(range(1, 2), with_hints=True)}
    found["burst"] = slowest_s(range(2, 2 + BURST))
    run = Run(setup)  # without the burst's stock
    slowest_s(range(1))
    idle_s = run.idle_s
    run.bind(range(1, 1 + ramp_clients), IN_FLIGHT)
    found["ramp"] = run.idle_s - idle_s
    return {f"{case}_ms": round(1000 * seconds) for case, seconds in found.items()}


if __name__ == "__main__":
    parser = argparse.ArgumentParser(prog="python -m bench.waiting", description=__doc__)
    parser.add_argument("--clients", type=int, default=RAMP_CLIENTS, metavar="N", help="of the ramp-up")
    clients = parser.parse_args().clients
    print(json.dumps({name: measure(setup, clients) for name, setup in SETUPS.items()}))
