"""Who knows where a client has its address: its registrars, two nodes that everybody finds by its hardware address.

The owner of a lease tells them when it begins, once more when it is first renewed, in case that this was not heard, and
again after nodes have come, gone or started anew. So a node to which a client moves need not ask everybody. A registrar
that was asked about a new client, and knew nothing, has learnt by that who serves it, and need not be told at once.
"""

from __future__ import annotations

import zlib
from collections import OrderedDict
from collections.abc import Sequence
from typing import Final

from ...swarm import CAN_KEEP, LookupMessage
from ..effects import Effect, ProlongLease, SaveLease
from ..membership.placement import Placement
from ..remedies import Remedy
from ..state.component import Component, State
from ..state.lease import LEASED, Lease
from ..state.limits import remember
from ..state.peers import Peer, Peers

REGISTRARS: Final = 2  # of a client
TOLD: Final = 2  # times that each of them is told of a lease
INFORMED_AFTER: Final = 0.6  # of a lease: by then each client has renewed, and its registrars been told
LOSSY: Final = 20  # a link loses much if it loses more than one refresh in so many
MAX_REGISTERED: Final = 65536  # clients in each table here, some 10 MB; the oldest are forgotten


class ClientDirectory(Component):
    """Tells the registrars of this node's clients, and is one of others' clients."""

    def __init__(self, state: State, placement: Placement) -> None:
        super().__init__(state)
        self._placement = placement
        # By zone and hardware address: which address a client has, and who asked about one of which nobody knew.
        self._registry: OrderedDict[tuple[int, bytes], int] = OrderedDict()
        self._asking: OrderedDict[tuple[int, bytes], bytes] = OrderedDict()
        # By hardware address: the registrar that knows by such a question who serves a client.
        self._informed: OrderedDict[bytes, bytes] = OrderedDict()
        self._restarts = 0  # of other nodes

    def is_needed(self) -> bool:
        """Return whether a peer may have leases that this node does not store."""
        return self._context.has_carrier and not self._peers.are_all_partners(self._context.config.replicas)

    def of(self, chaddr: bytes, now: float) -> tuple[bytes, ...]:
        """The registrars of a client, perhaps with this node among them."""

        def is_there(address: bytes) -> bool:
            peer = self._peers.get(address)
            is_one = peer is not None and peer.can(CAN_KEEP) and Peers.is_there(peer, now)
            return is_one or address == self._context.address

        return self._placement.first_before(zlib.crc32(chaddr), REGISTRARS, is_there, now)

    def to_ask(self, registrars: Sequence[bytes], now: float) -> list[Peer]:
        """Which of its registrars are to be asked about a client that this node knows nothing of: one, as all are told
        the same, unless much gets lost. One that came lately may not have been told yet."""
        peers = [peer for address in registrars if (peer := self._peers.get(address)) is not None]
        # One may seem lost that was not, as a node changes its pace.
        if any((peer.refreshes_lost - 1) * LOSSY > peer.refreshes for peer in peers):
            return peers
        came_at = {peer.address: peer.came_at for peer in peers} | {self._context.address: self._context.link_up_at}
        informed_at = now - INFORMED_AFTER * self._context.longest_lease_s
        best = min(registrars, key=lambda address: max(informed_at, came_at[address]), default=b"")
        return [peer for peer in peers if peer.address == best]

    def where(self, zone: int, chaddr: bytes) -> int | None:
        """The address of a client in one subnet, as far as this node was told."""
        return self._registry.get((zone, chaddr))

    def served_by(self, zone: int, chaddr: bytes, asking: bytes) -> bytes:
        """The node that is likely to serve a client of which nothing else is known: the first that asked about it, and
        that may be who does now."""
        if not self._context.has(Remedy.REGISTRARS):
            return asking
        server = self._asking.get((zone, chaddr), asking)
        remember(self._asking, (zone, chaddr), server, MAX_REGISTERED)
        return server

    def note_informed(self, chaddr: bytes, registrar: bytes) -> None:
        """A registrar was asked about a client and knew nothing."""
        remember(self._informed, chaddr, registrar, MAX_REGISTERED)

    def replan(self) -> None:
        """Find clients in the subnets that there are now."""
        plan = self._leases.plan
        registered = (((plan.zone_at(at) or 0, chaddr), at) for (_, chaddr), at in self._registry.items())
        self._registry = OrderedDict(registered)

    def register(self, chaddr: bytes, address: int) -> None:
        """A client has ``address``, in another node's block."""
        key = self._leases.plan.zone_at(address) or 0, chaddr
        remember(self._registry, key, address, MAX_REGISTERED)
        self._asking.pop(key, None)

    def note(self, effects: Sequence[Effect], now: float) -> None:
        """Learn from what an event has this node store which leases began or were renewed."""
        if not self.is_needed() or not self._context.has(Remedy.REGISTRARS):
            return
        for effect in list(effects):
            if isinstance(effect, (SaveLease, ProlongLease)):
                lease = self._leases.at(effect.lease.address if isinstance(effect, SaveLease) else effect.address)
                if lease is not None and lease.state is LEASED and lease.granted_at == now:
                    self._tell(lease, now)

    def on_started_anew(self) -> None:
        """Another node has forgotten of which clients it is a registrar."""
        self._restarts += 1

    def _tell(self, lease: Lease, now: float) -> None:
        version = self._placement.version + self._restarts
        if lease.registered_at != version:
            lease.registered_at, lease.registrations = version, 0
        if lease.registrations >= TOLD:
            return
        lease.registrations += 1
        informed = self._informed.pop(lease.chaddr, b"")
        for registrar in self.of(lease.chaddr, now):
            if registrar == self._context.address:
                self.register(lease.chaddr, lease.address)
            elif registrar != informed:
                self._context.tell(
                    registrar, LookupMessage(lease.address, 0, lease.chaddr, lease.identity, is_note=True)
                )
