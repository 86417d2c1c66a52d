"""Move a client to its reserved address when it renews another one, since many devices never restart."""

from __future__ import annotations

from typing import Final

from ....primitives.identifiers import Address
from ...ownership.block_claiming import BlockClaimer
from ...roaming.lease_lookup import Lookup
from ...state.component import Component, State
from ...state.lease import HELD
from ...state.limits import RateLimiter
from ...state.relation import SAME_CLIENT
from ..conflicts.arp_probe import Callback
from ..conflicts.detector import ConflictDetector
from ..exchange import Exchange
from ..replies import ReplySender
from .allocator import Allocator

# Some clients omit the reservation's identifier from their DISCOVER and get a dynamic address again. They are sent two
# NAKs, in case one is lost, and then only one in this interval.
MOVED_EVERY_S: Final = 3600.0


class ReservationMoves(Component):
    """Sends a NAK for a dynamic address if the client's next DISCOVER will get it its reserved one."""

    def __init__(
        self,
        state: State,
        claimer: BlockClaimer,
        lookup: Lookup,
        allocator: Allocator,
        conflicts: ConflictDetector,
        replies: ReplySender,
    ) -> None:
        super().__init__(state)
        self._claimer = claimer
        self._lookup = lookup
        self._allocator = allocator
        self._conflicts = conflicts
        self._replies = replies
        self._rate = RateLimiter(1 / MOVED_EVERY_S, 2)

    def start(self, exchange: Exchange, address: Address, reserved: Address, then: Callback, now: float) -> bool:
        """Start moving a client from ``address`` to ``reserved``. Returns False if its REQUEST proceeds as usual.

        ``then`` is called if the REQUEST has to be handled again after a probe.
        """
        lease = self._leases.at(reserved)
        # If the binding is this client's own, the DHCPv6 Reply that moved it was lost.
        is_own = exchange.relation_to(lease) is SAME_CLIENT
        if exchange.in_use and lease is not None and lease.state in HELD and not is_own:
            return False  # another interface of the same host uses it
        if self._allocator.is_reserved_grantable(exchange, reserved, now):
            is_unused = self._conflicts.check_reserved(exchange, reserved, now, then)
            return is_unused is None or (is_unused and self.move(exchange, address, now))
        if not self._seek(exchange, reserved, now):
            return False
        self._decisions.note(exchange.chaddr, now, "REQUEST", "asking", "other-node", reserved)
        return True

    def _seek(self, exchange: Exchange, address: Address, now: float) -> bool:
        """Query the owner of a reserved address and return True, or else try to claim its block."""
        if self._lookup.confirm_address(exchange, address, now):
            return True
        self._claimer.want(self._context.pool.index_of(address), now)
        return False

    def move(self, exchange: Exchange, address: Address, now: float) -> bool:
        """Send a NAK so that the client restarts with a DISCOVER. Returns False if that is rate limited."""
        is_moved = exchange.finds_reservation() or self._rate.allows(exchange.device, now)
        if is_moved:
            self._replies.nak(exchange, "another-reserved", address, now)
        return is_moved
