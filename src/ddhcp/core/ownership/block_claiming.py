"""Claim address blocks: obtain the arbiters' consent, then multicast three inquiries to which any node may object."""

from __future__ import annotations

import logging
import math
from collections.abc import Iterable
from typing import Final

from ...swarm import MAX_INQUIRIES_PER_PACKET
from ..identity.peer import Peer
from ..membership.startup_learning import LISTENED_S, Learning
from ..safeguards import Safeguard
from ..state.blocks import Block, BlockEvent, BlockState
from ..state.component import Component, State
from ..state.timers import Timers
from .block_selection import BlockSelector
from .claim_arbitration import CONSENT_RETRY_S, CONSENT_WITHIN_S, ClaimArbitration
from .etcd_claims import Registry
from .spare_addresses import MAX_CLAIMING, SpareAddresses

INQUIRIES: Final = 3  # any other node that owns or wants the block has three chances to object
# Intervals between inquiries that are shorter than a third of the tentative timeout.
SOON_GAP_S: Final = 0.5  # for a free block that is needed soon, at a node that has listened for a while
URGENT_GAP_S: Final = 0.15  # for a block whose client waits; it retransmits after 2 s or more
LAN_BURST_GAP_S: Final = 0.04  # for a free block during a burst, at a node without peers other than its partners
UNSPACED_GAP_S: Final = 0.001  # as classic nodes send them


