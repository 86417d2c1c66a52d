"""While this node suspects a partner that it does not know, answer Solicits late, so the partner can answer first.

A node that has lost its store may have a failover partner whose leases it has forgotten too. If clients then choose
that partner's Advertise, the partner is revealed. A ``Transaction`` is one client message.
"""

from __future__ import annotations

import math
from collections import deque
from collections.abc import Callable
from typing import Final

from ...state.timers import Timed
from ..admission.load_balancing import DEFER_S
from .transaction import Transaction

MAX_DEFERRED_BYTES: Final = 1 << 18  # of all messages together; any more are answered at once


class DeferredSolicits(Timed):
    """A queue that passes each Solicit to ``answer`` after the delay."""

    def __init__(self, answer: Callable[[Transaction, float], None]) -> None:
        self._answer = answer
        self._queue: deque[Transaction] = deque()
        self._bytes = 0

    def add(self, transaction: Transaction, now: float) -> None:
        """Defer a Solicit that has just arrived."""
        if self._bytes >= MAX_DEFERRED_BYTES:
            self._answer(transaction, now)
            return
        self._queue.append(transaction)
        self._bytes += len(transaction.event.data)

    def deadline(self) -> float:
        """Return when the next delay is over, infinity if there is none."""
        return self._queue[0].began_at + DEFER_S if self._queue else math.inf

    def run(self, now: float) -> None:
        """Answer the Solicits whose delay is over."""
        while self.deadline() <= now:
            transaction = self._queue.popleft()
            self._bytes -= len(transaction.event.data)
            self._answer(transaction, now)
