"""Leave the address of an ended reservation to a missing partner, which may still lease it to the former host."""

from __future__ import annotations

from ...primitives.identifiers import Address
from ..identity.peer import Peer
from ..state.component import Component, State
from ..state.lease import SELF
from ..state.replica_sets import NOBODY
from .record_publisher import REASSIGN, Publisher
from .unclaimed_blocks import UnclaimedBlocks


class EndedReservations(Component):
    """Makes that partner the address's allocator (rule 8). The record outlasts a restart; a takeover undoes it."""

    def __init__(self, state: State, publisher: Publisher, unclaimed: UnclaimedBlocks) -> None:
        super().__init__(state)
        self._publisher = publisher
        self._unclaimed = unclaimed

    def on_ended(self, addresses: list[Address], now: float) -> None:
        """React to an edit that has taken these addresses from their hosts."""
        missing = [peer for peer in self._peers.partners.values() if peer.is_unreachable and not peer.is_down]
        for address in filter(self._leases.plan.is_in_ranges, addresses) if missing else ():
            self._leave_to(missing[0], address, now)

    def _leave_to(self, peer: Peer, address: Address, now: float) -> None:
        self._unclaimed.open_with(peer, address, now)
        replicas = self._replica_sets.get(self._context.pool.index_of(address))
        if replicas is None or not replicas.has_live(peer.address):
            return
        if (lease := self._leases.binding(address)) is not None:
            lease.since = None  # the partner may have the binding too, so its end needs agreement
        elif self._leases.allocator(address) in (SELF, NOBODY):
            self._publisher.publish(address, REASSIGN, now, peer.address)
