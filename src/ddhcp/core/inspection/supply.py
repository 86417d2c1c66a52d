"""Read-only queries about when this node can give a new client an address. No decision depends on them.

When a node has no free address, the status tells the operator how long new clients must wait. This module samples the
addresses of each such *room*, a group of pools that serve the same clients (``room.py``), and takes the shortest delay.
A *scope* is the number of one pool. An address can be delayed because:

* its *allocator*, the one server that may lease it, is an unreachable partner that a timer has yet to declare down,
* a *wait* withholds it after the loss of a server, until any lease unknown here has ended,
* its block must first be claimed, which may need a partner's consent,
* its lease has ended, but a missing server may have renewed that lease. No running lease is expected to end.
"""

from __future__ import annotations

import math
import random
from collections.abc import Iterator
from typing import Final

from ...primitives.identifiers import Address, BlockIndex, NodeIdentity, ScopeNumber
from ..roaming.address_borrowing import is_lender
from ..state.component import Component
from ..state.lease import KEPT, SELF
from ..views import WaitView
from ..wiring import Components
from .forecast import ForecastInspection
from .room import Room, RoomInspection
from .waits import WaitInspection

SAMPLED_BLOCKS: Final = 32  # of a scope's stored blocks, and of its unclaimed ones
FEW: Final = 0.1  # the share of a room below which its free addresses are about to run out
ROOMS_PER_S: Final = 50  # a search is reused for a second per so many searched rooms, which bounds its share of the CPU


