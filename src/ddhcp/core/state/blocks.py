"""Blocks: their states, the transition table, and the sparse bookkeeping of a pool of millions of them."""

from __future__ import annotations

import enum
import heapq
import math
import random
from collections import OrderedDict
from collections.abc import Iterable
from dataclasses import dataclass

from ..pool import Pool
from .limits import remember

MAX_OUTSIDE = 1 << 18  # blocks tracked outside the pool, in subnets that only peers have
_SCAN_BELOW = 16  # ranges are scanned if fewer than one in so many random draws hit a free block

ZERO_ID = bytes(8)
UNKNOWN_ADDRESS = bytes(16)
DRIFT = 0.02  # by which two clocks may differ over a lease's time: each a hundredth fast or slow
MAX_TIMEOUT_S = 65535  # for which a block can be announced: two bytes
TRANSIT_S = 10.0  # the longest that a message is under way to us, repetitions included
LOOK_AHEAD_S = 5.0  # claims that seem to end within this are looked at together
MAX_FREED = 65536  # free blocks remembered as once owned; the longest free are forgotten beyond this


class BlockState(enum.IntEnum):
    """The state of a block as this node sees it; the numbers up to 5 are those that classic tools print.

    ORPHAN: another node's claim lapsed without having been given up, and leases in the block may still run.
    """

    FREE = 0
    TENTATIVE = 1
    CLAIMED = 2
    CLAIMING = 3
    OURS = 4
    BLOCKED = 5
    ORPHAN = 6

    @property
    def classic(self) -> int:
        """The number that classic tools know for it. To them an orphan is TENTATIVE: not to be had yet."""
        return int(BlockState.TENTATIVE if self is BlockState.ORPHAN else self)


class BlockEvent(enum.Enum):
    """What can change a block's state. "Stronger" and "weaker" compare (node id, source address) with ours."""

    INQUIRED_BY_STRONGER = "INQUIRE from a stronger node"
    INQUIRED_BY_WEAKER = "INQUIRE from a weaker node"
    CLAIMED_BY_STRONGER = "UPDATECLAIM from a stronger node"
    CLAIMED_BY_WEAKER = "UPDATECLAIM from a weaker node"
    GIVEN_UP = "UPDATECLAIM with timeout 0 from its owner"
    TIMED_OUT = "its time ran out"
    LAPSED = "its time ran out, but leases in it may still run"
    WE_INQUIRE = "this node wants it"
    WE_ADOPT = "this node adopts it at once, because somebody else wants it"
    UNCONTESTED = "three inquiries, t passed, nobody objected"
    WE_RESUME = "restored from the store, promise still running"
    WE_TAKE_OVER = "taken over from another member of its replica set"
    WE_GIVE_UP = "this node gives it up or abandons the claim"


_F, _T, _D = BlockState.FREE, BlockState.TENTATIVE, BlockState.CLAIMED
_C, _O, _B, _X = BlockState.CLAIMING, BlockState.OURS, BlockState.BLOCKED, BlockState.ORPHAN
_E = BlockEvent

