"""Clients that have an address while another one is reserved for them: many devices are never restarted, so they are
moved when they renew."""

from __future__ import annotations

from typing import Final

from ...ownership.inquirer import Inquirer
from ...roaming.lookup import Lookup
from ...state.component import Component, State
from ...state.lease import HELD
from ...state.limits import RateLimiter
from ..conflicts.arp_probe import Then
from ..conflicts.detector import ConflictDetector
from ..exchange import Exchange
from ..replies import ReplySender
from .allocator import Allocator

# Some come back without their reserved address, as they say only in some messages who they are. They are left alone for
# so long, after two attempts: a NAK may be lost.
MOVED_EVERY_S: Final = 3600.0


class ReservationMoves(Component):
    """Refuses such a client its address if it would certainly get the reserved one by starting over (D10)."""

    def __init__(
        self,
        state: State,
        inquirer: Inquirer,
        lookup: Lookup,
        allocator: Allocator,
        conflicts: ConflictDetector,
        replies: ReplySender,
    ) -> None:
        super().__init__(state)
        self._inquirer = inquirer
        self._lookup = lookup
        self._allocator = allocator
        self._conflicts = conflicts
        self._replies = replies
        self._rate = RateLimiter(1 / MOVED_EVERY_S, 2)

    def begins(self, x: Exchange, address: int, reserved: int, then: Then, now: float) -> bool:
        """Refuse ``address``, or find out whether the client would get the reserved one. False if it goes on as it is;
        ``then`` is called if it is to be asked again."""
        lease = self._leases.at(reserved)
        if x.request.ciaddr and lease is not None and lease.state in HELD:
            return False  # by another card of the same host, and both are in use
        if self._allocator.is_grantable(x, reserved, now):
            is_unused = self._conflicts.check_reserved(x, reserved, now, then)
            return is_unused is None or (is_unused and self.move(x, address, now))
        if not self._seek(x, reserved, now):
            return False
        self._decisions.note(x.chaddr, now, "REQUEST", "asking", "other-node", reserved)
        return True

    def _seek(self, x: Exchange, address: int, now: float) -> bool:
        """Find out whether a client that has another address could have its reserved one: whether the owner of the
        block was asked. If there is none the block is claimed."""
        if self._lookup.ask_for(x.request, x.link, x.key, address, now):
            return True
        self._inquirer.want(self._context.pool.index_of(address), now)
        return False

    def move(self, x: Exchange, address: int, now: float) -> bool:
        """Have the client start over. False if it did so lately, and came back without its reserved address."""
        is_moved = self._rate.allows(x.chaddr, now)
        if is_moved:
            self._replies.nak(x, "another-reserved", address, now)
        return is_moved
