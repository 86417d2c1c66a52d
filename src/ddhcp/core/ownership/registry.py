"""Blocks in a registry: a database that agrees with itself, for nodes that share no link (etcd).

What stands there as this node's is its own, and nobody else's, whatever link parts. It stands for a while after this
node was last heard there, and the node promises its blocks for no longer than that. So it goes on leasing while the
registry is away, and has stopped before anybody else can have its blocks.

One question at a time tells the registry what this node wants, and what it wants no more. Each answer lists all that
stands there as this node's. So a question whose answer was lost is mended by the next one.
"""

from __future__ import annotations

import logging
import math
from itertools import islice
from typing import Final

from ..effects import AskRegistry
from ..events import RegistryAnswered
from ..state.blocks import DRIFT, UNKNOWN_ADDRESS, Block, BlockState
from ..state.component import Component, State
from ..views import RegistryView

RENEW_S: Final = 30.0  # between two questions when nothing is wanted
RETRY_S: Final = 3.0  # after one that came to nothing, or as long as a block that is wanted stands as somebody's
ANSWERED_WITHIN_S: Final = 15.0  # then another one is asked
LEAST_S: Final = 2.0  # an announcement is for an even number of seconds
MAX_WISHES: Final = 64  # in one question; more follow in the next


class Registry(Component):
    """This node's entries. ``is_used``: whether there is a registry at all. ``failing_since``: since when it does not
    answer, None if it does; ``problem``: why."""

    def __init__(self, state: State) -> None:
        super().__init__(state)
        self.is_used = self._context.config.has_registry
        self.failing_since: float | None = None
        self.problem = ""
        self._standing = frozenset[int]()
        self._until = 0.0
        self._given: dict[int, bytes] = {}  # blocks that are being handed to this node, and by whom
        self._number = 0
        self._ttl_s = 0
        self._asked_at = -math.inf
        self._is_asked = False
        self._ask_at = math.inf

    def stands(self, index: int, now: float) -> bool:
        """Whether block ``index`` stands there as this node's, for long enough to be announced."""
        return self.left_s(index, now) >= LEAST_S

    def left_s(self, index: int, now: float) -> float:
        """For how long block ``index`` may be promised from now on."""
        if not self.is_used:
            return math.inf
        return self._until - now if index in self._standing else 0.0

    def view(self, now: float) -> RegistryView:
        """How it is, for people."""
        away_s = now - self.failing_since if self.failing_since is not None else 0.0
        return RegistryView(self.problem, away_s, max(0.0, self._until - now), len(self._context.nodes))

    # --- questions ------------------------------------------------------------------------------

    def ask_soon(self, now: float) -> None:
        """There is a block to be had, or to be confirmed."""
        if self.is_used:
            self._ask_at = min(self._ask_at, now)

    def take_from(self, index: int, giver: bytes, now: float) -> None:
        """The node at ``giver`` hands block ``index`` to this one: it is to stand as this node's."""
        self._given[index] = giver
        self.ask_soon(now)

    def deadline(self) -> float:
        """When :meth:`run` has something to do; infinity if never."""
        return self._asked_at + ANSWERED_WITHIN_S if self._is_asked else self._ask_at

    def run(self, now: float, ttl_s: float) -> None:
        """Ask if it is time. ``ttl_s``: for how long blocks are promised."""
        if now < self.deadline():
            return
        if self._is_asked:
            self._failed("no answer", now)
        self._asked_at, self._is_asked, self._ask_at = now, True, math.inf
        self._ttl_s = math.ceil((ttl_s + RENEW_S) * (1 + 2 * DRIFT))
        self._ask(tuple(self._wanted(now)[:MAX_WISHES]))

    def say_last(self, now: float) -> None:
        """The node stops, and has given up what nobody needs."""
        if self.is_used and self._ttl_s:
            self._ask(())

    def _ask(self, wanted: tuple[tuple[int, bytes], ...]) -> None:
        self._number += 1
        free = (index for index in self._standing if self._table.state(index) is BlockState.FREE)
        unwanted = tuple(islice(free, MAX_WISHES))
        self._standing -= set(unwanted)  # others may have them before the answer is here
        self._context.effects.append(AskRegistry(self._number, self._ttl_s, wanted, unwanted))

    def _wanted(self, now: float) -> list[tuple[int, bytes]]:
        """The blocks that are to stand as this node's and do not, each with the address as whose it may stand now."""
        own = self._context.address
        known = [*self._table.claiming.values(), *self._table.ours.values()]
        wanted = [(block.index, own if self._is_known_own(block) else UNKNOWN_ADDRESS) for block in known]
        return [each for each in (*self._given.items(), *wanted) if not self.stands(each[0], now)]

    def _is_known_own(self, block: Block) -> bool:
        """Whether a block was this node's before, and its leases are known."""
        return block.owner_address == self._context.address and self._leases.has_block(block.index)

    # --- answers --------------------------------------------------------------------------------

    def on_answered(self, event: RegistryAnswered, now: float) -> bool:
        """The registry has answered. Whether that tells anything."""
        if event.number != self._number or not self._is_asked:
            return False  # another question was asked since
        self._is_asked = False
        if event.problem:
            self._failed(event.problem, now)
            return False
        if self.failing_since is not None:
            self._context.log(logging.WARNING, "registry-back", seconds=int(now - self.failing_since))
        self.failing_since, self.problem = None, ""
        self._until = self._asked_at + event.ttl_s * (1 - DRIFT)
        self._standing = frozenset(event.standing)
        self._context.nodes = frozenset(event.nodes) - {self._context.address}
        self._given.clear()  # who gives says it again
        self._ask_at = min(self._ask_at, now + (RETRY_S if self._wanted(now) else RENEW_S))
        return True

    def _failed(self, problem: str, now: float) -> None:
        self.problem, self._ask_at = problem, now + RETRY_S
        if self.failing_since is None:
            self.failing_since = now
            left_s = max(0, int(self._until - now))
            self._context.log(logging.WARNING, "registry-away", because=problem, seconds=left_s)

    def clock_stood_still(self, seconds: float) -> None:
        """What stands there ends so many seconds sooner than this node's clock says."""
        self._until -= seconds
        self._asked_at -= seconds
