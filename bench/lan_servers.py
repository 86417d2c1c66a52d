"""Run the servers of a scenario on the benchmark's network."""

import os
import secrets
import subprocess
import tempfile
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path

from bench.configurations import STARTS, Place
from bench.loadgen import process_cpu_s, resident_mb, with_children
from bench.network import ROOT, add_host, add_ipv6, add_relay6, inside, lan, long_line
from bench.scenarios import Scenario
from bench.servers import source_environment
from ddhcp.ctl.connection import CtlError
from ddhcp.ctl.daemon_client import Daemon

PATIENCE_S = 60.0


class Servers:
    """Starts, monitors and kills the servers of one scenario, which all run ``program``."""

    def __init__(self, scenario: Scenario, program: str, directory: Path, more_settings: str) -> None:
        self._scenario = scenario
        self._program = program
        self._directory = directory
        self._more_settings = more_settings
        self._key = secrets.token_hex(32)
        self._running: dict[int, tuple[subprocess.Popen[bytes], Path]] = {}

    def start(self, number: int) -> None:
        """Start a server with an empty lease store."""
        home = Path(tempfile.mkdtemp(dir=self._directory))
        start = STARTS[self._program](Place(self._scenario, number, home, self._key, self._more_settings))
        with (home / "output").open("wb") as output:
            process = subprocess.Popen(
                inside(number, start.command), stdout=output, stderr=output, cwd=ROOT,
                env={**os.environ, **source_environment(), **start.environment},
            )  # fmt: skip
        self._running[number] = process, home

    def home(self, number: int) -> Path:
        """Return the directory of a running server."""
        return self._running[number][1]

    def kill(self, number: int) -> None:
        """Kill a server, if it runs."""
        if number in self._running:
            process, _ = self._running.pop(number)
            process.kill()
            process.wait()

    def wait_until(self, is_done: Callable[[], bool], what: str) -> None:
        """Repeat the slow test ``is_done``. Raises OSError if that takes too long, or a server exits."""
        give_up_at = time.monotonic() + PATIENCE_S
        while not is_done():
            for process, home in self._running.values():
                if process.poll() is not None:
                    lines = (home / "output").read_text(errors="replace").splitlines()
                    raise ChildProcessError(": ".join([f"{self._program} has exited", *lines[-1:]]))
            if time.monotonic() > give_up_at:
                raise TimeoutError(f"waited {PATIENCE_S:g} s for {what}")

    def pids(self, number: int) -> list[int]:
        """Return the processes of a running server."""
        return with_children(self._running[number][0].pid)

    def cpu_s(self) -> float:
        """Return the CPU time of all servers so far."""
        return sum(process_cpu_s(process.pid) or 0.0 for process, _ in self._running.values())

    def memory_mb(self) -> float:
        """Return the proportional set size of the first server."""
        return resident_mb(self._running[0][0].pid) or 0.0

    def stored_leases(self, number: int) -> int:
        """Return how many leases a ddhcp server has, replicas included; 0 while it does not answer."""
        try:
            return int(Daemon(self.home(number) / "ctl").ask("status")["redundancy"]["leases"])
        except CtlError:
            return 0

    def replication_lag(self) -> int:
        """Return how many lease records of ddhcp servers their partners have yet to store."""
        replies = (Daemon(self.home(number) / "ctl").ask("statistics") for number in self._running)
        return sum(reply["statistics"]["swarm.replication_lag"] for reply in replies)


@contextmanager
def running(scenario: Scenario, program: str, more_settings: str = "", parent: str | None = None) -> Iterator[Servers]:
    """Create the scenario's network and run its servers until the context exits. ``parent``: in place of TMPDIR."""
    with ExitStack() as stack:
        stack.enter_context(lan(scenario.servers))
        if scenario.is_routed:
            stack.enter_context(long_line())
        if scenario.is_ipv6:
            add_ipv6(scenario.servers)
        if scenario.is_ipv6 and scenario.is_relayed:
            add_relay6(scenario.servers)
        if scenario.is_dns:
            add_host()
        directory = tempfile.TemporaryDirectory(prefix="ddhcp-bench-", dir=parent, ignore_cleanup_errors=True)
        path = stack.enter_context(directory)
        servers = Servers(scenario, program, Path(path), more_settings)
        for number in range(scenario.servers):
            stack.callback(servers.kill, number)
            servers.start(number)
        yield servers