# The one table of transitions. An absent pair cannot happen: the caller's own logic is wrong if it does.
# Unlike a classic node, an INQUIRE never weakens a claim we know of (S7), and an objection is heeded until
# the very moment of owning (S6).
TRANSITIONS: dict[tuple[BlockState, BlockEvent], BlockState] = {
    (_F, _E.INQUIRED_BY_STRONGER): _T,
    (_F, _E.INQUIRED_BY_WEAKER): _T,
    (_F, _E.CLAIMED_BY_STRONGER): _D,
    (_F, _E.CLAIMED_BY_WEAKER): _D,
    (_F, _E.GIVEN_UP): _F,
    (_F, _E.WE_INQUIRE): _C,
    (_F, _E.WE_RESUME): _O,
    (_F, _E.WE_TAKE_OVER): _O,
    (_T, _E.INQUIRED_BY_STRONGER): _T,
    (_T, _E.INQUIRED_BY_WEAKER): _T,
    (_T, _E.CLAIMED_BY_STRONGER): _D,
    (_T, _E.CLAIMED_BY_WEAKER): _D,
    (_T, _E.GIVEN_UP): _F,
    (_T, _E.TIMED_OUT): _F,
    (_T, _E.LAPSED): _X,  # it was an orphan, and whoever inquired it did not claim it
    (_T, _E.WE_TAKE_OVER): _O,
    (_D, _E.INQUIRED_BY_STRONGER): _D,
    (_D, _E.INQUIRED_BY_WEAKER): _D,
    (_D, _E.CLAIMED_BY_STRONGER): _D,
    (_D, _E.CLAIMED_BY_WEAKER): _D,
    (_D, _E.GIVEN_UP): _F,
    (_D, _E.TIMED_OUT): _F,
    (_D, _E.LAPSED): _X,
    (_D, _E.WE_ADOPT): _O,  # its owner has long been silent, and somebody who never heard of it wants it (S12)
    (_D, _E.WE_TAKE_OVER): _O,
    (_C, _E.INQUIRED_BY_STRONGER): _T,
    (_C, _E.INQUIRED_BY_WEAKER): _C,
    (_C, _E.CLAIMED_BY_STRONGER): _D,
    (_C, _E.CLAIMED_BY_WEAKER): _D,
    (_C, _E.GIVEN_UP): _C,
    (_C, _E.UNCONTESTED): _O,
    (_C, _E.WE_ADOPT): _O,
    (_C, _E.WE_TAKE_OVER): _O,
    (_C, _E.WE_GIVE_UP): _F,
    (_O, _E.INQUIRED_BY_STRONGER): _O,
    (_O, _E.INQUIRED_BY_WEAKER): _O,
    (_O, _E.CLAIMED_BY_STRONGER): _D,
    (_O, _E.CLAIMED_BY_WEAKER): _O,
    (_O, _E.GIVEN_UP): _O,
    (_O, _E.TIMED_OUT): _C,  # our own promise ran out unheard: ask again before serving from it (S8, S13)
    (_O, _E.WE_TAKE_OVER): _O,
    (_O, _E.WE_GIVE_UP): _F,
    (_B, _E.INQUIRED_BY_STRONGER): _B,
    (_B, _E.INQUIRED_BY_WEAKER): _B,
    (_B, _E.CLAIMED_BY_STRONGER): _B,
    (_B, _E.CLAIMED_BY_WEAKER): _B,
    (_B, _E.GIVEN_UP): _B,
    (_X, _E.INQUIRED_BY_STRONGER): _X,
    (_X, _E.INQUIRED_BY_WEAKER): _X,
    (_X, _E.CLAIMED_BY_STRONGER): _D,
    (_X, _E.CLAIMED_BY_WEAKER): _D,
    (_X, _E.GIVEN_UP): _F,  # by its owner, who is back
    (_X, _E.TIMED_OUT): _F,
    (_X, _E.WE_INQUIRE): _C,  # to adopt it
    (_X, _E.WE_ADOPT): _O,
    (_X, _E.WE_TAKE_OVER): _O,
}

_OWNED = (BlockState.CLAIMED, BlockState.OURS, BlockState.ORPHAN)
_LAPSING = (BlockState.TENTATIVE, BlockState.CLAIMED, BlockState.OURS, BlockState.ORPHAN)


@dataclass(slots=True, eq=False)
class Block:
    """What this node knows of one block that is not simply FREE.

    ``state``; ``expires_at``: when a TENTATIVE, CLAIMED or ORPHAN block ends being that; for an own block, the end of
    what was promised.

    Its owner: ``owner_id``, ``owner_address`` (zeros when nobody is known). It announced the block at ``announced_at``,
    for ``timeout_s``, up to ``promised_until``. ``is_hearsay``: that was not heard from the owner, but from a third
    node or the store, and holds exactly that long. ``missed_s``: for how long this node's clock has stood still since.

    An orphan: ``orphan_until``: up to when leases of an owner that fell silent may run in it, 0 if none do.

    CLAIMING: ``claimed_since``: when this node began. ``was_free``: whether the block was FREE then. ``claim_count``:
    inquiries sent; ``next_inquiry_at``: when the next one, or owning, is due; ``inquiry_gap_s``: between two of them.
    ``is_forfeited``: it was this node's until its clock stood still, so others have to agree before it is again.
    ``consents``: who agreed to this node's owning it since then, or since it adopted the block.

    An own block: ``is_saved``: whether the store says so. ``is_resumed``: whether it is owned because the store said
    so: another may have won it while the disk failed. ``former_owner``: of an adopted one. ``empty_since``: since when
    it has had no lease. ``objected_at``, ``objection_wait_s``: when a weaker claim was last
    answered, and how long none is after that.
    """

    index: int
    state: BlockState = BlockState.FREE
    expires_at: float = 0.0

    owner_id: bytes = ZERO_ID
    owner_address: bytes = UNKNOWN_ADDRESS
    timeout_s: int = 0
    is_hearsay: bool = False
    announced_at: float = -math.inf
    promised_until: float = 0.0
    missed_s: float = 0.0
    orphan_until: float = 0.0

    claimed_since: float = -math.inf
    was_free: bool = False
    claim_count: int = 0
    next_inquiry_at: float = 0.0
    inquiry_gap_s: float = 0.0
    is_forfeited: bool = False
    consents: frozenset[bytes] = frozenset()

    is_saved: bool = False
    is_resumed: bool = False
    former_owner: bytes = UNKNOWN_ADDRESS
    empty_since: float = 0.0
    objected_at: float = -math.inf
    objection_wait_s: float = 0.0

    def is_claimed_by(self, address: bytes) -> bool:
        """Whether the node at ``address`` owns it, as far as is known."""
        return self.state is BlockState.CLAIMED and self.owner_address == address

    @property
    def is_overdue(self) -> bool:
        """Whether a CLAIMED block remains so after the announced time, as its owner may be at work out of hearing."""
        return self.state is BlockState.CLAIMED and self.expires_at > self.promised_until

    @property
    def certain_until(self) -> float:
        """Up to when another node's claim holds for certain: what it announced was under way, and is counted by a
        clock that may be slower than its own."""
        transits = 2 if self.is_hearsay else 1
        return (
            self.promised_until
            - self.missed_s
            - transits * TRANSIT_S
            - DRIFT * (self.promised_until - self.announced_at)
        )


