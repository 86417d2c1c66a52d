"""Collects the leases of all nodes, page by page and rate-limited.

The result stays valid until the next round ends, and is discarded when it is no longer requested.
"""

from __future__ import annotations

import math
from collections import deque
from collections.abc import Callable, Iterable
from dataclasses import dataclass, field
from typing import Final

from .messages import Client, ClientsReply, ClientsRequest

REQUESTS_PER_S: Final = 160  # replies stay below 1.5 Mbit/s; 1,000 nodes take about 10 s
ALMOST_ONE: Final = 0.999  # token; allows for rounding errors
BURST: Final = 16  # requests
TIMEOUTS_S: Final = (0.4, 0.8, 1.2)  # per attempt
MAX_CLIENTS: Final = 65536  # about 20 MB
MAX_PAGES: Final = 8192  # per node
MAX_NODES: Final = 4096
PAUSE_FACTOR: Final = 4  # pause between rounds, as a multiple of the last round's duration
MIN_PAUSE_S: Final = 1.0
RESULT_TTL_S: Final = 120.0  # without a request

Address = bytes  # a node's address on the server link


@dataclass(slots=True, frozen=True)
class Target:
    """A node to query for its leases.

    ``reason``: why it is skipped, if it is. ``was_unreachable``: it was unreachable, so it gets one attempt only.
    """

    address: Address
    reason: str = ""
    was_unreachable: bool = False


@dataclass(slots=True, frozen=True)
class ReportedLease:
    """A lease, the node that reported it, and when."""

    source: Address
    at: float
    client: Client


@dataclass(slots=True, frozen=True)
class QueryResult:
    """The result of the lease query to all nodes that started at ``at``.

    ``clients`` is in address order and keeps earlier results of unreachable nodes. ``missing`` gives the reason for
    each node without a reply. ``is_truncated``: there are more than MAX_CLIENTS.
    """

    at: float
    clients: tuple[ReportedLease, ...] = ()
    missing: dict[Address, str] = field(default_factory=dict)
    is_truncated: bool = False


@dataclass(slots=True)
class _PendingRequest:
    """The progress of the lease query to one node: next address, attempts, reply deadline and pages received."""

    was_unreachable: bool
    first: int = 0
    attempts: int = 0
    until: float = math.inf
    pages: int = 0


