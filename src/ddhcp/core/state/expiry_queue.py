"""Order bindings by expiry, at no cost per renewal."""

from __future__ import annotations

import heapq
import math
from collections.abc import Callable, Iterable
from typing import Final

from .lease import TAKEN, Lease

LATER_PERIOD_S: Final = 16  # width of the time buckets for restored bindings

_heappush: Final = heapq.heappush  # avoids an attribute lookup in compiled code


class ExpiryQueue:
    """A lazily updated heap of binding expiries. ``at`` returns the latest binding of an address."""

    def __init__(self, at: Callable[[int], Lease | None]) -> None:
        self._at = at
        self._ends: list[tuple[float, int]] = []
        # Restored bindings by time bucket, and the earliest expiry of each bucket. They enter the heap when due, which
        # speeds up startup.
        self._later: dict[int, list[Lease]] = {}
        self._later_from: list[tuple[float, int]] = []

    def add(self, lease: Lease) -> None:
        """Schedule the expiry of a new or changed binding."""
        # A renewal keeps the earlier entry, which is requeued when it surfaces.
        if lease.scheduled_at == 0.0 or lease.expires_at < lease.scheduled_at:
            lease.scheduled_at = lease.expires_at
            _heappush(self._ends, (lease.expires_at, lease.address))

    def restore(self, leases: Iterable[Lease]) -> None:
        """Schedule the expiry of bindings loaded from the store. Call :meth:`end_restoring` afterwards."""
        latest = -1
        of_period: list[Lease] = []
        for lease in leases:
            lease.scheduled_at = lease.expires_at
            period = int(lease.expires_at) // LATER_PERIOD_S
            if period != latest or not of_period:
                latest, of_period = period, self._later.setdefault(period, [])
            of_period.append(lease)

    def end_restoring(self) -> None:
        """Queue the time buckets of the restored bindings."""
        for period, leases in self._later.items():
            earliest = math.inf
            for lease in leases:
                if lease.scheduled_at < earliest:
                    earliest = lease.scheduled_at
            _heappush(self._later_from, (earliest, period))

    def pop(self, now: float) -> Lease | None:
        """Remove and return the next expired binding, or None."""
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
        """Return a lower bound for the next expiry, or None if the queue is empty."""
        at = self._ends[0][0] if self._ends else math.inf
        if self._later_from and self._later_from[0][0] < at:
            at = self._later_from[0][0]
        return None if at == math.inf else at
