"""The command line of the soak tests: ``python -m ddhcp.testbed.soak``."""

from __future__ import annotations

import argparse
import contextlib
import random
import shutil
import sys
import tempfile
import time
from collections.abc import Callable, Sequence
from pathlib import Path

from .. import audit, hook, kernel
from ..links import Netlink
from ..mesh import Mesh
from ..network import TestbedError
from ..pair import DdhcpPair
from . import REALMS
from .failures import Holders, Verdict
from .nodes import RESTARTED_REALM, START_PATIENCE_S, Nodes
from .outages import OutageSequence
from .real_clients import RealClients
from .roaming_clients import RoamingClients

SAMPLE_EVERY_S = 5.0
MAX_FAILURES = 20


def soak(minutes: float, clients: int, seed: int, logs: Path | None = None) -> int:
    """Run the soak test in private namespaces; return 0 on success, else 1.

    ``logs``: where to copy the logs of nodes and real clients to at the end.
    """
    kernel.isolate()
    with Netlink() as main_links:
        main_links.set_up(main_links.links()["lo"].index)
    rng, verdict = random.Random(seed), Verdict()
    holders = Holders(verdict)
    with Mesh(REALMS) as mesh, contextlib.ExitStack() as stack:
        nodes = Nodes(mesh, verdict, rng)
        crowd = RoamingClients(clients, rng, holders, verdict)
        stack.callback(crowd.close)
        if logs is not None:
            logs.mkdir(parents=True, exist_ok=True)
            stack.callback(_copy_logs, mesh, logs)
        real = RealClients(mesh, rng, holders, verdict)
        for client in real.programs:
            mesh.wait_for_lease(client, START_PATIENCE_S)
        names = ", ".join(program.name for program in real.programs.values()) or "no real client"
        print(f"{REALMS} nodes, {clients} simulated clients, {names}; {minutes:g} minutes, seed {seed}", flush=True)
        _run(minutes * 60, crowd, [nodes.watch, real.watch], verdict)
        for shared in audit.held_twice([*crowd.held(), *audit.client_holdings(mesh.clients)]):
            verdict.fail(shared)
        lines = nodes.finish()
    print(*lines, sep="\n")
    print("crowd:", ", ".join(f"{count} {deed}" for deed, count in sorted(crowd.done.items())))
    print(f"real clients: {real.moves} moves; node {RESTARTED_REALM}: {nodes.restarts} restarts")
    faults = ", ".join(f"{count} {kind}" for kind, count in nodes.injector.done.items()) or "none"
    print(f"faults: {faults}; {verdict.excused} complaints while something failed")
    return _report(verdict)


def soak_pair(minutes: float, clients: int, seed: int, logs: Path | None = None) -> int:
    """Run the soak test of a failover pair under random outages; return 0 on success, else 1."""
    kernel.isolate()
    verdict = Verdict()
    with Mesh(2) as mesh, tempfile.TemporaryDirectory() as directory, contextlib.ExitStack() as stack:
        pair = stack.enter_context(contextlib.closing(DdhcpPair(mesh, Path(directory))))
        if logs is not None:
            logs.mkdir(parents=True, exist_ok=True)
            stack.callback(_copy_logs, mesh, logs)
        sequence = OutageSequence(pair, random.Random(seed), verdict)
        sequence.run(minutes * 60, clients)
    print(f"{sequence.count} outages in {minutes:g} minutes, seed {seed}")
    return _report(verdict)


def _report(verdict: Verdict) -> int:
    if verdict.failures:
        print(f"{len(verdict.failures)} failures")
        return 1
    print("No failure.")
    return 0


def _copy_logs(mesh: Mesh, directory: Path) -> None:
    for node in mesh.nodes.values():
        shutil.copy(node.log, directory)
    for client in mesh.clients.numbers():
        for name in (hook.LOG_FILE, hook.EVENTS_FILE):
            with contextlib.suppress(FileNotFoundError):
                shutil.copy(mesh.clients.directory(client) / name, directory / f"client{client}-{name}")


def _run(duration_s: float, crowd: RoamingClients, watchers: Sequence[Callable[[], None]], verdict: Verdict) -> None:
    ends_at = time.monotonic() + duration_s
    while (now := time.monotonic()) < ends_at and len(verdict.failures) < MAX_FAILURES:
        crowd.live(min(ends_at, now + SAMPLE_EVERY_S))
        for watch in watchers:
            watch()


def _positive(text: str) -> float:
    value = float(text)
    if not 0 < value < float("inf"):
        raise ValueError
    return value


_positive.__name__ = "number of minutes"  # argparse puts it into its message


def main(argv: Sequence[str] | None = None) -> int:
    """Run the soak test and return the exit status."""
    parser = argparse.ArgumentParser(
        prog="soak", description="Run real daemons and clients under random faults, and check every lease."
    )
    parser.add_argument("--pair", action="store_true", help="two servers on one LAN instead of a mesh of three")
    parser.add_argument("--minutes", type=_positive, default=60.0, help="duration (default 60)")
    parser.add_argument("--clients", type=int, choices=range(1, 1001), metavar="N", default=40, help="simulated (40)")
    parser.add_argument("--seed", type=int, default=1, help="random seed (default 1)")
    parser.add_argument("--logs", type=Path, metavar="DIRECTORY", help="directory in which to keep the logs")
    given = parser.parse_args(argv)
    try:
        if given.pair:
            return soak_pair(given.minutes, given.clients, given.seed, given.logs and given.logs / "pair")
        return soak(given.minutes, given.clients, given.seed, given.logs)
    except (TestbedError, OSError) as error:  # TimeoutError is an OSError
        print(f"soak: {error}", file=sys.stderr)
        return 1


if __name__ == "__main__":
    sys.exit(main())
