"""Monitor the processes, address blocks, logs and memory of the nodes in a soak test."""

import os
import random
import re
import statistics
import time
from collections import Counter
from collections.abc import Sequence
from dataclasses import dataclass, field
from pathlib import Path

from ddhcp.core.state.context import CLAIM_SLACK_S
from ddhcp.testbed.nodes import Node
from ddhcp.testbed.waiting import wait_until
from support.testbed.faults import WallClock
from support.testbed.mesh import Mesh

from . import LEASE_S, REALMS
from .failures import FailureLog
from .fault_injection import FaultInjector

NODE_ARGUMENTS = ("-L", "-t", "2", "-B", "12", "-n", "20", "-b", "4", "-o", f"51:4:0.0.0.{LEASE_S}")
START_TIMEOUT_S = 30.0
RESTART_EVERY_S = 60.0  # applies to RESTARTED_REALM only
WARM_UP_S = 60.0  # memory samples start after a node's caches have filled
MIN_SAMPLES = 8  # needed per process to judge memory growth
GROWTH_BYTES = 2 << 20
GROWTH_SHARE = 0.05
GROWTH_FILES = 4
CLOCK_STEP_REALM = 1
CLAIM_LIFETIME_S = 2.0 * LEASE_S + CLAIM_SLACK_S
RESTARTED_REALM = REALMS - 1  # the others run throughout, so that leaks show

LOG_PROBLEM = re.compile(r"^(?:\S+ )?(?:warning|error|critical) |Traceback \(most recent call last\)")


@dataclass(slots=True)
class ResourceSamples:
    """Samples of a process's memory and open files, taken after its warm-up."""

    pid: int
    from_at: float
    memory: list[int] = field(default_factory=list)
    files: list[int] = field(default_factory=list)

    def take(self) -> None:
        """Take a sample of memory use and open files. Raises :class:`OSError` if the process has exited."""
        pages = int(Path(f"/proc/{self.pid}/statm").read_text().split()[1])
        files = len(os.listdir(f"/proc/{self.pid}/fd"))
        if time.monotonic() >= self.from_at:
            self.memory.append(pages * os.sysconf("SC_PAGE_SIZE"))
            self.files.append(files)

    @staticmethod
    def quarter_medians(values: Sequence[int]) -> tuple[float, float]:
        """Medians of the first and the last quarter of a process's resource samples."""
        quarter = max(1, len(values) // 4)
        return statistics.median(values[:quarter]), statistics.median(values[-quarter:])

    def check_growth(self, name: str, failure_log: FailureLog) -> str:
        """Summarize a process's memory and descriptor growth in one line, and record a failure if it exceeds noise."""
        if len(self.memory) < MIN_SAMPLES:
            return f"{name}: ran too briefly to judge its memory"
        first, last = self.quarter_medians(self.memory)
        if last - first > max(GROWTH_BYTES, GROWTH_SHARE * first):
            failure_log.fail(f"{name} grew from {first / 1e6:.1f} to {last / 1e6:.1f} MB")
        first_files, last_files = self.quarter_medians(self.files)
        if last_files - first_files > GROWTH_FILES:
            failure_log.fail(f"{name} had {first_files:.0f} files open, then {last_files:.0f}")
        return f"{name}: {first / 1e6:.1f} MB at first, {last / 1e6:.1f} MB at the end; {last_files:.0f} open files"


class Nodes:
    """Starts and monitors the nodes, restarts one periodically and injects faults."""

    def __init__(self, mesh: Mesh, failure_log: FailureLog, rng: random.Random) -> None:
        self._mesh = mesh
        self._failure_log = failure_log
        self._samples: dict[int, ResourceSamples] = {}
        self._log_read: dict[int, int] = {}
        self._contested: set[int] = set()
        self.restarts = 0
        self.clock = WallClock(mesh.network.state / "clock")
        self.injector = FaultInjector(
            mesh, rng, RESTARTED_REALM, self.clock, CLAIM_LIFETIME_S, lambda: self._start(RESTARTED_REALM)
        )
        failure_log.is_fault_active = self.injector.is_fault_active
        for realm in range(REALMS):
            self._start(realm)
        mesh.wait_for_blocks(START_TIMEOUT_S)
        self._restart_at = time.monotonic() + RESTART_EVERY_S

    def _start(self, realm: int) -> None:
        setup = self.clock.setup if realm == CLOCK_STEP_REALM else ""
        node = self._mesh.start(realm, *NODE_ARGUMENTS, setup=setup)
        self._samples[realm] = ResourceSamples(node.process.pid, time.monotonic() + WARM_UP_S)

    def watch(self) -> None:
        """Run all soak test checks of the nodes, and restart a node when that is due."""
        self.injector.watch()
        for realm, node in self._mesh.nodes.items():
            if realm in self.injector.unreachable:
                continue
            if not node.running:
                self._failure_log.fail(f"node {realm} exited with status {node.process.returncode}")
                self._start(realm)
                continue
            self._samples[realm].take()
            self._read_log(realm, node)
        self._watch_blocks()
        if time.monotonic() >= self._restart_at and not self.injector.is_fault_active():
            self._stop(RESTARTED_REALM)
            self._start(RESTARTED_REALM)
            self.restarts += 1
            self._restart_at = time.monotonic() + RESTART_EVERY_S

    def _read_log(self, realm: int, node: Node) -> None:
        with node.log.open("rb") as log:
            log.seek(self._log_read.get(realm, 0))
            text, newline, _ = log.read().rpartition(b"\n")
        self._log_read[realm] = self._log_read.get(realm, 0) + len(text) + len(newline)
        for line in text.decode(errors="replace").splitlines():
            if LOG_PROBLEM.search(line):
                self._failure_log.fail_unless_fault(f"node {realm} logged: {line}")

    def _watch_blocks(self) -> None:
        """Fail if an address block has two owners in two consecutive samples; a single one may show a handover."""
        asked = (node for realm, node in self._mesh.nodes.items() if realm not in self.injector.unreachable)
        owners = Counter(block for node in asked for block in node.blocks())
        contested = {block for block, count in owners.items() if count > 1}
        for block in sorted(contested & self._contested):
            self._failure_log.fail_unless_fault(f"block {block} has two owners")
        self._contested = contested

    def _stop(self, realm: int) -> None:
        node = self._mesh.nodes[realm]  # a daemon that has just started does not handle SIGTERM yet
        wait_until(lambda: node.is_responding() or not node.running, START_TIMEOUT_S, f"a response from node {realm}")
        status = node.stop()
        if status != 0:
            self._failure_log.fail(f"node {realm} exited with status {status} when asked to stop")
        self._read_log(realm, node)

    def finish(self) -> list[str]:
        """End any active fault, stop the nodes and return their memory summaries."""
        self.injector.close()
        lines = [self._samples[realm].check_growth(f"node {realm}", self._failure_log) for realm in self._mesh.nodes]
        for realm, node in self._mesh.nodes.items():
            if node.running:
                self._stop(realm)
        return lines
