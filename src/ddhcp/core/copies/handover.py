"""Seeing to it that who owns a block after this node has its leases: one that has copies of them, when this node stops,
or whoever won the block in a dispute. How they are told is in ``streams.py``.
"""

from __future__ import annotations

import logging
import math
from collections import OrderedDict
from collections.abc import Iterable
from typing import Final

from ...swarm import CAN_INHERIT
from ..membership.discovery import PeerDiscovery
from ..ownership.own_blocks import OwnBlocks
from ..remedies import Remedy
from ..state.blocks import BlockState
from ..state.component import Component, State
from ..state.internal_events import BlockLost
from ..state.limits import remember
from ..state.peers import Peer
from .replication import Replication
from .streams import Streams

GIVE_WITHIN_S: Final = 3.5  # a node that stops does not wait longer than this
MAX_OWED: Final = 1024  # lost blocks whose leases the winner has not acknowledged


class Handover(Component):
    """Gives blocks and leases away, and remembers what is not acknowledged."""

    def __init__(
        self, state: State, discovery: PeerDiscovery, own_blocks: OwnBlocks, streams: Streams, replication: Replication
    ) -> None:
        super().__init__(state)
        self._discovery = discovery
        self._own_blocks = own_blocks
        self._streams = streams
        self._replication = replication
        self._owed: OrderedDict[int, BlockLost] = OrderedDict()
        self._give_by = math.inf

    # --- this node stops ------------------------------------------------------------------------

    @property
    def is_idle(self) -> bool:
        """Whether no block is on its way to another node."""
        return not self._replication.heirs

    def deadline(self) -> float:
        """When :meth:`run` wants to be called next; infinity if never."""
        return self._give_by

    def give_all(self, now: float) -> None:
        """Begin to give every own block (each has leases) to another node."""
        if self._context.link_up and self._context.has(Remedy.HANDOVER):
            self._give_by = now + GIVE_WITHIN_S
            for peer in self._peers:
                self._replication.on_heard(peer, now)  # while this node was at work it may have needed no copies
            for index in self._table.ours:
                self._replication.choose(index, now)

    def run(self, now: float) -> None:
        """Wait no longer. Whether a node that was given a block and did not answer has it is not known. So nobody else
        gets it, and this node announces it no more: what others know keeps it closed for as long as leases may run."""
        if now < self._give_by:
            return
        self._give_by = math.inf
        for index, heir in list(self._replication.heirs.items()):
            self._context.count("swarm.handovers_unanswered")
            self.inherited(index, heir.link.address, now)

    def on_claimed(self, index: int, peer: Peer, now: float) -> None:
        """A node claims a block: if that was given to it, it has it."""
        heir = self._replication.heirs.get(index)
        if heir is not None and heir.link.address == peer.address:
            self.inherited(index, peer.address, now)

    def inherited(self, index: int, heir: bytes, now: float) -> None:
        """A node has all leases of a block that is its own now."""
        self._owed.pop(index, None)
        was_given = self._replication.heirs.pop(index, None) is not None
        peer, block = self._peers.get(heir), self._table.ours.get(index)
        if was_given and peer is not None and block is not None:
            leases = self._leases.usage(index)[1]
            self._context.log(logging.INFO, "block-handed-over", block=index, leases=leases)
            self._own_blocks.hand_to(block, peer.node_id, peer.address, now)

    # --- another node won a block ---------------------------------------------------------------

    def give(self, lost: BlockLost, now: float) -> None:
        """The node that has won a block is owed the leases that this node had in it."""
        self._owed.pop(lost.index, None)
        has_leases = any(lease.expires_at > now for lease in lost.leases)
        if has_leases and not self._context.stopping and self._context.has(Remedy.DISPUTES):
            remember(self._owed, lost.index, lost, MAX_OWED)
            self._tell(lost.winner, lost.index, now)

    def on_alive(self, peer: Peer, now: float) -> None:
        """A peer said what it is."""
        for index in [index for index, lost in self._owed.items() if lost.winner is peer]:
            self._tell(peer, index, now)

    def settled(self, peer: Peer, blocks: Iterable[int], now: float) -> tuple[int, ...]:
        """Which of these blocks a peer may have without more ado. Of the others it lacks leases that this node had in
        them, and is told of these first: it may not have been heard while the link was one-way."""
        for index in blocks:
            if self._table.state(index) is BlockState.OURS:
                self._owed.pop(index, None)  # it was won back
            elif index in self._owed:
                self._tell(peer, index, now)
        return tuple(index for index in blocks if index not in self._owed)

    def _tell(self, winner: Peer, index: int, now: float) -> None:
        """Tell a node of the leases that it is owed, unless that is under way. If it did not say yet what it is, it is
        asked first."""
        if winner.can(CAN_INHERIT):
            stream = self._streams.find(winner.address, index)
            if stream is None or stream.lost is None:
                self._replication.on_ours(winner, False, now)  # it may have been silent, but has just been heard
                leases = {lease.address: lease for lease in self._owed[index].leases}
                self._streams.tell(winner.address, index, now, leases)
        elif PeerDiscovery.has_greeted(winner):
            del self._owed[index]
        else:
            self._discovery.greet(winner, now)