class FreeBlocks:
    """The set of FREE block indices: the blocks of ``pool`` that are not in ``taken``."""

    __slots__ = ("_pool", "_taken")

    def __init__(self, pool: Pool, taken: Iterable[int] = ()) -> None:
        self._pool = pool
        self._taken = {index for index in taken if pool.has_block(index)}

    def __len__(self) -> int:
        return self._pool.block_count - len(self._taken)

    def __contains__(self, index: int) -> bool:
        return index not in self._taken and self._pool.has_block(index)

    def discard(self, index: int) -> None:
        """Mark a block as taken."""
        if self._pool.has_block(index):
            self._taken.add(index)

    def add(self, index: int) -> None:
        """Mark a block as free."""
        self._taken.discard(index)

    def sample(self, rng: random.Random, wanted: int, ranges: list[range]) -> list[int]:
        """Draw up to ``wanted`` different free blocks from ``ranges``, and at least one if there is any."""
        size = sum(map(len, ranges))
        drawn = [_nth(ranges, position) for position in rng.sample(range(size), min(size, wanted))]
        found = [index for index in drawn if index not in self._taken]
        if size <= wanted or not len(self):
            return found
        if len(found) >= min(wanted, 3 + wanted // _SCAN_BELOW):
            return found
        found = [index for blocks in ranges for index in blocks if index not in self._taken]
        return rng.sample(found, min(len(found), wanted))


def _nth(ranges: list[range], position: int) -> int:
    """The element at ``position`` of the concatenated ranges."""
    for each in ranges:
        if position < len(each):
            return each[position]
        position -= len(each)
    raise IndexError(position)


class BlockTable:
    """All blocks of a pool, sparse: only those that are not FREE have a :class:`Block`."""

    def __init__(self, pool: Pool) -> None:
        self.pool = pool
        self.known: dict[int, Block] = {}
        self.free = FreeBlocks(pool)
        self.ours: dict[int, Block] = {}
        self.claiming: dict[int, Block] = {}
        self.changed: list[int] = []  # blocks with another state or owner
        self.counts = [0] * len(BlockState)
        self.freed: OrderedDict[int, None] = (
            OrderedDict()
        )  # FREE blocks that somebody owned before, the longest free first
        self.claims_of: dict[bytes, int] = {}  # how many blocks are CLAIMED by the node at each address
        # (instant, index): when a block may lapse, or what we promised for one of ours may run out. A refreshed claim
        # leaves its old entry in place, to be looked at again when it comes up, so that there is one entry each.
        self._lapses: list[tuple[float, int]] = []
        self._queued_at: dict[int, float] = {}

    def grow(self, pool: Pool) -> None:
        """Switch to a pool that has more blocks."""
        self.pool = pool
        self.free = FreeBlocks(pool, self.known)

    def has_room_for(self, index: int) -> bool:
        """Whether a block outside the pool can be tracked."""
        outside = len(self.known) + len(self.free) - self.pool.block_count
        return index in self.known or (index < self.pool.index_limit and outside < MAX_OUTSIDE)

    def get(self, index: int) -> Block | None:
        """The block if it is anything but FREE."""
        return self.known.get(index)

    def state(self, index: int) -> BlockState:
        """The state of block ``index``."""
        block = self.known.get(index)
        return block.state if block is not None else BlockState.FREE

    def block_out(self, index: int) -> None:
        """Mark a block as in the prefix but never to be used (state BLOCKED)."""
        block = Block(index)
        self._enter(block, BlockState.BLOCKED)

    def apply(self, index: int, event: BlockEvent) -> Block:
        """Move block ``index`` by ``event`` and return it. Raises KeyError if the table has no such transition."""
        block = self.known.get(index) or Block(index)
        state = TRANSITIONS[block.state, event]
        if state is not block.state:
            if state is BlockState.FREE and block.state in _OWNED:
                remember(self.freed, index, None, MAX_FREED)
            self._leave(block)
            self._enter(block, state)
            self.changed.append(index)
        return block

    def take_changed(self) -> list[int]:
        """Return the blocks whose state or owner changed since the last call."""
        changed, self.changed = self.changed, []
        return changed

    def set_owner(self, block: Block, node_id: bytes, address: bytes) -> None:
        """A block is claimed by this node."""
        if block.state is BlockState.CLAIMED:
            self._count_claim(block.owner_address, -1)
            self._count_claim(address, 1)
        if block.owner_address != address:
            self.changed.append(block.index)
        block.owner_id, block.owner_address = node_id, address

    def enter_claim(
        self, block: Block, node_id: bytes, address: bytes, timeout_s: int, now: float, *, is_hearsay: bool = False
    ) -> None:
        """Another node has announced a CLAIMED block for so long. ``is_hearsay``: a third one says so, or the store."""
        self.set_owner(block, node_id, address)
        # Nothing is left to add when the time of what was only told is over.
        block.timeout_s = MAX_TIMEOUT_S if is_hearsay else timeout_s
        block.is_hearsay, block.announced_at, block.missed_s = is_hearsay, now, 0.0
        block.promised_until = now + timeout_s
        self.set_lapse(block, block.promised_until)

    def _count_claim(self, address: bytes, change: int) -> None:
        count = self.claims_of.get(address, 0) + change
        if count > 0:
            self.claims_of[address] = count
        else:
            self.claims_of.pop(address, None)

    def set_lapse(self, block: Block, at: float) -> None:
        """The time of a block (TENTATIVE, CLAIMED, ORPHAN or OURS) runs out at ``at`` unless this is called again."""
        block.expires_at = at
        queued_at = self._queued_at.get(block.index)
        if queued_at is None or at < queued_at:
            self._queue(block)

    def _queue(self, block: Block) -> None:
        self._queued_at[block.index] = block.expires_at
        heapq.heappush(self._lapses, (block.expires_at, block.index))

    def pop_lapsed(self, now: float) -> Block | None:
        """The next block in a state that ends whose time has run out, or None."""
        while self._lapses and self._lapses[0][0] <= now:
            at, index = heapq.heappop(self._lapses)
            if self._queued_at.get(index) != at:
                continue  # an earlier end was set meanwhile and has been looked at
            del self._queued_at[index]
            block = self.known.get(index)
            if block is None or block.state not in _LAPSING:
                continue
            if block.expires_at <= now:
                return block
            self._queue(block)
        return None

    def look_at_lapses(self, now: float) -> None:
        """Queue those blocks anew that were to lapse by now, or soon, and do not because their claims were refreshed,
        so that :attr:`next_lapse_at` is not in vain, nor soon in vain again."""
        while self._lapses and self._lapses[0][0] <= now + LOOK_AHEAD_S:
            at, index = self._lapses[0]
            block = self.known.get(index)
            if block is None or block.state not in _LAPSING or self._queued_at.get(index) != at:
                return  # left to pop_lapsed
            if block.expires_at <= at:
                return
            self._queued_at[index] = block.expires_at
            heapq.heapreplace(self._lapses, (block.expires_at, index))

    @property
    def next_lapse_at(self) -> float:
        """A lower bound of the instant at which :meth:`pop_lapsed` may find something; infinity if never."""
        return self._lapses[0][0] if self._lapses else math.inf

    def _leave(self, block: Block) -> None:
        if block.state is BlockState.OURS:
            del self.ours[block.index]
        elif block.state is BlockState.CLAIMING:
            del self.claiming[block.index]
        elif block.state is BlockState.CLAIMED:
            self._count_claim(block.owner_address, -1)
        if block.state is not BlockState.FREE:
            self.counts[block.state] -= 1

    def _enter(self, block: Block, state: BlockState) -> None:
        block.state = state
        if state is BlockState.FREE:
            self.known.pop(block.index, None)
            self.free.add(block.index)
            return
        self.counts[state] += 1
        self.known[block.index] = block
        self.free.discard(block.index)
        if state is BlockState.OURS:
            self.ours[block.index] = block
        elif state is BlockState.CLAIMING:
            self.claiming[block.index] = block
        elif state is BlockState.CLAIMED:
            block.owner_id, block.owner_address = ZERO_ID, UNKNOWN_ADDRESS
            self._count_claim(UNKNOWN_ADDRESS, 1)
