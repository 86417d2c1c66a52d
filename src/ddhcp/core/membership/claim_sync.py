"""A node that comes up asks all others who owns what. They answer within seconds (``Announcer.refresh_soon``).

The question is an INQUIRE for no block at all, which classic nodes take for a valid packet that asks for nothing. Who
hears it asked need not ask again: the answers are for everybody. So N newcomers at once cost a few questions and N
answers, not N x N.
"""

from __future__ import annotations

import math

from ..remedies import Remedy
from ..state.component import Component, State
from ..state.peers import Peer
from .reply_jitter import spread_s

ASKINGS = 3  # questions of a newcomer: at 10 % loss each answer arrives by one of them in 99 of 100 cases
ASK_WITHIN_S = 0.5  # the first question waits up to this, so that of many newcomers few need to ask
ASK_AGAIN_AFTER_S = 0.7  # then twice as long
ASK_PAUSE_S = 30.0  # between two rounds of questions: a flapping link, or a swarm that heals, does not make a storm
RETURNS_WITHIN_S = 30.0  # at least, and within a refresh: owners that return together were cut off together,
RETURNING_SHARE = 50  # if they are more than one in so many, and than one: at high loss some return by chance


class ClaimSync(Component):
    """Asks for everybody's claims."""

    def __init__(self, state: State) -> None:
        super().__init__(state)
        self._ask_at = math.inf
        self._askings_left = 0
        self._is_first = False
        self._wait_s = ASK_AGAIN_AFTER_S
        self._asked_at = -math.inf
        self._returned: dict[bytes, float] = {}  # owners that were heard again after their claims had lapsed; when

    def deadline(self) -> float:
        """When :meth:`run` has something to do while the link works; infinity if never."""
        return self._ask_at

    @property
    def is_asking(self) -> bool:
        """Whether some of this node's questions are still to come: it need not know of all claims yet."""
        return self._askings_left > 0

    def ask(self, now: float) -> None:
        """There may be claims that this node does not know. Begin a round of questions, unless one is under way or
        ended not long ago."""
        if self._askings_left or now - self._asked_at < ASK_PAUSE_S or not self._context.has(Remedy.SYNC):
            return
        self._askings_left = ASKINGS
        self._wait_s = ASK_AGAIN_AFTER_S
        self._ask_at = now + self._context.rng.random() * (ASK_WITHIN_S + spread_s(self._peers))

    def restart(self, now: float) -> None:
        """The server link came up: whatever was asked before may not have been heard."""
        self._askings_left, self._is_first = 0, True
        self._asked_at = -math.inf
        self.ask(now)

    def on_return(self, peer: Peer, now: float) -> None:
        """An owner whose claims had lapsed is heard again. If that is the second one within a refresh or so, and in a
        large swarm one of several, a link has healed, and more may come; a few were missed by chance, as happens all
        the time."""
        since = now - max(RETURNS_WITHIN_S, peer.expected_s)
        self._returned = {address: at for address, at in self._returned.items() if at > since}
        self._returned[peer.address] = now
        if len(self._returned) > max(1, len(self._peers) // RETURNING_SHARE):
            self.ask(now)

    def run(self, now: float) -> None:
        """Ask if that is due. The link works."""
        if now >= self._ask_at:
            # Earlier versions hear the classic group alone. Who has just come up does not know whether there are any.
            for_ddhcp = not self._is_first and not self._peers.earlier(now)
            self._context.multicast(self._context.codec.inquire(()), "sync", for_ddhcp=for_ddhcp)
            self._is_first = False
            self._asked(now)

    def _asked(self, now: float) -> None:
        """Somebody, perhaps this node, asked everybody: the answers are for us too."""
        self._asked_at = now
        if self._askings_left:
            self._askings_left -= 1
            jitter = 0.5 + self._context.rng.random()
            self._ask_at = now + self._wait_s * jitter if self._askings_left else math.inf
            self._wait_s *= 2

    def on_asked(self, now: float) -> None:
        """Another node asked for everybody's claims."""
        self._context.count("swarm.recv_sync")
        if now - self._asked_at > ASK_WITHIN_S:
            self._asked(now)
