"""Which binding ends next, among a hundred thousand that are renewed all the time."""

from __future__ import annotations

import heapq
import math
from collections.abc import Callable, Iterable
from typing import Final

from .lease import TAKEN, Lease

LATER_PERIOD_S: Final = 16  # the end of a binding from the store is known to this exactly until it is near

_heappush: Final = heapq.heappush  # by a name of its own: in compiled code looking it up takes as long as it does


class ExpiryQueue:
    """``at``: finds the latest binding of an address."""

    def __init__(self, at: Callable[[int], Lease | None]) -> None:
        self._at = at
        self._ends: list[tuple[float, int]] = []
        # Bindings from the store by the period in which they end, and the earliest end of each: they come into the heap
        # when it is time, since a start need not wait for all of them to be put in order.
        self._later: dict[int, list[Lease]] = {}
        self._later_from: list[tuple[float, int]] = []

    def add(self, lease: Lease) -> None:
        """``lease`` begins, or ends at another time than before."""
        # A later end keeps the earlier entry, which is looked at again when it comes up: a renewal costs nothing here.
        if lease.scheduled_at == 0.0 or lease.expires_at < lease.scheduled_at:
            lease.scheduled_at = lease.expires_at
            _heappush(self._ends, (lease.expires_at, lease.address))

    def restore(self, leases: Iterable[Lease]) -> None:
        """The same for many from the store; :meth:`end_restoring` is to follow."""
        latest = -1
        of_period: list[Lease] = []
        for lease in leases:
            lease.scheduled_at = lease.expires_at
            period = int(lease.expires_at) // LATER_PERIOD_S
            if period != latest or not of_period:
                latest, of_period = period, self._later.setdefault(period, [])
            of_period.append(lease)

    def end_restoring(self) -> None:
        """All from the store are there."""
        for period, leases in self._later.items():
            earliest = math.inf
            for lease in leases:
                if lease.scheduled_at < earliest:
                    earliest = lease.scheduled_at
            _heappush(self._later_from, (earliest, period))

    def pop(self, now: float) -> Lease | None:
        """The next binding in a TAKEN state whose time has run out, or None."""
        while self._later_from and self._later_from[0][0] <= now:
            for each in self._later.pop(heapq.heappop(self._later_from)[1]):
                if each.scheduled_at:
                    _heappush(self._ends, (each.scheduled_at, each.address))
        while self._ends and self._ends[0][0] <= now:
            at, address = heapq.heappop(self._ends)
            lease = self._at(address)
            if lease is None or lease.scheduled_at != at:
                continue
            lease.scheduled_at = 0.0
            if lease.state not in TAKEN:
                continue
            if lease.expires_at <= now:
                return lease
            self.add(lease)
        return None

    def next_at(self) -> float | None:
        """A lower bound of the instant at which :meth:`pop` may find something."""
        at = self._ends[0][0] if self._ends else math.inf
        if self._later_from and self._later_from[0][0] < at:
            at = self._later_from[0][0]
        return None if at == math.inf else at
