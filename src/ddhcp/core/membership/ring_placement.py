"""Place blocks and clients on the hash ring, so that all nodes agree on who is responsible without communicating.

Each block has a position on the ring. The block is in the *share* of the first node, at or before that position, that
has the block in its pool. Of two nodes that know each other, at most one counts a block as its own, whichever other
nodes they know.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

from ...primitives.identifiers import LOW_HALF, BlockIndex, NodeIdentity
from ..compat.capabilities import stores_replicas
from ..state.component import Component, State
from ..state.hash_ring import RING, RING_BITS, HashRing, points
from ..state.peers import Peers

REPLICAS_QUERIED: Final = 4  # replicas asked per attempt when an owner does not reply
NEAREST_PER_POINT: Final = 32  # blocks; together enough for a thousand clients
_SPREAD: Final = 0x9E3779B1  # multiplier for Fibonacci hashing


class Placement(Component):
    """Keeps the hash ring in step with the peer table."""

    def __init__(self, state: State) -> None:
        super().__init__(state)
        self._shift = RING_BITS + 1 - self._context.pool.home_blocks.bit_length()
        self._ring = HashRing()
        self._ddhcp_nodes = HashRing()  # the ring without classic nodes
        self._all_known = HashRing()  # the ring with the ddhcp nodes that have left it through silence
        self._shared_by: NodeIdentity | None = None  # this node's address when the ring was built

    def refresh(self, now: float) -> None:
        """Add new peers to the hash ring and remove expired ones."""
        if self._peers.expire_ring_members(now) or self._context.address != self._shared_by:
            self._shared_by = self._context.address
            sharing = [peer for peer in self._peers if peer.has_share]
            ddhcp_nodes = (peer.address for peer in sharing if Peers.may_be_ddhcp(peer, now))
            self._ring = HashRing([self._shared_by, *(peer.address for peer in sharing)])
            self._ddhcp_nodes = HashRing([self._shared_by, *ddhcp_nodes])
            self._all_known = HashRing(
                [self._shared_by, *[x.address for x in self._peers if Peers.may_be_ddhcp(x, now)]]
            )
        for peer in (*self._peers.take_ring_joiners(), *self._peers.take_identified()):
            if peer.has_share and peer.address not in self._ring:
                self._ring.add(peer.address)
            if peer.has_share and Peers.may_be_ddhcp(peer, now):
                self._ddhcp_nodes.add(peer.address)
                self._all_known.add(peer.address)

    def first_before(
        self, place: int, count: int, is_eligible: Callable[[NodeIdentity], bool], now: float
    ) -> tuple[NodeIdentity, ...]:
        """Return the first ``count`` ddhcp nodes at or before a hash ring position that satisfy ``is_eligible``."""
        self.refresh(now)
        return self._ddhcp_nodes.before(place, count, is_eligible)

    def arbiters(
        self, index: BlockIndex, count: int, is_eligible: Callable[[NodeIdentity], bool], now: float
    ) -> tuple[NodeIdentity, ...]:
        """Return the first ``count`` eligible nodes that arbitrate the claims of address block ``index``."""
        return self.first_before(self._place(index), count, self._among_sharers(index, is_eligible), now)

    def replica_candidates(
        self, index: BlockIndex, count: int, is_eligible: Callable[[NodeIdentity], bool], now: float
    ) -> tuple[NodeIdentity, ...]:
        """Return the first ``count`` eligible nodes to replicate or adopt a block. Adjacent blocks are spread out."""
        place = index * _SPREAD % RING if self._has_common_index(index) else self._place(index)
        return self.first_before(place, count, self._among_sharers(index, is_eligible), now)

    def _has_common_index(self, index: BlockIndex) -> bool:
        """Return whether all nodes that share the address block have it in the same home prefix (``-N``)."""
        pool = self._context.pool
        first = pool.first_address(index)
        return pool.is_home(index) and not any(peer.knows(first) for peer in self._peers.other_homes.values())

    def _place(self, index: BlockIndex) -> int:
        if self._has_common_index(index):
            return index << self._shift  # as version 0.2 computes it
        pool = self._context.pool
        return (pool.first_address(index) & LOW_HALF) // pool.block_size * _SPREAD % RING

    def _among_sharers(
        self, index: BlockIndex, is_eligible: Callable[[NodeIdentity], bool]
    ) -> Callable[[NodeIdentity], bool]:
        """Restrict ``is_eligible`` to nodes that have the block in their pool, or may have added it unnoticed."""
        first = self._context.pool.first_address(index)

        def counts(address: NodeIdentity) -> bool:
            peer = self._peers.get(address)
            return (peer is None or peer.knows(first) or peer.is_unaware_of(first)) and is_eligible(address)

        return counts

    def likely_replicas(
        self, index: BlockIndex, owner: NodeIdentity, now: float, count: int = REPLICAS_QUERIED
    ) -> tuple[NodeIdentity, ...]:
        """Return the likely replicas of address block ``index`` other than ``owner``, the most likely first."""

        def may_keep(address: NodeIdentity) -> bool:
            peer = self._peers.get(address)
            return peer is not None and stores_replicas(peer) and address != owner

        return self.replica_candidates(index, count, may_keep, now)

    def is_own_share(self, index: BlockIndex, now: float) -> bool:
        """Return whether the hash ring assigns address block ``index`` to this node, which may claim it first."""
        self.refresh(now)
        first = self._context.pool.first_address(index)
        if any(peer.knows(first) and peer.is_unaware_of(first) for peer in self._peers.unconfirmed.values()):
            return False  # that peer still divides the subnet without this node
        sharers = self._among_sharers(index, lambda address: True)
        return self._ring.before(self._place(index), 1, sharers) == (self._shared_by,)

    def first_sharer(self, index: BlockIndex) -> NodeIdentity:
        """Return the node in whose share a block would be if no node had fallen silent."""
        return self._all_known.before(self._place(index), 1, self._among_sharers(index, lambda address: True))[0]

    def was_share_of(self, unmet: list[NodeIdentity], index: BlockIndex) -> bool:
        """Return whether a block was in the share of one of these nodes before this node joined their peers."""
        ring = HashRing([*unmet, *[peer.address for peer in self._peers if peer.has_share]])
        first = ring.before(self._place(index), 1, self._among_sharers(index, lambda address: True))
        return any(node in unmet for node in first)

    def nearest_blocks(self) -> list[BlockIndex]:
        """Return the home prefix's blocks that follow this node's points on the ring, the nearest first.

        They are the most likely to be in its share, whichever other nodes there are.
        """
        step = 1 << self._shift
        places = [
            (-point % step + ahead * step, point)
            for point in points(self._context.address)
            for ahead in range(NEAREST_PER_POINT)
        ]
        return [BlockIndex((point + distance) % RING // step) for distance, point in sorted(places)]

    def between(self, first: BlockIndex, last: int) -> list[range]:
        """Return the home prefix's blocks from ``first`` to ``last`` that the hash ring assigns to this node."""
        assert self._shared_by is not None
        found: list[range] = []
        if not self._has_common_index(first):
            return found
        block_count = self._context.pool.home_blocks
        inside = (1 << self._shift) - 1
        for start, end in self._ring.arcs(self._shared_by):
            begin = (start + inside) >> self._shift
            behind = (end + inside) >> self._shift
            for around in (0, block_count):  # one arc wraps around
                blocks = range(max(first, begin - around), min(last + 1, behind - around, block_count))
                if blocks:
                    found.append(blocks)
        return found