class SupplyInspection(Component):
    """Finds the first address that becomes available. Cheap while this node has free addresses."""

    def __init__(self, components: Components, room: RoomInspection) -> None:
        super().__init__(components)
        self._components = components
        self._room = room
        self._running_waits = WaitInspection(components)
        self._forecast = ForecastInspection(components, self._running_waits)
        self._open_at: dict[tuple[str, str], float] = {}  # by subnet and pool: when new clients are served again
        self._reused_until = -math.inf  # until then, ``_open_at`` is not computed again

    def waits(self, now: float) -> dict[str, dict[str, float]]:
        """Return the seconds until a new client is served, by subnet and pool. Pools that serve at once are left out.

        Infinity means that no wait or timer helps: the pool is full, or other servers have its free addresses.
        """
        if now >= self._reused_until:
            self._search(now)
        by_subnet: dict[str, dict[str, float]] = {}
        for (subnet, pool), at in self._open_at.items():
            if at > now:
                by_subnet.setdefault(subnet, {})[pool] = at - now
        return by_subnet

    def scarce(self, waits: tuple[WaitView, ...], now: float) -> set[str]:
        """Return the subnets of ``waits`` in which this node has few free addresses, and can get no more now."""
        waiting = {subnet for wait in waits for subnet in wait.subnets}
        scarce: set[str] = set()
        for room in self._room.ipv4(now) + self._room.ipv6(now) if waiting else []:
            subnets = waiting.intersection(map(self._running_waits.subnet_of, room.scopes))
            free = room.free if self._has_lender(room, now) else sum(map(self._leases.free_in_scope, room.scopes))
            if subnets and free <= FEW * room.size and all(self._scope_wait_s(x, [], now) for x in room.scopes):
                scarce |= subnets
        return scarce

    def _search(self, now: float) -> None:
        """Compute ``_open_at`` for the rooms in which new clients must wait."""
        rooms = [room for room in self._room.ipv4(now) + self._room.ipv6(now) if not self._has_free(room)]
        # Leave out the rooms that serve at once although this node has no free address there. An unused subnet behind a
        # relay agent gets its first block on demand, and a mesh node borrows addresses.
        if self._is_undisturbed(now):
            rooms = [room for room in rooms if room.free < room.size]
        rooms = [room for room in rooms if not (room.free and self._has_lender(room, now))]
        blocks = self._known_blocks(now) if rooms else {}
        self._reused_until = now + len(rooms) // ROOMS_PER_S
        self._open_at = {}
        for room in rooms:
            wait_s = min([self._scope_wait_s(scope, blocks.get(scope, []), now) for scope in room.scopes])
            for scope in room.scopes:
                self._open_at[self._running_waits.subnet_of(scope), self._room.name_of(scope)] = now + wait_s

    def _is_undisturbed(self, now: float) -> bool:
        """Return whether no start, absence, loss or other block size restricts the claims of this node."""
        if self._other_sizes.yields:
            return False
        components = self._components
        has_started = self._context.link_up and not components.learning.is_running
        has_loss = now < self._ledger.leases_end_at or components.partners.was_taken_over
        lacks_partner = any(peer.is_unreachable for peer in self._peers.partners.values())
        return has_started and components.standing.state.is_confirmed and not has_loss and not lacks_partner

    def _has_free(self, room: Room) -> bool:
        return any(self._leases.free_in_scope(scope) for scope in room.scopes)

    def _has_lender(self, room: Room, now: float) -> bool:
        """Return whether a node of the mesh may lend an address. A partner reports its own waits instead."""
        address = self._leases.plan.address_in(room.scopes[0])
        if not self._context.has_carrier:
            return False
        for owner in self._table.claims_of:
            peer = self._peers.get(owner)
            if peer is not None and not peer.partner_address and is_lender(peer, now) and peer.serves(address):
                return True
        return False

    def _known_blocks(self, now: float) -> dict[ScopeNumber, list[BlockIndex]]:
        """Return, by scope, the blocks that this node is claiming, and some stored or abandoned ones with room."""
        stored = [replicas.index for replicas in self._replica_sets.all()]
        abandoned = [block.index for block in self._running_waits.abandoned_blocks(now)]
        by_scope: dict[ScopeNumber, list[BlockIndex]] = {}
        for index in [*self._table.claiming, *stored, *abandoned]:
            if self._leases.has_block(index):
                _, leased = self._leases.usage(index)
                if leased == self._context.pool.block_size:
                    continue
            for scope in self._leases.plan.scopes_in(index):
                blocks = by_scope.setdefault(scope, [])
                if len(blocks) < SAMPLED_BLOCKS:
                    blocks.append(index)
        return by_scope

    def _scope_wait_s(self, scope: ScopeNumber, known: list[BlockIndex], now: float) -> float:
        """Return the shortest delay among a scope's ``known`` blocks and a sample of its unclaimed ones."""
        unclaimed = self._table.free.sample(random.Random(0), SAMPLED_BLOCKS, self._leases.plan.blocks_of(scope))
        shortest_s = math.inf
        for index in [*known, *unclaimed]:
            for address, bound_s in self._examples(index, scope, now):
                shortest_s = min(shortest_s, self._wait_s(address, index, bound_s, now))
                if shortest_s <= 0:
                    return 0.0
        return shortest_s

    def _examples(self, index: BlockIndex, scope: ScopeNumber, now: float) -> Iterator[tuple[Address, float]]:
        """Yield a block's addresses that stand for all, each with the seconds until it has no binding.

        An allocator's unbound addresses have the same delay, and so have its ended bindings of the same kind.
        """
        leases = self._leases
        seen = set()
        for address in leases.plan.dynamic_addresses(index):
            lease = leases.binding(address)
            if lease is not None and lease.state is not KEPT:
                continue
            allocator = leases.allocator(address) if leases.has_block(index) else None
            kind = None if lease is None else (lease.term_s, lease.ending.is_early)
            if (allocator, kind) in seen or leases.is_excluded(address) or leases.plan.scope_at(address) != scope:
                continue
            seen.add((allocator, kind))
            if lease is None:
                yield address, 0.0
            elif (bound_s := self._forecast.timed_end_s(lease, now)) > 0:  # otherwise another server delays the end
                yield address, bound_s

    def _wait_s(self, address: Address, index: BlockIndex, bound_s: float, now: float) -> float:
        """Return the seconds until this node can lease an address; infinity if time alone does not help."""
        if not self._context.link_up or self._components.arbitration.is_off_limits(index, now):
            return math.inf
        wait_s = max(bound_s, self._running_waits.when_free(address, now).ends_at - now)
        is_withheld = wait_s > 0
        standing = self._components.standing
        if not standing.state.allocates:  # a partner may have carried on without this node
            wait_s = max(wait_s, standing.ends_at - now)
        replicas = self._replica_sets.get(index)
        if replicas is None or not replicas.epoch:  # no server that shares leases with this one has claimed the block
            return self._claim_wait_s(index, wait_s, now)
        allocator = self._leases.allocator(address)
        if self._awaits_timer(allocator) and replicas.has_live(allocator):
            return max(wait_s, self._forecast.timed_takeover_s(index, now))
        if allocator != SELF:
            # This node takes the address over after the wait if the allocator is down. A running peer keeps it.
            is_inherited = is_withheld and not replicas.has_live(allocator)
            return wait_s if is_inherited else math.inf
        # The address is this node's. Without a wait, only the block's state can delay it, as during synchronisation.
        authority = self._components.authority
        if wait_s > 0 or authority.state(index, now).is_allocating:
            return wait_s
        return authority.ends_at(index, now) - now

    def _awaits_timer(self, node: NodeIdentity) -> bool:
        """Return whether a node is an unreachable partner that has not been declared down yet."""
        partner = self._peers.partners.get(node)
        return partner is not None and partner.is_unreachable and not partner.is_down

    def _claim_wait_s(self, index: BlockIndex, wait_s: float, now: float) -> float:
        """Return the seconds until a block can be claimed. ``wait_s``: for how long the running waits withhold it."""
        components = self._components
        missing = components.arbitration.missing_claimants(index, now)
        undeclared = [node for node in missing if not self._running_waits.is_down(node)]
        if not self._context.link_up or not all(map(self._awaits_timer, undeclared)):
            return math.inf  # the claim needs a link, or a missing server that no timer will declare down
        if undeclared:
            wait_s = max(wait_s, self._forecast.timed_takeover_s(index, now))
        for partner in components.arbitration.partners_to_ask(index, now):
            wait_s = max(wait_s, components.waits.for_lost_stores(partner, index).ends_at - now)
        if wait_s > 0:
            return wait_s
        if components.arbitration.is_withheld(index, now) or not components.waits.may_claim(index, now):
            return math.inf  # no wait runs, so only a partner's return helps
        return components.learning.left_s(now) if components.learning.is_running else 0.0
