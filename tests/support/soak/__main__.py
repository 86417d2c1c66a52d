"""The command line of the soak tests: ``make soak``."""

import argparse
import contextlib
import random
import shutil
import sys
import tempfile
import time
from collections.abc import Callable, Sequence
from pathlib import Path

from ddhcp.testbed import hook, kernel
from ddhcp.testbed.links import Netlink
from ddhcp.testbed.network import TestbedError
from support.testbed import audit
from support.testbed.mesh import Mesh
from support.testbed.pair import DdhcpPair

from . import REALMS
from .failures import FailureLog, LeaseTracker
from .nodes import RESTARTED_REALM, START_TIMEOUT_S, Nodes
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
    rng, failure_log = random.Random(seed), FailureLog()
    tracker = LeaseTracker(failure_log)
    with Mesh(REALMS) as mesh, contextlib.ExitStack() as stack:
        nodes = Nodes(mesh, failure_log, rng)
        crowd = RoamingClients(clients, rng, tracker, failure_log)
        stack.callback(crowd.close)
        if logs is not None:
            logs.mkdir(parents=True, exist_ok=True)
            stack.callback(_copy_logs, mesh, logs)
        real = RealClients(mesh, rng, tracker, failure_log)
        for client in real.programs:
            mesh.wait_for_lease(client, START_TIMEOUT_S)
        names = ", ".join(program.name for program in real.programs.values()) or "no real client"
        print(f"{REALMS} nodes, {clients} simulated clients, {names}; {minutes:g} minutes, seed {seed}", flush=True)
        _run(minutes * 60, crowd, [nodes.watch, real.watch], failure_log)
        for shared in audit.duplicate_assignments([*crowd.held(), *audit.client_holdings(mesh.clients)]):
            failure_log.fail(shared)
        lines = nodes.finish()
    print(*lines, sep="\n")
    print("simulated clients:", ", ".join(f"{count} {action}" for action, count in sorted(crowd.counts.items())))
    print(f"real clients: {real.moves} moves; node {RESTARTED_REALM}: {nodes.restarts} restarts")
    faults = ", ".join(f"{count} {kind}" for kind, count in nodes.injector.counts.items()) or "none"
    print(f"faults: {faults}; {failure_log.excused} violations tolerated during faults")
    return _report(failure_log)


def soak_pair(minutes: float, clients: int, seed: int, logs: Path | None = None) -> int:
    """Run the soak test of a failover pair under random outages; return 0 on success, else 1."""
    kernel.isolate()
    failure_log = FailureLog()
    with Mesh(2) as mesh, tempfile.TemporaryDirectory() as directory, contextlib.ExitStack() as stack:
        pair = stack.enter_context(contextlib.closing(DdhcpPair(mesh, Path(directory))))
        if logs is not None:
            logs.mkdir(parents=True, exist_ok=True)
            stack.callback(_copy_logs, mesh, logs)
        sequence = OutageSequence(pair, random.Random(seed), failure_log)
        sequence.run(minutes * 60, clients)
    print(f"{sequence.count} outages in {minutes:g} minutes, seed {seed}")
    return _report(failure_log)


def _report(failure_log: FailureLog) -> int:
    if failure_log.failures:
        print(f"{len(failure_log.failures)} failures")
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


def _run(
    duration_s: float, crowd: RoamingClients, watchers: Sequence[Callable[[], None]], failure_log: FailureLog
) -> None:
    ends_at = time.monotonic() + duration_s
    while (now := time.monotonic()) < ends_at and len(failure_log.failures) < MAX_FAILURES:
        crowd.run_until(min(ends_at, now + SAMPLE_EVERY_S))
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
    parser.add_argument(
        "--clients", type=int, choices=range(1, 1001), metavar="N", default=40, help="simulated clients (default 40)"
    )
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
