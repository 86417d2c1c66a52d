"""Request all peers' block claims at startup and after a partition.

The request is an empty INQUIRE, which classic nodes ignore. Replies are multicast, so a node that sees another's
request skips one of its own. N starting nodes thus cause about N replies rather than N x N.
"""

from __future__ import annotations

import math

from ...primitives.identifiers import NodeIdentity
from ..identity.peer import Peer
from ..safeguards import Safeguard
from ..state.component import Component, State
from .reply_jitter import spread_s

REQUESTS_PER_ROUND = 3  # requests per round; at 10 % loss, 99 % of the replies arrive
FIRST_REQUEST_JITTER_S = 0.5  # random delay of the first request, so that most can be suppressed
RETRY_S = 0.7  # doubles each time
ROUND_PAUSE_S = 30.0  # minimum time between rounds, which limits the traffic on a flapping link
RETURNS_WITHIN_S = 30.0  # owners that reappear within this time indicate a healed partition
RETURNING_SHARE = 50  # provided that they are more than one in this many peers


class ClaimSync(Component):
    """Multicasts requests that make all peers announce their block claims."""

    def __init__(self, state: State) -> None:
        super().__init__(state)
        self._request_at = math.inf
        self._requests_left = 0
        self._is_first = False
        self._wait_s = RETRY_S
        self._requested_at = -math.inf
        self._returned: dict[NodeIdentity, float] = {}  # when owners with expired claims reappeared

    def deadline(self) -> float:
        """Return when :meth:`run` must next request the peers' block claims, infinity if never."""
        return self._request_at

    @property
    def is_syncing(self) -> bool:
        """Whether this node is still requesting its peers' block claims, so that some may be unknown."""
        return self._requests_left > 0

    def request_claims(self, now: float) -> None:
        """Start a round of requests for the peers' block claims, unless one is running or has just ended."""
        if self._requests_left or now - self._requested_at < ROUND_PAUSE_S or not self._context.has(Safeguard.SYNC):
            return
        self._requests_left = REQUESTS_PER_ROUND
        self._wait_s = RETRY_S
        self._request_at = now + self._context.rng.random() * (FIRST_REQUEST_JITTER_S + spread_s(self._peers))

    def restart(self, now: float) -> None:
        """Start a new round of requests for the peers' block claims after the server link has come up."""
        self._requests_left, self._is_first = 0, True
        self._requested_at = -math.inf
        self.request_claims(now)

    def on_return(self, peer: Peer, now: float) -> None:
        """Record that an owner with expired block claims is back, and request all claims if several are."""
        since = now - max(RETURNS_WITHIN_S, peer.expected_s)
        self._returned = {address: at for address, at in self._returned.items() if at > since}
        self._returned[peer.address] = now
        if len(self._returned) > max(1, len(self._peers) // RETURNING_SHARE):
            self.request_claims(now)

    def run(self, now: float) -> None:
        """Send the next request for the peers' block claims if it is due. The server link must be up."""
        if now >= self._request_at:
            # Version 0.1 joins only the classic group, and at startup the peers' versions are unknown.
            for_ddhcp = not self._is_first and not self._peers.older.need_classic_group(now)
            self._context.multicast(self._context.codec.inquire(()), "sync", for_ddhcp=for_ddhcp)
            self._is_first = False
            self._count_request(now)

    def _count_request(self, now: float) -> None:
        """Count a request for all block claims, from any node, towards the current round."""
        self._requested_at = now
        if self._requests_left:
            self._requests_left -= 1
            # Closely spaced requests suppress none, so in a large swarm hundreds would follow.
            jitter = self._context.rng.uniform(0.75, 1.25)
            self._request_at = now + self._wait_s * jitter if self._requests_left else math.inf
            self._wait_s *= 2

    def on_peer_request(self, now: float) -> None:
        """Record a peer's request for all block claims, which replaces one of this node's."""
        self._context.count("swarm.recv_sync")
        if now - self._requested_at > FIRST_REQUEST_JITTER_S:
            self._count_request(now)
