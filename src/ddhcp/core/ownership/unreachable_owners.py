"""What holds of a block whose owner says nothing: that may be down, or at work beyond a parted link."""

from __future__ import annotations

import math

from ..compat.classic import CLASSIC_NEWCOMER_FACTOR
from ..remedies import Remedy
from ..state.blocks import Block, BlockState
from ..state.component import Component
from ..state.peers import MISSING_AFTER, Peers
from .claim_lifetime import PROMISE_MARGIN_S


class UnreachableOwners(Component):
    """Judges by when an owner was heard last, and what it announced then."""

    def is_missing(self, block: Block, now: float) -> bool:
        """Whether a block is another node's that has been silent for longer than is usual, while its promise runs."""
        owner = self._peers.get(block.owner_address)
        return block.state is BlockState.CLAIMED and owner is not None and Peers.is_missing(owner, now)

    def is_silent(self, block: Block, now: float) -> bool:
        """Whether a block is another node's that will not say so itself."""
        if block.state is BlockState.ORPHAN or self.is_missing(block, now):
            return True
        owner = self._peers.get(block.owner_address)
        return block.is_overdue and owner is not None and not Peers.is_there(owner, now)

    def may_still_own(self, block: Block) -> bool:
        """Whether a claimed block was not missing from what its owner announced for longer than a refresh takes. If it
        was, the owner has given it up, and that was not heard."""
        owner = self._peers.get(block.owner_address)
        return owner is None or owner.claims_at <= block.announced_at + MISSING_AFTER * owner.expected_s

    def is_given_up(self, block: Block) -> bool:
        """Whether that is so, and no announcement of the owner holds for the block, to which it would be kept."""
        return (block.is_hearsay or block.is_overdue) and not self.may_still_own(block)

    def leases_end_at(self, block: Block) -> float:
        """Up to when leases may run in a claimed block, by what its owner announced.

        Its owner may have granted the last one as late as when its next refresh was due. A ddhcp node announces a block
        with leases for longer than that, so for its blocks nothing is left.
        """
        refresh_s = block.timeout_s / CLASSIC_NEWCOMER_FACTOR
        left_s = self._context.longest_lease_s + refresh_s + PROMISE_MARGIN_S - block.timeout_s
        return block.promised_until + (max(0.0, left_s) if self._context.has(Remedy.QUARANTINE) else 0.0)

    def at_work_until(self, block: Block, now: float) -> float:
        """Up to when the owner of a claimed block may be at work beyond a parted link; 0 if it is not.

        Until then it may lease from the block, although it announced it as empty.
        """
        owner = self._peers.get(block.owner_address)
        if owner is None or not self._context.is_careful or not Peers.may_be_ours(owner, now):
            return 0.0
        if not self.may_still_own(block):
            return 0.0
        promise_s = self._context.keep_off_s(max(self._context.longest_lease_s, self._times.longest_s(block.index)))
        until = Peers.at_work_until(owner, promise_s)
        # What is closed for longer are other blocks, whose leases others know.
        return until if owner.heard_at == -math.inf else min(until, owner.heard_at + promise_s)

    def owned_until(self, block: Block, now: float) -> float:
        """The later of the two. What this node was only told of an owner is not told on: it would become ever more."""
        until = self.leases_end_at(block)
        return until if block.is_hearsay else max(until, self.at_work_until(block, now))
