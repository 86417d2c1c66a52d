"""The learning phase: a node that starts listens for a while before it claims an address block."""

from __future__ import annotations

import logging
import math
from typing import Final

from ..effects import RunHook
from ..safeguards import Safeguard
from ..state.component import Component, State

LISTENED_S: Final = 3.0  # minimum duration: enough for three claim requests and their replies
QUIET_S: Final = 1.0  # learning ends after this long without a new peer or claim


class Learning(Component):
    """Times the startup phase in which the node learns its peers' block claims.

    ``until``: its latest end; infinity before the link is up, None afterwards.
    """

    def __init__(self, state: State) -> None:
        super().__init__(state)
        self.until: float | None = math.inf if self._context.config.learning_phase else None
        self._check_at = math.inf
        self._known = (-1, 0)

    @property
    def is_running(self) -> bool:
        """Whether the starting node is still learning which address blocks its peers own."""
        return self.until is not None

    def link_up(self, now: float) -> None:
        """Start learning the peers' block claims when the server link first comes up."""
        if self.until != math.inf:
            return
        self.until = now + self._context.config.block_timeout_s
        self._context.log(logging.INFO, "learning", seconds=self._context.config.block_timeout_s)
        if self._context.has(Safeguard.SYNC):
            self._check_at = now + LISTENED_S - QUIET_S

    def left_s(self, now: float) -> float:
        """Estimate the remaining seconds of the learning phase after startup."""
        if self.until is None:
            return 0.0
        is_settled = self._known == (len(self._peers), len(self._table.known))
        soon = self._check_at + (0 if is_settled else QUIET_S) if self._peers.are_all_ddhcp() else math.inf
        return max(0.0, min(self.until, soon) - now)

    def deadline(self) -> float:
        """Return when to check for the end of the learning phase after startup, infinity if never."""
        return math.inf if self.until is None else min(self.until, self._check_at)

    def run(self, now: float) -> None:
        """End the learning phase once the peers' block claims are known.

        Classic peers ignore claim requests, so they take a block timeout.
        """
        if self.until is None:
            return
        if now >= self._check_at:
            self._check_at = now + QUIET_S
            before, self._known = self._known, (len(self._peers), len(self._table.known))
            if self._known == before and self._peers.are_all_ddhcp():
                self.until = now
        if now >= self.until:
            self.until = None
            self._context.effects.append(RunHook(("endlearning",)))
            self._context.log(logging.INFO, "learning-ended", known_blocks=len(self._table.known))
