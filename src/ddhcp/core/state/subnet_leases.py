"""What a node knows of one subnet as a whole: which client has which address, where free ones are, and which addresses
are offered or out of service."""

from __future__ import annotations

import math
from itertools import islice
from typing import Final

from .client_index import ClientIndex

MAX_TRIED: Final = 16  # addresses that are looked at for one that may be tried again


class SubnetLeases:
    """``clients``: the bindings by client. ``size``: how many addresses own blocks have. ``free_count``: of those in
    blocks that serve. ``with_free``: those blocks that have any. ``offers``: offered addresses, the oldest offer first.
    """

    __slots__ = ("_out_of_service", "clients", "free_count", "offers", "size", "with_free")

    def __init__(self) -> None:
        self.clients = ClientIndex()
        self.size = 0
        self.free_count = 0
        self.with_free: dict[int, None] = {}
        self.offers: dict[int, None] = {}
        # DECLINED addresses, the longest out of service first, each with the instant from which it may be tried again.
        self._out_of_service: dict[int, float] = {}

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
