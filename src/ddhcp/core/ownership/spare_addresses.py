"""How many free addresses to keep ready: the spares, one for each client that waits, and what demand lets expect."""

from __future__ import annotations

import math

from ..state.component import Component, State
from .keepers import is_late

MAX_CLAIMING = 255  # blocks inquired at a time for new clients: as many as one INQUIRE names
SECONDS_PER_MINUTE = 60.0
BATCH_S = 0.05  # between two beginnings: clients that come within it share the inquiries
LOOK_AGAIN_AFTER_S = 1.0  # for free blocks, when there were too few: many clients ask in vain meanwhile
FORGIVEN_AFTER_S = 600.0  # since the last try in vain, and the next one counts as the first
MAX_WAIT_S = 60.0  # between two tries when no client waits


class SpareAddresses(Component):
    """Foresees how many addresses are needed while a block is being claimed, and rations the claiming.

    Expected is as many new clients as came in the last t: a block asked for now is there in t. The count fades with
    time, so that what a burst made us claim is given up again some time after it.

    ``retry_at``: when more blocks, which are wanted, may be claimed; infinity if none are or nothing hinders.
    """

    def __init__(self, state: State) -> None:
        super().__init__(state)
        self._taken = 0
        self._recent = 0.0
        self._at = -math.inf
        self._new_blocks = float(self._context.config.max_new_blocks_per_min)
        self._rationed_at = -math.inf
        self._vain_tries = 0
        self._in_vain_at = -math.inf
        self._not_before = -math.inf
        self._spares_not_before = -math.inf
        self.retry_at = math.inf

    def needed(self, waiting: int, now: float) -> int:
        """How many free addresses this node should have. ``waiting``: clients that wait for one."""
        taken = self._leases.allocated_count + waiting
        period_s = float(self._context.config.tentative_timeout_s)
        if now > self._at:
            self._recent *= math.exp((self._at - now) / period_s)
            self._at = now
        self._recent += max(0, taken - self._taken)
        self._taken = taken
        most = MAX_CLAIMING * self._context.pool.block_size
        return self._context.config.spare_leases + waiting + min(most, int(self._recent))

    def missing_blocks(self, waiting: int, now: float) -> int:
        """How many blocks to begin claiming now."""
        block_size = self._context.pool.block_size
        claiming = len(self._table.claiming)
        late = sum(is_late(block, now) for block in self._table.claiming.values()) if waiting else 0
        missing = self.needed(waiting, now) - self._leases.free_count - (claiming - late) * block_size
        self.retry_at = math.inf
        if missing <= 0:
            return 0
        if now < self._next_try_at(waiting):
            self.retry_at = self._next_try_at(waiting)
            return 0
        wanted = min(-(-missing // block_size), MAX_CLAIMING - claiming)
        return max(0, min(wanted, self._ration(now)))

    def _ration(self, now: float) -> int:
        """How many more blocks this node may claim now (rule M9): one node's demand must not empty the pool at once."""
        most = float(self._context.config.max_new_blocks_per_min)
        self._new_blocks = min(most, self._new_blocks + (now - self._rationed_at) * most / SECONDS_PER_MINUTE)
        self._rationed_at = now
        if self._new_blocks < 1:
            self._context.count("swarm.claims_rationed")
            self.retry_at = now + SECONDS_PER_MINUTE / most
        return int(self._new_blocks)

    def note_begun(self, blocks: int, wanted: int, waiting: int, now: float) -> None:
        """So many of the blocks that were wanted are being claimed. If too few are to be had, look again in a while."""
        self._new_blocks -= blocks
        self._not_before = max(self._not_before, now + (BATCH_S if blocks == wanted else LOOK_AGAIN_AFTER_S))
        if blocks < wanted:
            if not waiting and now >= self._spares_not_before:
                self.note_in_vain(now)
            self.retry_at = self._next_try_at(waiting)

    def _next_try_at(self, waiting: int) -> float:
        return self._not_before if waiting else max(self._not_before, self._spares_not_before)

    def note_in_vain(self, now: float) -> None:
        """Blocks that this node wanted, or owned, went to somebody else, or not all agreed. As long as no client waits
        for an address, the next try comes ever later: each costs others messages."""
        if now == self._in_vain_at:
            return  # several blocks at once count as one
        self._vain_tries = min(self._vain_tries + 1, 16) if now - self._in_vain_at < FORGIVEN_AFTER_S else 0
        self._in_vain_at = now
        wait_s = min(MAX_WAIT_S, LOOK_AGAIN_AFTER_S * 2.0**self._vain_tries)
        self._spares_not_before = now + wait_s * (0.5 + self._context.rng.random())
