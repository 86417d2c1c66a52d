"""Estimate how many free addresses are left to this side of a mesh, while silent nodes keep their shares and blocks.

The count is exact for unclaimed blocks, and for those that this node stores. Any other block counts as being as full
as the claimed ones are on average. In a large pool, a sample of the blocks stands for all.
"""

import math
from collections.abc import Callable
from typing import Final

from ...primitives.identifiers import BlockIndex, NodeIdentity, ScopeNumber
from ..identity.peer import Peer
from ..instants import LONG_AGO
from ..state.blocks import ZERO_ID, BlockState
from ..state.component import Component
from ..state.lease import KEPT, SELF
from ..state.mesh_terms import kept_until
from ..state.replica_sets import ReplicaSet
from ..wiring import Components
from .room import Room

SAMPLED_BLOCKS: Final = 256  # of all scopes together
MIN_SAMPLED_BLOCKS: Final = 16  # of one scope

Keepers = dict[NodeIdentity, Peer]


class SilentShares(Component):
    """Divides a scope's free addresses into those that a running node can lease, and those that await a silent one.

    ``silent_nodes()``: the daemon decides which nodes are silent, since its queries show that before the core knows.
    """

    def __init__(self, components: Components) -> None:
        super().__init__(components)
        self._components = components
        self.silent_nodes: Callable[[], list[NodeIdentity]] = lambda: []

    def keepers(self, now: float) -> Keepers:
        """Return the silent and the retired mesh nodes that still keep addresses."""
        if not self._sharing.is_mesh_node or not self._context.link_up:
            return {}
        keepers: Keepers = {}
        for node in (*self.silent_nodes(), *self._peers.retired):
            peer = self._peers.get(node) or Peer(node, ZERO_ID, LONG_AGO)
            if now < self.ends_at(peer) or self.is_unmet(peer, now):
                keepers[node] = peer
        return keepers

    def is_unmet(self, peer: Peer, now: float) -> bool:
        """Return whether a node was missing before this one came, so that only others can time its silence."""
        if peer.heard_at > LONG_AGO or now < self.ends_at(peer) or peer.address in self._peers.retired:
            return False
        is_reported = peer.address in self._components.sightings.reported or now < peer.claimed_until
        return is_reported and self._context.waits_a_week_for(peer)

    def ends_at(self, keeper: Peer) -> float:
        """Return when a silent node's addresses become usable, if this node keeps running."""
        if keeper.is_down and not keeper.partner_address:
            return self._components.partners.wait_ends_at(keeper)
        return kept_until(self._context, keeper)

    def undeclared(self, now: float) -> list[NodeIdentity]:
        """Return the :meth:`keepers` on which the operator has given no verdict."""
        roster = self._components.roster
        return [node for node, peer in self.keepers(now).items() if not (peer.is_down or roster.has_verdict(peer))]

    def awaited_heirs(self, node: NodeIdentity, now: float) -> list[NodeIdentity]:
        """Return the silent nodes that delay the operator's verdict on a node (``failover/heirs.py``)."""
        peer = self._peers.get(node)
        return [] if peer is None else [heir.address for heir in self._components.roster.awaited_heirs(peer, now)]

    def left(self, room: Room, silent: Keepers, now: float) -> int:
        """Return how many of a room's free addresses need none of the ``silent`` nodes."""
        return sum([self._left_in(scope, silent, now) for scope in room.scopes]) if silent else room.free

    def _left_in(self, scope: ScopeNumber, silent: Keepers, now: float) -> int:
        plan = self._leases.plan
        size, free = self._components.usage.size_and_free(scope, now)
        if not free:
            return 0
        all_blocks, claimed_blocks = plan.count_blocks(scope, sorted(self._table.known))
        free_part = max(0.0, 1 - (size - free) * all_blocks / (size * max(1, claimed_blocks)))  # of a claimed block
        step = math.ceil(all_blocks / max(MIN_SAMPLED_BLOCKS, SAMPLED_BLOCKS // plan.scope_count))
        sample = [BlockIndex(index) for extent in plan.blocks_of(scope) for index in extent[::step]]
        unmet = [node for node, peer in silent.items() if self.is_unmet(peer, now)]
        of_unmet = self._components.placement.former_share(unmet, sample)
        left = withheld = 0.0
        for index in sample:
            replicas = self._replica_sets.get(index)
            if replicas is not None and replicas.epoch:
                usable, awaited = self._count_stored(replicas, scope, silent)
                left += usable
                withheld += awaited
                continue
            unused = len(plan.dynamic_addresses(index)) * (free_part if index in self._table.known else 1.0)
            if self._is_withheld(index, silent, of_unmet, now):
                withheld += unused
            else:
                left += unused
        return min(free, round(left * step)) if withheld else free

    def _count_stored(self, replicas: ReplicaSet, scope: ScopeNumber, silent: Keepers) -> tuple[int, int]:
        """Count a stored block's addresses without a running lease: the usable ones, and those that await a member."""
        leases = self._leases
        usable = awaited = 0
        for address in leases.plan.dynamic_addresses(replicas.index):
            lease = leases.binding(address)
            if leases.plan.scope_at(address) != scope or leases.is_excluded(address):
                continue
            if lease is not None and lease.state is not KEPT:
                continue
            allocator = leases.allocator(address)
            voters = [] if lease is None else self._components.agreement.voters(lease, replicas)
            if allocator in silent or any(peer.address in silent for peer in voters):
                awaited += 1
            elif lease is None or allocator != SELF:  # this node's own ended bindings do not count as free
                usable += 1
        return usable, awaited

    def _is_withheld(self, index: BlockIndex, silent: Keepers, of_unmet: set[BlockIndex], now: float) -> bool:
        """Return whether a block that this node does not store is a silent node's, or lies in such a node's share."""
        block = self._table.get(index)
        if block is None or block.state is not BlockState.CLAIMED:
            return index in of_unmet or self._is_in_share_of(silent, index, now)
        # A replica takes a silent node's claim over, but none of its free addresses.
        return block.owner_address in silent or any(node in silent for node, _ in self._silences.suspects(index))

    def _is_in_share_of(self, silent: Keepers, index: BlockIndex, now: float) -> bool:
        """Return whether a silent node counts a block as its share. Its ring lacks the nodes that have joined since."""
        arbitration = self._components.arbitration
        sharer = arbitration.sharer(index, now)
        claimant = None if sharer is None else self._peers.get(sharer)
        former = None if claimant is None else arbitration.silent_sharer(index, claimant, now)
        # After its own restart, this node cannot tell whether the claimant is new, which few are.
        return sharer in silent or (former is not None and former.address in silent and former.heard_at > LONG_AGO)
