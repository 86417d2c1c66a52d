"""Clients that have an address while another one is reserved for them: many devices are never restarted, so they are
moved when they renew."""

from __future__ import annotations

from typing import Final

from ...bindings.termination import Termination
from ...ownership.inquirer import Inquirer
from ...roaming.lookup import Lookup
from ...state.blocks import BlockState
from ...state.component import Component, State
from ...state.lease import HELD
from ...state.limits import RateLimiter
from ..conflicts.arp_probe import ArpProbes, Then
from ..exchange import Exchange
from ..replies import ReplySender
from .offers import Offers

MOVED_SOON_S: Final = 120  # the lease of a client that is to have another address as soon as its block is claimed

# Some come back without their reserved address, as they say only in some messages who they are. They are left alone for
# so long, after two attempts: a NAK may be lost.
MOVED_EVERY_S: Final = 3600.0


class ReservationMoves(Component):
    """Refuses such a client its address if it would certainly get the reserved one by starting over (D10)."""

    def __init__(
        self,
        state: State,
        inquirer: Inquirer,
        termination: Termination,
        lookup: Lookup,
        replies: ReplySender,
        arp_probes: ArpProbes,
        offers: Offers,
    ) -> None:
        super().__init__(state)
        self._inquirer = inquirer
        self._termination = termination
        self._lookup = lookup
        self._replies = replies
        self._arp_probes = arp_probes
        self._offers = offers
        self._rate = RateLimiter(1 / MOVED_EVERY_S, 2)

    def begins(self, x: Exchange, address: int, reserved: int, then: Then, now: float) -> bool:
        """Refuse ``address``, or find out whether the client would get the reserved one. False if it goes on as it is;
        ``then`` is called if it is to be asked again."""
        lease = self._leases.at(reserved)
        if x.request.ciaddr and lease is not None and lease.state in HELD:
            return False  # by another card of the same host, and both are in use
        if self._offers.is_grantable(x, reserved, now):
            return self._begins_here(x, address, reserved, then, now)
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

    def _begins_here(self, x: Exchange, address: int, reserved: int, then: Then, now: float) -> bool:
        """The same where the reserved address is free in an own block: somebody may use it without a lease."""
        user = self._arp_probes.user(reserved, now)
        if user is None and not x.request.giaddr and self._arp_probes.can_ask(x.terms.zone):
            self._arp_probes.ask(reserved, x.terms.zone, now, then, x.key)
        elif user and user != x.mac:
            self._termination.take_out(reserved, user, now)
            return False
        else:
            return self.move(x, address, now)
        return True

    def move(self, x: Exchange, address: int, now: float) -> bool:
        """Have the client start over. False if it did so lately, and came back without its reserved address."""
        is_moved = self._rate.allows(x.chaddr, now)
        if is_moved:
            self._replies.nak(x, b"another address is reserved for you", "another-reserved", address, now)
        return is_moved

    def lease_time_s(self, x: Exchange, address: int) -> int:
        """For how long a client is to have ``address``."""
        lease_s, reserved = x.terms.lease_time_s(x.request.lease_time_s), x.terms.reserved
        if reserved is None or reserved == address:
            return lease_s
        is_to_come = self._table.state(self._context.pool.index_of(reserved)) is BlockState.CLAIMING
        return min(lease_s, MOVED_SOON_S) if is_to_come else lease_s
