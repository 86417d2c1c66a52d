"""Leave an expired binding to a device that is likely to return, so that either partner can serve it alone.

A free address has one allocator, while any member renews a binding. Example: an office's range is three quarters full
by day, and empty at night. If the link between the servers broke at night, and all addresses were free, the larger
building would have only half of them in the morning. So the bindings of *regulars* outlast their leases.

This only delays the proposal of an end (``expiry_agreement.py``), and so cannot cause a duplicate.
"""

from __future__ import annotations

from typing import Final

from ...dhcp import keys
from ...primitives.identifiers import BlockIndex, ScopeNumber
from ..identity.peer import Peer
from ..membership.address_usage import AddressUsage
from ..state.component import Component, State
from ..state.lease import KEPT, Lease

REGULAR_AFTER_S: Final = 4 * 3600  # a visitor stays for less
KEPT_FOR_S: Final = 4 * 86400  # a long weekend
FREE_ONE_IN: Final = 10  # with fewer free addresses than one in so many, no binding outlasts its lease


def _is_regular(lease: Lease) -> bool:
    """Return whether a device has come back to its address, or has stayed long. A restart forgets both."""
    if lease.has_returned or lease.since is None:
        return True
    last_renewed_at = lease.expires_at - lease.term_s
    return last_renewed_at >= lease.since + REGULAR_AFTER_S


class Regulars(Component):
    """The one rule for how long an expired binding stays its client's."""

    def __init__(self, state: State, usage: AddressUsage) -> None:
        super().__init__(state)
        self._usage = usage
        self._blocks: dict[ScopeNumber, dict[BlockIndex, None]] = {}  # by scope: those in which an end was put off

    def kept_until(self, lease: Lease, voters: list[Peer], now: float) -> float:
        """Return when to end an expired binding. ``voters``: the other members that know it."""
        return lease.expires_at + (KEPT_FOR_S if self._is_worth_keeping(lease, voters, now) else 0)

    def _is_worth_keeping(self, lease: Lease, voters: list[Peer], now: float) -> bool:
        if not any(peer.partner_address for peer in voters) or self._sharing.is_shared:
            return False
        ending = lease.ending
        if lease.state is not KEPT or ending.is_released or ending.is_proposed or ending.has_agreed:
            return False
        plan = self._leases.plan
        scope = plan.scope_at(lease.address)
        if scope is None or not plan.is_dynamic(lease.address) or keys.is_former_host(lease.identity):
            return False
        return _is_regular(lease) and self._has_room(scope, now)

    def _has_room(self, scope: ScopeNumber, now: float) -> bool:
        size, _, unleased = self._usage.count(scope, now)
        free = unleased - self._leases.kept_in_scope(scope) - self._leases.offered_in_scope(scope)
        return free * FREE_ONE_IN > size

    def note_kept(self, lease: Lease) -> None:
        """Mark a binding whose end is put off, and remember its block in case the scope fills."""
        lease.awaits_return = True
        scope = self._leases.plan.scope_at(lease.address)
        if scope is not None:
            self._blocks.setdefault(scope, {})[self._context.pool.index_of(lease.address)] = None

    def review(self, scope: ScopeNumber, now: float) -> None:
        """When a scope has filled, have the bindings of its absent regulars ended."""
        if scope in self._blocks and not self._has_room(scope, now):
            self._replica_sets.to_review.update(self._blocks.pop(scope))
