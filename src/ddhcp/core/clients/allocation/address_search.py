"""The search for an address for a client that has none: a free one, else one that somebody left without a word."""

from __future__ import annotations

from typing import Final

from ...bindings.granting import OFFER_LIFETIME_S, Granting
from ...bindings.termination import Termination
from ...state.component import Component, State
from ...state.lease import OFFERED, Lease
from ...state.subnet_leases import MAX_TRIED
from ..conflicts.arp_probe import NOBODY, Then
from ..conflicts.detector import ConflictDetector
from ..exchange import Exchange

# One that nobody took up by now makes room when addresses are short: its client has asked again by now, or was none
# (RFC 2131 4.1: the first retransmission comes after 4 s).
OFFER_GRACE_S: Final = 4.0
TRIED_AGAIN_S: Final = 60.0  # an address that is still in use is not tried again before this
ALIVE_ENOUGH: Final = 3  # clients behind one hardware address that are there: then so are the others, it is assumed
LATER: Final = 0  # instead of an address: it is being found out whether there is one


class AddressSearch(Component):
    """Looks in own blocks alone."""

    def __init__(self, state: State, granting: Granting, termination: Termination, conflicts: ConflictDetector) -> None:
        super().__init__(state)
        self._granting = granting
        self._termination = termination
        self._conflicts = conflicts

    def find(self, x: Exchange, now: float, then: Then) -> int | None:
        """An address of ours for a client; None if there is none. ``LATER``: ``then`` is called when to look again."""
        zone = x.terms.zone
        if self._granting.is_crowded(x.chaddr, zone) and x.alive_beside < ALIVE_ENOUGH:
            address = self._make_room(x, x.chaddr, now, then)
            if address is not None or x.alive_beside < ALIVE_ENOUGH:
                return address
        address = self._conflicts.take_probed(x, now)
        if address is None:
            address = self._leases.pick_free(x.key, zone)
        if address is None:
            address = self._recycle(zone, now)
        if address is None:
            address = self._make_room(x, b"", now, then)
        return address if address is not None else self._try_again(x, now, then)

    def _recycle(self, zone: int, now: float) -> int | None:
        """The address of the oldest offer, if nobody took it up for long: floods of DISCOVERs shall not keep addresses
        from those who go on to lease one (I25)."""
        oldest = self._leases.oldest_offer(zone)
        if oldest is None or not self._is_vain(oldest, now) or self._conflicts.is_awaited(oldest.address):
            return None
        self._context.count("dhcp.offers_recycled")
        return self._forget(oldest)

    @staticmethod
    def _is_vain(offer: Lease, now: float) -> bool:
        return offer.expires_at - OFFER_LIFETIME_S + OFFER_GRACE_S <= now

    def _forget(self, offer: Lease) -> int | None:
        self._granting.withdraw_offer(offer)
        return offer.address if self._leases.is_free(offer.address) else None

    def _abandon(self, lease: Lease, now: float) -> int | None:
        self._termination.abandon(lease, now)
        return lease.address if self._leases.is_free(lease.address) else None

    def _make_room(self, x: Exchange, chaddr: bytes, now: float, then: Then) -> int | None:
        """The address that has been unused for longest by the clients behind one hardware address, b"" for any that has
        many, if nobody answers for it: a machine that calls itself something else at each start leaves one each time.
        """
        for _ in range(MAX_TRIED):
            lease = self._leases.make_room(x.terms.zone, chaddr)
            if lease is None:
                return None
            if lease.state is OFFERED:
                return self._forget(lease) if self._is_vain(lease, now) else None
            user = self._conflicts.responder(lease.address, now)
            if user is None and self._conflicts.can_probe(x):
                return self._ask(x, lease.address, now, then)
            if user == NOBODY or (user is None and self._has_missed_renewal(lease, now)):
                if lease.chaddr == x.chaddr:  # it is the same machine, here
                    return self._abandon(lease, now)
                if not lease.place:  # else it was last heard at another node
                    self._termination.release(lease.address, now)
                    return lease.address if self._leases.is_free(lease.address) else None
            elif user is None:
                return None
            self._termination.note_alive(lease)
            x.alive_beside += 1
            if x.alive_beside >= ALIVE_ENOUGH:
                return None
        return None

    @staticmethod
    def _has_missed_renewal(lease: Lease, now: float) -> bool:
        """Whether the client should have renewed by now: at half of its lease, or somewhat later (RFC 2131 4.4.5)."""
        return lease.granted_s > 0 and lease.expires_at - now < lease.granted_s / 4

    def _try_again(self, x: Exchange, now: float, then: Then) -> int | None:
        """The address that was out of service for longest, if nobody uses it any more."""
        for _ in range(MAX_TRIED):
            lease = self._leases.longest_out_of_service(x.terms.zone, now)
            if lease is None:
                return None
            user = self._conflicts.responder(lease.address, now)
            if user is None:
                return self._ask(x, lease.address, now, then) if self._conflicts.can_probe(x) else None
            if user in (NOBODY, x.mac):
                return self._abandon(lease, now)
            self._termination.postpone_reclaim(lease.address, now + TRIED_AGAIN_S)
        return None

    def _ask(self, x: Exchange, address: int, now: float, then: Then) -> int:
        self._conflicts.probe(x, address, now, then)
        return LATER
