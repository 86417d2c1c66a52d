"""Convert stored rows from the 32-bit slots of ddhcp 0.4, for programs that embed the core with their own store."""

from __future__ import annotations

from dataclasses import replace

from ...primitives.identifiers import Address, BlockIndex
from .. import effects as f
from ..events import Start
from ..pool import Pool
from .narrow_slots import SlotsByLowHalf, is_narrow


def with_wide_slots(event: Start, pool: Pool, effects: list[f.Effect]) -> Start:
    """Return ``event`` with its 32-bit slots widened, and append the store writes that move the rows.

    A slot without exactly one translation stays as it is.
    """
    indices = [x.index for x in event.replica_sets] + [x.index for x in event.blocks] + [x.index for x in event.claims]
    if not pool.has_slots or not any(is_narrow(pool.first_address(index)) for index in indices):
        return event
    slots = SlotsByLowHalf(pool)

    def slot(low: Address) -> Address:
        found = slots.find(low) if is_narrow(low) else []
        return found[0] if len(found) == 1 else low

    def block(index: BlockIndex) -> BlockIndex:
        return pool.index_of(slot(pool.first_address(index)))

    leases = tuple(replace(x, address=slot(x.address)) for x in event.leases)
    blocks = tuple(replace(x, index=block(x.index)) for x in event.blocks)
    claims = tuple(replace(x, index=block(x.index)) for x in event.claims)
    sets = tuple(replace(x, index=block(x.index)) for x in event.replica_sets)
    effects += [f.ForgetLease(x.address) for x in event.leases if slot(x.address) != x.address]
    for index in dict.fromkeys(x for x in indices if block(x) != x):
        effects += (f.ForgetBlock(index), f.ForgetClaim(index), f.ForgetReplicaSet(index))
    effects += [*map(f.SaveReplicaSet, sets), *map(f.SaveBlock, blocks), *map(f.SaveClaim, claims)]
    effects += map(f.SaveLease, leases)
    return replace(event, leases=leases, blocks=blocks, claims=claims, replica_sets=sets)
