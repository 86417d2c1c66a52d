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


class Periods:
    """One lease time of each subnet, and the periods of the values that it has had (``model/lease_times.pml``)."""

    def __init__(self) -> None:
        self.configured: dict[int, int] = {}  # by subnet; replaced when it changes
        self._served: dict[int, int] = {}  # the same, when this node last had a client link
        self._periods: dict[int, dict[int, Period]] = {}  # by subnet and term
        self._changed_at = math.inf  # of the periods, until the partners have agreed to the configured terms

    @property
    def is_served(self) -> bool:
        """Whether the configured terms have their periods."""
        return self._served is self.configured

    @property
    def awaits_agreement(self) -> bool:
        """Whether former terms may still be in use at another server."""
        return self._changed_at < math.inf

    def configure(self, terms: dict[int, int]) -> None:
        """Note the terms after a change of the configuration."""
        if terms != self.configured:
            self.configured = terms

    def note_serving(self, agreed_at: float, now: float) -> None:
        """Begin the periods of the configured terms that are new."""
        before, self._served = self._served, self.configured
        for subnet, term_s in self.configured.items() if before is not self.configured else ():
            if before.get(subnet) != term_s:
                self.allow_for(subnet, term_s, agreed_at if subnet in before else -math.inf, now)

    def note_agreed(self, at: float) -> None:
        """End the periods of the former terms if no other server had them at that instant."""
        if at <= self._changed_at or not self.is_served:
            return
        self._changed_at = math.inf
        for subnet, periods in self._periods.items():
            for term_s, period in list(periods.items()):
                if period.has_run_out(at):
                    del periods[term_s]
                elif term_s != self.configured.get(subnet):
                    period.until = min(period.until, at)

    def allow_for(self, subnet: int, term_s: int, since: float, now: float) -> None:
        """Count a term as in use."""
        periods = self._periods.setdefault(subnet, {})
        if (known := periods.get(term_s)) is not None and not known.has_run_out(now):
            since = min(since, known.since)
        periods[term_s], self._changed_at = Period(term_s, since), now

    def of(self, subnets: Iterable[int]) -> list[Period]:
        """Return the periods of some subnets."""
        return [period for subnet in subnets for period in self._periods.get(subnet, {}).values()]


