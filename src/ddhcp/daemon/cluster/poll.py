"""Sends one request to several nodes and collects one reply from each."""

from __future__ import annotations

import math
from collections.abc import Callable, Sequence
from typing import Final, Generic, TypeVar

from ..runtime.deferred import Deferred
from .lease_query import BURST, REQUESTS_PER_S

WAIT_S: Final = 1.5  # for replies, after the last request
MAX_POLLS: Final = 64  # concurrent

A = TypeVar("A")
Address = bytes  # a node's address on the server link


class _Poll(Generic[A]):
    """The state of one request sent to several nodes."""

    def __init__(self, nodes: Sequence[Address], send: Callable[[Address, int], None]) -> None:
        self.queue = list(reversed(nodes))
        self.send = send
        self.waiting: set[Address] = set()
        self.answers: dict[Address, A] = {}
        self.run_at = math.inf
        self.result: Deferred[tuple[dict[Address, A], set[Address]]] = Deferred()


class Polls(Generic[A]):
    """Tracks requests that were sent to several peers, and matches the replies by request number."""

    def __init__(self) -> None:
        self._polls: dict[int, _Poll[A]] = {}
        self._number = 0

    def begin(
        self, nodes: Sequence[Address], send: Callable[[Address, int], None], now: float
    ) -> Deferred[tuple[dict[Address, A], set[Address]]]:
        """Send a request to several peers at a limited rate, by calling ``send(address, number)`` for each.

        The result is the replies by node, and the nodes that did not reply. Raises ValueError if too many requests are
        in progress.
        """
        if len(self._polls) >= MAX_POLLS:
            raise ValueError("too many queries are in progress; try again in a moment")
        self._number = (self._number + 1) & 0xFFFFFFFF
        poll = self._polls[self._number] = _Poll[A](nodes, send)
        poll.run_at = now
        self.run(now)
        return poll.result

    def handle_reply(self, source: Address, number: int, answer: A) -> None:
        """Record a peer's reply to a request sent to several nodes. Call :meth:`run` afterwards."""
        poll = self._polls.get(number)
        if poll is not None and source in poll.waiting:
            poll.waiting.remove(source)
            poll.answers[source] = answer

    def deadline(self) -> float:
        """Return when :meth:`run` is due to send or time out requests to peers; infinity if never."""
        return min((poll.run_at for poll in self._polls.values()), default=math.inf)

    def run(self, now: float) -> None:
        """Send further requests to peers, and finish polls that are complete or timed out."""
        for number, poll in list(self._polls.items()):
            if poll.queue and now >= poll.run_at:
                for _ in range(min(BURST, len(poll.queue))):
                    address = poll.queue.pop()
                    poll.waiting.add(address)
                    poll.send(address, number)
                poll.run_at = now + (BURST / REQUESTS_PER_S if poll.queue else WAIT_S)
            if not poll.queue and (not poll.waiting or now >= poll.run_at):
                del self._polls[number]
                poll.result.settle((poll.answers, poll.waiting))
