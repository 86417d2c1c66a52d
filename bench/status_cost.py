"""Measure the CPU time of a status and of the list of peers, through a partner's outages, without I/O.

Usage: python -m bench.status_cost [--leases N]. A pair leases to clients that never return, in virtual time. The run
fails if a status in the outage costs more than three healthy ones, since the loop that computes it also serves DHCP.
"""

import argparse
import gc
import math
import random
import sys
import time
from collections.abc import Callable, Iterator
from ipaddress import IPv4Network

from bench.core_load import IN_FLIGHT, SETUPS, Run
from ddhcp.core import Node
from ddhcp.core import events as e
from ddhcp.daemon.cluster.dispatcher import ClusterDispatcher
from ddhcp.daemon.core_config import node_config
from ddhcp.daemon.health.daemon_checks import DaemonState
from ddhcp.daemon.health.status import Health
from ddhcp.daemon.host_names import CurrentHostNames
from ddhcp.daemon.logs.recent import RecentEvents
from ddhcp.daemon.process.memory import GC_THRESHOLDS
from ddhcp.daemon.runtime.deferred import settled
from ddhcp.daemon.shared_config.manager import ConfigManager, Runtime
from ddhcp.daemon.shared_config.storage import ConfigFile
from ddhcp.settings import Settings

MAX_RATIO = 3.0
REPEATS = 7


class Outage(Run):
    """A pair whose second server dies, and the first server's ``health``."""

    def __init__(self) -> None:
        self._dead: set[int] = set()
        super().__init__(SETUPS["pair-relayed"])
        node = self._nodes[0]
        network = IPv4Network("10.77.0.0/16")
        self.shared_config = ConfigManager(Settings(), ConfigFile(None), lambda given: node_config(given, network))
        self.shared_config.start(Runtime(node, lambda work: settled(work()), lambda *_: None, lambda *_: None))
        cluster = ClusterDispatcher(node, lambda event: None, CurrentHostNames(node), self.shared_config)
        self.health = Health(node, self, RecentEvents(), cluster, lambda: self.now)

    def stages(self, leases: int, *, has_new_disk: bool) -> Iterator[str]:
        """Let the partner lose its disk or else die, and yield the name of each stage that is reached."""
        self.bind(range(leases), IN_FLIGHT)
        self.pause(60)
        yield "healthy"
        if has_new_disk:
            self._nodes[1] = Node(self._nodes[1].config, random.Random(2))
            self.start(1)
            self.pause(120)
            yield "partner's new disk"
            return
        self._dead.add(1)
        self.pause(120)
        yield "partner missing"
        self.pause(1.1 * self._nodes[0].lease_time_s)
        yield "leases expired"
        self._feed(0, e.DeclarePeerDown(self._nodes[1].inspect.address))
        self.pause(10)
        yield "partner down"

    def list_peers(self) -> None:
        """Do what many commands and the messages between partners begin with."""
        self._nodes[0].inspect.known_peers(self.now)

    def statistics(self) -> dict[str, int]:
        """Return the first server's counters."""
        return self._nodes[0].statistics()

    def daemon_state(self) -> DaemonState:
        """Describe a daemon whose links and store work."""
        return DaemonState("eth0", True, ("eth0",), (), "sqlite", None, self.now)

    def _deadline(self, number: int) -> float:
        return math.inf if number in self._dead else super()._deadline(number)

    def _feed(self, number: int, event: e.Event) -> None:
        if number not in self._dead:
            super()._feed(number, event)


def _cpu_ms(action: Callable[[], object]) -> float:
    began = time.thread_time()
    action()
    return 1000 * (time.thread_time() - began)


def main() -> None:
    """Run the benchmark and print one line for each stage."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--leases", type=int, default=20_000, metavar="N")
    leases = parser.parse_args().leases
    gc.set_threshold(*GC_THRESHOLDS)
    costs_ms = []
    print(f"{'':20} {'status':>20} {'peers':>11}")
    for has_new_disk in (False, True):
        outage = Outage()
        for stage in outage.stages(leases, has_new_disk=has_new_disk):
            status_ms = min(_cpu_ms(outage.health.status) for _ in range(REPEATS))
            peers_ms = min(_cpu_ms(outage.list_peers) for _ in range(REPEATS))
            costs_ms.append(status_ms)
            print(f"{stage:20} {status_ms:7.1f} ms {status_ms / costs_ms[0]:7.1f} x {peers_ms:8.2f} ms", flush=True)
    if max(costs_ms) > MAX_RATIO * costs_ms[0]:
        sys.exit(f"a status in the outage costs more than {MAX_RATIO:g} healthy ones")


if __name__ == "__main__":
    main()
