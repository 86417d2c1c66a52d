"""Lease indices per scope: clients, and free, offered and quarantined addresses.

A *scope* is a set of addresses that serve the same clients: a subnet, a class's ranges, or an IPv6 pool. The lease
table (``leases.py``) keeps these indices up to date. A free address is *doubted* if a silent node may have leased it,
or if it is *vacated*: its last client may return for it. Otherwise it is *trusted* (``silences.py``).
"""

from __future__ import annotations

import math
from itertools import islice
from typing import Final

from ...primitives.identifiers import Address, BlockIndex, NodeIdentity, ScopeNumber
from ..instants import LONG_AGO
from .client_index import ClientIndex

TRUSTED: Final = -math.inf  # in place of the start of a silence: no silent node can have leased the address
VACATED: Final = -2e300  # likewise, but the address's last client may return
MAX_VACATED: Final = 1024  # per scope; a node holds no further blocks for the sake of absent clients
MAX_TRIED: Final = 16  # candidates examined per attempt to reclaim an address


class SubnetLeases:
    """The lease indices of one scope.

    ``free_count``: how many addresses this node can allocate.
    ``doubted``: the doubted ones among them, by their place in the order of allocation.
    ``are_vacated_sorted``: the vacated ones stand in the order in which their leases ended.
    ``with_free``: the number of the trusted ones, by block.
    ``free_elsewhere``: by node, how many free addresses only that node may allocate.
    ``used``: how many dynamic addresses are bound. ``own``: how many of those are in blocks that this node announces.
    ``offers``: the offered addresses, the oldest first.
    ``allocated``: how many free addresses this node has ever offered or bound.
    """

    __slots__ = (
        "_quarantined",
        "allocated",
        "are_vacated_sorted",
        "clients",
        "doubted",
        "free_count",
        "free_elsewhere",
        "offers",
        "own",
        "scope",
        "used",
        "with_free",
    )

    def __init__(self, scope: ScopeNumber) -> None:
        self.scope = scope
        self.clients = ClientIndex()
        self.free_count = self.used = self.own = self.allocated = 0
        self.with_free: dict[BlockIndex, int] = {}
        self.doubted: dict[float, dict[Address, None]] = {}
        self.are_vacated_sorted = True
        self.free_elsewhere: dict[NodeIdentity, int] = {}
        self.offers: dict[Address, None] = {}
        # Quarantined (DECLINED) addresses, oldest first, with the earliest time to probe each again.
        self._quarantined: dict[Address, float] = {}

    def count_free(self, index: BlockIndex, change: int) -> None:
        """Adjust the number of addresses that this node can allocate in a block."""
        self.free_count += change
        count = self.with_free[index] = self.with_free.get(index, 0) + change
        if not count:
            del self.with_free[index]

    def count_doubted(self, address: Address, since: float, change: int) -> None:
        """Add or remove a doubted address that this node can allocate."""
        self.free_count += change
        addresses = self.doubted.setdefault(since, {})
        if change > 0:
            addresses[address] = None
        else:
            del addresses[address]
        if not addresses:
            del self.doubted[since]

    def free_as_safe_as(self, since: float) -> int:
        """Count the free addresses that are trusted, or whose node has been silent at least since that instant."""
        count = self.free_count
        for at, addresses in self.doubted.items():
            if at > since:
                count -= len(addresses)
        return count

    def surplus(self) -> int:
        """Return by how many the trusted and vacated addresses exceed ``MAX_VACATED``; negative if they are fewer."""
        return self.free_as_safe_as(VACATED) - MAX_VACATED

    def count_free_at(self, node: NodeIdentity, change: int) -> None:
        """Adjust the number of free addresses at another node."""
        count = self.free_elsewhere[node] = self.free_elsewhere.get(node, 0) + change
        if not count:
            del self.free_elsewhere[node]

    def quarantine(self, address: Address, until: float = -math.inf) -> None:
        """Move an address to the end of the quarantine queue, not to be probed before ``until``."""
        self._quarantined.pop(address, None)
        self._quarantined[address] = until

    def end_quarantine(self, address: Address) -> float:
        """Remove an address from quarantine. Returns the time from which it could have been probed."""
        return self._quarantined.pop(address, LONG_AGO)

    def oldest_quarantined(self, now: float) -> Address | None:
        """Return the oldest quarantined address that may be probed again, if any."""
        for address in islice(self._quarantined, MAX_TRIED):
            if self._quarantined[address] <= now:
                return address
        return None
