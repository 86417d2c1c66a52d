"""Soak test a failover pair with a random sequence of outages.

Every client must get an address and keep it. No address may have two clients. No daemon may exit or log an exception.
After each outage, the pair must return to full replication.
"""

import random
import time
from collections.abc import Callable, Sequence

from ddhcp.testbed import programs
from ddhcp.testbed.dhcpclient import DhcpClient
from support.testbed import audit, faults
from support.testbed.mesh import GRANTED
from support.testbed.pair import SERVERS, DdhcpPair

from .failures import FailureLog

LEASE_S = 120  # leaves clients 15 s between T2 and expiry
LEAD_TIME_S = 60
OUTAGE_S = (5, 20, 20, 40, 150)  # from below the failure detection time to above the lease time
NEW_CLIENT_TIMEOUT_S = LEAD_TIME_S + 20.0  # the survivor may still be recovering from the previous outage
RESTART_S = 10.0  # tolerate expiries for this long after both servers were off
MAX_CLIENTS = 60  # about half of the range
CHURN = 3  # clients replaced during each outage


class OutageSequence:
    """Injects successive outages into a failover pair. ``count``: the number completed."""

    def __init__(self, pair: DdhcpPair, rng: random.Random, failure_log: FailureLog) -> None:
        self._pair = pair
        self._rng = rng
        self._failure_log = failure_log
        self._active: list[DhcpClient] = []
        self._snapshots: dict[int, dict[str, bytes]] = {}
        self._blackouts: list[float] = []
        self._ends_at = 0.0
        self.count = 0

    def run(self, duration_s: float, clients: int) -> None:
        """Start both servers, inject outages for ``duration_s``, and audit the clients' leases."""
        pair, mesh = self._pair, self._pair.lan.mesh
        pair.lease_s, pair.has_sync_cable = LEASE_S, True
        pair.settings = f"failover.lead-time = {LEAD_TIME_S}"
        pair.start(*SERVERS)
        pair.settle()
        real = {mesh.join(0, program): program.name for program in programs.REAL_PROGRAMS if program.path()}
        for number in real:
            mesh.wait_for_lease(number, NEW_CLIENT_TIMEOUT_S)
        self._join(min(clients, MAX_CLIENTS))
        print(f"2 servers, {len(self._active)} simulated clients", *real.values(), sep=", ", flush=True)
        pair.settle()
        self._snapshots = {server: pair.snapshot(server) for server in SERVERS}
        self._ends_at = time.monotonic() + duration_s
        try:
            self._inject_outages()
        except TimeoutError as error:
            self._failure_log.fail(str(error))
        for number, name in real.items():
            self._check_client(name, mesh.clients.events(number))
        for client in pair.clients:
            self._check_client(
                client.mac.hex(":"), audit.builtin_client_records(x for x in client.changes if x.address)
            )
        for duplicate in pair.duplicates():
            self._failure_log.fail(duplicate)
        for server, node in mesh.nodes.items():
            if not node.running or "Traceback" in node.read_log():
                self._failure_log.fail(f"server {server} exited or logged an exception")

    def _inject_outages(self) -> None:
        outages: dict[str, Callable[[int], None]] = {
            "clean restart": self._restart,
            "power loss": self._power_loss,
            "power loss, then the survivor restarts": self._survivor_restart,
            "power loss, declared down": self._declared_down,
            "empty disk": lambda server: self._power_loss(server, {}),
            "old snapshot": lambda server: self._power_loss(server, self._snapshots[server]),
            "full disk": self._full_disk,
            "partition": self._partition,
        }
        while True:
            for name in self._rng.sample(list(outages), len(outages)):
                if time.monotonic() >= self._ends_at or self._failure_log.failures:
                    return
                server = self._rng.choice(SERVERS)
                print(f"{time.strftime('%T')} server {server}: {name}", flush=True)
                outages[name](server)
                self._pair.settle()
                self.count += 1

    def _restart(self, server: int) -> None:
        self._pair.stop(server)
        self._snapshots[server] = self._pair.snapshot(server)
        self._serve()
        self._pair.start(server)

    def _power_loss(self, server: int, files: dict[str, bytes] | None = None) -> None:
        self._pair.power_off(server)
        if files is not None:
            self._pair.restore(server, files)
        self._serve()
        self._pair.start(server)

    def _survivor_restart(self, server: int) -> None:
        self._blackouts.append(time.clock_gettime(time.CLOCK_BOOTTIME))
        self._pair.power_off(server)
        self._pair.power_off(1 - server)
        self._pair.start(1 - server)
        self._serve()
        self._pair.start(server)

    def _declared_down(self, server: int) -> None:
        self._pair.power_off(server)
        if not self._pair.run_until(lambda: self._pair.declare_down(server), NEW_CLIENT_TIMEOUT_S):
            self._failure_log.fail(f"peer-down was refused although server {server} is off")
        self._serve()
        self._pair.start(server)
        if not self._pair.run_until(lambda: self._pair.can_offer(server), NEW_CLIENT_TIMEOUT_S):
            self._failure_log.fail(f"server {server} did not get free addresses back")

    def _full_disk(self, server: int) -> None:
        filler = self._pair.fill_disk(server)
        self._serve()
        filler.unlink()

    def _partition(self, server: int) -> None:
        with faults.partition([server], [1 - server]):
            self._serve()

    def _serve(self) -> None:
        """Replace a few clients with new ones, then run all clients for a random outage duration."""
        for client in self._rng.sample(self._active, min(CHURN, len(self._active))):
            self._active.remove(client)
            if self._rng.random() < 0.5:
                client.release(time.monotonic())
            else:
                self._pair.suspend([client])
        self._join(CHURN)
        self._pair.run_until(lambda: time.monotonic() >= self._ends_at, self._rng.choice(OUTAGE_S))

    def _join(self, count: int) -> None:
        clients = self._pair.join(count)
        self._active += clients
        if not self._pair.run_until(lambda: all(client.address for client in clients), NEW_CLIENT_TIMEOUT_S):
            self._failure_log.fail(f"a new client had no lease after {NEW_CLIENT_TIMEOUT_S:.0f} s")

    def _check_client(self, name: str, records: Sequence[audit.Record]) -> None:
        for loss in lease_losses(records, self._blackouts):
            self._failure_log.fail(f"{name} {loss}")


def lease_losses(records: Sequence[audit.Record], blackouts: Sequence[float]) -> list[str]:
    """Describe each loss or change of a client's address.

    ``blackouts``: the times when both servers were off. An expiry shortly after one is tolerated.
    """
    losses, address = [], None
    for record in records:
        if record.reason in GRANTED:
            if address not in (None, record.address):
                losses.append(f"was moved from {address} to {record.address}")
            address = record.address
        elif address is not None and record.reason in ("NAK", "EXPIRE"):
            if record.reason == "NAK" or not any(0 <= record.at - at <= RESTART_S for at in blackouts):
                losses.append(f"lost {address} ({record.reason}) at {record.at:.0f} s since boot")
            address = None
    return losses
