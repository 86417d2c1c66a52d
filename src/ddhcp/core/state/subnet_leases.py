"""What a node knows of one subnet as a whole: which client has which address, where free ones are, and which addresses
are offered or out of service."""

from __future__ import annotations

import math
from itertools import islice
from typing import Final

from .client_index import ClientIndex

MAX_TRIED: Final = 16  # addresses that are looked at for one that may be tried again


class SubnetLeases:
    """The state of one zone.

    ``free_count``: addresses that this node can allocate; ``with_free``: their number by block; ``free_elsewhere``:
    those of other nodes, by allocator. ``used``: bound addresses; ``own``: those of them in blocks that this node
    announces. ``offers``: the oldest first.
    """

    __slots__ = (
        "_out_of_service",
        "clients",
        "free_count",
        "free_elsewhere",
        "offers",
        "own",
        "used",
        "with_free",
        "zone",
    )

    def __init__(self, zone: int) -> None:
        self.zone = zone
        self.clients = ClientIndex()
        self.free_count = self.used = self.own = 0
        self.with_free: dict[int, int] = {}
        self.free_elsewhere: dict[bytes, int] = {}
        self.offers: dict[int, None] = {}
        # DECLINED addresses, the longest out of service first, each with the instant from which it may be tried again.
        self._out_of_service: dict[int, float] = {}

    def count_free(self, index: int, change: int) -> None:
        """Adjust the number of addresses that this node can allocate in a block."""
        self.free_count += change
        count = self.with_free[index] = self.with_free.get(index, 0) + change
        if not count:
            del self.with_free[index]

    def count_free_at(self, node: bytes, change: int) -> None:
        """Adjust the number of free addresses at another node."""
        count = self.free_elsewhere[node] = self.free_elsewhere.get(node, 0) + change
        if not count:
            del self.free_elsewhere[node]

    def put_out_of_service(self, address: int, until: float = -math.inf) -> None:
        """Somebody uses ``address`` without a lease. It is not to be tried again before ``until``, nor before those
        that are out of service already."""
        self._out_of_service.pop(address, None)
        self._out_of_service[address] = until

    def put_back(self, address: int) -> float:
        """``address`` is out of service no more. Returns from when on it could have been tried again."""
        return self._out_of_service.pop(address, -math.inf)

    def longest_out_of_service(self, now: float) -> int | None:
        """The address that may be tried again before all others."""
        for address in islice(self._out_of_service, MAX_TRIED):
            if self._out_of_service[address] <= now:
                return address
        return None
