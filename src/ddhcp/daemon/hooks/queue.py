"""A bounded priority queue of hook calls."""

from __future__ import annotations

from collections import OrderedDict
from collections.abc import Mapping
from dataclasses import dataclass

from ...settings.hook_events import IPV6_CALLS

MAX_QUEUED = 16384  # enough for a burst of clients after a power cut
MAX_LOW_PRIORITY = 1024  # limit for calls that any host can trigger
LOW_PRIORITY = frozenset({"inform", "conflict", "conflict6"})
RECURRING = frozenset({"lease", "lease6"})  # repeated at the next renewal, so safer to drop


@dataclass(frozen=True, slots=True)
class Call:
    """One hook invocation.

    ``values`` become ``DDHCP_NAME`` environment variables. ``document`` is its standard input, if any.
    """

    arguments: tuple[str, ...]
    values: Mapping[str, str]
    document: bytes | None = None

    @property
    def event(self) -> str:
        """The hook event's name."""
        return self.arguments[0]


class HookQueue:
    """A queue of hook calls. Calls run in order of arrival, except that LOW_PRIORITY calls wait for all others.

    On overflow it drops the oldest LOW_PRIORITY call, else the oldest RECURRING call, else the oldest of the rest.
    """

    def __init__(self) -> None:
        self._number = 0  # latest sequence number
        self._by_priority = tuple(OrderedDict[int, Call]() for _ in range(3))
        # (is LOW_PRIORITY, IP or MAC address) -> sequence number of the latest queued call.
        self._latest: dict[tuple[bool, str], int] = {}

    def __len__(self) -> int:
        return sum(map(len, self._by_priority))

    def put(self, call: Call) -> bool:
        """Queue a hook call, and return whether one was dropped on overflow.

        A duplicate of the client's latest queued call is skipped.
        """
        subjects = _dedup_keys(call)
        latest = {self._latest.get(subject, 0) for subject in subjects}
        if len(latest) == 1:
            waiting = self._by_priority[_priority(call)].get(latest.pop())
            if waiting is not None and waiting.arguments == call.arguments:
                return False
        self._number += 1
        evictable = self._eviction_candidates(call)
        if evictable is not None and not evictable:
            return True
        if evictable is not None:
            self._remove(next(iter(evictable)))
        numbered = Call(call.arguments, {**call.values, "sequence": str(self._number)}, call.document)
        self._by_priority[_priority(call)][self._number] = numbered
        self._latest.update(dict.fromkeys(subjects, self._number))
        return evictable is not None

    def take(self, *, low_priority: bool) -> Call | None:
        """Pop the next hook call, or return None. ``low_priority``: LOW_PRIORITY calls are eligible."""
        heads = [next(iter(calls)) for calls in self._by_priority[1:] if calls]
        if heads:
            return self._remove(min(heads))
        return self._remove(next(iter(self._by_priority[0]))) if low_priority and self._by_priority[0] else None

    def _eviction_candidates(self, call: Call) -> OrderedDict[int, Call] | None:
        """Return the hook calls to evict from: None if there is room, empty if ``call`` itself should be dropped."""
        priority = _priority(call)
        least = self._by_priority[0]
        if priority == 0 and len(least) >= MAX_LOW_PRIORITY:
            return least
        if len(self) < MAX_QUEUED:
            return None
        return next((calls for calls in self._by_priority[: priority + 1] if calls), OrderedDict())

    def _remove(self, number: int) -> Call:
        call = next(calls for calls in self._by_priority if number in calls).pop(number)
        for subject in _dedup_keys(call):
            if self._latest.get(subject) == number:
                del self._latest[subject]
        return call


def _dedup_keys(call: Call) -> list[tuple[bool, str]]:
    """Return the IP and MAC address by which duplicate hook calls are detected; nothing for calls with JSON input."""
    # A DHCPv6 client renews several leases at once, so only the address tells its calls apart.
    subjects = call.arguments[1:2] if call.event in IPV6_CALLS else call.arguments[1:]
    return [(call.event in LOW_PRIORITY, each) for each in subjects] if call.document is None else []


def _priority(call: Call) -> int:
    if call.event in LOW_PRIORITY:
        return 0
    if call.event in RECURRING:
        return 1
    return 2
