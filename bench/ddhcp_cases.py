"""Run the benchmarks of ddhcp alone: core CPU time, memory, startup, roaming, meshes and idle traffic."""

from __future__ import annotations

import json
import os
import subprocess
import sys
import tempfile
from collections.abc import Callable, Mapping, Sequence
from ipaddress import IPv4Network
from pathlib import Path
from typing import Any

from bench import startup
from bench.servers import classic_program, compiled_environment
from bench.statistics import summarise

ROOT = Path(__file__).parent.parent
NETWORKS = ("10.0.0.0/24", "10.0.0.0/16", "10.0.0.0/8")
BLOCK_BITS = (2, 5)
PEERS = (10, 500)
ROUNDS = 60  # per combination of network, block size and peers
LEASES = 100_000
MESHES = (10, 20, 50)  # nodes
MESH_CLIENTS, MESH_WITHIN_S = 2000, 10.0
PATIENCE_S = 300.0

Results = Mapping[str, Any]


class IdleMeshes:
    """Measures the idle traffic of a ddhcp mesh, and of a ddhcpd mesh if installed, in the background.

    The meshes take minutes to settle but little CPU time, so they start before the other benchmarks.
    """

    def __init__(self, seconds: float, environment: Mapping[str, str]) -> None:
        kinds = {"ours": [], **({"classic": ["--classic"]} if classic_program() else {})}
        self._running = {
            kind: _begin(("idle", "--seconds", seconds, *options), _compiled(environment))
            for kind, options in kinds.items()
        }

    def results(self, failed: list[str]) -> dict[str, Any]:
        """Wait for each mesh's traffic statistics. A failed run gives None and a message in ``failed``."""
        return {kind: _run(process, f"idle {kind}", failed) for kind, process in self._running.items()}

    def stop(self) -> None:
        """Terminate the idle traffic measurements that are still running."""
        for process in self._running.values():
            if process.poll() is None:
                process.terminate()
                process.communicate()


def _compiled(environment: Mapping[str, str]) -> dict[str, str]:
    paths = [compiled_environment().get("PYTHONPATH", ""), environment["PYTHONPATH"]]
    return {**environment, "PYTHONPATH": os.pathsep.join(filter(None, paths))}


def measure(
    log_progress: Callable[[str], None], environment: Mapping[str, str], idle: IdleMeshes | None
) -> dict[str, Any]:
    """Run all benchmarks of ddhcp alone. The result lists errors under ``failed``."""
    environment = _compiled(environment)
    results: dict[str, Any] = {"failed": []}

    def run(what: str, *command: object) -> Any:
        log_progress(f"ddhcp: {what}")
        return _run(_begin(command, environment), what, results["failed"])

    # Spread the three startup measurements over the run, since a machine may be slow for half a minute.
    starts: dict[str, list[dict[str, float]]] = {}
    _start_each(starts, log_progress, environment, results["failed"])
    pools = ("--network", *NETWORKS, "--block-bits", *BLOCK_BITS, "--peers", *PEERS)
    results["flat"] = run("pools of several sizes", "core_cost", *pools, "--rounds", ROUNDS) or []
    results["lease"] = run("memory of leases", "core_cost", "--network", "10.0.0.0/8", "--leases", LEASES)
    _start_each(starts, log_progress, environment, results["failed"])
    results["roam"] = run("roamed renewals", "roam")
    results["mesh"] = [
        run(f"a mesh of {nodes}", "mesh", "--nodes", nodes, "--clients", MESH_CLIENTS, "--within", MESH_WITHIN_S)
        for nodes in MESHES
    ]
    _start_each(starts, log_progress, environment, results["failed"])
    results["start"] = {name: summarise(runs) for name, runs in starts.items()}
    results["idle"] = idle.results(results["failed"]) if idle is not None else {}
    return results


def _begin(command: Sequence[object], environment: Mapping[str, str]) -> subprocess.Popen[bytes]:
    """Start the benchmark module ``command[0]`` as a subprocess."""
    return subprocess.Popen(
        [sys.executable, "-m", f"bench.{command[0]}", *map(str, command[1:])],
        cwd=ROOT, env=environment, stdout=subprocess.PIPE, stderr=subprocess.PIPE,
    )  # fmt: skip


