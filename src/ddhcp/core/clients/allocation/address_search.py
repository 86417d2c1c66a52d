"""Find an address for a new client: a free one, else one reclaimed from a stale offer or binding."""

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

# When addresses run out, an offer older than this is reused. A real client would have retransmitted by then (RFC 2131
# 4.1).
OFFER_GRACE_S: Final = 4.0
TRIED_AGAIN_S: Final = 60.0  # interval between probes of a quarantined address that is still in use
ALIVE_ENOUGH: Final = 3  # stop reclaiming once this many leases of one MAC have proved to be in use
LATER: Final = 0  # in place of an address: a probe is pending


class AddressSearch(Component):
    """Searches this node's blocks for an address that is free or can be reclaimed."""

    def __init__(self, state: State, granting: Granting, termination: Termination, conflicts: ConflictDetector) -> None:
        super().__init__(state)
        self._granting = granting
        self._termination = termination
        self._conflicts = conflicts

    def find(self, x: Exchange, now: float, then: Then) -> int | None:
        """Return an address, None if there is none, or ``LATER`` if ``then`` will be called after a probe."""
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
        """Reclaim the oldest offer if it is stale, so that a DISCOVER flood cannot exhaust the pool."""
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
        """Reclaim the least recently used lease of a MAC with many client identifiers, unless it is in use.

        Some machines send a new identifier at each boot. An empty ``chaddr`` selects any such MAC.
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
                if lease.chaddr == x.chaddr:  # the same machine
                    return self._abandon(lease, now)
                if not lease.place:  # otherwise it is on another node's link, out of reach of the probe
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
        """Return whether a lease is well past T1 without a renewal (RFC 2131 4.4.5)."""
        return lease.granted_s > 0 and lease.expires_at - now < lease.granted_s / 4

    def _try_again(self, x: Exchange, now: float, then: Then) -> int | None:
        """Reclaim the address that has been quarantined longest, if a probe finds it unused."""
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
