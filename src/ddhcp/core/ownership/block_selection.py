"""Which free block to claim.

Own former blocks first, because their clients are remembered, the latest given up before the others; then blocks that
nobody is known ever to have owned, those of the own share before others; then those free for longest. A block to which
others would not consent now is not chosen (``keepers.py``).
"""

from __future__ import annotations

import random
from collections import OrderedDict
from collections.abc import Iterator
from itertools import islice

from ..membership.placement import Placement
from ..remedies import Remedy
from ..state.blocks import BlockState
from ..state.component import Component, State
from ..state.limits import remember
from .keepers import Keepers

CANDIDATES = 16  # blocks drawn for each block wanted, of those that may be free
MAX_CANDIDATES = 4096  # and no more than this, so that a choice costs milliseconds in the largest pool
MAX_FORMER = 1024  # blocks remembered as once ours


class BlockSelector(Component):
    """Chooses free blocks to claim."""

    def __init__(self, state: State, placement: Placement, keepers: Keepers) -> None:
        super().__init__(state)
        self._placement = placement
        self._keepers = keepers
        self._former: OrderedDict[int, None] = OrderedDict()  # the latest that ceased to be ours last

    def let_go(self, index: int) -> None:
        """Block ``index``, ours up to now, is not, or may become free."""
        remember(self._former, index, None, MAX_FORMER)

    def choose(self, wanted: int, now: float, zone: int = 0) -> list[int]:
        """Up to ``wanted`` FREE blocks of a zone, the best first."""
        self._placement.look(now)
        chosen: dict[int, None] = {}
        for index in self._candidates(zone, CANDIDATES * (wanted + 3)):
            if len(chosen) == wanted:
                break
            is_free = self._table.state(index) is BlockState.FREE and self._leases.plan.is_useful(index, zone)
            if is_free and index not in chosen and self._keepers.may_choose(index, now):
                chosen[index] = None
        return list(chosen)

    def _candidates(self, zone: int, count: int) -> Iterator[int]:
        """Blocks that may be of a zone, and free, the best first. Some come twice."""
        table, rng, count = self._table, self._context.rng, min(count, MAX_CANDIDATES)
        if not self._context.has(Remedy.BLOCK_CHOICE):  # as classic nodes do that start within one second
            yield from table.free.sample(random.Random(0), MAX_CANDIDATES)
            return
        yield from reversed(self._former)
        first, last = self._leases.plan.blocks_of(zone) if zone else (0, self._context.pool.block_count - 1)
        yield from filter(self._is_new, self._draw(self._placement.between(first, last), count))
        # Nodes that draw at the same time seldom meet.
        drawn = self._draw([range(first, last + 1)], count) if zone else table.free.sample(rng, count)
        rng.shuffle(drawn)
        yield from filter(self._is_new, drawn)
        yield from islice(table.freed, MAX_CANDIDATES)
        yield from drawn

    def _is_new(self, index: int) -> bool:
        """Whether nobody is known ever to have owned a block."""
        return index not in self._table.freed

    def _draw(self, ranges: list[range], count: int) -> list[int]:
        """Up to ``count`` different blocks of these ranges."""
        size = sum(map(len, ranges))
        return [_nth(ranges, position) for position in self._context.rng.sample(range(size), min(size, count))]


def _nth(ranges: list[range], position: int) -> int:
    """What stands at ``position`` of these ranges, one after the other."""
    for each in ranges:
        if position < len(each):
            return each[position]
        position -= len(each)
    raise IndexError(position)
