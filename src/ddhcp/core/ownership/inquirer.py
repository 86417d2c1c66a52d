"""Claiming blocks: those who have a say agree first, then everybody is asked three times.

How many blocks are needed is in ``spare_addresses.py``, and who has a say in ``keepers.py``.
"""

from __future__ import annotations

import logging
import math
from collections.abc import Iterable

from ...swarm import MAX_INQUIRIES_PER_PACKET
from ..membership.learning import LISTENED_S, Learning
from ..remedies import Remedy
from ..state.blocks import Block, BlockEvent, BlockState
from ..state.component import Component, State
from ..state.peers import Peer
from .block_selection import BlockSelector
from .keepers import ASK_AGAIN_S, CONSENT_WITHIN_S, Keepers
from .registry import Registry
from .spare_addresses import MAX_CLAIMING, SpareAddresses

INQUIRIES = 3  # before a block is owned: any other node that owns or wants it has three chances to say so
BURST_GAP_S = 0.001  # between inquiries that are not spread over t, as classic nodes send them
URGENT_GAP_S = 0.15  # between inquiries for a block that a client waits for: it asks again after 2 s or more
SOON_GAP_S = 0.5  # the same for a free block, by a node that has listened for a while


class Inquirer(Component):
    """Claims blocks, until they are to be owned."""

    def __init__(
        self,
        state: State,
        learning: Learning,
        choice: BlockSelector,
        keepers: Keepers,
        supply: SpareAddresses,
        registry: Registry,
    ) -> None:
        super().__init__(state)
        self._learning = learning
        self._choice = choice
        self._keepers = keepers
        self._supply = supply
        self._registry = registry
        self._next_at = math.inf
        self._not_before = -math.inf  # nothing leaves before this, as far as is known
        self._is_pool_full = False

    def deadline(self) -> float:
        """When :meth:`run` has something to do while the link works; infinity if never."""
        return self._supply.retry_at if self._registry.is_used else min(self._next_at, self._supply.retry_at)

    # --- which --------------------------------------------------------------------------------------

    def _may_claim(self) -> bool:
        return self._context.link_up and not self._context.stopping and not self._learning.is_under_way

    def want(self, index: int, now: float) -> None:
        """Begin claiming block ``index``, which a client needs, if it is free."""
        if self._may_claim() and self._table.state(index) is BlockState.FREE:
            self._claim_free([index], now)

    def want_if_available(self, index: int, now: float) -> None:
        """Begin claiming a free block if its keepers are likely to consent."""
        if len(self._table.claiming) < MAX_CLAIMING and self._keepers.may_choose(index, now):
            self.want(index, now)

    def ensure_supply(self, now: float) -> None:
        """Begin claiming when the free leases do not cover the spares and the waiting clients."""
        waiting = self._demand.at_home
        has_clients = self._context.config.serves_clients and (self._demand.is_at_home or waiting > 0)
        wanted = self._supply.missing_blocks(waiting, now) if has_clients and self._may_claim() else 0
        if not wanted:
            return
        chosen = self._choice.choose(wanted, now)
        self._supply.note_begun(len(chosen), wanted, waiting, now)
        if chosen:
            self._is_pool_full = False
            self._claim_free(chosen, now)
        elif not self._table.claiming and self._leases.free_count == 0 and waiting and not self._is_pool_full:
            self._is_pool_full = True
            self._tell_full(waiting)

    def _tell_full(self, waiting: int) -> None:
        if len(self._table.free):
            advice = "a silent node may own or claim the rest; clients wait until it is back or its promise has ended"
        else:
            advice = "clients wait until leases end; use a larger pool (-N), shorter leases or smaller blocks (-b)"
        pool = str(self._context.pool)
        self._context.log(logging.WARNING, "pool-full", pool=pool, waiting=waiting, advice=advice)

    def supply_zone(self, zone: int, missing: int, now: float) -> None:
        """Begin claiming free blocks of a zone but 0 until ``missing`` addresses are to come."""
        claiming = self._table.claiming
        under_way = sum(self._leases.plan.is_useful(index, zone) for index in claiming)
        wanted = min(-(-missing // self._context.pool.block_size) - under_way, MAX_CLAIMING - len(claiming))
        if wanted > 0 and self._may_claim():
            chosen = self._choice.choose(wanted, now, zone)
            (self._demand.full.discard if chosen else self._demand.full.add)(zone)
            self._claim_free(chosen, now)

    def left_s(self, now: float) -> float:
        """How long it takes until a block of those that are being claimed is this node's, if nobody objects; infinity
        if there are none."""
        return min(
            (
                block.next_inquiry_at - now + (INQUIRIES - block.claim_count) * block.inquiry_gap_s
                for block in self._table.claiming.values()
            ),
            default=math.inf,
        )

    # --- begin --------------------------------------------------------------------------------------

    def _claim_free(self, indices: list[int], now: float) -> None:
        has_listened = now - self._context.link_up_at >= LISTENED_S
        is_wanted_soon = has_listened and (self._demand.total > 0 or not self._table.ours or bool(self._peers.partners))
        blocks = [self._table.apply(index, BlockEvent.WE_INQUIRE) for index in indices]
        self.begin(blocks, now, SOON_GAP_S if is_wanted_soon else math.inf, were_free=True)

    def begin(self, blocks: Iterable[Block], now: float, gap_s: float = math.inf, *, were_free: bool = False) -> None:
        """These blocks are CLAIMING now. Three inquiries take t, or less if ``gap_s`` between two is shorter.
        ``were_free``: else they had owners."""
        is_spaced = self._context.has(Remedy.SPACED_INQUIRIES)
        for block in blocks:
            block.was_free = were_free
            block.inquiry_gap_s = min(gap_s, self._context.config.tentative_timeout_s / INQUIRIES)
            if not is_spaced:
                block.inquiry_gap_s = BURST_GAP_S
            self._begin(block, now)

    def _begin(self, block: Block, now: float) -> None:
        block.claim_count = 0
        block.consents = frozenset()
        block.next_inquiry_at = block.claimed_since = max(now, self._not_before)
        self._next_at = min(self._next_at, block.next_inquiry_at)
        self._registry.ask_soon(now)

    def restart(self, now: float) -> None:
        """What was asked may not have been heard, or an answer was missed: ask for everything anew, from then on."""
        self._not_before = now
        for block in self._table.claiming.values():
            self._begin(block, now)

    # --- go on --------------------------------------------------------------------------------------

    def on_consent(self, block: Block, peer: Peer, now: float) -> None:
        """A node agrees to the claim of a block. If it was the last one, the inquiries begin at once."""
        block.consents |= {peer.address}
        if not block.claim_count and self._keepers.have_consented(block, now):
            block.next_inquiry_at = self._next_at = now

    def run(self, now: float) -> list[Block]:
        """Ask what is due, and give up what the keepers do not consent to. Returns the blocks that are to be owned."""
        claiming = self._table.claiming.values()
        if self._registry.is_used:  # it alone has a say
            return [x for x in claiming if x.next_inquiry_at <= now and self._registry.stands(x.index, now)]
        if now < self._next_at:
            return []
        lacking: list[Block] = []
        inquired: list[Block] = []
        owned: list[Block] = []
        for block in claiming:
            if self._has_slept(block, now):
                self._begin(block, now)  # objections may wait unread
            if block.next_inquiry_at > now:
                continue
            if not self._keepers.have_consented(block, now):
                lacking.append(block)
            elif block.claim_count < INQUIRIES:
                inquired.append(block)
            else:
                owned.append(block)
        self._ask_for_consent(lacking, now)
        self._inquire(inquired, now)
        self._next_at = min((x.next_inquiry_at for x in claiming if x.next_inquiry_at > now), default=math.inf)
        return owned

    def _has_slept(self, block: Block, now: float) -> bool:
        is_spaced = self._context.has(Remedy.SPACED_INQUIRIES)
        return is_spaced and block.claim_count > 0 and now - block.next_inquiry_at > block.inquiry_gap_s

    def _ask_for_consent(self, blocks: list[Block], now: float) -> None:
        """Ask those who have not agreed, and give up what they do not agree to in time. A block that this node had, and
        whose clients it knows, is not given up: it asks on, but seldom."""
        asked: list[Block] = []
        for block in blocks:
            is_late = now - block.claimed_since >= CONSENT_WITHIN_S
            if is_late and not block.is_forfeited:
                self._keepers.note_in_vain(block, now)
                self._context.count("swarm.claims_doubted")
                self._table.apply(block.index, BlockEvent.WE_GIVE_UP)
                continue
            block.next_inquiry_at = now + (self._context.config.tentative_timeout_s if is_late else ASK_AGAIN_S)
            asked.append(block)
        self._keepers.ask(asked, now)
        if len(asked) < len(blocks):
            self._supply.note_in_vain(now)

    def _inquire(self, blocks: list[Block], now: float) -> None:
        """Multicast the next inquiry for these blocks, in as many packets as they need."""
        for block in blocks:
            block.claim_count += 1
            block.next_inquiry_at = now + block.inquiry_gap_s
            if not block.was_free:
                self._keepers.ask_former_owner(block)
        context = self._context
        for is_home in (True, False):
            indices = [block.index for block in blocks if context.pool.is_home(block.index) == is_home]
            for start in range(0, len(indices), MAX_INQUIRIES_PER_PACKET):
                data = context.codec.inquire(indices[start : start + MAX_INQUIRIES_PER_PACKET])
                context.multicast(data, "inquire", for_ddhcp=not is_home)
