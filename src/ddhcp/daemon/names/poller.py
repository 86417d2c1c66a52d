"""Fetch the leases with host names of every peer, one page at a time. Blocks, so it runs in a thread of its own."""

from __future__ import annotations

import contextlib
import random
import time
from collections.abc import Callable, Sequence
from queue import Empty, Full, Queue

from .leases import NamedLease
from .messages import RANKINGS_PER_MEMO, Message, NamesReply, NamesRequest, Ranking
from .table import MAX_NAMES

TIMEOUTS_S = (0.4, 0.8, 1.2)  # for each attempt at one page
MIN_INTERVAL_S = 3.0  # between rounds
MEMOS_PER_S = 5  # on average: a larger swarm is polled less often
MAX_PAGES = 8192  # per peer and round
MAX_SKIPPED_ROUNDS = 20  # for a peer that never answers, such as one of an older version
_MAX_QUEUED = 16  # replies; only one request is outstanding


class PeerPoller:
    """Polls peers for their clients' host names.

    ``send(peer, message)`` transmits a message; replies come in through :meth:`receive`.
    """

    def __init__(self, send: Callable[[bytes, Message], None]) -> None:
        self._send = send
        self._replies: Queue[tuple[bytes, NamesReply]] = Queue(_MAX_QUEUED)
        self._round = 0
        self._sent = 0
        self._backoff: dict[bytes, tuple[int, int]] = {}  # by peer: consecutive failures, next round to try

    @property
    def interval_s(self) -> float:
        """The seconds to wait before polling the peers for host names again."""
        return max(MIN_INTERVAL_S, self._sent / MEMOS_PER_S)

    def receive(self, source: bytes, reply: NamesReply) -> None:
        """Accept a peer's host name reply from any thread, without blocking."""
        with contextlib.suppress(Full):
            self._replies.put_nowait((source, reply))

    def poll(self, peers: Sequence[bytes], rankings: list[Ranking]) -> dict[bytes, list[NamedLease]]:
        """Fetch each peer's leases with host names, and send it the winners of name conflicts (``rankings``)."""
        self._round += 1
        self._sent = 0
        self._backoff = {peer: self._backoff[peer] for peer in peers if peer in self._backoff}
        listings: dict[bytes, list[NamedLease]] = {}
        capacity = MAX_NAMES
        for peer in peers:
            failures, next_round = self._backoff.get(peer, (0, 0))
            if self._round < next_round:
                continue
            leases = self._fetch(peer)
            if leases is None:
                self._backoff[peer] = (failures + 1, self._round + min(failures, MAX_SKIPPED_ROUNDS))
                continue
            self._backoff.pop(peer, None)
            listings[peer] = leases[:capacity]
            capacity -= len(listings[peer])
            for start in range(0, len(rankings), RANKINGS_PER_MEMO):
                self._sent += 1
                self._send(peer, rankings[start : start + RANKINGS_PER_MEMO])
        return listings

    def _fetch(self, peer: bytes) -> list[NamedLease] | None:
        leases: list[NamedLease] = []
        cursor = 0
        for _ in range(MAX_PAGES):
            reply = self._request(peer, NamesRequest(random.getrandbits(32), cursor))
            if reply is None or 0 < reply.cursor <= cursor:
                return None
            leases += reply.leases
            cursor = reply.cursor
            if not cursor:
                break
        return leases

    def _request(self, peer: bytes, request: NamesRequest) -> NamesReply | None:
        for timeout_s in TIMEOUTS_S:
            self._sent += 1
            self._send(peer, request)
            deadline = time.monotonic() + timeout_s
            with contextlib.suppress(Empty):
                while (left_s := deadline - time.monotonic()) > 0:
                    source, reply = self._replies.get(timeout=left_s)
                    if (source, reply.number) == (peer, request.number):
                        return reply
        return None
