"""Measure one program in one scenario, and print JSON: a burst, new clients and renewals, or DNS answers."""

from __future__ import annotations

import argparse
import json
import random
import sys
import time
from collections.abc import Iterator
from contextlib import ExitStack, closing, contextmanager
from typing import Any

from bench import dns_load
from bench.avalanche import OpenLoop
from bench.clients import Clients, Crowd
from bench.clients6 import Clients6, MulticastLink
from bench.closed_loop import ClosedLoop
from bench.frames import FRAME_SIZE, SLOT_SIZE, ClientFrames
from bench.lan_servers import PATIENCE_S, Servers, running
from bench.loadgen import CLIENT_PORT
from bench.network import LAN_END
from bench.packet_socket import BatchLink
from bench.relay import RelayLink
from bench.scenarios import DNSMASQ, PROGRAM_TITLES, SCENARIOS, Scenario
from bench.statistics import quantile_ms
from ddhcp.testbed import kernel

BURST = 200
CLIENTS = 48_000
PHASE_S = 1.5
WINDOW = 64
SETTLE_S = 1.0  # before the burst and the new clients


@contextmanager
def serving(scenario: Scenario, program: str, count: int, more_settings: str = "") -> Iterator[tuple[Servers, Crowd]]:
    """Start the servers under test, create ``count`` clients, and wait for a first offer. Raises OSError."""
    with running(scenario, program, more_settings) as servers, ExitStack() as stack:
        clients: Crowd
        if scenario.is_ipv6:
            clients = Clients6(stack.enter_context(closing(MulticastLink(LAN_END, count + 1))))
        else:
            frames = ClientFrames(count + 1, broadcast=program == DNSMASQ)  # its unicasts fill the neighbour table
            link = (
                RelayLink(frames, scenario.servers)
                if scenario.is_relayed
                else BatchLink(LAN_END, CLIENT_PORT, FRAME_SIZE, frames.buffer, SLOT_SIZE)
            )
            clients = Clients(stack.enter_context(closing(link)), frames)
        servers.wait_until(lambda: clients.probe(count, 1.0), "an offer")
        time.sleep(SETTLE_S)
        yield servers, clients


def measure(scenario: Scenario, program: str, count: int = CLIENTS, phase_s: float = PHASE_S) -> dict[str, Any]:
    """Measure a burst at idle servers, then up to ``count`` new clients in two phases, and their first renewals.

    "ramp" is the first phase, in which ddhcp builds up its stock of probed addresses. "acquire" follows at once.
    """
    if scenario.is_dns:
        with running(scenario, program) as servers:
            return {"answers": dns_load.measure(servers, WINDOW, 2 * phase_s)}
    with serving(scenario, program, count + BURST) as (servers, clients):
        idle_mb = servers.memory_mb()
        burst = OpenLoop(clients, random.Random(1)).run(range(count, count + BURST), 0.0, PATIENCE_S)
        time.sleep(SETTLE_S)
        loop = ClosedLoop(clients, WINDOW, servers.cpu_s, phase_s)
        ramp, acquired = loop.acquire(range(count // 3)), loop.acquire(range(count // 3, count))
        time.sleep(SETTLE_S / 2)
        lease_bytes = (servers.memory_mb() - idle_mb) * 1e6 / len(clients.bound_clients(range(count + BURST)))
        return {
            "burst": {**burst.summary(), "slowest_ms": quantile_ms(burst.bound_ns, 1.0)},
            "ramp": ramp.summary(),
            "acquire": {**acquired.summary(), "duplicates": clients.duplicates()},
            "renew": loop.renew(range(count)).summary(),
            "memory": {"idle_mb": idle_mb, "lease_bytes": round(lease_bytes)},
        }


def main() -> int:
    """Run the benchmark and return the exit status."""
    parser = argparse.ArgumentParser(prog="python -m bench.throughput", description=__doc__)
    parser.add_argument("scenario", choices=SCENARIOS)
    parser.add_argument("program", choices=PROGRAM_TITLES)
    parser.add_argument("--clients", type=int, default=CLIENTS, metavar="N", help="the most new clients")
    parser.add_argument("--seconds", type=float, default=PHASE_S, help="the time for each phase")
    options = parser.parse_args()
    kernel.isolate()
    print(json.dumps(measure(SCENARIOS[options.scenario], options.program, options.clients, options.seconds)))
    return 0


if __name__ == "__main__":
    sys.exit(main())
