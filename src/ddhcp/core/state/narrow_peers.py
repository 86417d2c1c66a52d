"""Share the blocks of IPv6 slots with peers that run ddhcp 0.4, as during an upgrade.

A *slot* is the 62-bit number that stands for an IPv6 address or prefix. Version 0.4 is *narrow*: it knows only the low
32 bits, and this node restores the high half. Where two blocks have the same low half, such a peer takes them for the
same block. This node then serves only the block that the two nodes already share.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Any, Final

from ...primitives.identifiers import LOW_HALF, Address, BlockIndex
from ...swarm import without_high_halves
from ...swarm.wide import per_message, renumber
from ..compat.capabilities import has_narrow_slots
from ..compat.narrow_slots import SlotsByLowHalf, is_narrow
from .blocks import BlockTable
from .context import Context
from .peers import Peers
from .replica_sets import ReplicaSets

_FEW_PEERS: Final = 2  # up to this many peers, checking their versions is faster than translating a slot


class NarrowPeers:
    """Translates between this node's slots and the 32-bit slots of ddhcp 0.4."""

    def __init__(self, context: Context, table: BlockTable, peers: Peers, replica_sets: ReplicaSets) -> None:
        self._context = context
        self._table = table
        self._peers = peers
        self._replica_sets = replica_sets
        self._slots = SlotsByLowHalf(context.pool)

    def are_present(self, now: float) -> bool:
        """Return whether a peer of version 0.4 may be running. A partner counts until it is upgraded or retired."""
        for peer in self._peers:
            if not has_narrow_slots(peer):
                continue
            if peer.partner_address or Peers.active_until(peer, self._context.silence_s) > now:
                return True
        return False

    def _find(self, low: int) -> list[Address]:
        """Return the slots of the pool that have this low half."""
        if self._slots.pool is not self._context.pool:
            self._slots = SlotsByLowHalf(self._context.pool)
        return self._slots.find(low)

    def _is_in_use(self, slot: Address) -> bool:
        """Return whether any node claims the block of a slot, or has claimed it."""
        index = self._context.pool.index_of(slot)
        replicas = self._replica_sets.get(index)
        return index in self._table.known or (replicas is not None and replicas.epoch != 0)

    def widen(self, address: Address) -> Address:
        """Return the slot that a 32-bit slot stands for. Other numbers, and ambiguous slots, are returned unchanged."""
        if not is_narrow(address):
            return address
        slots = self._find(address)
        if len(slots) > 1:
            slots = [slot for slot in slots if self._is_in_use(slot)]
        return slots[0] if len(slots) == 1 else address

    def _widen_index(self, index: BlockIndex) -> BlockIndex:
        pool = self._context.pool
        return pool.index_of(self.widen(pool.first_address(index))) if pool.is_index(index) else index

    def widen_message(self, message: Any) -> Any:
        """Return a peer's message with this node's slots in place of narrow ones."""
        return renumber(message, self.widen, self._widen_index) if self._context.pool.has_slots else message

    def is_left_to_them(self, index: BlockIndex, now: float) -> bool:
        """Return whether this node must stay out of a block, as a peer of version 0.4 could not learn of its leases."""
        if index <= LOW_HALF or (len(self._peers) <= _FEW_PEERS and not self.are_present(now)):
            return False
        first = self._context.pool.first_address(index)
        return self.widen(Address(first & LOW_HALF)) != first and self.are_present(now)

    def packets(
        self, indices: Sequence[BlockIndex], limit: int, encode: Callable[[list[BlockIndex]], bytes], now: float
    ) -> list[tuple[bytes, bool]]:
        """Encode claims or inquiries, at most ``limit`` to a packet. Returns (packet, whether ddhcpd must not get it).

        ddhcpd knows only the blocks of the home prefix (``-N``), and ddhcp 0.4 needs its own copy of a packet with
        slots.
        """
        pool = self._context.pool
        packets = []
        home = [index for index in indices if pool.is_home(index)]
        other_ipv4 = [index for index in indices if not pool.is_home(index) and index <= LOW_HALF]
        slots = [index for index in indices if index > LOW_HALF]
        for group in (home, other_ipv4, slots):
            count = per_message(limit, group)
            for start in range(0, len(group), count):
                data = encode(group[start : start + count])
                packets.append((data, group is not home))
                if group is slots and self.are_present(now):
                    packets.append((without_high_halves(data), True))
        return packets
