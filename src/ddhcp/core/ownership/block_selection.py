"""Choose free address blocks to claim.

In order of preference: this node's former blocks, whose clients it remembers; never used blocks of its own share;
other never used blocks; the blocks that have been free for longest. Blocks whose arbiters are unreachable are skipped.
"""

from __future__ import annotations

import random
from collections import OrderedDict
from collections.abc import Iterator
from itertools import islice

from ..membership.ring_placement import Placement
from ..safeguards import Safeguard
from ..state.blocks import BlockState
from ..state.component import Component, State
from ..state.limits import remember
from .claim_arbitration import ClaimArbitration

CANDIDATES = 16  # blocks drawn for each block wanted, of those that may be free
MAX_CANDIDATES = 4096  # bounds a selection to milliseconds in the largest pool
MAX_FORMER = 1024  # formerly owned blocks that are remembered


class BlockSelector(Component):
    """Chooses free address blocks to claim."""

    def __init__(self, state: State, placement: Placement, arbitration: ClaimArbitration) -> None:
        super().__init__(state)
        self._placement = placement
        self._arbitration = arbitration
        self._former: OrderedDict[int, None] = OrderedDict()  # the most recent last

    def note_former_block(self, index: int) -> None:
        """Remember an address block that this node no longer owns."""
        remember(self._former, index, None, MAX_FORMER)

    def choose(self, wanted: int, now: float, scope: int = 0) -> list[int]:
        """Return up to ``wanted`` FREE blocks of a scope, the best first."""
        self._placement.refresh(now)
        chosen: dict[int, None] = {}
        for index in self._candidates(scope, CANDIDATES * (wanted + 3), now):
            if len(chosen) == wanted:
                break
            is_free = self._table.state(index) is BlockState.FREE and self._leases.plan.is_useful(index, scope)
            if is_free and index not in chosen and self._arbitration.may_choose(index, now):
                chosen[index] = None
        return list(chosen)

    def _candidates(self, scope: int, count: int, now: float) -> Iterator[int]:
        """Yield candidate address blocks to claim, the best first. Some are repeated, taken or outside the scope."""
        table, rng, count = self._table, self._context.rng, min(count, MAX_CANDIDATES)
        blocks = self._leases.plan.blocks_of(scope)
        if not self._context.has(Safeguard.BLOCK_CHOICE):  # as classic nodes do that start within one second
            yield from table.free.sample(random.Random(0), MAX_CANDIDATES, blocks)
            return
        yield from reversed(self._former)
        share = [part for each in blocks for part in self._placement.between(each[0], each[-1])]
        yield from filter(self._is_new, table.free.sample(rng, count, share))
        drawn = table.free.sample(rng, count, blocks)  # at random, so that nodes seldom collide
        unused = [index for index in drawn if self._is_new(index)]
        yield from (index for index in unused if self._placement.is_own_share(index, now))
        yield from unused
        yield from islice(table.freed, MAX_CANDIDATES)
        yield from drawn

    def _is_new(self, index: int) -> bool:
        """Return whether an address block has no known former owner."""
        return index not in self._table.freed
