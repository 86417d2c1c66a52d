"""For how long a block is announced, and how often. That time is a promise: other nodes keep off until it ends, and no
lease in the block outlasts it."""

from __future__ import annotations

from typing import Final

from ..compat.classic import CLASSIC_NEWCOMER_FACTOR
from ..remedies import Remedy
from ..state.blocks import MAX_TIMEOUT_S
from ..state.context import Context

PROMISE: Final = Remedy.PROMISE  # asked for with every lease, and slow to be looked up in Python 3.11
LOST_REFRESHES_TOLERATED: Final = 2  # refreshes that may be lost in a row without a promise lapsing at a receiver
PROMISE_MARGIN_S: Final = 5.0  # between the end of a lease and the end of the promise: transit, clock drift, rounding
EMPTY_PERIODS = 10  # of T, for which a block without leases is announced at most while free blocks abound
ABUNDANCE = 2  # free blocks abound while they are at least one in this many
REFRESH_JITTER = 0.3  # a refresh comes at 70-100 % of its period, so that a swarm never falls into step


def full_timeout_s(context: Context) -> int:
    """For how long a block with leases is announced, so that it outlasts any of them even when refreshes are lost: more
    than T, and an even number of seconds or the longest."""
    least_s = max(context.config.block_timeout_s + 1, context.promise_s)
    return min(MAX_TIMEOUT_S, least_s + least_s % 2)


def empty_timeout_s(context: Context, free_count: int) -> int:
    """For how long a block without leases is announced: T, as others may need it soon. If free blocks abound an odd
    number of seconds, such that it is refreshed as seldom as one with leases."""
    block_timeout_s = context.config.block_timeout_s
    if ABUNDANCE * free_count < context.pool.block_count or not context.has(PROMISE):
        return block_timeout_s
    spare_s = beyond_leases_s(context, full_timeout_s(context))
    longest_s = int(min(spare_s, EMPTY_PERIODS * block_timeout_s, MAX_TIMEOUT_S - 1))
    return max(block_timeout_s, longest_s - 1 + longest_s % 2)


def tells_of_leases(timeout_s: int, block_timeout_s: int) -> bool:
    """Whether a ddhcp node that announces a block for ``timeout_s`` tells that there are leases in it."""
    return (timeout_s > block_timeout_s and timeout_s % 2 == 0) or timeout_s == MAX_TIMEOUT_S


def beyond_leases_s(context: Context, timeout_s: int) -> float:
    """What an announcement of a ddhcp node has beyond the longest lease in the block."""
    has_leases = tells_of_leases(timeout_s, context.config.block_timeout_s)
    return timeout_s - (min(context.longest_lease_s, timeout_s / 2) if has_leases else 0.0)


def longest_period_s(context: Context, timeout_s: int, *, is_classic: bool) -> float:
    """The longest time to the next refresh of a node whose shortest announcement was for ``timeout_s``."""
    if is_classic:
        return timeout_s / CLASSIC_NEWCOMER_FACTOR
    return beyond_leases_s(context, timeout_s) / (LOST_REFRESHES_TOLERATED + 1)


def longest_silence_s(context: Context) -> float:
    """The longest time between two words of a ddhcp node without blocks. Others reckon with it for a promise."""
    return context.promise_s / (LOST_REFRESHES_TOLERATED + 1)
