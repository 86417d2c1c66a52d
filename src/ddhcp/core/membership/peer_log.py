"""Which other nodes are there: told when one is first heard, and when it has been silent for long.

For people and their hooks only: nothing is decided by it. What a silent node claimed holds for as long as it promised.
"""

from __future__ import annotations

import logging

from ..pool import Pool
from ..state.component import Component, State
from ..state.peers import Peer

MAX_OTHERS = 16  # swarms on the same link that are told apart
OTHERS_COUNT_S = 300.0  # so long after one of its nodes was heard a swarm counts as there
SILENT_PERIODS = 3  # block timeouts, or expected refreshes if these are further apart, without a word


class PeerLog(Component):
    """Looks at the peers whenever the node wakes, once in a block timeout at most. A node that owns nothing has nothing
    to say, and counts as gone after a while."""

    def __init__(self, state: State) -> None:
        super().__init__(state)
        self._present: dict[bytes, None] = {}
        self._look_at = 0.0
        self._others: dict[str, float] = {}  # parameters of other swarms, and when one of their nodes was heard last

    def heard(self, peer: Peer) -> None:
        """A peer spoke that was not there."""
        peer.is_up = True
        if peer.address not in self._present:
            self._present[peer.address] = None
            self._tell("peer-up", peer)

    def heard_elsewhere(self, pool: Pool, now: float) -> None:
        """A node of another swarm spoke: one with another pool, or with blocks of another size."""
        swarm = _parameters(pool)
        if swarm not in self._others:
            if len(self._others) >= MAX_OTHERS:
                self._others = {other: at for other, at in self._others.items() if now - at <= OTHERS_COUNT_S}
            if len(self._others) >= MAX_OTHERS:
                return
            self._context.log(logging.WARNING, "other-swarm", theirs=swarm, ours=_parameters(self._context.pool))
        self._others[swarm] = now

    def other_swarms(self, now: float) -> list[str]:
        """The parameters of the swarms of which nodes were heard lately."""
        return [swarm for swarm, at in self._others.items() if now - at <= OTHERS_COUNT_S]

    def run(self, now: float) -> None:
        """Tell who has fallen silent."""
        if now < self._look_at:
            return
        self._look_at = now + self._context.config.block_timeout_s
        for address in list(self._present):
            peer = self._peers.get(address)
            if peer is not None and now - peer.heard_at <= self._patience_s(peer):
                continue
            del self._present[address]
            if peer is not None:  # else it was forgotten for others, who are more recent
                peer.is_up = False
                self._tell("peer-down", peer)

    def _patience_s(self, peer: Peer) -> float:
        return SILENT_PERIODS * max(self._context.config.block_timeout_s, peer.expected_s)

    def _tell(self, event: str, peer: Peer) -> None:
        self._context.log(logging.INFO, event, **peer.named())


def _parameters(pool: Pool) -> str:
    """What all nodes of a swarm have in common."""
    return f"{pool} in blocks of {pool.block_size}"
