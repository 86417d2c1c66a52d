"""A priority queue of keyed timers, and the registry of a node's timed work."""

from __future__ import annotations

import heapq
import math
from collections.abc import Callable, Hashable
from typing import Final, Generic, TypeVar

K = TypeVar("K", bound=Hashable)

_MAX_OBSOLETE: Final = 64  # obsolete heap entries tolerated beyond one per key


class Timers(Generic[K]):
    """Holds one deadline per timer key, and yields the keys as they become due."""

    def __init__(self) -> None:
        # Entries are (deadline, serial number, key). Obsolete ones stay in the heap until they surface or it is
        # compacted.
        self._entries: dict[K, tuple[float, int, K]] = {}
        self._queue: list[tuple[float, int, K]] = []
        self._number = 0

    def __len__(self) -> int:
        return len(self._entries)

    def __contains__(self, key: K) -> bool:
        return key in self._entries

    def at(self, key: K, default: float = math.inf) -> float:
        """Return the deadline of the timer ``key``, or ``default`` if it has none."""
        entry = self._entries.get(key)
        return default if entry is None else entry[0]

    def set(self, key: K, at: float) -> None:
        """Set or replace the deadline of the timer ``key``."""
        self._number += 1
        entry = self._entries[key] = (at, self._number, key)
        heapq.heappush(self._queue, entry)
        if len(self._queue) > 2 * len(self._entries) + _MAX_OBSOLETE:
            self._queue = list(self._entries.values())
            heapq.heapify(self._queue)

    def cancel(self, key: K) -> None:
        """Cancel the timer ``key``, if it is set."""
        self._entries.pop(key, None)

    def next_at(self) -> float:
        """Return the earliest timer deadline, infinity if there is none."""
        while self._queue:
            entry = self._queue[0]
            if self._entries.get(entry[2]) == entry:  # not "is": mypyc does not preserve tuple identity
                return entry[0]
            heapq.heappop(self._queue)
        return math.inf

    def pop(self, now: float) -> K | None:
        """Remove and return the key of a timer that is due, or None."""
        if self.next_at() > now:
            return None
        key = heapq.heappop(self._queue)[2]
        del self._entries[key]
        return key


class Timed:
    """Work that comes due at a time of its own. ``wiring.py`` registers each in the node's :class:`Schedule`."""

    def deadline(self) -> float:
        """Return when :meth:`run` is next due, infinity if never."""
        return math.inf

    def run(self, now: float) -> None:
        """Do the work that is due. Called at every wake-up, whoever asked for it."""


class Schedule(Timed):
    """A registry of timed work that runs in the given order, and only while ``is_enabled`` returns true."""

    def __init__(self, is_enabled: Callable[[], bool], *entries: Timed) -> None:
        self._is_enabled = is_enabled
        self._entries = list(entries)

    def add(self, entry: Timed) -> None:
        """Register work that runs after the present entries."""
        self._entries.append(entry)

    def deadline(self) -> float:
        """Return the earliest deadline of the entries."""
        at = math.inf
        if self._is_enabled():
            for entry in self._entries:
                at = min(at, entry.deadline())
        return at

    def run(self, now: float) -> None:
        """Run all entries."""
        if self._is_enabled():
            for entry in self._entries:
                entry.run(now)


class Step(Timed):
    """A function that runs at every wake-up, and asks for none."""

    def __init__(self, function: Callable[[float], None]) -> None:
        self._function = function

    def run(self, now: float) -> None:
        """Call the function."""
        self._function(now)