class LeaseQuery:
    """Queries all nodes for leases. ``targets(now)`` lists the peers; ``send(address, request)`` sends a request."""

    def __init__(
        self, targets: Callable[[float], Iterable[Target]], send: Callable[[Address, ClientsRequest], None]
    ) -> None:
        self._targets = targets
        self._send = send
        self.result: QueryResult | None = None
        self.nodes = 0  # queried in this round
        self._number = 0
        self._began_at = -math.inf
        self._paused_until = -math.inf
        self._requested_at = -math.inf
        self._run_at = math.inf
        self._queue: deque[Address] = deque()
        self._tokens = float(BURST)
        self._filled_at = -math.inf
        self._open: dict[Address, _PendingRequest] = {}
        self._clients: dict[int, ReportedLease] = {}  # by address
        self._missing: dict[Address, str] = {}
        self._silent: set[Address] = set()  # in the last round
        self._is_cut = False

    @property
    def waiting(self) -> int:
        """The number of reachable nodes that have not sent their last page of leases."""
        return sum(not request.was_unreachable for request in self._open.values())

    def is_silent(self, address: Address, heard_at: float) -> bool:
        """Whether a node missed the last lease query and has sent nothing since."""
        result = self.result
        return result is not None and result.missing.get(address) == "silent" and heard_at < result.at

    def deadline(self) -> float:
        """Return when :meth:`run` is due to send or retry lease queries; infinity if never."""
        forget_at = self._requested_at + RESULT_TTL_S if self.result is not None else math.inf
        return min(self._run_at, forget_at)

    def refresh(self, now: float) -> None:
        """Start a lease query to all nodes, unless one is in progress or the last result is recent."""
        self._requested_at = now
        if self._open or now < self._paused_until:
            return
        self._number = (self._number + 1) & 0xFFFFFFFF
        self._began_at = now
        self._clients, self._missing, self._is_cut = {}, {}, False
        for target in self._targets(now):
            if target.reason or len(self._open) >= MAX_NODES:
                self._missing[target.address] = target.reason or "too-many-nodes"
                continue
            was_unreachable = target.was_unreachable or target.address in self._silent
            self._open[target.address] = _PendingRequest(
                was_unreachable, attempts=len(TIMEOUTS_S) - 1 if was_unreachable else 0
            )
        self._silent = set()
        self.nodes = len(self._open)
        self._queue.extend(self._open)
        self._run_at = now
        self.run(now)

    def handle_reply(self, source: Address, reply: ClientsReply, now: float) -> None:
        """Store a page of a peer's leases. Unsolicited and out-of-order pages are dropped."""
        request = self._open.get(source)
        if request is None or reply.number != self._number:
            return
        addresses = [client.address for client in reply.clients]
        if addresses != sorted(set(addresses)) or (addresses and addresses[0] < request.first):
            return
        if reply.following and reply.following <= max(request.first, addresses[-1] if addresses else 0):
            return
        if reply.is_private:
            self._missing[source] = "private"
        room = MAX_CLIENTS - len(self._clients)
        for client in reply.clients[:room]:
            self._add_lease(ReportedLease(source, now, client))
        self._is_cut = self._is_cut or len(reply.clients) > room
        request.pages += 1
        if reply.following and request.pages >= MAX_PAGES:
            self._missing[source] = "endless"
        elif reply.following and not self._is_cut:
            request.first, request.attempts, request.until = reply.following, 0, math.inf
            request.was_unreachable = False
            self._queue.appendleft(source)  # finish one node before starting another
            self._send_queued(now)
            return
        del self._open[source]
        self._end_if_done(now)

    def run(self, now: float) -> None:
        """Retry overdue lease queries and give up on unreachable nodes."""
        if now >= self._requested_at + RESULT_TTL_S:
            self.result = None
        if now < self._run_at:
            return
        for address, request in list(self._open.items()):
            if request.until > now:
                continue
            if request.attempts < len(TIMEOUTS_S):
                request.until = math.inf
                self._queue.append(address)
            else:
                del self._open[address]
                self._silent.add(address)
        self._send_queued(now)
        self._end_if_done(now)

    def _send_queued(self, now: float) -> None:
        """Send as many queued lease queries as the rate limit allows."""
        self._tokens = min(BURST, self._tokens + (now - self._filled_at) * REQUESTS_PER_S)
        self._filled_at = now
        while self._queue and self._tokens > ALMOST_ONE:
            address = self._queue.popleft()
            request = self._open.get(address)
            if request is None or request.until < math.inf:  # a late reply has arrived
                continue
            request.until = now + TIMEOUTS_S[request.attempts]
            request.attempts += 1
            self._tokens -= 1
            self._send(address, ClientsRequest(self._number, request.first))
        self._run_at = min((request.until for request in self._open.values()), default=math.inf)
        if self._queue:
            self._run_at = min(self._run_at, now + (1 - self._tokens) / REQUESTS_PER_S)

    def _end_if_done(self, now: float) -> None:
        if self._began_at == -math.inf or self.waiting:
            return
        self.result = self._build_result()
        if self._open:
            return
        self._clients, self._missing = {}, {}
        self._paused_until = now + max(MIN_PAUSE_S, PAUSE_FACTOR * (now - self._began_at))
        self._began_at, self._run_at = -math.inf, math.inf
        self._queue.clear()

    def _build_result(self) -> QueryResult:
        """Combine this query's leases with earlier ones of unreachable nodes."""
        silent = self._silent | self._open.keys()
        if silent and self.result is not None:
            for reply in self.result.clients:
                if reply.source in silent:
                    self._add_lease(reply)
        clients = tuple(self._clients[address] for address in sorted(self._clients))
        return QueryResult(self._began_at, clients, self._missing | dict.fromkeys(silent, "silent"), self._is_cut)

    def _add_lease(self, reply: ReportedLease) -> None:
        """Add a lease reported by a peer to the query result, keeping one lease per address."""
        before = self._clients.setdefault(reply.client.address, reply)
        if before is not reply and _precedence(reply) > _precedence(before):
            self._clients[reply.client.address] = reply


def _precedence(reply: ReportedLease) -> tuple[bool, float]:
    """Rank the leases that several nodes report for one address: an active one wins, then the latest."""
    return reply.client.state == "leased", reply.at
