"""Measure one program in one scenario, and print JSON: new clients and renewals, or DNS answers."""

import argparse
import json
import sys
import time
from collections.abc import Iterator
from contextlib import ExitStack, closing, contextmanager
from typing import Any

from bench import dns_load
from bench.clients import Clients, Crowd
from bench.clients6 import Clients6, MulticastLink
from bench.closed_loop import ClosedLoop
from bench.deferred_work import with_deferred_work
from bench.frames import FRAME_SIZE, SLOT_SIZE, ClientFrames
from bench.lan_servers import Servers, running
from bench.loadgen import CLIENT_PORT
from bench.network import LAN_END
from bench.packet_socket import BatchLink
from bench.relay import RelayLink
from bench.scenarios import DDHCP, DNSMASQ, PROGRAM_TITLES, SCENARIOS, Scenario
from ddhcp.testbed import kernel

BURST = 200  # clients at once, which are not timed; they let ddhcp begin to probe and claim ahead
CLIENTS = 48_000
PHASE_S = 1.5
WINDOW = 64
START_S = 6.0  # for a single server to start and fall idle, if no client may ask whether it is ready
SETTLE_S = 1.0  # before the burst and the new clients


@contextmanager
def serving(scenario: Scenario, program: str, count: int, more_settings: str = "") -> Iterator[tuple[Servers, Crowd]]:
    """Start the servers under test, create ``count`` clients, and wait for a first offer. Raises OSError."""
    with _started(scenario, program, count + 1, more_settings) as (servers, clients):
        _wait_for_offer(servers, clients)
        yield servers, clients


def _wait_for_offer(servers: Servers, clients: Crowd) -> None:
    servers.wait_until(lambda: clients.probe(clients.count - 1, 1.0), "an offer")
    time.sleep(SETTLE_S)


@contextmanager
def _started(scenario: Scenario, program: str, count: int, more_settings: str = "") -> Iterator[tuple[Servers, Crowd]]:
    with running(scenario, program, more_settings) as servers, ExitStack() as stack:
        clients: Crowd
        if scenario.is_ipv6:
            clients = Clients6(stack.enter_context(closing(MulticastLink(LAN_END, count))))
        else:
            frames = ClientFrames(count, broadcast=program == DNSMASQ)  # its unicasts fill the neighbour table
            link = (
                RelayLink(frames, scenario.servers)
                if scenario.is_relayed
                else BatchLink(LAN_END, CLIENT_PORT, FRAME_SIZE, frames.buffer, SLOT_SIZE)
            )
            clients = Clients(stack.enter_context(closing(link)), frames)
        yield servers, clients


def _time_last_client(servers: Servers, clients: Crowd) -> float:
    """Return the milliseconds until the client with the highest number is bound."""
    loop, began = ClosedLoop(clients, 1), time.monotonic()
    servers.wait_until(lambda: bool(loop.acquire([clients.count - 1]).whole_ns), "a lease")
    return round(1000 * (time.monotonic() - began), 1)


def measure(
    scenario: Scenario, program: str, count: int = CLIENTS, phase_s: float = PHASE_S, *, is_repeat: bool = False
) -> dict[str, Any]:
    """Measure up to ``count`` new clients in two phases, and their first renewals.

    "ramp" is the first phase, in which ddhcp builds up its stock of probed addresses. "acquire" follows at once.
    For a pair's written renewals, "renew" includes the copies to the partner, and "renew_peak" ends at the last ACK.
    ``is_repeat``: leave out the first client, which takes seconds and changes no later phase.
    """
    if scenario.is_dns:
        with running(scenario, program) as servers:
            return {"answers": dns_load.measure(servers, WINDOW, 2 * phase_s)}
    if scenario.is_brief:
        with serving(scenario, program, count) as (servers, clients):
            ClosedLoop(clients, WINDOW, limit_s=2 * phase_s).acquire(range(count))
            time.sleep(SETTLE_S / 2)
            return {"renew": ClosedLoop(clients, WINDOW, servers.cpu_s, phase_s).renew(range(count)).summary()}
    with _started(scenario, program, count + BURST + 1) as (servers, clients):
        first = None
        if scenario.times_first_client and not is_repeat:
            time.sleep(START_S)
            first = {"waited_ms": _time_last_client(servers, clients)}
        _wait_for_offer(servers, clients)
        idle_mb = servers.memory_mb()
        ClosedLoop(clients, BURST).acquire(range(count, count + BURST))
        time.sleep(SETTLE_S)
        loop = ClosedLoop(clients, WINDOW, servers.cpu_s, phase_s)
        ramp, acquired = loop.acquire(range(count // 3)), loop.acquire(range(count // 3, count))
        time.sleep(SETTLE_S / 2)
        lease_bytes = (servers.memory_mb() - idle_mb) * 1e6 / len(clients.bound_clients(range(count + BURST)))
        renewed = peak = loop.renew(range(count))  # each lease once, since the copies of one lease would coalesce
        if program == DDHCP and scenario.servers > 1 and scenario.writes_renewals:
            renewed = with_deferred_work(peak, servers.cpu_s, servers.replication_lag)
        return {
            "first": first,
            "ramp": ramp.summary(),
            "acquire": {**acquired.summary(), "duplicates": clients.duplicates()},
            "renew": renewed.summary(),
            "renew_peak": peak.summary(),
            "memory": {"idle_mb": idle_mb, "lease_bytes": round(lease_bytes)},
        }


def main() -> int:
    """Run the benchmark and return the exit status."""
    parser = argparse.ArgumentParser(prog="python -m bench.throughput", description=__doc__)
    parser.add_argument("scenario", choices=SCENARIOS)
    parser.add_argument("program", choices=PROGRAM_TITLES)
    parser.add_argument("--clients", type=int, default=CLIENTS, metavar="N", help="the most new clients")
    parser.add_argument("--seconds", type=float, default=PHASE_S, help="the time for each phase")
    parser.add_argument("--repeat", action="store_true", help="leave out the first client")
    options = parser.parse_args()
    kernel.isolate()
    scenario = SCENARIOS[options.scenario]
    print(json.dumps(measure(scenario, options.program, options.clients, options.seconds, is_repeat=options.repeat)))
    return 0


if __name__ == "__main__":
    sys.exit(main())
