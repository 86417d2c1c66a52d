"""Read-only queries about the waits that withhold addresses."""

from __future__ import annotations

import math
from collections.abc import Iterator
from typing import Final

from ...primitives.identifiers import HOME_SCOPE, Address, BlockIndex, NodeIdentity, ScopeNumber
from ..authority.standing import DEMOTED
from ..authority.waits import ENDED, PARTNERS_FREE, REASONS, UNREPLICATED, Wait
from ..identity.peer import Peer
from ..state.component import Component
from ..state.lease import KEPT, SELF, Lease
from ..state.relation import is_listed
from ..state.replica_sets import NOBODY, ReplicaSet
from ..views import WaitView
from ..wiring import Components

SAME_END_S: Final = 5.0  # the instant of one loss differs by that much between the blocks, if peers have told it


class WaitInspection(Component):
    """Finds the waits that apply to any address."""

    def __init__(self, components: Components) -> None:
        super().__init__(components)
        self._waits = components.waits
        self._standing = components.standing
        self._partners = components.partners
        self._authority = components.authority
        self._arbitration = components.arbitration
        self._placement = components.placement

    def all(self, now: float) -> tuple[WaitView, ...]:
        """Return the running waits, one for subnets with the same reason and end. Takes time for each stored block."""
        longest: dict[tuple[str, ScopeNumber], float] = {}
        for index, wait in self._by_block(now):
            for scope in self._leases.plan.scopes_in(index) if now < wait.ends_at < math.inf else ():
                if self._leases.plan.dynamic_spans(scope) or scope < self._leases.plan.ipv4_scopes:
                    key = wait.reason.name, scope
                    longest[key] = max(longest.get(key, now), wait.ends_at)
        groups: list[tuple[Wait, set[str]]] = []
        for (reason, scope), ends_at in sorted(longest.items(), key=lambda each: (each[0][0], -each[1])):
            if not groups or groups[-1][0].reason.name != reason or groups[-1][0].ends_at > ends_at + SAME_END_S:
                groups.append((Wait(REASONS[reason], ends_at), set()))
            groups[-1][1].add(self._subnet(scope))
        if (wait := self._waits.for_partners(now)).ends_at > now:
            groups.append((wait, set()))
        views = [self._view(wait, subnets, now) for wait, subnets in groups]
        return tuple(sorted(views, key=lambda view: -view.ends_s))

    def at(self, address: Address, now: float) -> WaitView | None:
        """Return the wait that keeps new clients, or the host for which it is reserved, from an address."""
        index, lease = self._context.pool.index_of(address), self._leases.binding(address)
        replicas, wait = self._replica_sets.get(index), self._waits.for_partners(now)
        if (lease is not None and not _is_over(lease, now)) or not self._is_subject(address, lease, now):
            return None
        if replicas is None:
            wait = wait.or_longer(self._for_unclaimed(index, now))
        elif lease is not None:
            wait = wait.or_longer(self._waits.for_binding(lease, replicas))
        elif self._leases.allocator(address) == SELF:
            wait = wait.or_longer(self._for_own(replicas))
        elif not replicas.has_live(self._leases.allocator(address)):
            wait = wait.or_longer(self._waits.for_takeover(replicas))
        subnet = self._subnet(self._leases.plan.scope_at(address) or HOME_SCOPE)
        return self._view(wait, {subnet}, now) if wait.ends_at > now else None

    def missing_for_reservation(self, address: Address, now: float) -> list[NodeIdentity]:
        """Return the missing servers that may lease a reserved address unaware, and are not declared down."""
        index, leases = self._context.pool.index_of(address), self._leases
        if leases.plan.reservation(address) is None or leases.binding(address) is not None:
            return []
        if not self._is_subject(address, None, now):
            return []
        if (replicas := self._replica_sets.get(index)) is not None and replicas.epoch:
            return [x.address for x in replicas.peers if x.address == leases.allocator(address) and x.is_unreachable]
        unmet = [node for node, until in self._replica_sets.unmet_members().items() if until == math.inf]
        missing = [peer.address for peer in self._arbitration.missing_arbiters(index, now) if not peer.is_down]
        return missing + unmet if unmet and self._placement.was_share_of(unmet, index) else missing

    def _view(self, wait: Wait, subnets: set[str], now: float) -> WaitView:
        has_partner = not all(peer.is_unreachable or peer.is_down for peer in self._peers.partners.values())
        is_shared = has_partner and wait.reason.addresses in (PARTNERS_FREE, ENDED)
        return WaitView(wait.reason.name, tuple(sorted(subnets)), wait.ends_at - now, is_shared)

    def _is_subject(self, address: Address, lease: Lease | None, now: float) -> bool:
        """Return whether waits apply to an address. A host gets its own at once, unless a server may not know that."""
        host = self._leases.plan.reservation(address)
        if host is None:
            return self._leases.plan.is_dynamic(address)
        if lease is not None:
            return not is_listed(lease, host)
        replicas = self._replica_sets.get(self._context.pool.index_of(address))
        return not self._authority.is_reserved_everywhere(address, replicas, now)

    def _by_block(self, now: float) -> Iterator[tuple[BlockIndex, Wait]]:
        leases = self._leases
        for replicas in self._replica_sets.all():
            index = replicas.index
            yield index, self._for_own(replicas)
            if any(not replicas.has_live(x) and x != NOBODY and leases.unbound_at(index, x) for x in replicas.members):
                yield index, self._waits.for_takeover(replicas)
            for lease in leases.in_block(index) if replicas.lost_at > -math.inf and leases.has_ended(index) else ():
                if _is_over(lease, now) and self._is_subject(lease.address, lease, now):
                    yield index, self._waits.for_binding(lease, replicas)
        yield from self._by_unclaimed_block(now)

    def _by_unclaimed_block(self, now: float) -> Iterator[tuple[BlockIndex, Wait]]:
        """Yield the waits for the shares of missing servers. One block stands for the unclaimed blocks of a scope."""
        plan, partners = self._leases.plan, list(self._peers.partners.values())
        # A partner that can be asked consents for a member that this node has never met.
        has_unmet = all(x.is_unreachable for x in partners) and bool(self._replica_sets.unmet_members())
        if self._standing.state.is_confirmed:
            partners = [x for x in partners if self._context.assumes_partition and not self._partners.has_left_share(x)]
        if not has_unmet and not any(now < peer.gone_at < math.inf for peer in partners):
            return
        for scope in plan.scope_numbers:
            indices = (BlockIndex(index) for blocks in plan.blocks_of(scope) for index in blocks)
            if (index := next((x for x in indices if x in self._table.free), None)) is not None:
                yield index, self._for_shares(index, partners)
                if has_unmet:
                    yield index, self._waits.for_unmet_share(index)

    def _for_own(self, replicas: ReplicaSet) -> Wait:
        wait = self._waits.for_recovery(replicas, SELF)
        if self._standing.state is not DEMOTED:  # while that partner runs, the wait has no end
            wait = wait.or_longer(self._waits.for_missed_leases(replicas.index))
        lacks_source = not replicas.has_active(SELF) and not replicas.uncompared
        return wait.or_longer(self._waits.for_full_copy(replicas)) if lacks_source else wait

    def _for_unclaimed(self, index: BlockIndex, now: float) -> Wait:
        if self._standing.is_back_from_stop:  # it has left its own share to its partners
            return self._for_shares(index, list(self._peers.partners.values()))
        wait = self._for_shares(index, self._arbitration.missing_arbiters(index, now))
        unmet, unmet_wait = list(self._replica_sets.unmet_members()), self._waits.for_unmet_share(index)
        if unmet and unmet_wait.ends_at < math.inf and self._placement.was_share_of(unmet, index):
            return wait.or_longer(unmet_wait)
        return wait

    def _for_shares(self, index: BlockIndex, partners: list[Peer]) -> Wait:
        wait = Wait(UNREPLICATED, -math.inf)
        for peer in partners:
            if peer.is_down:
                wait = wait.or_longer(self._waits.for_share(peer, index))
        return wait

    def _subnet(self, scope: ScopeNumber) -> str:
        plan = self._leases.plan
        return str(plan.network6_of(scope) or plan.network_of(scope))


def _is_over(lease: Lease, now: float) -> bool:
    return lease.state is KEPT and (lease.ending.is_early or lease.expires_at <= now)
