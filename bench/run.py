"""Measure every server that is installed, several times each, and report medians as a table and as JSON."""

from __future__ import annotations

import argparse
import json
import os
import subprocess
import sys
import sysconfig
import tempfile
import time
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import Any

from bench import ddhcp_cases, headline
from bench.document import headline_table
from bench.loadgen import resident_mb
from bench.network import CLIENTS_END, inside, realms
from bench.report import describe, machine, table
from bench.servers import AVALANCHE_SPARES, BLOCK_BITS, Server, all_servers, version
from bench.statistics import summarise
from ddhcp.control_protocol.classic_responses import parse_blocks
from ddhcp.control_protocol.protocol import Command, Request
from ddhcp.ctl.main import CtlError, ask
from ddhcp.testbed import kernel

READY_S = 30.0
STOP_S = 10.0
POLL_S = 0.1
MEASURE_S = 180.0
UNLOADED = 100
IDLE_START_S = 15.0  # pause while the idle meshes start
AVALANCHE_TIMEOUT_S = 30.0  # allows three retransmissions per client
ROOT = Path(__file__).parent.parent
PHASES = ("unloaded", "acquire", "renew", "check", "memory")


class BenchError(Exception):
    """A server could not be benchmarked."""


_began = time.monotonic()


def log_progress(line: str) -> None:
    """Print a progress line with the elapsed time to standard error."""
    print(f"{time.monotonic() - _began:5.0f} s  {line}", file=sys.stderr, flush=True)


