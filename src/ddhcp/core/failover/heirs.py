"""Find the silent mesh nodes that may have taken over a dead node's blocks beyond a split.

Example: the node that links two halves of a mesh dies, and the operator retires it in one half. Its replicas in the
other half have taken its blocks over, and renew their leases. Those replicas are its *heirs*. So the operator's verdict
frees the dead node's share and blocks only once each possible heir is heard, or is declared down too.
"""

from ..identity.peer import Peer
from ..state.blocks import Block
from ..state.claim_lifetime import signals_leases
from ..state.component import Component
from ..state.mesh_terms import WEEK_STEP_S, kept_until, silence_s, silent_since
from ..state.peers import MISSING_AFTER


class Heirs(Component):
    """Judges from the peer table and the block table who may be serving in a dead node's place."""

    def of(self, dead: Peer, verdict_at: float, now: float) -> list[Peer]:
        """Return the possible heirs of a node that have not been heard since the operator's verdict."""
        context = self._context
        if now >= kept_until(context, dead):
            return []
        unheard = [peer for peer in self._peers if peer.heard_at < verdict_at and now < kept_until(context, peer)]
        others = [peer for peer in unheard if peer is not dead and not peer.is_down]
        if any(self._may_be_replicated_elsewhere(block, dead) for block in self._table.claimed_by(dead.address)):
            return others
        return [peer for peer in others if self._may_have_left_together(peer, dead)]

    def _may_be_replicated_elsewhere(self, block: Block, dead: Peer) -> bool:
        """Return whether a block that no replica on this side has taken over may have replicas at all."""
        if self._replica_sets.get(block.index) is not None:
            return False
        is_length_known = not block.is_relayed and not dead.has_left  # a stopping node's last claims have any length
        return not is_length_known or signals_leases(block.timeout_s, self._context.config.block_timeout_s)

    def _may_have_left_together(self, peer: Peer, dead: Peer) -> bool:
        """Return whether a peer may have been cut off with a node, and so may store blocks that were claimed since."""
        context = self._context
        was_heard_without_it = peer.heard_at > dead.heard_at + MISSING_AFTER * dead.expected_s
        margin_s = silence_s(context, peer) + WEEK_STEP_S  # a restart makes the time of a silence that much less exact
        return not was_heard_without_it and silent_since(context, peer) > silent_since(context, dead) - margin_s
