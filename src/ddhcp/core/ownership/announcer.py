"""Telling the swarm which blocks are ours, and keeping within what it was told.

One packet names all own blocks (as many as a packet holds) and one jittered timer decides when it is sent; hearing
something never is a reason to send, but for a claim that somebody contests, whose answers are rationed. What a packet
announces for a block is a promise: other nodes keep off until it ends, and no lease here may outlast it.
"""

from __future__ import annotations

import math
from collections.abc import Iterable, Sequence
from typing import Final, NamedTuple

from ...swarm import CAN_HEARSAY, HEARD_CLAIM_SIZE, MAX_EXTENSION_TARGET, HeardClaim, Hearsay
from ..compat.classic import CLASSIC_NEWCOMER_FACTOR
from ..effects import SaveBlock
from ..membership.discovery import PeerDiscovery
from ..membership.reply_jitter import spread_s
from ..records import StoredBlock
from ..remedies import Remedy
from ..state.blocks import DRIFT, MAX_TIMEOUT_S, Block
from ..state.component import Component, State
from ..state.context import Context
from ..state.limits import RateLimiter
from ..state.peers import Peer
from .claim_lifetime import (  # fmt: skip
    LOST_REFRESHES_TOLERATED,
    PROMISE,
    PROMISE_MARGIN_S,
    REFRESH_JITTER,
    beyond_leases_s,
    empty_timeout_s,
    full_timeout_s,
    longest_silence_s,
    tells_of_leases,
)
from .registry import Registry

SOON_S = 1.0  # after which the swarm is told that a block, promised for long enough, has its first lease
REPEAT_S = 2.0  # between two announcements of what should not be missed, and at least between two answers to all
RETRY_S = 1.0  # after a multicast that did not leave; doubled each time that the next one does not either,
MAX_RETRY_S = 30.0  # up to this
TOLD_WITHIN_S = 1.0  # a driver tells within this that a multicast did not leave,
SLOW_DISK_S = 10.0  # within this if it waits for the disk first
ALL_AT_ONCE = 32  # own blocks up to which all are announced where one has to be
ANSWER_BURST = 4.0  # how many INQUIREs for one block are answered at once,
ANSWERS_PER_S = 2.0  # and how many a second after that: three inquiries of a classic burst are, a flood is not
FIRST_OBJECTION_AFTER_S = 1.0  # between two answers to a weaker claim of one block; doubled each time that node goes on
MAX_OBJECTION_AFTER_S = 3600.0
CLAIMS_PER_MESSAGE = MAX_EXTENSION_TARGET // HEARD_CLAIM_SIZE  # in what is told to one node alone

_AT_ONCE: Final = 1 << 62  # greater than the number of any multicast


class _Raise(NamedTuple):
    """More was promised for ``block``, by the durable multicast ``number`` (_AT_ONCE if it did not wait for the disk);
    before it was promised until ``before``."""

    block: Block
    number: int
    before: float
    sent_at: float


def tell_claims(context: Context, peer: Peer, claims: Iterable[HeardClaim]) -> None:
    """Tell one node whose blocks are, and for how long; a classic one could not read it."""
    told = [claim for claim in claims if claim.closed_s > 0]
    if peer.can(CAN_HEARSAY) and not context.stopping:
        for start in range(0, len(told), CLAIMS_PER_MESSAGE):
            context.tell(peer.address, Hearsay(tuple(told[start : start + CLAIMS_PER_MESSAGE])))


