"""Convert stored rows from the 32-bit slots of ddhcp 0.4, for programs that embed the core with their own store.

A *slot* is the number that stands for an IPv6 address or prefix. Today's slots have 62 bits, of which version 0.4
stored the low 32.
"""

from __future__ import annotations

from dataclasses import replace

from ...primitives.identifiers import Address, BlockIndex
from ..effects import (
    Effect,
    ForgetBlock,
    ForgetClaim,
    ForgetLease,
    ForgetReplicaSet,
    SaveBlock,
    SaveClaim,
    SaveLease,
    SaveReplicaSet,
)
from ..events import Start
from ..pool import Pool
from .narrow_slots import SlotsByLowHalf, is_narrow


def with_wide_slots(event: Start, pool: Pool, effects: list[Effect]) -> Start:
    """Return ``event`` with its 32-bit slots widened, and append the store writes that move the rows.

    A slot without exactly one translation stays as it is.
    """
    indices = [row.index for row in event.replica_sets]
    indices += [row.index for row in event.blocks]
    indices += [row.index for row in event.claims]
    if not pool.has_slots or not any(is_narrow(pool.first_address(index)) for index in indices):
        return event
    slots = SlotsByLowHalf(pool)

    def wide_slot(low: Address) -> Address:
        candidates = slots.find(low) if is_narrow(low) else []
        return candidates[0] if len(candidates) == 1 else low

    def wide_index(index: BlockIndex) -> BlockIndex:
        return pool.index_of(wide_slot(pool.first_address(index)))

    leases = tuple(replace(row, address=wide_slot(row.address)) for row in event.leases)
    blocks = tuple(replace(row, index=wide_index(row.index)) for row in event.blocks)
    claims = tuple(replace(row, index=wide_index(row.index)) for row in event.claims)
    sets = tuple(replace(row, index=wide_index(row.index)) for row in event.replica_sets)
    effects += [ForgetLease(row.address) for row in event.leases if wide_slot(row.address) != row.address]
    for index in dict.fromkeys(index for index in indices if wide_index(index) != index):
        effects += (ForgetBlock(index), ForgetClaim(index), ForgetReplicaSet(index))
    effects += [*map(SaveReplicaSet, sets), *map(SaveBlock, blocks), *map(SaveClaim, claims)]
    effects += map(SaveLease, leases)
    return replace(event, leases=leases, blocks=blocks, claims=claims, replica_sets=sets)