class FailoverTimes:
    """Computes the lease times and lead times (MCLT) that apply to an address block."""

    def __init__(self, context: Context, leases: LeaseTable, peers: Peers) -> None:
        self._context = context
        self._leases = leases
        self._peers = peers
        self._longest = Periods()  # of any dynamic lease, in configurations and stored leases
        self._defaults = Periods()
        self.terms = self._longest.configured

    def subnet_of(self, address: Address) -> int:
        """Return the key of an address in ``terms``, which has the longest dynamic lease of each subnet."""
        return self._key_of(self._leases.plan.scope_at(address) or HOME_SCOPE)

    def _key_of(self, scope: ScopeNumber) -> int:
        """Return the first IPv4 or IPv6 address of a scope's subnet, which an edit does not renumber."""
        plan = self._leases.plan
        network6 = plan.network6_of(scope)
        return plan.network_of(scope).prefix if network6 is None else network6.first

    def _subnets_in(self, index: BlockIndex) -> list[int]:
        return [self._key_of(scope) for scope in self._leases.plan.scopes_in(index) or (HOME_SCOPE,)]

    def follow_configuration(self) -> None:
        """Note the lease times after a change of the subnets, classes, reservations or options."""
        plan, default_s = self._leases.plan, self._default_s()
        self._longest.configure(self._by_subnet([plan.longest_lease_s(x, default_s) for x in plan.scope_numbers]))
        self._defaults.configure(self._by_subnet([self._default_in(x) for x in plan.scope_numbers]))
        self.terms = self._longest.configured
        self._context.cover_lease(max(self.terms.values(), default=0))

    def _by_subnet(self, terms: list[int]) -> dict[int, int]:
        plan = self._leases.plan
        # A subnet may begin where the home prefix does. Of those with addresses, the longest term comes last.
        found = sorted((plan.size_of(x) > 0, term_s, x) for x, term_s in zip(plan.scope_numbers, terms, strict=True))
        return {self._key_of(scope): term_s for _, term_s, scope in found}

    def note_serving(self, agreed_at: float, now: float) -> None:
        """Count the configured terms as used. A joining server's defaults never are.

        ``agreed_at``: until then, no other server had a longer lease time than this node.
        """
        self._longest.note_serving(agreed_at, now)
        self._defaults.note_serving(agreed_at, now)

    @property
    def awaits_agreement(self) -> bool:
        """Whether former terms may still be in use at another server."""
        return self._longest.awaits_agreement or self._defaults.awaits_agreement

    def note_agreed(self, at: float) -> None:
        """End the periods of the former terms if no other server had them at that instant."""
        self._longest.note_agreed(at)
        self._defaults.note_agreed(at)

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
            self._allow_for(subnet, term_s, now)
        return terms

    def note_joined(self, index: BlockIndex, now: float) -> None:
        """Allow for the leases in a block whose past this node does not know, as they may have a former lease time."""
        for lease in self._leases.in_block(index):
            if lease.term_s and is_taken(lease.state) and self._leases.plan.is_dynamic(lease.address):
                self._allow_for(self.subnet_of(lease.address), lease.term_s, now)

    def lower_term(self, lease: Lease, term_s: int, now: float) -> None:
        """Give a renewed binding a shorter term once its former one is out of use. Else a restart would revive that."""
        if not 0 < term_s < lease.term_s or not self._leases.plan.is_dynamic(lease.address):
            return
        periods = self._longest.of([self.subnet_of(lease.address)])
        has_run_out = any(x.term_s == lease.term_s and x.has_run_out(now) for x in periods)
        if has_run_out and not any(peer.may_lease_longer for peer in self._peers.partners.values()):
            lease.term_s = term_s
            lease.mark_unsaved()

    def _allow_for(self, subnet: int, term_s: int, now: float) -> None:
        self._longest.allow_for(subnet, term_s, -math.inf, now)
        self._context.cover_lease(term_s)

    def _default_s(self) -> int:
        """Return the default lease time. Other nodes keep the configured one if option 51 lowers it here."""
        return max(self._context.lease_time_s, self._context.config.lease_time_s)

    def _default_in(self, scope: ScopeNumber) -> int:
        subnet = self._leases.plan.subnet(scope)
        return (subnet.profile.lease_time_s if subnet is not None else 0) or self._default_s()

    def lease_s(self, index: BlockIndex) -> int:
        """Return the default lease time in an address block."""
        return max(map(self._default_in, self._leases.plan.scopes_in(index)), default=self._default_s())

    def longest_s(self, index: BlockIndex) -> int:
        """Return the longest lease that a client without a reserved address can get in a block."""
        plan, default_s = self._leases.plan, self._default_s()
        return max(plan.longest_lease_s(scope, default_s) for scope in plan.scopes_in(index) or (HOME_SCOPE,))

    def _periods(self, kind: Periods, index: BlockIndex) -> list[Period]:
        """Return the periods that apply to a block. Until a configuration is served, its times have always applied."""
        periods = kind.of(self._subnets_in(index))
        if not kind.is_served:
            periods.append(Period(self.longest_s(index) if kind is self._longest else self.lease_s(index), -math.inf))
        return periods

    def longest_at_s(self, index: BlockIndex, at: float) -> int:
        """Return the longest term in a block of which a lease can have run at an instant."""
        periods = self._periods(self._longest, index)
        return max((x.term_s for x in periods if x.leases_end_at(at) > at), default=self.longest_s(index))

    def leases_end_at(self, index: BlockIndex, lost_at: float) -> float:
        """Return when the last lease in a block ends that a server can have granted until ``lost_at``."""
        return max((x.leases_end_at(lost_at) for x in self._periods(self._longest, index)), default=-math.inf)

    def short_leases_end_at(self, index: BlockIndex, lost_at: float) -> float:
        """Like :meth:`leases_end_at`, for the leases that no other replica set member has stored."""
        return min(lost_at + with_margin_s(self._context.config.lead_time_s), self.leases_end_at(index, lost_at))

    def renewal_ends_at(self, lease: Lease, lost_at: float) -> float:
        """Like :meth:`leases_end_at`, for a stored binding. Unheard, it is renewed for its term or the default time."""
        periods = self._periods(self._defaults, self._context.pool.index_of(lease.address))
        return max([lost_at + with_margin_s(lease.term_s), *(x.leases_end_at(lost_at) for x in periods)])
