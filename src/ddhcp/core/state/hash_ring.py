"""Which nodes come first at any place (consistent hashing). All find the same without a word, and one node more or less
changes nothing between the others.

Each node has some points on a ring of numbers, by a hash of its address. Nodes come first at a place on the ring in the
order of their last points before it. What follows for blocks and clients, ``placement.py`` tells.
"""

from __future__ import annotations

import struct
from bisect import bisect_left
from collections.abc import Callable, Iterable
from functools import lru_cache
from itertools import chain
from typing import Final

from ...digests import blake2b
from .peers import MAX_PEERS

POINTS: Final = 8  # of a node: most are first in a share of the ring that is within a third of the mean
RING_BITS: Final = 32
RING: Final = 1 << RING_BITS  # numbers from 0 to this
_ADDRESS_BITS: Final = 128
_ADDRESS_MASK: Final = (1 << _ADDRESS_BITS) - 1
_POINTS: Final = struct.Struct(f">{POINTS}L")


@lru_cache(maxsize=MAX_PEERS)
def points(address: bytes) -> tuple[int, ...]:
    """The points of the node at ``address`` (16 bytes), in order."""
    return tuple(sorted(_POINTS.unpack(blake2b(address, digest_size=_POINTS.size).digest())))


@lru_cache(maxsize=MAX_PEERS)
def _numbered_points(address: bytes) -> tuple[int, ...]:
    """The same, each with the address behind it."""
    number = int.from_bytes(address, "big")
    return tuple(point << _ADDRESS_BITS | number for point in points(address))


class HashRing:
    """Some nodes, by their addresses. Finding who comes first at a place takes as long with many as with few."""

    def __init__(self, addresses: Iterable[bytes] = ()) -> None:
        self._nodes: dict[bytes, None] = dict.fromkeys(addresses)
        # Each with the node's address behind it, as one number: that is compared fast.
        self._points: list[int] = sorted(chain.from_iterable(map(_numbered_points, self._nodes)))
        # The nodes whose points these are.
        self._owners: list[bytes] = [(point & _ADDRESS_MASK).to_bytes(16, "big") for point in self._points]

    def __contains__(self, address: bytes) -> bool:
        return address in self._nodes

    def __len__(self) -> int:
        return len(self._nodes)

    def add(self, address: bytes) -> None:
        """This node is among them."""
        if address not in self._nodes:
            self._nodes[address] = None
            for point in _numbered_points(address):
                at = bisect_left(self._points, point)
                self._points.insert(at, point)
                self._owners.insert(at, address)

    def stretches(self, address: bytes) -> list[tuple[int, int]]:
        """Where the stretches of one of the nodes begin and end, each from a point of its own to that of the next node;
        the last may end beyond the end of the ring."""
        found = []
        for point in points(address):
            following = bisect_left(self._points, (point + 1) << _ADDRESS_BITS)
            end = self._points[following % len(self._points)] >> _ADDRESS_BITS
            found.append((point, end if following < len(self._points) else end + RING))
        return found

    def before(self, place: int, count: int, may_count: Callable[[bytes], bool]) -> tuple[bytes, ...]:
        """The first ``count`` nodes that ``may_count``, in the order of their last points at or before ``place``."""
        found: list[bytes] = []
        passed: set[bytes] = set()
        start = bisect_left(self._points, (place + 1) << _ADDRESS_BITS)
        for number in range(1, len(self._points) + 1):
            if len(found) >= count or len(passed) == len(self._nodes):
                break
            address = self._owners[start - number]
            if address not in passed:
                passed.add(address)
                if may_count(address):
                    found.append(address)
        return tuple(found)
