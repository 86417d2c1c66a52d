"""Compare ddhcp with default settings to Kea, alone and as a pair: a burst, new clients, renewals and recovery."""

from __future__ import annotations

import random
import re
import subprocess
import time
from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager
from typing import Any

from bench.avalanche import OpenLoop
from bench.clients import Clients
from bench.closed_loop import ClosedLoop
from bench.frames import FRAME_SIZE, SLOT_SIZE, ClientFrames
from bench.lan_servers import KEA_ROOT, Servers, Setup, kea_program, running
from bench.loadgen import CLIENT_PORT
from bench.network import LAN_END, NEXT_HOP
from bench.packet_socket import BatchLink
from bench.servers import ADDRESS, compiled_environment
from bench.statistics import quantile_ms, summarise

KEA, ALONE, PAIR = Setup("Kea", is_kea=True), Setup("ddhcp"), Setup("ddhcp pair", 2)
SETUPS = (
    KEA, ALONE, Setup("ddhcp with a key", has_key=True),
    Setup("Kea hot-standby pair", 2, is_kea=True), PAIR, Setup("ddhcp pair with a key", 2, has_key=True),
)  # fmt: skip
BURST = 200
CLIENTS = 40_000
RECOVERED = 50_000
REPEATING, REPEATS = 2000, 10  # few enough clients for the renewal cache
WINDOW = 64
PATIENCE_S = 60.0
SETTLE_S = 1.0  # between phases
PERFDHCP_LOAD = 0.8  # fraction of the measured rate; perfdhcp needs CPU time itself


@contextmanager
def _serving(setup: Setup, count: int) -> Iterator[tuple[Servers, Clients]]:
    """Start the servers under test, create ``count`` clients, and wait for a first offer."""
    frames = ClientFrames(count + 1)
    with (
        running(setup) as servers,
        closing(BatchLink(LAN_END, CLIENT_PORT, FRAME_SIZE, frames.buffer, SLOT_SIZE)) as link,
    ):
        clients, give_up_at = Clients(link, frames), time.monotonic() + PATIENCE_S
        while not clients.probe(count, 1.0):
            servers.check()
            if time.monotonic() > give_up_at:
                raise TimeoutError(f"{setup.title} offered no address within {PATIENCE_S:g} s")
        time.sleep(SETTLE_S)
        yield servers, clients


def measure_setup(setup: Setup, count: int = CLIENTS) -> dict[str, Any]:
    """Measure a burst at idle servers, then ``count`` new clients, one renewal of each, and repeated renewals."""
    with _serving(setup, count + BURST) as (servers, clients):
        idle_mb = servers.memory_mb()
        burst = OpenLoop(clients, random.Random(1)).run(range(count, count + BURST), 0.0, PATIENCE_S)
        time.sleep(SETTLE_S)
        loop = ClosedLoop(clients, WINDOW, servers.cpu_s)
        acquired = loop.acquire(range(count))
        time.sleep(SETTLE_S)
        lease_bytes = (servers.memory_mb() - idle_mb) * 1e6 / (count + BURST)
        return {
            "burst": {**burst.summary(), "slowest_ms": quantile_ms(burst.bound_ns, 1.0)},
            "acquire": {**acquired.summary(), "duplicates": clients.duplicates()},
            "renew": loop.renew(range(count)).summary(),
            "repeat": loop.renew(list(range(min(count, REPEATING))) * REPEATS).summary(),
            "memory": {"idle_mb": idle_mb, "lease_bytes": round(lease_bytes)},
        }


def measure_recovery(count: int = RECOVERED) -> dict[str, float]:
    """Restart one server of a pair with an empty store, and time its recovery while the other answers renewals."""
    with _serving(PAIR, count) as (servers, clients):
        loop = ClosedLoop(clients, WINDOW)
        leases = len(loop.acquire(range(count)).whole_ns)
        renewing = [client for client in range(count) if clients.server_of(client) == int(ADDRESS.ip)][:WINDOW]
        servers.kill(1)
        began, slowest_ms, unanswered = time.monotonic(), 0.0, 0
        servers.start(1)
        while servers.stored_leases(1) < leases:
            if time.monotonic() > began + PATIENCE_S:
                raise TimeoutError(f"{leases} leases were not recovered within {PATIENCE_S:g} s")
            renewed = loop.renew(renewing)
            slowest_ms = max(slowest_ms, quantile_ms(renewed.whole_ns, 1.0) or 0.0)
            unanswered += renewed.retries
            time.sleep(0.1)
        seconds = time.monotonic() - began
        return {"leases": leases, "seconds": seconds, "slowest_ms": slowest_ms, "unanswered": unanswered}


def cross_check(rate: int) -> dict[str, float]:
    """Run perfdhcp at ``rate`` exchanges a second against one ddhcp server, and return the achieved rate."""
    with _serving(Setup("ddhcp", more_settings=f'dhcp.relays = "{NEXT_HOP}"'), 1):  # perfdhcp acts as a relay
        subprocess.run(["ip", "address", "add", f"{NEXT_HOP}/{ADDRESS.network.prefixlen}", "dev", LAN_END], check=True)
        load = ["-4", "-l", LAN_END, "-r", rate, "-R", 10 * CLIENTS, "-p", max(1, CLIENTS // rate), "-g", "single"]
        command = [*kea_program("perfdhcp"), *map(str, load), str(ADDRESS.ip)]
        finished = subprocess.run(command, capture_output=True, text=True, timeout=PATIENCE_S, check=False)
    found = re.search(r"^Rate: ([\d.]+)", finished.stdout, re.MULTILINE)
    if found is None:
        raise ChildProcessError(f"perfdhcp failed: {finished.stderr.strip()}")
    return {"offered_per_s": rate, "per_s": float(found[1])}


def measure(runs: int, log_progress: Callable[[str], None]) -> dict[str, Any]:
    """Benchmark each server configuration ``runs`` times, and return the medians. Raises OSError."""
    if not KEA_ROOT.exists():
        raise FileNotFoundError(f"{KEA_ROOT} is missing; `make bench` unpacks it")
    found: dict[str, list[dict[str, Any]]] = {setup.title: [] for setup in SETUPS}
    for number in range(1, runs + 1):
        for setup in SETUPS:
            run = measure_setup(setup)
            found[setup.title].append(run)
            log_progress(f"{setup.title}, run {number} of {runs}: {run['acquire']['per_s']} new clients a second")
    rows = {
        title: {phase: summarise([run[phase] for run in each]) for phase in each[0]} for title, each in found.items()
    }
    log_progress("recovery of an empty store, and perfdhcp")
    return {
        "kea": subprocess.check_output([*kea_program("kea-dhcp4"), "-v"], text=True).strip(),
        "is_compiled": bool(compiled_environment()),
        "rows": rows,
        "runs": found,
        "recovery": measure_recovery(),
        "perfdhcp": cross_check(int(round(PERFDHCP_LOAD * (rows[ALONE.title]["acquire"]["per_s"] or 0), -2)) or 100),
    }
