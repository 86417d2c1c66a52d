"""Fit a lease into its block's claim, and into what missing partners, classic and older nodes allow."""

from __future__ import annotations

import logging
from typing import Final

from ...primitives.identifiers import Address, BlockIndex
from ..authority.partners import Partners
from ..ownership.claim_announcements import Announcer
from ..ownership.claims import Claims
from ..policy import LONGEST_GRANT_S
from ..state.blocks import BlockState
from ..state.claim_lifetime import CLAIM_MARGIN_S, signals_leases
from ..state.component import Component, State

# A claim has 16 bits of seconds. Nodes of this version keep off after it ends, so this much covers any lease.
COVERS_ANY_LEASE_S: Final = LONGEST_GRANT_S // 2


class LeaseTimes(Component):
    """Decides for how long this node may grant an address that it serves."""

    def __init__(self, state: State, partners: Partners, claims: Claims, announcer: Announcer) -> None:
        super().__init__(state)
        self._partners = partners
        self._claims = claims
        self._announcer = announcer
        self._logged_limit_s = LONGEST_GRANT_S

    def has_older_nodes(self, now: float) -> bool:
        """Return whether classic (ddhcpd) or older nodes share the home prefix (``-N``).

        They avoid a block only while it is claimed.
        """
        return self._peers.has_classic(now) or self._peers.older.are_present(now)

    def is_capped(self, index: BlockIndex, now: float) -> bool:
        """Return whether leases in an address block must end before its claim does."""
        context = self._context
        return (
            not context.link_up
            or not self._claims.is_defended_by_peers
            or (context.pool.is_home(index) and self.has_older_nodes(now))
        )

    def known_s(self, address: Address, lease_s: int) -> int:
        """Shorten a lease time to what missing partners know of. One that takes over waits no longer."""
        known_s = self._partners.known_term_s(address)
        return known_s if known_s < lease_s and self._leases.plan.is_in_ranges(address) else lease_s

    def limit_s(self, address: Address, lease_s: int, now: float) -> int:
        """Shorten an offered lease time to what other nodes allow. Logs once if those are classic or older ones."""
        pool, lease_s = self._context.pool, self.known_s(address, lease_s)
        if lease_s <= LONGEST_GRANT_S or not pool.is_home(pool.index_of(address)) or not self.has_older_nodes(now):
            return lease_s
        if lease_s > self._logged_limit_s:
            self._logged_limit_s = lease_s
            self._context.log(logging.WARNING, "lease-time-limited", configured=lease_s, seconds=LONGEST_GRANT_S)
        return LONGEST_GRANT_S

    def can_cover(self, address: Address, lease_s: int, now: float) -> bool:
        """Return whether the claim of a served block allows a lease of ``lease_s`` seconds."""
        index = self._context.pool.index_of(address)
        block = self._table.ours.get(index)
        if block is None:
            return self._replica_limit_s(index, lease_s, now) >= lease_s
        return self._context.link_up or block.expires_at >= now + lease_s + self._announcer.margin_s(block, now)

    def cover(self, address: Address, lease_s: int, now: float) -> int:
        """Return for how long a lease of an address in a served block may run, renewing the claim if necessary."""
        index = self._context.pool.index_of(address)
        block = self._table.ours.get(index)
        if block is None:
            return self._replica_limit_s(index, lease_s, now)
        if lease_s <= COVERS_ANY_LEASE_S or (self._context.pool.is_home(index) and self.has_older_nodes(now)):
            return self._announcer.cover_lease(block, min(lease_s, LONGEST_GRANT_S), now)
        covered_s = self._announcer.cover_lease(block, COVERS_ANY_LEASE_S, now)
        if covered_s < COVERS_ANY_LEASE_S:
            return covered_s
        return int(max(covered_s, min(lease_s, self._claims.left_s(index, now) - CLAIM_MARGIN_S)))

    def _replica_limit_s(self, index: BlockIndex, lease_s: int, now: float) -> int:
        block = self._table.get(index)
        if block is None or block.state is not BlockState.CLAIMED:
            return lease_s
        # A mesh owner may fail between a block's first lease and the announcement of the longer claim.
        is_short = not self._context.has_partner and not signals_leases(
            block.timeout_s, self._context.config.block_timeout_s
        )
        if not is_short and not self.is_capped(index, now):
            return lease_s
        return int(max(0, min(lease_s, block.certain_until - now, self._claims.member_s(now))))

    def required_announcement(self, index: BlockIndex, lease_s: int, now: float) -> int:
        """Return the number of the block claim multicast that must precede the ACK of a lease, 0 if there is none."""
        return self._announcer.required_announcement(index, min(lease_s, LONGEST_GRANT_S), now)
