"""Fetch every peer's leases that have host names, so that this node can publish the names of all clients.

A *round* asks each peer for all its pages of leases. It then sends the peer this node's *rankings*: its winners of the
names that several clients want. A peer that does not answer is skipped for more and more rounds. All runs on the event
loop.
"""

from __future__ import annotations

import math
from collections import deque
from collections.abc import Callable, Iterable

from ...primitives.identifiers import NodeIdentity
from ..cluster.requests import BURST, END, Requests, RoundTrips
from ..runtime.deferred import Deferred
from .leases import FIRST_IPV6, NamedLease
from .messages import RANKINGS_PER_MEMO, Message, NamesReply, NamesRequest, Ranking
from .table import MAX_NAMES

MIN_INTERVAL_S = 3.0  # between the starts of two rounds
MEMOS_PER_S = 5  # messages, on average: a larger swarm is polled less often
MAX_SKIPPED_ROUNDS = 20  # for a peer that never answers, such as one of an older version

Listings = dict[NodeIdentity, list[NamedLease]]


class PeerPoller:
    """Polls peers for their clients' host names.

    ``send(peer, message)`` transmits a message; replies come in through :meth:`receive`.
    """

    def __init__(self, send: Callable[[NodeIdentity, Message], None]) -> None:
        self._send = send
        self._round_trips = RoundTrips()
        self._requests: Requests[NamesReply] = Requests(self._round_trips)
        self._unsent: deque[tuple[NodeIdentity, list[Ranking]]] = deque()
        self._round = 0
        self._has_round_ended = True
        self._began_at = -MIN_INTERVAL_S
        self._sent = 0  # messages in the current round
        self._backoff: dict[NodeIdentity, tuple[int, int]] = {}  # by peer: consecutive failures, next round to try

    def next_round_at(self) -> float:
        """Return when to call :meth:`poll` again; infinity during a round."""
        if self.deadline() < math.inf:
            return math.inf
        return self._began_at + max(MIN_INTERVAL_S, self._sent / MEMOS_PER_S)

    def deadline(self) -> float:
        """Return when :meth:`run` is due; infinity between rounds."""
        return self._began_at if self._unsent else self._requests.deadline()

    def run(self, now: float) -> None:
        """Send the messages of the current round that are due."""
        self._requests.run(now)
        for _ in range(min(BURST, len(self._unsent))):
            self._send_counted(*self._unsent.popleft())

    def receive(self, source: NodeIdentity, reply: NamesReply, now: float) -> None:
        """Accept a peer's host name reply."""
        self._requests.handle_reply(source, reply.number, reply, now)

    def poll(self, reachable: Iterable[NodeIdentity], rankings: list[Ranking], now: float) -> Deferred[Listings]:
        """Fetch each peer's leases with host names, and send it the winners of name conflicts (``rankings``)."""
        self._round += 1
        self._began_at = now
        self._sent = 0
        peers = list(reachable)  # only now, so that the next round is not due at once if this raises
        self._backoff = {peer: self._backoff[peer] for peer in peers if peer in self._backoff}
        skipped = {peer for peer, (_, next_round) in self._backoff.items() if self._round < next_round}
        due = [peer for peer in peers if peer not in skipped]
        return self._fetch(due, now).map(lambda listings: self._finish(due, listings, rankings))

    def _finish(self, asked: list[NodeIdentity], listings: Listings, rankings: list[Ranking]) -> Listings:
        """End a round: queue the rankings for the peers that answered, and back off from the others."""
        self._has_round_ended = True
        messages: list[list[Ranking]] = []
        for is_ipv6 in (False, True):
            of_family = [each for each in rankings if (each.address >= FIRST_IPV6) == is_ipv6]
            messages += [
                of_family[start : start + RANKINGS_PER_MEMO] for start in range(0, len(of_family), RANKINGS_PER_MEMO)
            ]
        for peer in asked:
            failures, _ = self._backoff.pop(peer, (0, 0))
            if peer in listings:
                self._unsent.extend((peer, message) for message in messages)
            else:
                self._backoff[peer] = (failures + 1, self._round + min(failures, MAX_SKIPPED_ROUNDS))
        return listings

    def _fetch(self, peers: list[NodeIdentity], now: float) -> Deferred[Listings]:
        """Return the leases of those peers that sent all their pages."""
        listings: Listings = {peer: [] for peer in peers}
        capacity = MAX_NAMES

        def request(peer: NodeIdentity, number: int, cursor: int) -> None:
            self._send_counted(peer, NamesRequest(number, cursor, with_ipv6=True))

        def accept(peer: NodeIdentity, reply: NamesReply, cursor: int, now: float) -> int | None:
            nonlocal capacity
            if END < reply.cursor <= cursor:  # a cursor that does not advance would never end
                return None
            listings[peer] += reply.leases[:capacity]
            capacity = max(0, capacity - len(reply.leases))
            return reply.cursor

        if not self._has_round_ended:  # an exception has cut the previous round short
            self._requests = Requests(self._round_trips)
        self._has_round_ended = False
        incomplete = self._requests.fetch_all(peers, request, accept, now)
        return incomplete.map(lambda silent: {peer: leases for peer, leases in listings.items() if peer not in silent})

    def _send_counted(self, peer: NodeIdentity, message: Message) -> None:
        self._sent += 1
        self._send(peer, message)
