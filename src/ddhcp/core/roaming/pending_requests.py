"""Questions to other nodes that are under way: asked again on a schedule, given up after it, bounded in number."""

from __future__ import annotations

from collections.abc import Callable, Hashable, Sequence
from typing import Generic, TypeVar

from ..state.timers import Timers

K = TypeVar("K", bound=Hashable)
Q = TypeVar("Q")


class PendingRequests(Generic[K, Q]):
    """A table of questions by key.

    ``delays_s``: after each asking, how long to wait for the answer; when the last has passed the question is given up.
    ``limit``: how many may be under way at once. ``ask(question, attempt, now)`` sends one, for the first time with
    attempt 1; ``give_up(question, now)`` is called when nobody answered.
    """

    def __init__(
        self,
        delays_s: Sequence[float],
        limit: int,
        *,
        ask: Callable[[Q, int, float], None],
        give_up: Callable[[Q, float], None],
    ) -> None:
        self._delays_s = delays_s
        self._limit = limit
        self._ask = ask
        self._give_up = give_up
        self._asked: dict[K, tuple[Q, int]] = {}  # with how often
        self._due: Timers[K] = Timers()

    def __len__(self) -> int:
        return len(self._asked)

    def __contains__(self, key: K) -> bool:
        return key in self._asked

    @property
    def is_full(self) -> bool:
        """Whether no further question is taken."""
        return len(self._asked) >= self._limit

    def get(self, key: K) -> Q | None:
        """The question under way with that key."""
        asked = self._asked.get(key)
        return None if asked is None else asked[0]

    def put(self, key: K, question: Q, now: float, attempt: int = 1) -> None:
        """Ask, and keep asking; from the start if that question is under way, as it goes to somebody else. The caller
        sees to it that the table is not full."""
        self._asked[key] = (question, attempt)
        self._due.set(key, now + self._delays_s[attempt - 1])
        self._ask(question, attempt, now)

    def take(self, key: K) -> None:
        """The question with that key is under way no more."""
        self._asked.pop(key, None)
        self._due.cancel(key)

    def run(self, now: float) -> None:
        """Ask again where an answer is overdue; give up what was asked often enough."""
        while (key := self._due.pop(now)) is not None:
            question, attempt = self._asked[key]
            if attempt < len(self._delays_s):
                self.put(key, question, now, attempt + 1)
            else:
                del self._asked[key]
                self._give_up(question, now)

    def deadline(self) -> float:
        """When :meth:`run` wants to be called next; infinity if never."""
        return self._due.next_at()
