"""Tell the duplicates that nodes could have avoided from those that they could not.

A timer excuses nothing: a node that has been silent for hours may be an island that still serves.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass

from ..checks.addresses import Duplicate
from ..setup import Setup

UNUSED_BLOCK = "across a split, in a block that was unused before"  # neither side can know the other's choice
OWNED_BLOCK = "across a split, in a block that had an owner before"
NO_SPLIT = "without a split"
CAUSES = (UNUSED_BLOCK, OWNED_BLOCK, NO_SPLIT)


@dataclass(frozen=True)
class Split:
    """A period in which some nodes are cut off. ``owned``: the blocks that had an owner at its beginning."""

    island: frozenset[int]
    began_at: float
    ends_at: float
    owned: frozenset[int]

    def separates(self, one: int, other: int) -> bool:
        """Return whether two nodes are on different sides."""
        return (one in self.island) != (other in self.island)


def cause_of(duplicate: Duplicate, splits: Iterable[Split], setup: Setup) -> str:
    """Return one of ``CAUSES``. A split counts until each owner has had to announce its blocks again."""
    for split in splits:
        is_current = split.began_at <= duplicate.began_at <= split.ends_at + setup.refresh_s
        if is_current and split.separates(duplicate.first_then.granter, duplicate.second_then.granter):
            return OWNED_BLOCK if setup.block_of(duplicate.address) in split.owned else UNUSED_BLOCK
    return NO_SPLIT