class Announcer(Component):
    """Sends the claims of one node, and knows how long each of its blocks is promised for. ``refresh_at``: when all own
    blocks are to be announced again, or while there are none that this node is there."""

    def __init__(self, state: State, discovery: PeerDiscovery, registry: Registry) -> None:
        super().__init__(state)
        self._discovery = discovery
        self._registry = registry
        self._answers = RateLimiter(ANSWERS_PER_S, ANSWER_BURST)
        self.refresh_at = math.inf
        self._refreshed_at = -math.inf
        self._failed_at = -math.inf  # when a multicast last did not leave,
        self._retry_s = 0.0  # and after how many seconds that is tried again
        self._raised: dict[int, list[_Raise]] = {}  # by block, in order: what may not have left yet
        self._last_sent_at = -math.inf
        self._leasing: Block | None = None  # the block that is about to get a lease
        self._waits_until = -math.inf  # what is announced before this leaves after something that waits for the disk

    # --- promises -------------------------------------------------------------------------------

    def timeout_s(self, block: Block) -> int:
        """For how long a block of ours is to be announced."""
        if self._is_empty(block) or not self._context.has(PROMISE):
            return empty_timeout_s(self._context, len(self._table.free))
        return full_timeout_s(self._context)

    def _is_empty(self, block: Block) -> bool:
        """Return whether no node can have a lease in a block."""
        return (
            block is not self._leasing
            and self._leases.is_unused(block.index)
            and not self._replica_sets.is_shared(block.index)
        )

    def promise(self, block: Block, lease_s: int, now: float) -> int:
        """How long a lease in ``block`` (ours) may run, in seconds, at most
        ``lease_s``. Announces the block first if what is promised so far does not cover it."""
        if not self._context.has(PROMISE):
            return lease_s
        # By the registry it may not be possible to promise more.
        last_at = now + min(lease_s + PROMISE_MARGIN_S, self._registry.left_s(block.index, now) - 1)
        if block.expires_at < last_at and self._may_be_heard(now):
            self._leasing = block
            self.announce([block], now)
            self._leasing = None
        elif not tells_of_leases(block.timeout_s, self._context.config.block_timeout_s):
            self.refresh_at = min(self.refresh_at, now + SOON_S)
        return max(0, min(lease_s, int(block.expires_at - self.margin_s(block, now) - now)))

    def _may_be_heard(self, now: float) -> bool:
        return self._context.link_up and not self._has_just_failed(now)

    def _announced_s(self, block: Block, now: float) -> int:
        """For how long to announce an own block now: for no longer than it stands in the registry, if there is one. 0
        if that is not known, as after a restart: others remember what was announced before."""
        wanted_s, left_s = self.timeout_s(block), self._registry.left_s(block.index, now)
        return wanted_s if left_s >= wanted_s else max(0, int(left_s / 2) * 2)  # an even number tells of leases

    def margin_s(self, block: Block, now: float) -> float:
        """The least time between the end of a lease and the end of what is promised for its block. While nothing can be
        announced no refresh makes up for a clock here that is slower than others'."""
        return PROMISE_MARGIN_S + (0.0 if self._may_be_heard(now) else DRIFT * block.timeout_s)

    def counts_on(self, index: int, lease_s: int, now: float) -> int:
        """The number of the durable multicast that a lease of ``lease_s`` seconds in block ``index`` counts on, if that
        may still wait for the disk: an answer that need not wait itself would leave before it. Else 0."""
        if now >= self._waits_until or index not in self._raised:
            return 0
        until = now + lease_s + PROMISE_MARGIN_S
        numbers = [each.number for each in self._raised[index] if each.before < until and each.number < _AT_ONCE]
        return numbers[-1] if numbers else 0

    def forget_promises(self) -> None:
        """Nothing counts on what was announced before."""
        self._raised.clear()

    def announce_all(self, now: float) -> None:
        """Announce every block of ours and restart the timer. Without any: say that this node is there, and may own
        some soon."""
        blocks = list(self._table.ours.values())
        if blocks:
            self._announce(blocks, now)
        else:
            self._discovery.say_here(now)
        self._refreshed_at = now
        self.refresh_at = now + self._period_s(blocks, now)

    def refresh_soon(self, now: float) -> None:
        """Announce all blocks again before long, as somebody asks who owns what, or may have missed a new one. That
        serves all who ask before it. Not all nodes do so at once."""
        within_s = spread_s(self._peers)
        if self.refresh_at > now + within_s:
            answer_at = max(now + within_s * self._context.rng.random(), self._refreshed_at + REPEAT_S)
            self.refresh_at = min(self.refresh_at, answer_at)

    def announce(self, blocks: list[Block], now: float) -> None:
        """Announce these blocks of ours. Few are announced all together, which costs no more; of many the others are
        refreshed as before."""
        if len(self._table.ours) <= ALL_AT_ONCE:
            self.announce_all(now)
        else:
            self._announce(blocks, now)
            self.refresh_at = min(self.refresh_at, now + self._period_s(blocks, now))

    def _announce(self, blocks: list[Block], now: float) -> None:
        announced = [(block, seconds) for block in blocks if (seconds := self._announced_s(block, now))]
        if not self._context.link_up or not announced:
            return
        if now > self._last_sent_at and now >= self._waits_until:
            self._raised.clear()
        self._last_sent_at = now
        # What is said next must not leave before what waits for the disk, as a block may not be there yet.
        waits = now < self._waits_until or not all(block.is_saved for block, _ in announced)
        if waits:
            self._waits_until = now + SLOW_DISK_S
        number = self._context.durable_multicasts + 1 if waits else _AT_ONCE
        for block, timeout_s in announced:
            until, is_unused = now + timeout_s, self._is_empty(block)
            # Of a block with leases what earlier announcements promised: this one may yet fail to leave.
            stored_until = until if is_unused or not block.is_saved else block.expires_at
            if not is_unused or not block.is_saved or block.expires_at > until:
                self._context.effects.append(SaveBlock(StoredBlock(block.index, stored_until)))
            if is_unused or block.expires_at < until:
                self._note_raised(_Raise(block, number, block.expires_at, now))
                self._table.set_lapse(block, until)
            block.timeout_s, block.is_saved = timeout_s, True
        self._send([(block.index, timeout_s) for block, timeout_s in announced], durable=waits)

    def _note_raised(self, latest: _Raise) -> None:
        index, since = latest.block.index, latest.sent_at - 2 * SLOW_DISK_S
        earlier = self._raised.get(index, ())
        self._raised[index] = [*(x for x in earlier if x.block is latest.block and x.sent_at >= since), latest]

    def _send(self, claims: Sequence[tuple[int, int]], *, durable: bool = True) -> None:
        """Multicast (block index, timeout in s) pairs, in as many packets as they need. What changes an owner is
        ``durable``; a refresh is not, so that a disk that fails does not cost us blocks whose leases run."""
        context = self._context
        for is_home in (True, False):  # classic nodes know only the home prefix
            group = [claim for claim in claims if context.pool.is_home(claim[0]) == is_home]
            for start in range(0, len(group), context.claims_per_packet):
                data = context.codec.update_claim(group[start : start + context.claims_per_packet])
                context.multicast(data, "updateclaim", durable, for_ddhcp=not is_home)

    def _period_s(self, blocks: list[Block], now: float) -> float:
        """Time to the next refresh of ``blocks``, jittered: short enough that a receiver which misses the tolerated
        number in a row still holds every block, and every lease in it is still covered. Without blocks: others reckon
        with this node for a promise after its last word."""
        context = self._context
        jitter = 1 - REFRESH_JITTER * context.rng.random()
        if not blocks:
            return longest_silence_s(context) * jitter
        empty_s = context.config.block_timeout_s
        shortest_s = beyond_leases_s(context, full_timeout_s(context)) if context.has(PROMISE) else empty_s
        if any(self._is_empty(block) for block in blocks):
            shortest_s = min(shortest_s, empty_timeout_s(context, len(self._table.free)))
        margin_s = min(PROMISE_MARGIN_S, empty_s / 10)
        period_s = (shortest_s - margin_s) / (LOST_REFRESHES_TOLERATED + 1)
        if self._peers.has_classic(now):
            period_s = min(period_s, empty_s / CLASSIC_NEWCOMER_FACTOR)
        return period_s * jitter

    # --- answers --------------------------------------------------------------------------------

    def tell_one(self, blocks: Iterable[Block], peer: Peer, now: float) -> None:
        """Tell one ddhcp node alone that these blocks are owned here. A link that loses multicasts, as radios do, need
        not lose this. Of a block that was taken over a moment ago nothing is promised before the first announcement."""
        context = self._context
        if context.has(Remedy.STICKY_CLAIMS):
            promised = ((block.index, math.ceil(block.expires_at - now)) for block in blocks)
            tell_claims(context, peer, [HeardClaim(x, s, context.node_id, context.address) for x, s in promised])

    def may_answer(self, block: Block, now: float) -> bool:
        """Whether an INQUIRE for ``block`` is to be answered: a few at once, then two a second."""
        may_answer = self._answers.allows(block.index, now)
        if not may_answer:
            self._context.count("swarm.replies_suppressed")
        return may_answer

    def may_object(self, block: Block, now: float) -> bool:
        """Whether a weaker claim of ``block`` is to be answered. Each answer that changes nothing doubles the time to
        the next: the other node may be deaf on this link, and our refreshes say the same (a one-way link)."""
        since_s = now - block.objected_at
        if since_s < block.objection_wait_s:
            self._context.count("swarm.replies_suppressed")
            return False
        if since_s > 2 * block.objection_wait_s + full_timeout_s(self._context):
            block.objection_wait_s = 0.0  # a dispute of its own
        block.objected_at = now
        block.objection_wait_s = min(MAX_OBJECTION_AFTER_S, 2 * block.objection_wait_s or FIRST_OBJECTION_AFTER_S)
        return True

    # --- life -----------------------------------------------------------------------------------

    def link_up(self, now: float) -> None:
        """The server link works: announce what is ours, twice, because a link that just came up often loses what is
        sent first."""
        if self._table.ours:
            self.announce_twice(now)
        else:  # everybody was greeted just now
            self.refresh_at = now + self._period_s([], now)

    def announce_twice(self, now: float) -> None:
        """Announce every block of ours now and again in a moment, because it matters that everybody hears it."""
        self.announce_all(now)
        self.refresh_at = min(self.refresh_at, now + REPEAT_S)

    def send_failed(self, left: int, now: float) -> float:
        """What was announced after the first ``left`` durable multicasts did not leave: it counts as not promised, and
        is tried again, ever less often. Returns in how many seconds that is."""
        # Else another packet failed, not the announcement.
        is_recent = now <= max(self._last_sent_at + TOLD_WITHIN_S, self._waits_until)
        for raises in self._raised.values() if is_recent else ():
            first = next((each for each in raises if each.number > left), None)
            if first and self._table.ours.get(first.block.index) is first.block:
                self._table.set_lapse(first.block, first.before)
        self._raised.clear()
        self._waits_until = -math.inf  # nothing that waits is overtaken: a disk that fails must not hold up refreshes
        if now > self._failed_at:
            is_next_try = self._has_just_failed(now)
            self._retry_s = min(MAX_RETRY_S, 2 * self._retry_s) if is_next_try else RETRY_S
            self._failed_at = now
        if self._table.ours:
            self.refresh_at = now + self._retry_s
        return self._retry_s

    def _has_just_failed(self, now: float) -> bool:
        """Whether nothing is known to have left since a multicast did not."""
        return now <= self._failed_at + self._retry_s + TOLD_WITHIN_S

    # --- giving up ------------------------------------------------------------------------------

    def give_up(self, indices: Sequence[int]) -> None:
        """Tell the swarm that these blocks, no longer ours, are free."""
        if self._context.link_up:
            self._send([(index, 0) for index in indices])

    def announce_last(self, now: float) -> None:
        """The node stops and nobody took its blocks: promise each for as long as its longest lease runs, if that can be
        said, and for no less than before if peers may prolong leases on the strength of that. Nothing is kept on disk
        beyond what was promised before: who hears this is not known."""
        claims = []
        for block in self._table.ours.values():
            longest = max((lease.expires_at for lease in self._leases.in_block(block.index)), default=now)
            may_be_prolonged = self._replica_sets.is_shared(block.index)
            least_s = math.ceil(block.expires_at - now) if may_be_prolonged else 1
            timeout_s = min(MAX_TIMEOUT_S, max(1, least_s, math.ceil(longest - now + PROMISE_MARGIN_S)))
            promised_until = min(block.expires_at, now + timeout_s) if self._context.link_up else block.expires_at
            self._context.effects.append(SaveBlock(StoredBlock(block.index, promised_until)))
            claims.append((block.index, timeout_s))
        if self._context.link_up:
            self._send(claims)
