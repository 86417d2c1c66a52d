"""Which free addresses and blocks a silent node may still be leasing, and since when that node has been silent.

The timers assume that a silent node is dead, but in a mesh it is often an *island*: cut off from the rest, the
*mainland*, and still serving. What was gained only through its silence is *doubted*, and goes to new clients last. All
else is *trusted*. The order of allocation is:

1. this node's trusted addresses,
2. trusted blocks,
3. unused blocks in a silent node's share,
4. doubted addresses and blocks, the longest silent first,
5. blocks that a node with another block size claims.

One number expresses that order, the lowest first: the instant at which the silence began, or one of the constants
``TRUSTED`` and ``SILENT_SHARE`` (below all instants) and ``CLAIMED_NOW`` (above them).
"""

from __future__ import annotations

import math
from collections import OrderedDict
from typing import Final

from ...primitives.identifiers import Address, BlockIndex, NodeIdentity
from ..identity.peer import Peer
from ..instants import LONG_AGO
from .blocks import MAX_FREED, TRANSIT_S, UNKNOWN_ADDRESS, Block, BlockState
from .context import Context
from .lease import SELF, TAKE_OVER, LeaseState
from .leases import LeaseTable
from .limits import remember
from .other_sizes import OtherSizes
from .peers import Peers
from .replica_sets import ReplicaSet
from .subnet_leases import TRUSTED

SILENT_SHARE: Final = -1e300
CLAIMED_NOW: Final = math.inf
MAINLAND: Final = NodeIdentity(b"\xff" * 16)  # stands for the nodes of a mesh that this node has never heard
TOLD_FOR_S: Final = 86400.0  # for which a starting node is told of a silent one


def _lost_members(replicas: ReplicaSet) -> list[NodeIdentity]:
    return [member.node for member in replicas.members.values() if member.lost_at is not None]


