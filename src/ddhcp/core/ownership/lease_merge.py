"""Entering another node's leases in an own block: what is known of those in a block that this node adopts or is given,
and what the loser of a dispute tells."""

from __future__ import annotations

import logging
from collections.abc import Iterable

from ..effects import SaveLease
from ..records import StoredLease
from ..state.component import Component
from ..state.lease import HELD, TAKEN, LeaseState


class LeaseMerger(Component):
    """Has one client at each address, whoever leased it."""

    def merge_all(self, index: int, leases: Iterable[tuple[StoredLease, float | None]], now: float) -> None:
        """Enter leases in block ``index``, each with the instant since when its client has had the address, None if
        that is not known."""
        contested = sum(not self.merge(lease, since, now) for lease, since in leases)
        if contested:
            self._context.log(logging.WARNING, "addresses-contested", block=index, addresses=contested)

    def merge(self, lease: StoredLease, since: float | None, now: float) -> bool:
        """Enter another node's lease of an address in a block of ours, which its client has had ``since`` then.

        False if a client of ours holds the address too. The older binding stays, ours if that cannot be told, and the
        other client is refused at its next renewal, so that exactly one goes on. A lease that has ended,
        whose address is only kept for its client, gives way to one that runs.
        """
        leases = self._leases
        expires_at, kept_until, is_uncontested = lease.expires_at, lease.expires_at + lease.kept_s, True
        if kept_until <= now or leases.is_reserved(lease.address):
            return True
        if lease.state == LeaseState.DECLINED.value:
            if leases.is_unbound(lease.address):
                self._bind(lease, LeaseState.DECLINED, expires_at, None)
            return True
        ours = leases.at(lease.address)
        if ours is not None and ours.state in TAKEN:
            if ours.state is LeaseState.DECLINED:
                return True
            if not leases.belongs(ours, lease.identity, lease.chaddr):
                if ours.state in HELD:
                    is_running, is_ours_running = expires_at > now, ours.state is LeaseState.LEASED
                    if is_ours_running and not is_running:
                        return True
                    is_uncontested = is_running and not is_ours_running
                    is_older = since is not None and ours.since is not None and since < ours.since
                    if not is_uncontested and not is_older:
                        return False
                else:
                    leases.forget(ours)  # an offer, which a lease outweighs
            elif ours.state is LeaseState.LEASED:
                expires_at = max(expires_at, ours.expires_at)
            elif ours.state is LeaseState.KEPT:
                kept_until = max(kept_until, ours.expires_at)
        state = LeaseState.LEASED
        if expires_at <= now:
            state, expires_at = LeaseState.KEPT, kept_until
        else:
            self._context.cover_lease(expires_at - now)
        self._bind(lease, state, expires_at, since)
        return is_uncontested

    def _bind(self, lease: StoredLease, state: LeaseState, until: float, since: float | None) -> None:
        bound = self._leases.bind(lease.address, lease.identity, lease.chaddr, state, until, lease.hostname)
        bound.since = since
        self._context.effects.append(SaveLease(bound.stored()))