def _run(process: subprocess.Popen[bytes], what: str, failed: list[str]) -> Any:
    """Wait for a benchmark subprocess and parse its JSON. On failure, add to ``failed`` and return None."""
    try:
        output, errors = process.communicate(timeout=PATIENCE_S)
    except subprocess.TimeoutExpired:
        process.kill()
        process.communicate()
        failed.append(f"{what}: not finished after {PATIENCE_S:g} s")
        return None
    if process.returncode:
        failed.append(": ".join([what, *errors.decode(errors="replace").strip().splitlines()[-1:]]))
        return None
    return json.loads(output)


def _start_each(
    found: dict[str, list[dict[str, float]]],
    log_progress: Callable[[str], None],
    environment: Mapping[str, str],
    failed: list[str],
) -> None:
    """Measure daemon startup with an empty and a full lease store, and append the results to ``found``."""
    for name, bits, leases in (("empty", 2, 0), ("full", 5, LEASES)):
        log_progress(f"ddhcp: start with {leases} leases")
        with tempfile.TemporaryDirectory(prefix="ddhcp-start-") as directory:
            try:
                one = startup.measure(Path(directory), IPv4Network("10.0.0.0/8"), bits, leases, environment)
            except (RuntimeError, OSError, subprocess.SubprocessError) as error:
                failed.append(f"start with {leases} leases: {error}")
            else:
                found.setdefault(name, []).append(one)


def describe(results: Results) -> str:
    """Format the results of the ddhcp-only benchmarks for the terminal."""
    lines = ["ddhcp core: CPU microseconds per exchange (median)", ""]
    lines.append(f"{'pool':<14}{'block':>6}{'peers':>7}{'new client':>12}{'with claims':>13}{'renewal':>10}")
    for case in results["flat"]:
        lines.append(
            f"{case['network']:<14}{case['block_size']:>6}{case['peers']:>7}{case['new_us']:>12.1f}"
            f"{case['new_mean_us']:>13.1f}{case['renew_us']:>10.1f}"
        )
    lines.append("")
    if results.get("lease"):
        lines.append(f"memory for each of {LEASES} leases: {results['lease']['bytes_per_lease']:.0f} bytes")
    for name, what in (("empty", "an empty store, 10.0.0.0/8 in blocks of 4"), ("full", f"{LEASES} leases")):
        if name in results["start"]:
            found = results["start"][name]
            lines.append(f"start with {what}: {found['ready_s']:.2f} s, {found['memory_mb']:.1f} MB")
    if results.get("roam"):
        home, roamed = results["roam"]["home"], results["roam"]["roamed"]
        alone = results["roam"]["roamed_alone"]["p99_ms"] - results["roam"]["home_alone"]["p99_ms"]
        lines.append(
            f"renewals at the owner {home['per_s']:,.0f}/s, roamed {roamed['per_s']:,.0f}/s "
            f"({roamed['server_cpu_us']:.0f} us of both nodes); one at a time, p99 {alone:+.2f} ms"
        )
    for found in filter(None, results.get("mesh", ())):
        lines.append(
            f"mesh of {found['nodes']}: {found['bound']} of {found['clients']} clients bound after "
            f"{found['seconds']:.2f} s, {found['retries']} retries, {found['duplicates']} duplicates;"
        )
        lines.append(
            f"  {found['cpu_s']:.1f} s of CPU time, {found['packets']:,} packets; "
            f"per node {found['node_cpu_ms']:.0f} ms, {found['node_packets']:.0f} packets"
        )
    for kind, found in results.get("idle", {}).items():
        if found:
            lines.append(
                f"idle, {kind}: {found['nodes']} nodes in {found['seconds']:.0f} s: {found['packets']} packets, "
                f"{found['bytes']} bytes, peak {found['peak']}; per node {found['cpu_share']:.3%} of a core"
            )
    lines += [f"failed: {line}" for line in results["failed"]]
    return "\n".join(lines)