class Silences:
    """Works out which addresses and blocks are doubted.

    Each doubt is derived from the records and the peer table, so it ends when the silent node is back.
    """

    def __init__(self, context: Context, leases: LeaseTable, peers: Peers, other_sizes: OtherSizes) -> None:
        self._context = context
        self._leases = leases
        self._peers = peers
        self._other_sizes = other_sizes
        self._lost_claims: OrderedDict[BlockIndex, tuple[NodeIdentity, float]] = OrderedDict()  # whose, and when

    @property
    def may_be_cut_off(self) -> bool:
        """Whether this node has started on a mesh and heard nobody, so that it knows neither claims nor its share."""
        config = self._context.config
        return not self._peers and config.lone_start_s >= config.block_timeout_s

    def of_node(self, node: NodeIdentity, now: float) -> float:
        """Return since when a node is silent, or ``TRUSTED`` if it answers or was retired."""
        if node in (SELF, UNKNOWN_ADDRESS, self._context.address) or node in self._peers.retired:
            return TRUSTED
        if node == MAINLAND and not self.may_be_cut_off:
            return TRUSTED
        peer = self._peers.get(node)
        if peer is None:
            return self._context.started_at
        if Peers.is_alive(peer, now) and not peer.is_unreachable:
            return TRUSTED
        return peer.failed_at if peer.failed_at > LONG_AGO and peer.is_unreachable else self._heard_at(node)

    def _of_suspect(self, node: NodeIdentity, replicas: ReplicaSet, now: float) -> float:
        """Like :meth:`of_node`. Another member may have declared the node down before this node has missed it."""
        since = self.of_node(node, now)
        member = replicas.members.get(node)
        if since != TRUSTED or member is None or member.lost_at is None or replicas.has_live(node):
            return since
        heard_at = self._heard_at(node)
        is_unheard = heard_at < member.lost_at - 2 * TRANSIT_S  # a dismissed member is heard as it leaves
        return heard_at if is_unheard and node not in self._peers.retired else TRUSTED

    def _heard_at(self, node: NodeIdentity) -> float:
        peer = self._peers.get(node)
        return self._context.started_at if peer is None else max(peer.heard_at, self._context.started_at)

    def note_lost_claim(self, block: Block, now: float) -> None:
        """Remember the owner of a block whose claim is about to expire or to be taken over."""
        if block.state is BlockState.CLAIMED and self._unheard_owner(block.index) == SELF:
            remember(self._lost_claims, block.index, (block.owner_address, now), MAX_FREED)

    def note_wanted(self, index: BlockIndex, now: float) -> None:
        """When a client asks for an address of a free block while this node may be cut off, doubt that block.

        The rest of the mesh may be leasing the block's other addresses.
        """
        if self.may_be_cut_off:
            remember(self._lost_claims, index, (MAINLAND, now), MAX_FREED)

    def note_release(self, replicas: ReplicaSet, now: float) -> None:
        """Before this node gives up a block, remember a silent member, which may have taken the block over."""
        silent = [node for node in _lost_members(replicas) if self._of_suspect(node, replicas, now) != TRUSTED]
        if silent and self._unheard_owner(replicas.index) == SELF:
            latest = max(silent, key=self._heard_at)
            remember(self._lost_claims, replicas.index, (latest, now), MAX_FREED)

    def _unheard_owner(self, index: BlockIndex) -> NodeIdentity:
        """Return the former owner of a block that has said nothing since it lost its claim, or else ``SELF``."""
        owner, lost_at = self._lost_claims.get(index, (SELF, 0.0))
        return owner if owner != UNKNOWN_ADDRESS and self._heard_at(owner) <= lost_at else SELF

    def lost_claims(self, now: float) -> list[tuple[BlockIndex, Peer]]:
        """Return the blocks of the nodes that this node has heard within a day, and that are silent now."""
        silent = {x.address: x for x in self._peers if now < x.heard_at + TOLD_FOR_S and not Peers.is_alive(x, now)}
        if not silent:
            return []
        return [
            (index, silent[owner]) for index in self._lost_claims if (owner := self._unheard_owner(index)) in silent
        ]

    def of_block(self, index: BlockIndex, now: float) -> float:
        """If a silent node may be leasing addresses of a block, return when its silence began; else ``TRUSTED``."""
        if self._other_sizes.is_claimed(index):
            return CLAIMED_NOW
        return self.of_node(self._unheard_owner(index), now)

    def of_address(self, address: Address, replicas: ReplicaSet, now: float) -> float:
        """If silent nodes may be leasing a free address, return when the latest silence began; else ``TRUSTED``."""
        if self._other_sizes.is_claimed(replicas.index):
            return CLAIMED_NOW
        suspects = []
        owner = self._unheard_owner(replicas.index)
        if owner not in replicas.members and owner not in self._peers.partners:  # else the records tell more
            suspects.append(owner)
        if self._leases.generation(address) >= TAKE_OVER:
            former = [replicas.founder, *replicas.members, *self._peers.partners]
            suspects += [node for node in former if not replicas.has_live(node)]
        ended = self._leases.at(address)
        if ended is not None and ended.state is LeaseState.EXPIRED:
            # Its client may still be renewing where it was last, or may have walked to a member beyond the split.
            suspects += [ended.place, *_lost_members(replicas)]
        return max([self._of_suspect(node, replicas, now) for node in suspects], default=TRUSTED)

    def review(self, replicas: ReplicaSet, now: float) -> None:
        """Let the index of free addresses follow the doubts about a block."""
        index = replicas.index
        addresses = list(self._leases.doubts_in(index))
        is_calm = self._peers.are_all_reachable_partners() and replicas.has_live(replicas.founder)
        if not is_calm or self.may_be_cut_off or self._other_sizes.is_claimed(index):
            addresses += self._leases.unbound_at(index, SELF)
        for address in addresses:
            self.review_address(address, replicas, now)

    def review_address(self, address: Address, replicas: ReplicaSet, now: float) -> None:
        """Like :meth:`review`, for one address."""
        self._leases.set_doubt(address, self.of_address(address, replicas, now))
