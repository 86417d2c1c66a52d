"""Which hook calls wait, which of them starts next, and which is given up when there are too many. Pure."""

from __future__ import annotations

from collections import OrderedDict
from collections.abc import Mapping
from dataclasses import dataclass

MAX_QUEUED = 16384  # calls that wait their turn: as many clients may come at once, say after a power cut
MAX_ON_REQUEST = 1024  # of them, those that anybody can cause at will
ON_REQUEST = frozenset({"inform", "conflict"})
TOLD_AGAIN = frozenset({"lease"})  # at the next renewal: of the others each is told once


@dataclass(frozen=True, slots=True)
class Call:
    """``values``: go into the environment as ``DDHCP_NAME``. ``document``: what the hook reads on its standard input,
    None for nothing."""

    arguments: tuple[str, ...]
    values: Mapping[str, str]
    document: bytes | None = None

    @property
    def event(self) -> str:
        """What it tells."""
        return self.arguments[0]


class HookQueue:
    """Calls start in the order in which they came, but for those ON_REQUEST, which start when no others wait. Beyond
    its limit the queue gives up the oldest of those, then of those that are TOLD_AGAIN, and last of the others."""

    def __init__(self) -> None:
        self._number = 0  # of the latest call
        self._by_worth = tuple(OrderedDict[int, Call]() for _ in range(3))
        # By address or hardware address, and whether it is ON_REQUEST: the number of the latest call that waits.
        self._latest: dict[tuple[bool, str], int] = {}

    def __len__(self) -> int:
        return sum(map(len, self._by_worth))

    def put(self, call: Call) -> bool:
        """Have a call wait; whether one was given up for want of room.

        A call that says again what the latest one about that client says, which still waits, is left out.
        """
        subjects = _subjects(call)
        latest = {self._latest.get(subject, 0) for subject in subjects}
        if len(latest) == 1:
            waiting = self._by_worth[_worth(call)].get(latest.pop())
            if waiting is not None and waiting.arguments == call.arguments:
                return False
        self._number += 1
        room = self._room(call)
        if room is not None and not room:
            return True
        if room is not None:
            self._remove(next(iter(room)))
        numbered = Call(call.arguments, {**call.values, "sequence": str(self._number)}, call.document)
        self._by_worth[_worth(call)][self._number] = numbered
        self._latest.update(dict.fromkeys(subjects, self._number))
        return room is not None

    def take(self, *, on_request: bool) -> Call | None:
        """The next call to start, None if there is none. ``on_request``: one of those ON_REQUEST may start."""
        heads = [next(iter(calls)) for calls in self._by_worth[1:] if calls]
        if heads:
            return self._remove(min(heads))
        return self._remove(next(iter(self._by_worth[0]))) if on_request and self._by_worth[0] else None

    def _room(self, call: Call) -> OrderedDict[int, Call] | None:
        """The calls of which the oldest makes room for a new one; none if that is worth least itself. None if there is
        room."""
        worth, least = _worth(call), self._by_worth[0]
        if worth == 0 and len(least) >= MAX_ON_REQUEST:
            return least
        if len(self) < MAX_QUEUED:
            return None
        return next((calls for calls in self._by_worth[: worth + 1] if calls), OrderedDict())

    def _remove(self, number: int) -> Call:
        call = next(calls for calls in self._by_worth if number in calls).pop(number)
        for subject in _subjects(call):
            if self._latest.get(subject) == number:
                del self._latest[subject]
        return call


def _subjects(call: Call) -> list[tuple[bool, str]]:
    """What a call is about. A call with a document tells of a moment, and is like no other."""
    return [(call.event in ON_REQUEST, each) for each in call.arguments[1:]] if call.document is None else []


def _worth(call: Call) -> int:
    return 0 if call.event in ON_REQUEST else 1 if call.event in TOLD_AGAIN else 2
