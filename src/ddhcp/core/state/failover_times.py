"""How long the leases of an address block can be. ``authority/waits.py`` derives the waits from that."""

from __future__ import annotations

import math
from collections.abc import Iterable
from typing import Final

from ...primitives.identifiers import HOME_SCOPE, Address, BlockIndex, ScopeNumber
from ..records import StoredLease
from .blocks import DRIFT
from .context import Context
from .lease import Lease, is_taken
from .leases import LeaseTable
from .peers import Peers

ACK_DELAY_S: Final = 1.5  # a client may count its lease from an ACK that waited this long


def with_margin_s(lease_s: float) -> float:
    """Return how long a lease of ``lease_s`` seconds can last at a client with a slow clock."""
    return lease_s * (1 + DRIFT) + ACK_DELAY_S


def margin_s(lease: Lease) -> float:
    """Return for how long an address stays its client's after the lease has expired."""
    lease_s = lease.granted_s or lease.term_s
    return with_margin_s(lease_s) - lease_s


class Period:
    """From when and until when any server may have granted leases of one length in one subnet."""

    __slots__ = ("since", "term_s", "until")

    def __init__(self, term_s: int, since: float) -> None:
        self.term_s = term_s
        self.since = since
        self.until = math.inf

    def leases_end_at(self, lost_at: float) -> float:
        """Return when the last of these leases ends that a server can have granted until ``lost_at``."""
        return min(lost_at, self.until) + with_margin_s(self.term_s) if self.since <= lost_at else -math.inf

    def has_run_out(self, now: float) -> bool:
        """Return whether the period is over and all its leases have ended."""
        return self.until + with_margin_s(self.term_s) < now


class FailoverTimes:
    """Computes the lease times and lead times (MCLT) that apply to an address block (``model/lease_times.pml``)."""

    def __init__(self, context: Context, leases: LeaseTable, peers: Peers) -> None:
        self._context = context
        self._leases = leases
        self._peers = peers
        self.terms: dict[int, int] = {}  # the longest dynamic lease of each subnet; replaced when it changes
        self._served_terms: dict[int, int] = {}  # the same, when this node last had a client link
        self._periods: dict[int, dict[int, Period]] = {}  # by subnet and term, of configurations and stored leases
        self._changed_at = math.inf  # of the periods, until the partners have agreed to the present terms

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
        # A subnet may begin where the home prefix does. Of those with addresses, the longest term comes last.
        found = sorted((plan.size_of(x) > 0, plan.longest_lease_s(x, default_s), x) for x in plan.scope_numbers)
        terms = {self._key_of(scope): term_s for _, term_s, scope in found}
        if terms != self.terms:
            self.terms = terms
            self._context.cover_lease(max(terms.values(), default=0))

    def note_serving(self, agreed_at: float, now: float) -> None:
        """Count the configured terms as used. A joining server's defaults never are.

        ``agreed_at``: until then, no other server had a longer lease time than this node.
        """
        before, self._served_terms = self._served_terms, self.terms
        for subnet, term_s in self.terms.items() if before is not self.terms else ():
            if before.get(subnet) != term_s:
                self._allow_for(subnet, term_s, agreed_at if subnet in before else -math.inf, now)

    @property
    def awaits_agreement(self) -> bool:
        """Whether former terms may still be in use at another server."""
        return self._changed_at < math.inf

    def note_agreed(self, at: float) -> None:
        """End the periods of the former terms if no other server had them at that instant."""
        if at <= self._changed_at or self._served_terms is not self.terms:
            return
        self._changed_at = math.inf
        for subnet, periods in self._periods.items():
            for term_s, period in list(periods.items()):
                if period.has_run_out(at):
                    del periods[term_s]
                elif term_s != self.terms.get(subnet):
                    period.until = min(period.until, at)

    def restore(self, rows: Iterable[StoredLease], now: float) -> dict[int, int]:
        """Allow for the stored dynamic leases, and return the longest of each subnet.

        Leases that have ended count only in a subnet without others: their lease time may have been lowered long ago.
        """
        running: dict[int, int] = {}
        ended: dict[int, int] = {}
        for row in rows:
            if row.term_s and self._leases.plan.is_dynamic(row.address):
                subnet, found = self.subnet_of(row.address), running if row.state in ("leased", "kept") else ended
                found[subnet] = max(found.get(subnet, 0), row.term_s)
        terms = ended | running
        for subnet, term_s in terms.items():
            self._allow_for(subnet, term_s, -math.inf, now)
        return terms

    def note_joined(self, index: BlockIndex, now: float) -> None:
        """Allow for the leases in a block of a member that this node has never met, whose lease time may differ."""
        for lease in self._leases.in_block(index):
            if lease.term_s and is_taken(lease.state) and self._leases.plan.is_dynamic(lease.address):
                self._allow_for(self.subnet_of(lease.address), lease.term_s, -math.inf, now)

    def lower_term(self, lease: Lease, term_s: int, now: float) -> None:
        """Give a renewed binding a shorter term once its former one is out of use. Else a restart would revive that."""
        if not 0 < term_s < lease.term_s or not self._leases.plan.is_dynamic(lease.address):
            return
        period = self._periods.get(self.subnet_of(lease.address), {}).get(lease.term_s)
        has_run_out = period is not None and period.has_run_out(now)
        if has_run_out and not any(peer.may_lease_longer for peer in self._peers.partners.values()):
            lease.term_s, lease.held_until = term_s, 0.0

    def _allow_for(self, subnet: int, term_s: int, since: float, now: float) -> None:
        periods = self._periods.setdefault(subnet, {})
        if (known := periods.get(term_s)) is not None and not known.has_run_out(now):
            since = min(since, known.since)
        periods[term_s], self._changed_at = Period(term_s, since), now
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

    def leases_end_at(self, index: BlockIndex, lost_at: float) -> float:
        """Return when the last lease in a block ends that a server can have granted until ``lost_at``."""
        ends_at = -math.inf if self._served_terms is self.terms else lost_at + with_margin_s(self.longest_s(index))
        for scope in self._leases.plan.scopes_in(index) or (HOME_SCOPE,):
            for period in self._periods.get(self._key_of(scope), {}).values():
                ends_at = max(ends_at, period.leases_end_at(lost_at))
        return ends_at

    def short_leases_end_at(self, index: BlockIndex, lost_at: float) -> float:
        """Like :meth:`leases_end_at`, for the leases that no other replica set member has stored."""
        return min(lost_at + with_margin_s(self._context.config.lead_time_s), self.leases_end_at(index, lost_at))
