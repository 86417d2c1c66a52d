"""Answers that take a while: the loop goes on meanwhile. Everything here belongs to the loop's thread."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, Generic, TypeVar

T = TypeVar("T")
U = TypeVar("U")


class Deferred(Generic[T]):
    """An answer that is still to come."""

    def __init__(self) -> None:
        self._waiting: list[Callable[[T | Exception], None]] = []

    def then(self, done: Callable[[T | Exception], None]) -> None:
        """Have ``done`` called with the answer, or with the exception that it ended in."""
        self._waiting.append(done)

    def settle(self, answer: T | Exception) -> None:
        """Here it is."""
        waiting, self._waiting = self._waiting, []
        for done in waiting:
            done(answer)

    def made(self, make: Callable[[T], U]) -> Deferred[U]:
        """What ``make`` makes of the answer."""
        other: Deferred[U] = Deferred()
        self.then(lambda answer: other.settle(answer if isinstance(answer, Exception) else make(answer)))
        return other


def both(first: Deferred[T], second: Deferred[U]) -> Deferred[tuple[T, U]]:
    """The answers of both, or the exception that one of them ended in."""
    together: Deferred[tuple[T, U]] = Deferred()
    found: dict[int, Any] = {}

    def take(place: int, answer: object) -> None:
        found[place] = answer
        if len(found) == 2:
            error = next((each for each in found.values() if isinstance(each, Exception)), None)
            together.settle((found[0], found[1]) if error is None else error)

    first.then(lambda answer: take(0, answer))
    second.then(lambda answer: take(1, answer))
    return together