class BlockClaimer(Component):
    """Claims address blocks by sending consent requests and inquiries to peers.

    ``supply`` is that of scope 0; those of subnets are created on demand.
    """

    def __init__(
        self,
        state: State,
        learning: Learning,
        block_selector: BlockSelector,
        arbitration: ClaimArbitration,
        supply: SpareAddresses,
        registry: Registry,
    ) -> None:
        super().__init__(state)
        self._learning = learning
        self._selector = block_selector
        self._arbitration = arbitration
        self._state = state
        self._plan = self._leases.plan
        self._supplies = {0: supply}
        self._retries: Timers[int] = Timers()  # by scope
        self._registry = registry
        self._next_at = math.inf
        self._not_before = -math.inf  # the link is not expected to work earlier
        self._expedited_at = -math.inf
        self._is_pool_full = False

    def deadline(self) -> float:
        """Return when :meth:`run` must next advance block claims while the link works, infinity if never."""
        retry_at = self._retries.next_at()
        return retry_at if self._registry.is_used else min(self._next_at, retry_at)

    # --- selection ----------------------------------------------------------------------------------

    def _may_claim(self) -> bool:
        return self._context.link_up and not self._context.stopping and not self._learning.is_running

    def want(self, index: int, now: float) -> None:
        """Begin claiming address block ``index``, which a client needs, if it is free."""
        if self._may_claim() and self._table.state(index) is BlockState.FREE:
            self._claim_free([index], now)

    def reclaim(self, index: int, now: float) -> None:
        """Claim an ownerless address block urgently, because this node stores its leases."""
        self.begin([self._table.apply(index, BlockEvent.WE_INQUIRE)], now, URGENT_GAP_S)

    def want_if_available(self, index: int, now: float) -> None:
        """Begin claiming a free address block if its arbiters are likely to consent."""
        if len(self._table.claiming) < MAX_CLAIMING and self._arbitration.may_choose(index, now):
            self.want(index, now)

    def hurry(self, now: float) -> None:
        """Speed up the pending claims of free blocks, because a client waits for one."""
        self._expedite(SOON_GAP_S, now)

    def ensure_supply(self, now: float, scope: int = 0) -> None:
        """Claim blocks if a scope has too few free addresses for spares and expected clients."""
        waiting = self._demand.in_scope(scope)
        has_clients = scope > 0 or (self._context.config.serves_clients and (self._demand.is_at_home or waiting > 0))
        if not has_clients or not self._may_claim():
            return
        supply = self._supply_of(scope)
        if wanted := supply.missing_blocks(waiting, now):
            chosen = self._selector.choose(wanted, now, scope)
            supply.note_begun(len(chosen), wanted, waiting, now)
            self._claim_free(chosen, now)
            if scope:
                (self._demand.full.add if len(chosen) < wanted else self._demand.full.discard)(scope)
            elif chosen:
                self._is_pool_full = False
            elif waiting and not (self._table.claiming or self._leases.free_count or self._is_pool_full):
                self._is_pool_full = True
                self._log_full(waiting)
        if wanted or now >= self._expedited_at + LAN_BURST_GAP_S:
            # Between partners, shares and consent prevent double claims; the inquiries only back them up.
            if supply.is_lan_burst(now) and self._context.assumes_partition:
                self._expedite(LAN_BURST_GAP_S, now)
            elif waiting:
                self._expedite(SOON_GAP_S, now)
        if supply.retry_at < self._retries.at(scope) and (waiting or scope not in self._demand.full):
            self._retries.set(scope, supply.retry_at)

    def _supply_of(self, scope: int) -> SpareAddresses:
        if self._plan is not self._leases.plan:  # scopes may have been renumbered
            self._plan, self._supplies = self._leases.plan, {0: self._supplies[0]}
        supply = self._supplies.get(scope)
        if supply is None:
            supply = self._supplies[scope] = SpareAddresses(self._state, scope)
        return supply

    def _log_full(self, waiting: int) -> None:
        if len(self._table.free):
            advice = "a silent node may own or claim the rest; clients wait until it is back or its claim expires"
        else:
            advice = "clients wait until leases end; use a larger pool (-N), shorter leases or smaller blocks (-b)"
        pool = str(self._context.pool)
        self._context.log(logging.WARNING, "pool-full", pool=pool, waiting=waiting, advice=advice)

    def left_s(self, now: float) -> float:
        """Return the time until the next block claim completes if no peer objects, infinity if none is under way."""
        return min(
            (
                block.next_inquiry_at - now + (INQUIRIES - block.claim_count) * block.inquiry_gap_s
                for block in self._table.claiming.values()
            ),
            default=math.inf,
        )

    # --- begin --------------------------------------------------------------------------------------

    def _claim_free(self, indices: list[int], now: float) -> None:
        is_needed = self._demand.total > 0 or not self._table.ours or bool(self._peers.partners)
        blocks = [self._table.apply(index, BlockEvent.WE_INQUIRE) for index in indices]
        self.begin(blocks, now, SOON_GAP_S if is_needed and self._has_listened(now) else math.inf, were_free=True)

    def _has_listened(self, now: float) -> bool:
        return now - self._context.link_up_at >= LISTENED_S

    def _expedite(self, gap_s: float, now: float) -> None:
        """Speed up the pending claims of free blocks by shortening the interval between their inquiries."""
        self._expedited_at = now
        for block in self._table.claiming.values():
            if block.was_free and block.inquiry_gap_s > gap_s and self._has_listened(block.claimed_since):
                block.inquiry_gap_s = gap_s
                if block.claim_count:
                    block.next_inquiry_at = min(block.next_inquiry_at, now + gap_s)
                    self._next_at = min(self._next_at, block.next_inquiry_at)

    def begin(self, blocks: Iterable[Block], now: float, gap_s: float = math.inf, *, were_free: bool = False) -> None:
        """Schedule the inquiries for new block claims, at most ``gap_s`` apart."""
        is_spaced = self._context.has(Safeguard.SPACED_INQUIRIES)
        for block in blocks:
            block.was_free = were_free
            block.inquiry_gap_s = min(gap_s, self._context.config.tentative_timeout_s / INQUIRIES)
            if not is_spaced:
                block.inquiry_gap_s = UNSPACED_GAP_S
            self._begin(block, now)

    def _begin(self, block: Block, now: float) -> None:
        block.claim_count = 0
        block.consents = frozenset()
        block.next_inquiry_at = block.claimed_since = max(now, self._not_before)
        self._next_at = min(self._next_at, block.next_inquiry_at)
        self._registry.request_soon(now)

    def restart(self, now: float) -> None:
        """Restart all pending block claims at ``now``, because inquiries or objections may have been lost."""
        self._not_before = now
        for block in self._table.claiming.values():
            self._begin(block, now)

    # --- progress -----------------------------------------------------------------------------------

    def on_consent(self, block: Block, peer: Peer, now: float) -> None:
        """Record an arbiter's consent to a block claim, and start the inquiries once all have consented."""
        block.consents |= {peer.address}
        if not block.claim_count and self._arbitration.have_consented(block, now):
            block.next_inquiry_at = self._next_at = now

    def run(self, now: float) -> list[Block]:
        """Send the due inquiries and consent requests. Returns the blocks whose claim is complete."""
        while (scope := self._retries.pop(now)) is not None:
            if scope < self._leases.plan.scope_count:
                self.ensure_supply(now, scope)
        claiming = self._table.claiming.values()
        if self._registry.is_used:  # the registry alone decides
            return [x for x in claiming if x.next_inquiry_at <= now and self._registry.is_registered(x.index, now)]
        if now < self._next_at:
            return []
        lacking: list[Block] = []
        inquired: list[Block] = []
        owned: list[Block] = []
        for block in claiming:
            if self._was_paused(block, now):
                self._begin(block, now)  # objections may wait unread
            if block.next_inquiry_at > now:
                continue
            if not self._arbitration.have_consented(block, now):
                lacking.append(block)
            elif block.claim_count < INQUIRIES:
                inquired.append(block)
            else:
                owned.append(block)
        self._request_consent(lacking, now)
        self._inquire(inquired, now)
        self._next_at = min((x.next_inquiry_at for x in claiming if x.next_inquiry_at > now), default=math.inf)
        return owned

    def _was_paused(self, block: Block, now: float) -> bool:
        is_spaced = self._context.has(Safeguard.SPACED_INQUIRIES)
        is_late = now - block.next_inquiry_at > max(block.inquiry_gap_s, URGENT_GAP_S)
        return is_spaced and block.claim_count > 0 and is_late

    def _request_consent(self, blocks: list[Block], now: float) -> None:
        """Request missing consents to block claims, and abandon overdue claims unless the block was this node's.

        Such forfeited blocks have clients.
        """
        pending: list[Block] = []
        for block in blocks:
            is_late = now - block.claimed_since >= CONSENT_WITHIN_S
            if is_late and not block.is_forfeited:
                self._arbitration.note_refused(block, now)
                self._context.count("swarm.claims_doubted")
                self._table.apply(block.index, BlockEvent.WE_RELEASE)
                continue
            block.next_inquiry_at = now + (self._context.config.tentative_timeout_s if is_late else CONSENT_RETRY_S)
            pending.append(block)
        self._arbitration.request_consent(pending, now)
        if len(pending) < len(blocks):
            self._supplies[0].note_failed_claim(now)

    def _inquire(self, blocks: list[Block], now: float) -> None:
        """Multicast the next INQUIRE for these pending block claims, in as many packets as needed."""
        for block in blocks:
            block.claim_count += 1
            block.next_inquiry_at = now + block.inquiry_gap_s
            if not block.was_free:
                self._arbitration.query_former_owner(block)
        context = self._context
        for is_home in (True, False):
            indices = [block.index for block in blocks if context.pool.is_home(block.index) == is_home]
            for start in range(0, len(indices), MAX_INQUIRIES_PER_PACKET):
                data = context.codec.inquire(indices[start : start + MAX_INQUIRIES_PER_PACKET])
                context.multicast(data, "inquire", for_ddhcp=not is_home)
