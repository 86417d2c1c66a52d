"""Fetch the leases with host names of every peer. Blocks, so it runs in a thread of its own."""

from __future__ import annotations

import contextlib
import time
from collections.abc import Callable, Sequence
from queue import Empty, Full, Queue

from ...primitives.identifiers import NodeIdentity
from ..cluster.requests import END, Requests
from .leases import FIRST_IPV6, NamedLease
from .messages import RANKINGS_PER_MEMO, Message, NamesReply, NamesRequest, Ranking
from .table import MAX_NAMES

MIN_INTERVAL_S = 3.0  # between rounds
MEMOS_PER_S = 5  # on average: a larger swarm is polled less often
MAX_SKIPPED_ROUNDS = 20  # for a peer that never answers, such as one of an older version
_MAX_QUEUED = 256  # replies; a lost one is requested again


class PeerPoller:
    """Polls peers for their clients' host names.

    ``send(peer, message)`` transmits a message; replies come in through :meth:`receive`.
    """

    def __init__(self, send: Callable[[NodeIdentity, Message], None]) -> None:
        self._send = send
        self._replies: Queue[tuple[NodeIdentity, NamesReply]] = Queue(_MAX_QUEUED)
        self._round = 0
        self._sent = 0
        self._backoff: dict[NodeIdentity, tuple[int, int]] = {}  # by peer: consecutive failures, next round to try

    @property
    def interval_s(self) -> float:
        """The seconds to wait before polling the peers for host names again."""
        return max(MIN_INTERVAL_S, self._sent / MEMOS_PER_S)

    def receive(self, source: NodeIdentity, reply: NamesReply) -> None:
        """Accept a peer's host name reply from any thread, without blocking."""
        with contextlib.suppress(Full):
            self._replies.put_nowait((source, reply))

    def poll(self, peers: Sequence[NodeIdentity], rankings: list[Ranking]) -> dict[NodeIdentity, list[NamedLease]]:
        """Fetch each peer's leases with host names, and send it the winners of name conflicts (``rankings``)."""
        self._round += 1
        self._sent = 0
        self._backoff = {peer: self._backoff[peer] for peer in peers if peer in self._backoff}
        due = [peer for peer in peers if self._round >= self._backoff.get(peer, (0, 0))[1]]
        listings = self._fetch(due)
        for peer in due:
            failures, _ = self._backoff.pop(peer, (0, 0))
            if peer not in listings:
                self._backoff[peer] = (failures + 1, self._round + min(failures, MAX_SKIPPED_ROUNDS))
                continue
            for is_ipv6 in (False, True):
                alike = [each for each in rankings if (each.address >= FIRST_IPV6) == is_ipv6]
                for start in range(0, len(alike), RANKINGS_PER_MEMO):
                    self._send_counted(peer, alike[start : start + RANKINGS_PER_MEMO])
        return listings

    def _fetch(self, peers: list[NodeIdentity]) -> dict[NodeIdentity, list[NamedLease]]:
        """Return the leases of those peers that sent all their pages."""
        listings: dict[NodeIdentity, list[NamedLease]] = {peer: [] for peer in peers}
        capacity = MAX_NAMES

        def request(peer: NodeIdentity, number: int, cursor: int) -> None:
            self._send_counted(peer, NamesRequest(number, cursor, with_ipv6=True))

        def accept(peer: NodeIdentity, reply: NamesReply, cursor: int, now: float) -> int | None:
            nonlocal capacity
            if END < reply.cursor <= cursor:
                return None
            listings[peer] += reply.leases[:capacity]
            capacity = max(0, capacity - len(reply.leases))
            return reply.cursor

        requests: Requests[NamesReply] = Requests()
        result = requests.fetch_all(peers, request, accept, time.monotonic())
        while not isinstance(incomplete := result.unwrapped(), set):
            try:
                source, reply = self._replies.get(timeout=max(0.0, requests.deadline() - time.monotonic()))
            except Empty:
                requests.run(time.monotonic())
            else:
                requests.handle_reply(source, reply.number, reply, time.monotonic())
        return {peer: leases for peer, leases in listings.items() if peer not in incomplete}

    def _send_counted(self, peer: NodeIdentity, message: Message) -> None:
        self._sent += 1
        self._send(peer, message)
