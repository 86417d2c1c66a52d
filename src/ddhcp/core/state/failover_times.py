"""How long the leases of an address block can be. ``authority/waits.py`` derives the waits from that."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final

from ...primitives.identifiers import HOME_SCOPE, Address, BlockIndex, ScopeNumber
from ..records import StoredLease
from .blocks import DRIFT
from .context import Context
from .lease import Lease
from .leases import LeaseTable

ACK_DELAY_S: Final = 1.5  # a client may count its lease from an ACK that waited this long


def with_margin_s(lease_s: float) -> float:
    """Return how long a lease of ``lease_s`` seconds can last at a client with a slow clock."""
    return lease_s * (1 + DRIFT) + ACK_DELAY_S


def margin_s(lease: Lease) -> float:
    """Return for how long an address stays its client's after the lease has expired."""
    lease_s = lease.granted_s or lease.term_s
    return with_margin_s(lease_s) - lease_s


class FailoverTimes:
    """Computes the lease times and lead times (MCLT) that apply to an address block, in seconds."""

    def __init__(self, context: Context, leases: LeaseTable) -> None:
        self._context = context
        self._leases = leases
        self.terms: dict[int, int] = {}  # the longest dynamic lease of each subnet; replaced when it changes
        self._highest: dict[int, int] = {}  # the same, with earlier configurations and the stored leases

    def subnet_of(self, address: Address) -> int:
        """Return the key of an address in ``terms``."""
        return self._key_of(self._leases.plan.scope_at(address) or HOME_SCOPE)

    def _key_of(self, scope: ScopeNumber) -> int:
        """Return the first IPv4 or IPv6 address of a scope's subnet, which an edit does not renumber."""
        plan = self._leases.plan
        network6 = plan.network6_of(scope)
        return plan.network_of(scope).prefix if network6 is None else network6.first

    def follow_configuration(self) -> None:
        """Note the lease times after a change of the subnets, classes, reservations or options."""
        plan, default_s = self._leases.plan, self._default_s()
        terms = {self._key_of(scope): plan.longest_lease_s(scope, default_s) for scope in plan.scope_numbers}
        if terms != self.terms:
            self.terms = terms
            self._allow_for(terms)

    def restore(self, rows: Iterable[StoredLease]) -> dict[int, int]:
        """Allow for the stored dynamic leases, and return the longest of each subnet."""
        found: dict[int, int] = {}
        for row in rows:
            if row.term_s and self._leases.plan.is_dynamic(row.address):
                subnet = self.subnet_of(row.address)
                found[subnet] = max(found.get(subnet, 0), row.term_s)
        self._allow_for(found)
        return found

    def _allow_for(self, terms: dict[int, int]) -> None:
        for subnet, term_s in terms.items():
            self._highest[subnet] = max(self._highest.get(subnet, 0), term_s)
            self._context.cover_lease(term_s)

    def _default_s(self) -> int:
        """Return the default lease time. Other nodes keep the configured one if option 51 lowers it here."""
        return max(self._context.lease_time_s, self._context.config.lease_time_s)

    def lease_s(self, index: BlockIndex) -> int:
        """Return the default lease time in an address block."""
        plan, default_s = self._leases.plan, self._default_s()
        longest_s = 0
        for scope in plan.scopes_in(index):
            subnet = plan.subnet(scope)
            longest_s = max(longest_s, (subnet.profile.lease_time_s if subnet is not None else 0) or default_s)
        return longest_s or default_s

    def longest_s(self, index: BlockIndex) -> int:
        """Return the longest lease that a client without a reserved address can get in a block."""
        plan, default_s = self._leases.plan, self._default_s()
        return max(plan.longest_lease_s(scope, default_s) for scope in plan.scopes_in(index) or (HOME_SCOPE,))

    def unknown_lease_s(self, index: BlockIndex) -> float:
        """Return how long a full lease can last that a missing member has granted, under any configuration it has."""
        plan, longest_s = self._leases.plan, self.longest_s(index)
        for scope in plan.scopes_in(index):
            longest_s = max(longest_s, self._highest.get(self._key_of(scope), 0))
        return with_margin_s(longest_s)

    def lead_s(self, index: BlockIndex) -> float:
        """Return how long a lease can last that no other replica set member has stored."""
        return min(with_margin_s(self._context.config.lead_time_s), self.unknown_lease_s(index))
