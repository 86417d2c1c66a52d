"""Asking all nodes one question that each answers with one memo."""

from __future__ import annotations

import math
from collections.abc import Callable, Sequence
from typing import Final, Generic, TypeVar

from ..runtime.deferred import Deferred
from .lease_query import BURST, QUESTIONS_PER_S

WAIT_S: Final = 1.5  # for answers, from when the last node was asked
MAX_POLLS: Final = 8  # at a time

A = TypeVar("A")
Address = bytes  # of a node on the server link


class _Poll(Generic[A]):
    """One question: who is yet to be asked, who to answer, and what was answered."""

    def __init__(self, nodes: Sequence[Address], ask: Callable[[Address, int], None]) -> None:
        self.queue = list(reversed(nodes))
        self.ask = ask
        self.waiting: set[Address] = set()
        self.answers: dict[Address, A] = {}
        self.run_at = math.inf
        self.later: Deferred[tuple[dict[Address, A], set[Address]]] = Deferred()


class Polls(Generic[A]):
    """Questions under way, by their numbers."""

    def __init__(self) -> None:
        self._polls: dict[int, _Poll[A]] = {}
        self._number = 0

    def begin(
        self, nodes: Sequence[Address], ask: Callable[[Address, int], None], now: float
    ) -> Deferred[tuple[dict[Address, A], set[Address]]]:
        """Have ``ask(address, number)`` called for each node. What comes of it are the answers by node, and the nodes
        that did not answer. Raises ValueError if too many questions are under way."""
        if len(self._polls) >= MAX_POLLS:
            raise ValueError("the other nodes are being asked already; ask again in a moment")
        self._number = (self._number + 1) & 0xFFFFFFFF
        poll = self._polls[self._number] = _Poll[A](nodes, ask)
        poll.run_at = now
        if nodes:
            self.run(now)
        return poll.later

    def heard(self, source: Address, number: int, answer: A) -> None:
        """A node answers. :meth:`run` is to be called next."""
        poll = self._polls.get(number)
        if poll is not None and source in poll.waiting:
            poll.waiting.remove(source)
            poll.answers[source] = answer

    def deadline(self) -> float:
        """When :meth:`run` wants to be called next; infinity if never."""
        return min((poll.run_at for poll in self._polls.values()), default=math.inf)

    def run(self, now: float) -> None:
        """Ask some more, and end what is answered or took too long."""
        for number, poll in list(self._polls.items()):
            if poll.queue and now >= poll.run_at:
                for _ in range(min(BURST, len(poll.queue))):
                    address = poll.queue.pop()
                    poll.waiting.add(address)
                    poll.ask(address, number)
                poll.run_at = now + (BURST / QUESTIONS_PER_S if poll.queue else WAIT_S)
            if not poll.queue and (not poll.waiting or now >= poll.run_at):
                del self._polls[number]
                poll.later.settle((poll.answers, poll.waiting))
