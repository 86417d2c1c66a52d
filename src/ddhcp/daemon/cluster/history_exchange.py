"""Fetches the lease history of peers, page by page, and answers their requests for this node's.

The history says which client had which address when. Each node records only what it has seen, so a query asks all.
There are two formats: ``PeriodsRequest`` is the current one, and ``HistoryRequest`` that of version 0.3, whose one
reply has only the newest rows. ``Address`` is a peer's identity here.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence

from ...core.pool import FIRST_SLOT
from ...store.history import CLOCK, LATEST, MAX_ROWS, HistoryQuery
from ...store.periods import HistoryRow
from ..runtime.deferred import Deferred, settled
from . import messages as m
from .requests import END, Address, Outcome, Requests, RoundTrips

Reply = m.PeriodsReply | m.HistoryReply  # the latter is that of version 0.3
Histories = tuple[dict[Address, list[HistoryRow]], set[Address]]  # the rows by peer, and the peers with missing rows


class HistoryExchange:
    """Both sides of lease history queries between nodes. ``read(query, skip, limit)`` reads the local store."""

    def __init__(self, send: m.Send, round_trips: RoundTrips) -> None:
        self._send = send
        self.read: Callable[[HistoryQuery, int, int], Deferred[list[HistoryRow]]] = lambda *_: settled([])
        self.requests: Requests[Reply] = Requests(round_trips)

    def query(self, peers: Sequence[Address], query: HistoryQuery, now: float) -> Deferred[Histories]:
        """Ask peers for their history. Raises ValueError if too many queries are in progress."""
        in_current_format: dict[Address, list[HistoryRow]] = {}
        in_older_format: dict[Address, list[HistoryRow]] = {}
        asked: set[Address] = set()

        def request(peer: Address, number: int, skip: int) -> None:
            self._send(peer, m.PeriodsRequest(number, query, skip))
            # A peer that ignored the first attempt may be of version 0.3, which knows only the older request.
            is_retry = peer in asked and not skip
            if is_retry and isinstance(query.subject, int | bytes) and not query.is_of_ipv6:
                at = query.since if query.since == query.until else 0  # that request has one instant, or 0 for all
                self._send(peer, m.HistoryRequest(number, query.subject, at))
            asked.add(peer)

        def accept(peer: Address, reply: Reply, skip: int, now: float) -> int | None:
            if isinstance(reply, m.HistoryReply):
                # A current peer answers both requests, and this reply has only the newest rows. So wait for the other.
                in_older_format[peer] = list(reply.rows)
                return None
            rows = in_current_format.setdefault(peer, [])
            rows += reply.rows
            return len(rows) if reply.has_more and reply.rows and len(rows) < MAX_ROWS else END

        def conclude(silent: set[Address]) -> Histories:
            older_peers = in_older_format.keys() - in_current_format.keys()
            return in_older_format | in_current_format, silent - older_peers

        return self.requests.fetch_all(peers, request, accept, now).map(conclude)

    def copy(
        self, peer: Address, query: HistoryQuery, store: Callable[[Sequence[HistoryRow], float], None], now: float
    ) -> Deferred[Outcome]:
        """Pass a peer's rows for a query without a subject to ``store``: each page, and when it was asked for."""
        asked_at = now

        def request(number: int, skip: int) -> None:
            self._send(peer, m.PeriodsRequest(number, query, skip))

        def accept(reply: Reply, skip: int, now: float) -> int | None:
            nonlocal asked_at
            if isinstance(reply, m.HistoryReply):
                return None
            store(reply.rows, asked_at)
            asked_at = now
            count = sum(row.address != CLOCK for row in reply.rows)
            return skip + count if reply.has_more and count else END

        return self.requests.fetch(peer, request, accept, now)

    def handle_reply(self, source: Address, reply: Reply, now: float) -> None:
        """Take a page of a peer's history."""
        self.requests.handle_reply(source, reply.number, reply, now)

    def handle_request(self, source: Address, request: m.PeriodsRequest | m.HistoryRequest) -> None:
        """Send a peer a page of this node's history.

        If the store is unreadable, nothing is sent, so that the peer knows that its result is incomplete.
        """
        if isinstance(request, m.HistoryRequest):
            at = min(request.at, LATEST)
            query = HistoryQuery(request.subject, at, at or LATEST)
            skip = 0
        else:
            query = request.query
            skip = request.skip

        def reply(rows: list[HistoryRow] | Exception) -> None:
            if isinstance(rows, Exception):
                return
            if isinstance(request, m.HistoryRequest):
                # That format has room only for IPv4 addresses.
                matching = [row for row in rows if query.matches(row) and row.address < FIRST_SLOT]
                self._send(source, m.HistoryReply(request.number, tuple(matching[: m.HISTORY_PER_MESSAGE])))
            else:
                self._send(source, m.periods_page(request.number, rows))

        self.read(query, skip, m.HISTORY_PER_MESSAGE + 1).then(reply)