def measure(server: Server, options: argparse.Namespace) -> dict[str, Any]:
    """Measure a server's lease and renewal throughput once. Raises :class:`BenchError`."""
    clients = min(options.clients, server.max_clients)
    unloaded = min(UNLOADED, clients // 2)
    spares = clients + unloaded + 1
    with _running(server, spares, spares) as process:
        # Keep the total number of renewals when a server gets fewer clients, since short runs are noisy.
        rounds = min(max(1, options.rounds * options.clients // clients), server.max_rounds)
        sizes = ["--clients", clients, "--window", options.window, "--rounds", rounds, "--unloaded", unloaded]
        result = _generate(server, *sizes, "--server-pid", process.pid)
        return {**result, "memory": {"server_rss_mb": resident_mb(process.pid)}}


def avalanche(server: Server, options: argparse.Namespace) -> dict[str, Any]:
    """Measure a burst of new clients at a server with an empty lease store. Raises :class:`BenchError`."""
    with _running(server, AVALANCHE_SPARES, AVALANCHE_SPARES):
        arriving = ["--clients", options.avalanche, "--avalanche", options.within, "--patience", AVALANCHE_TIMEOUT_S]
        return _generate(server, *arriving)


class _running:
    """Runs a server in its own namespace with an empty store. Entering waits until it can lease ``ready`` addresses."""

    def __init__(self, server: Server, spares: int, ready: int) -> None:
        self._server, self._spares, self._ready = server, spares, ready
        self._realm = realms()
        self._directory = tempfile.TemporaryDirectory(prefix="ddhcp-bench-")
        self._process: subprocess.Popen[bytes] | None = None

    def __enter__(self) -> subprocess.Popen[bytes]:
        self._realm.__enter__()
        try:
            directory = Path(self._directory.name)
            start = self._server.start(directory, self._spares)
            with (directory / "output").open("wb") as output:
                self._process = subprocess.Popen(
                    inside(0, start.command),
                    stdin=subprocess.DEVNULL,
                    stdout=output,
                    stderr=subprocess.STDOUT,
                    cwd=ROOT,
                    env={**_environment(), **start.environment},
                )
            self._wait_until_ready(self._process, directory)
        except BaseException:
            self.__exit__()
            raise
        return self._process

    def __exit__(self, *exception: object) -> None:
        if self._process is not None:
            _stop(self._process)
        self._realm.__exit__(None, None, None)
        self._directory.cleanup()

    def _wait_until_ready(self, process: subprocess.Popen[bytes], directory: Path) -> None:
        give_up_at = time.monotonic() + READY_S
        probe = _generator(self._server, "--clients", 1, "--unloaded", 0, "--wait", 1)
        while subprocess.run(probe, cwd=ROOT, env=_environment(), check=False).returncode != 0:
            if process.poll() is not None:
                lines = (directory / "output").read_text(errors="replace").strip().splitlines()
                raise BenchError(": ".join([f"the server exited with status {process.returncode}", *lines[-1:]]))
            if time.monotonic() > give_up_at:
                raise BenchError(f"the server offered no address within {READY_S:g} s")
        socket = directory / self._server.control_socket
        while self._server.control_socket and _own_addresses(socket) < self._ready:
            if time.monotonic() > give_up_at:
                raise BenchError(f"the server claimed no blocks for {self._ready} addresses within {READY_S:g} s")
            time.sleep(POLL_S)


def _parse(arguments: Sequence[str] | None, servers: Sequence[Server]) -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="bench", description=__doc__)
    parser.add_argument("--clients", type=int, default=2000, metavar="N", help="new clients per run")
    parser.add_argument("--window", type=int, default=64, metavar="W", help="clients in flight")
    parser.add_argument("--rounds", type=int, default=10, metavar="N", help="renewals of each client")
    parser.add_argument(
        "--runs", type=int, default=3, metavar="N", help="runs of each main server; medians are reported"
    )
    parser.add_argument("--avalanche", type=int, default=5000, metavar="N", help="clients in the burst; 0 skips it")
    parser.add_argument("--within", type=float, default=1.0, metavar="SECONDS", help="duration of the burst")
    parser.add_argument(
        "--idle", type=float, default=100.0, metavar="SECONDS", help="idle traffic capture time; 0 skips it"
    )
    parser.add_argument("--headline", action="store_true", help="only compare default settings with Kea")
    parser.add_argument("--no-node", action="store_true", help="skip the benchmarks of ddhcp alone")
    parser.add_argument(
        "--only",
        action="append",
        choices=[server.name for server in servers],
        metavar="NAME",
        help="measure only this server (%(choices)s); repeatable",
    )
    parser.add_argument("--json", type=Path, default=ROOT / "build" / "bench.json", metavar="PATH", help="results file")
    return parser.parse_args(arguments)


def main(arguments: Sequence[str] | None = None) -> int:
    """Run the command line. Returns 0 if ddhcp and all installed servers were measured."""
    servers = all_servers()
    options = _parse(arguments, servers)
    if os.geteuid() != 0:
        log_progress("bench: needs root, for network namespaces and packet sockets")
        return 2
    kernel.isolate()
    with tempfile.TemporaryDirectory(prefix="ddhcp-bench-") as directory:
        found = machine(Path(directory))
    defaults = None
    if not options.only:
        try:
            defaults = headline.measure(options.runs, log_progress)
        except OSError as error:
            log_progress(f"bench: {error}")
            return 1
        print(f"{headline_table(defaults)}\n", flush=True)
    chosen = [server for server in servers if not options.only or server.name in options.only]
    results, alone = ({}, None) if options.headline else _measure_tuned(chosen, options)
    print(describe(found))
    options.json.parent.mkdir(parents=True, exist_ok=True)
    settings = {name: getattr(options, name) for name in ("clients", "window", "rounds", "runs", "avalanche", "within")}
    found["taken_s"] = round(time.monotonic() - _began)
    found["load_after"] = round(os.getloadavg()[0], 2)
    report = {"machine": found, "settings": settings, "headline": defaults, "servers": results, "node": alone}
    options.json.write_text(json.dumps(report, indent=2) + "\n")
    log_progress(f"written to {options.json}; `make performance` puts it into docs/performance.md")
    return int(any("broken" in result for result in results.values()) or "missing" in results.get(chosen[0].name, {}))


def _measure_tuned(
    chosen: Sequence[Server], options: argparse.Namespace
) -> tuple[dict[str, Any], dict[str, Any] | None]:
    """Compare a tuned ddhcp with the other servers, then measure the cases that concern ddhcp alone."""
    with_node = not options.no_node and not options.only
    idle = None
    if with_node and options.idle:
        log_progress("ddhcp: starting the idle meshes in the background")
        idle = ddhcp_cases.IdleMeshes(options.idle, _environment())
        time.sleep(IDLE_START_S)
    try:
        results = _measure_all(chosen, options)
        print(f"{table(results, all_servers()[0].name)}\n", flush=True)
        alone = ddhcp_cases.measure(log_progress, _environment(), idle) if with_node else None
    finally:
        if idle is not None:
            idle.stop()
    if alone is not None:
        print(f"{ddhcp_cases.describe(alone)}\n")
    return results, alone


def _measure_all(servers: Sequence[Server], options: argparse.Namespace) -> dict[str, dict[str, Any]]:
    """Benchmark all servers with interleaved runs, so that changing machine load affects all alike."""
    results: dict[str, dict[str, Any]] = {}
    for server in servers:
        reason = server.missing()
        if reason:
            log_progress(f"{server.name}: not measured: {reason}")
            results[server.name] = {"missing": reason}
        else:
            results[server.name] = {"remark": server.remark, "version": version(server), "runs": []}
    for number in range(1, options.runs + 1):
        for server in servers if number == 1 else [server for server in servers if not server.once]:
            if run := _attempt(measure, server, options, results, f"run {number} of {options.runs}"):
                results[server.name]["runs"].append(run)
    for server in servers:
        if options.avalanche and server.has_avalanche:
            results[server.name].update(_attempt(avalanche, server, options, results, "avalanche"))
    for result in results.values():
        if "missing" not in result:
            result.update({phase: summarise([run[phase] for run in result["runs"]]) for phase in PHASES})
    return results


def _attempt(
    work: Callable[[Server, argparse.Namespace], dict[str, Any]],
    server: Server,
    options: argparse.Namespace,
    results: dict[str, dict[str, Any]],
    what: str,
) -> dict[str, Any]:
    """Run one benchmark on a server. On failure, record the error in ``results`` and return an empty result."""
    if "missing" in results[server.name]:
        return {}
    log_progress(f"{server.name}: {what}")
    try:
        return work(server, options)
    except BenchError as error:
        log_progress(f"{server.name}: {error}")
        results[server.name] = {"missing": str(error), "broken": True}
        return {}


def _environment() -> dict[str, str]:
    paths = [str(ROOT), str(ROOT / "src"), *filter(None, [os.environ.get("PYTHONPATH")])]
    paths.append(sysconfig.get_path("purelib"))  # the daemon may run with another interpreter
    return {**os.environ, "PYTHONPATH": os.pathsep.join(paths)}


def _own_addresses(path: Path) -> int:
    """Return the number of addresses in the blocks that a node owns, or 0 if it does not respond."""
    try:
        rows = parse_blocks(b"".join(ask(path, Request(Command.SHOW_BLOCKS))).decode())["blocks"]
    except (CtlError, ValueError):
        return 0
    assert isinstance(rows, list)
    return len([row for row in rows if row["state_name"] == "ours"]) << BLOCK_BITS


def _generator(server: Server, *arguments: object) -> list[str]:
    command = [sys.executable, "-m", "bench.loadgen", "--interface", CLIENTS_END, *map(str, arguments)]
    return [*command, *(["--broadcast"] if server.broadcast else [])]


def _generate(server: Server, *arguments: object) -> dict[str, Any]:
    command = _generator(server, *arguments)
    try:
        finished = subprocess.run(
            command, cwd=ROOT, env=_environment(), stdout=subprocess.PIPE, timeout=MEASURE_S, check=True
        )
    except subprocess.TimeoutExpired:
        raise BenchError(f"not finished after {MEASURE_S:g} s") from None
    except subprocess.CalledProcessError as error:
        raise BenchError(f"the load generator exited with status {error.returncode}") from None
    result: dict[str, Any] = json.loads(finished.stdout)
    return result


def _stop(process: subprocess.Popen[bytes]) -> None:
    process.terminate()
    try:
        process.wait(STOP_S)
    except subprocess.TimeoutExpired:
        process.kill()
        process.wait()
