"""Estimate how long an address block stays in use when its owner is down or beyond a partition."""

from __future__ import annotations

import math

from ..compat.classic import classic_refresh_s
from ..safeguards import Safeguard
from ..state.blocks import Block, BlockState
from ..state.claim_lifetime import CLAIM_MARGIN_S
from ..state.component import Component
from ..state.peers import MISSING_AFTER, Peers


class UnreachableOwners(Component):
    """Evaluates peer-owned address blocks by the time and content of their owners' last announcements."""

    def is_missing(self, block: Block, now: float) -> bool:
        """Return whether an address block's owner has missed a claim refresh while its claims are still valid."""
        owner = self._peers.get(block.owner_address)
        return block.state is BlockState.CLAIMED and owner is not None and Peers.is_missing(owner, now)

    def is_silent(self, block: Block, now: float) -> bool:
        """Return whether an address block's claim has expired, or its owner cannot be expected to defend its claim."""
        if block.state is BlockState.ORPHAN or self.is_missing(block, now):
            return True
        owner = self._peers.get(block.owner_address)
        return block.is_overdue and owner is not None and not Peers.is_alive(owner, now)

    def may_still_own(self, block: Block) -> bool:
        """Return False if the owner's recent announcements omit a block, which implies a lost release message."""
        owner = self._peers.get(block.owner_address)
        return owner is None or owner.claims_at <= block.announced_at + MISSING_AFTER * owner.expected_s

    def is_released(self, block: Block) -> bool:
        """Return whether the owner no longer announces a block and no first-hand claim of it is still valid."""
        return (block.is_relayed or block.is_overdue) and not self.may_still_own(block)

    def leases_end_at(self, block: Block) -> float:
        """Return when the last lease in a peer-owned address block can end.

        A classic owner may have granted one just before its next refresh was due, so this can be after claim expiry.
        """
        refresh_s = classic_refresh_s(block.timeout_s)
        left_s = self._context.longest_lease_s + refresh_s + CLAIM_MARGIN_S - block.timeout_s
        return block.claim_expires_at + (max(0.0, left_s) if self._context.has(Safeguard.QUARANTINE) else 0.0)

    def active_until(self, block: Block, now: float) -> float:
        """Return until when an address block's owner may allocate from it beyond a partition; 0 if it cannot."""
        owner = self._peers.get(block.owner_address)
        if owner is None or not self._context.assumes_partition or not Peers.may_be_ddhcp(owner, now):
            return 0.0
        if not self.may_still_own(block):
            return 0.0
        claim_lifetime_s = self._context.exclusion_s(
            max(self._context.longest_lease_s, self._times.longest_s(block.index))
        )
        until = Peers.active_until(owner, claim_lifetime_s)
        # Longer claims of the same owner concern other blocks.
        return until if owner.heard_at == -math.inf else min(until, owner.heard_at + claim_lifetime_s)

    def owned_until(self, block: Block, now: float) -> float:
        """Return until when a peer-owned block may be in use. Relayed claims get no allowance, which would add up."""
        until = self.leases_end_at(block)
        return until if block.is_relayed else max(until, self.active_until(block, now))
