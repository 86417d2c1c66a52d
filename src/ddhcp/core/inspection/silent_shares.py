"""Estimate how many free addresses are left to this side of a mesh, while silent nodes keep their shares and blocks.

The count is exact for unclaimed blocks, and for those that this node stores. Any other block counts as being as full
as the claimed ones are on average. In a large pool, a sample of the blocks stands for all.
"""

import math
from collections.abc import Callable
from typing import Final

from ...primitives.identifiers import BlockIndex, NodeIdentity, ScopeNumber
from ..identity.peer import Peer
from ..membership.startup_learning import USUAL_S
from ..state.blocks import BlockState
from ..state.component import Component
from ..state.lease import KEPT, SELF
from ..state.mesh_terms import kept_until
from ..state.ranks import TRUSTED
from ..state.replica_sets import ReplicaSet
from ..wiring import Components
from .room import Room

SAMPLED_BLOCKS: Final = 256  # of all scopes together
MIN_SAMPLED_BLOCKS: Final = 16  # of one scope

Keepers = dict[NodeIdentity, Peer]


class SilentShares(Component):
    """Divides a scope's free addresses into those that a running node can lease, and those that await a silent one.

    ``has_missed_query(node, heard_at, now)``: set by the daemon, whose queries show a silence before the core knows.
    """

    def __init__(self, components: Components) -> None:
        super().__init__(components)
        self._components = components
        self.has_missed_query: Callable[[NodeIdentity, float, float], bool] = lambda node, heard_at, now: False

    def keepers(self, now: float) -> Keepers:
        """Return the silent mesh nodes that still keep addresses. None is silent before it could have answered."""
        is_starting = self._components.learning.is_running and now < self._context.link_up_at + USUAL_S
        if not self._sharing.is_mesh_node or is_starting or not self._context.link_up:
            return {}
        return {peer.address: peer for peer in self._peers if self._is_silent(peer, now) and now < self.ends_at(peer)}

    def _is_silent(self, peer: Peer, now: float) -> bool:
        node = peer.address
        if node in self._peers.retired or self._silences.of_node(node, now) != TRUSTED:
            return True
        return self.has_missed_query(node, peer.heard_at, now)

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
        left = withheld = 0.0
        for index in [BlockIndex(index) for extent in plan.blocks_of(scope) for index in extent[::step]]:
            replicas = self._replica_sets.get(index)
            if replicas is not None and replicas.epoch:
                usable, awaited = self._count_stored(replicas, scope, silent)
                left += usable
                withheld += awaited
                continue
            unused = len(plan.dynamic_addresses(index)) * (free_part if index in self._table.known else 1.0)
            if self._is_withheld(index, silent, now):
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

    def _is_withheld(self, index: BlockIndex, silent: Keepers, now: float) -> bool:
        """Return whether a block that this node does not store is a silent node's, or lies in such a node's share."""
        block = self._table.get(index)
        if block is None or block.state is not BlockState.CLAIMED:
            return self._components.arbitration.sharer(index, now) in silent
        # A replica takes a silent node's claim over, but none of its free addresses.
        return block.owner_address in silent or any(node in silent for node, _ in self._silences.suspects(index))
