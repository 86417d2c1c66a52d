"""Run one roaming instance of each installed DHCP client program."""

import random
import time

from ddhcp.testbed import programs
from ddhcp.testbed.programs import DHCLIENT, Program
from support.testbed.mesh import GRANTED, Mesh

from . import LEASE_S, LEASE_TIMEOUT_S, REALMS
from .failures import FailureLog, LeaseTracker

ROAM_EVERY_S = 15.0
LOST = ("NAK", "EXPIRE", "FAIL")


class RealClients:
    """Moves real DHCP clients between realms. ``programs`` is keyed by client; ``moves`` counts the moves."""

    def __init__(self, mesh: Mesh, rng: random.Random, tracker: LeaseTracker, failure_log: FailureLog) -> None:
        self._mesh = mesh
        self._rng = rng
        self._tracker = tracker
        self._failure_log = failure_log
        self.programs: dict[int, Program] = {}
        self._seen: dict[int, int] = {}
        self._next_at: dict[int, float] = {}
        self._without_since: dict[int, float] = {}
        for program in programs.REAL_PROGRAMS:
            if program.path():
                client = mesh.join(0, program)
                self.programs[client] = program
                self._seen[client] = 0
                self._next_at[client] = time.monotonic() + rng.uniform(0.5, 1.5) * ROAM_EVERY_S
        self.moves = 0

    def watch(self) -> None:
        """Check new lease events of the real DHCP clients, and move those that are due to roam."""
        since_boot_s = time.clock_gettime(time.CLOCK_BOOTTIME) - time.monotonic()
        for client, program in self.programs.items():
            events = self._mesh.clients.events(client)
            for event in events[self._seen[client] :]:
                if event.reason in GRANTED and event.address is not None:
                    self._tracker.grant(program.name, event.address, event.lease_s or LEASE_S, event.at - since_boot_s)
                elif event.reason in LOST:
                    self._tracker.lose(program.name, event.reason, event.at - since_boot_s)
            self._seen[client] = len(events)
            self._watch_address(client, program)
            if time.monotonic() >= self._next_at[client]:
                self._roam(client, program)

    def _watch_address(self, client: int, program: Program) -> None:
        """Check that a client has an address, with a grace period.

        dhcpcd removes its address while confirming it, and a restarting node cannot reply.
        """
        now = time.monotonic()
        if self._mesh.clients.address(client) is not None:
            self._without_since.pop(client, None)
        elif now - self._without_since.setdefault(client, now) > LEASE_TIMEOUT_S:
            self._failure_log.fail_unless_fault(
                f"{program.name} has no address on its interface after {LEASE_TIMEOUT_S:.0f} s"
            )
            self._without_since[client] = now

    def _roam(self, client: int, program: Program) -> None:
        here = self._mesh.clients.get(client).realm
        self._mesh.clients.roam(client, self._rng.choice([realm for realm in range(REALMS) if realm != here]))
        if program is not DHCLIENT:  # dhclient cannot be triggered; it renews at T1
            self._mesh.clients.renew(client)
        self.moves += 1
        self._next_at[client] = time.monotonic() + self._rng.uniform(0.5, 1.5) * ROAM_EVERY_S
