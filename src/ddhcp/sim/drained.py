"""End the story of a split with a crowd, which takes every address that any running node will lease.

The crowd consists of the clients that the story has not brought in. They come to each node one after the other, and
stay. So an address that both sides may lease is given twice, and the check of duplicates (I1) sees it.
"""

import math
from collections import deque

from ..core.state.hash_ring import RING, HashRing
from ..dhcp import Message
from ..dhcp_client import ClientState
from ..primitives.identifiers import Address, NodeIdentity
from .client import Client
from .fault_injector import FaultInjector
from .lan.site import Site
from .machine import Host
from .mesh_links import MeshLinks
from .report import Report
from .world import Advance, World

PATIENCE_S = 50.0  # without any new lease, after which the pool counts as drained; a claim takes 15 s
RESIDENTS_PATIENCE_S = 50.0  # after which a resident goes off until it moves or the crowd comes, to save time
STEP_S = 5.0


class Drained(World):
    """A run whose setup has ``crowd_at``. Its split lasts to the end, so it has no recovery."""

    def schedule(self) -> None:
        self._waiting: dict[int, deque[Client]] = {}  # by member of the crowd without a lease: those behind it
        self._crowd: list[Client] = []
        self._served_at = -math.inf
        self._leased: set[int] = set()
        rng = self.stream("identities")
        for host in self.ddhcp_hosts():  # other identities give other shares
            host.change_mac(rng.randrange(1, 200))
        self.start_all(self.setup.boot_spread_s)
        FaultInjector(self).schedule(self.faults)

    def recover(self, advance: Advance) -> None:
        """Let the crowd come, until no node has leased anything for a while."""
        for client in self.clients.values():
            client.stop_random_actions()  # a phone would give up
            if client.state is ClientState.OFF and client.host is not None and client.host.is_up:
                client.join(client.host)
        if not self._await_service(advance):
            return
        for segment in self.setup.segments:
            queue = deque(client for client in self._absent() if client.number in segment.clients)
            for host in self._running():
                self._send_next(queue, host)
        self._served_at = self.now
        while self.now < self._served_at + PATIENCE_S:
            if not advance("crowd", self._served_at + PATIENCE_S):
                return

    def _await_service(self, advance: Advance) -> bool:
        """Check that the nodes serve, before the pool is empty. Returns false if the run is to stop."""
        return True

    def _running(self) -> list[Host]:
        return [host for host in self.hosts.values() if host.is_up]

    def _absent(self) -> list[Client]:
        return [client for client in self.clients.values() if client.host is None]

    def _send_next(self, queue: deque[Client], host: Host) -> None:
        if queue:
            client = queue.popleft()
            self._crowd.append(client)
            self._waiting[client.number] = queue
            client.join(host)

    def _end_long_wait(self, client: Client) -> None:
        is_tired = client.waiting_since is not None and self.now > client.waiting_since + RESIDENTS_PATIENCE_S
        if is_tired and not self._crowd and not client.holds_address:
            self.engine.after(0.0, client.go_off)

    def acknowledged(self, client: Client, host: Host, granter: int, client_state: str) -> None:
        super().acknowledged(client, host, granter, client_state)
        self._leased.add(client.address)
        queue = self._waiting.pop(client.number, None)
        if queue is not None and client.host is not None:
            self._served_at = self.now
            self._send_next(queue, client.host)

    def report(self) -> Report:
        report = super().report()
        report.crowd_addresses = len({client.address for client in self._crowd if client.holds_address})
        return report


class DrainedLan(Drained, Site):
    """Partners, whose beacons a one-way link stops too, unless the servers have a cable of their own."""

    def transmit(self, client: Client, message: Message, destination: int) -> None:
        super().transmit(client, message, destination)
        self._end_long_wait(client)

    def _passes_beacon(self, sender: int, receiver: int) -> bool:
        is_cut = not self._lan.has_sync_cable and self.network.is_cut(sender, receiver)
        return not is_cut and super()._passes_beacon(sender, receiver)


class DrainedMesh(Drained, MeshLinks):
    """A mesh, whose nodes must serve again within a claim's lifetime and a lease time after the story (I23)."""

    def schedule(self) -> None:
        self._unheard_releases: set[tuple[int, int]] = set()  # a node, and a block that it must take for another's
        self.observer.on_claims.append(self._note_releases)
        super().schedule()

    def _note_releases(self, owner: int, claims: list[tuple[int, int]]) -> None:
        for index, timeout_s in claims:
            if not timeout_s:
                self._unheard_releases |= {(each, index) for each in self.hosts if self.network.is_cut(owner, each)}

    def transmit(self, client: Client, message: Message, destination: int) -> None:
        super().transmit(client, message, destination)
        self._end_long_wait(client)

    def _await_service(self, advance: Advance) -> bool:
        setup = self.setup
        old = [host for host in self._running() if not self.joins_later(host)]
        for host, client in zip(old, self._absent(), strict=False):
            self._send_next(deque([client]), host)
        deadline = self.now + setup.claim_lifetime_s + setup.lease_s
        while failing := [host for host in old if self._has_unserved(host) and self._has_unused_share(host)]:
            if self.now >= deadline:
                names = ", ".join(f"n{host.number}" for host in failing)
                self.observer.violation("I23", f"clients wait at {names}, although the share has unused addresses")
                break
            if not advance("service", self.now + STEP_S):
                return False
        return True

    def _has_unserved(self, host: Host) -> bool:
        clients = [self.clients[number] for number in self.setup.segments[0].clients if number in self.clients]
        return any(client.host is host and client.is_unserved and not client.holds_address for client in clients)

    def _has_unused_share(self, host: Host) -> bool:
        """Return whether a node's share has an address that was never leased, in a block that no other node has had."""
        pool = self.setup.pool
        hosts = self.ddhcp_hosts()
        ring = HashRing(NodeIdentity(other.identity) for other in hosts if other.incarnation)
        own = NodeIdentity(hosts[host.number].identity)
        for address in self.configurations.on_node(host.number, 0).open_addresses() - self._leased:
            index = pool.index_of(Address(address))
            is_in_share = ring.before(index * RING // pool.block_count, 1, lambda _: True) == (own,)
            first_owner = next(iter(self.observer.blocks[index].claims), host.number)
            if is_in_share and first_owner == host.number and (host.number, index) not in self._unheard_releases:
                return True
        return False
