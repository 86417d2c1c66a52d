"""Order bindings by expiry, at no cost per renewal."""

from __future__ import annotations

import heapq
import math
from collections.abc import Callable
from typing import Final

from ...primitives.identifiers import Address
from .lease import TAKEN, Lease

LATER_PERIOD_S: Final = 16  # width of the time buckets

_heappush: Final = heapq.heappush  # avoids an attribute lookup in compiled code


class ExpiryQueue:
    """A lazily updated heap of binding expiries. ``at`` returns the latest binding of an address.

    Entries are not removed when a binding changes or ends. An entry is *stale*, and is skipped when it comes up, if
    its time no longer matches the binding's ``scheduled_at``.
    """

    def __init__(self, at: Callable[[Address], Lease | None]) -> None:
        self._at = at
        self._ends: list[tuple[float, Address]] = []  # heap of (time, address), from the buckets that were opened
        # Bindings wait in time buckets, at a fraction of the memory of a heap entry, until a bucket's first is due.
        self._later: dict[int, list[Lease]] = {}  # the buckets, by period number
        self._earliest: dict[int, float] = {}  # the first expiry in each bucket
        self._later_from: list[tuple[float, int]] = []  # heap of (first expiry, period): when to open which bucket

    def add(self, lease: Lease) -> None:
        """Schedule the expiry of a new or changed binding."""
        # A renewal keeps the earlier entry, which is requeued when it surfaces.
        if lease.scheduled_at and lease.scheduled_at <= lease.expires_at:
            return
        at = lease.scheduled_at = lease.expires_at
        period = int(at) // LATER_PERIOD_S
        self._later.setdefault(period, []).append(lease)
        if at < self._earliest.get(period, math.inf):
            self._earliest[period] = at
            _heappush(self._later_from, (at, period))

    def _open_bucket(self, period: int) -> None:
        """Move the bindings of a time bucket into the expiry heap, or to a later bucket if they were renewed."""
        self._earliest.pop(period, None)
        for lease in self._later.pop(period, []):
            if not lease.scheduled_at or int(lease.scheduled_at) // LATER_PERIOD_S != period:
                continue  # stale
            if int(lease.expires_at) // LATER_PERIOD_S > period and self._at(lease.address) is lease:
                lease.scheduled_at = 0.0
                self.add(lease)
            else:
                _heappush(self._ends, (lease.scheduled_at, lease.address))

    def pop(self, now: float) -> Lease | None:
        """Remove and return the next expired binding, or None."""
        while self._later_from and self._later_from[0][0] <= now:
            self._open_bucket(heapq.heappop(self._later_from)[1])
        while self._ends and self._ends[0][0] <= now:
            at, address = heapq.heappop(self._ends)
            lease = self._at(address)
            if lease is None or lease.scheduled_at != at:
                continue  # stale
            lease.scheduled_at = 0.0
            if lease.state not in TAKEN:
                continue
            if lease.expires_at <= now:
                return lease
            self.add(lease)
        return None

    def next_at(self) -> float | None:
        """Return a lower bound for the next expiry of a binding, or None if the queue is empty."""
        at = self._ends[0][0] if self._ends else math.inf
        if self._later_from and self._later_from[0][0] < at:
            at = self._later_from[0][0]
        return None if at == math.inf else at
