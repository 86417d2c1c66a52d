"""Asking all nodes for their clients: one question for each node and page, at a pace that neither a mesh nor a node
feels. Pure; who drives it sends what it wants to have sent, and wakes it at :meth:`LeaseQuery.deadline`.

What was gathered stands until the next round has ended, and is forgotten when nobody asks any more.
"""

from __future__ import annotations

import math
from collections import deque
from collections.abc import Callable, Iterable
from dataclasses import dataclass, field
from typing import Final

from .messages import Client, ClientsReply, ClientsRequest

QUESTIONS_PER_S: Final = 160  # whose answers are at most 1.5 Mbit/s: 1,000 nodes take some 10 s
ALMOST_ONE: Final = 0.999  # of a question: sums of fractions do not come out even
BURST: Final = 16  # questions at once
PATIENCE_S: Final = (0.4, 0.8, 1.2)  # for an answer to each asking
MAX_CLIENTS: Final = 65536  # some 20 MB; whoever has more is told that there are
MAX_PAGES: Final = 8192  # of one node
MAX_NODES: Final = 4096
REST: Final = 4  # times as long as a round took, until the next one may begin
MIN_REST_S: Final = 1.0
FORGET_AFTER_S: Final = 120.0  # without a question

Address = bytes  # of a node on the server link


@dataclass(slots=True, frozen=True)
class Target:
    """A node to ask. ``reason``: why it is not asked, "" if it is. ``is_doubtful``: it was silent; one asking will
    do."""

    address: Address
    reason: str = ""
    is_doubtful: bool = False


@dataclass(slots=True, frozen=True)
class NodeResult:
    """A lease that the node at ``source`` told at that instant."""

    source: Address
    at: float
    client: Client


@dataclass(slots=True, frozen=True)
class QueryResult:
    """What a round brought that began at that instant. ``clients``: in the order of their addresses; of a node that was
    silent, what it had told before. ``missing``: the nodes that did not answer, each with why. ``is_cut``: there are
    more clients than are kept."""

    at: float
    clients: tuple[NodeResult, ...] = ()
    missing: dict[Address, str] = field(default_factory=dict)
    is_cut: bool = False


@dataclass(slots=True)
class _PendingRequest:
    """What a node is being asked: from which address on, how often it was, and until when it may answer. ``pages``: how
    many it told. ``is_doubtful``: it was silent lately, and nobody waits for it."""

    is_doubtful: bool
    first: int = 0
    asked: int = 0
    until: float = math.inf
    pages: int = 0


class LeaseQuery:
    """``targets(now)``: the other nodes. ``ask(address, memo)``: sends a memo."""

    def __init__(
        self, targets: Callable[[float], Iterable[Target]], ask: Callable[[Address, ClientsRequest], None]
    ) -> None:
        self._targets = targets
        self._ask = ask
        self.found: QueryResult | None = None
        self.nodes = 0  # that are asked in this round
        self._number = 0
        self._began_at = -math.inf
        self._rests_until = -math.inf
        self._wanted_at = -math.inf
        self._run_at = math.inf
        self._queue: deque[Address] = deque()
        self._tokens = float(BURST)
        self._filled_at = -math.inf
        self._open: dict[Address, _PendingRequest] = {}
        self._clients: dict[int, NodeResult] = {}  # by address
        self._missing: dict[Address, str] = {}
        self._silent: set[Address] = set()  # in the last round
        self._is_cut = False

    @property
    def waiting(self) -> int:
        """How many nodes have not told everything yet, of those that are expected to."""
        return sum(not question.is_doubtful for question in self._open.values())

    def is_silent(self, address: Address, heard_at: float) -> bool:
        """Whether a node did not answer in the last round, and was not heard since."""
        found = self.found
        return found is not None and found.missing.get(address) == "silent" and heard_at < found.at

    def deadline(self) -> float:
        """When :meth:`run` wants to be called next; infinity if never."""
        forget_at = self._wanted_at + FORGET_AFTER_S if self.found is not None else math.inf
        return min(self._run_at, forget_at)

    def want(self, now: float) -> None:
        """Somebody asks: begin a round, unless one is under way or what is known is recent enough."""
        self._wanted_at = now
        if self._open or now < self._rests_until:
            return
        self._number = (self._number + 1) & 0xFFFFFFFF
        self._began_at = now
        self._clients, self._missing, self._is_cut = {}, {}, False
        for target in self._targets(now):
            if target.reason or len(self._open) >= MAX_NODES:
                self._missing[target.address] = target.reason or "too-many-nodes"
                continue
            is_doubtful = target.is_doubtful or target.address in self._silent
            self._open[target.address] = _PendingRequest(is_doubtful, asked=len(PATIENCE_S) - 1 if is_doubtful else 0)
        self._silent = set()
        self.nodes = len(self._open)
        self._queue.extend(self._open)
        self._run_at = now
        self.run(now)

    def heard(self, source: Address, told: ClientsReply, now: float) -> None:
        """A node answers. What nobody asked for, or what leads backwards, counts for nothing."""
        question = self._open.get(source)
        if question is None or told.number != self._number:
            return
        addresses = [client.address for client in told.clients]
        if addresses != sorted(set(addresses)) or (addresses and addresses[0] < question.first):
            return
        if told.following and told.following <= max(question.first, addresses[-1] if addresses else 0):
            return
        if told.is_private:
            self._missing[source] = "private"
        room = MAX_CLIENTS - len(self._clients)
        for client in told.clients[:room]:
            self._take(NodeResult(source, now, client))
        self._is_cut = self._is_cut or len(told.clients) > room
        question.pages += 1
        if told.following and question.pages >= MAX_PAGES:
            self._missing[source] = "endless"
        elif told.following and not self._is_cut:
            question.first, question.asked, question.until = told.following, 0, math.inf
            question.is_doubtful = False
            self._queue.appendleft(source)  # who has begun gets through
            self._ask_around(now)
            return
        del self._open[source]
        self._end_if_done(now)

    def run(self, now: float) -> None:
        """Ask what is due, and give up who does not answer."""
        if now >= self._wanted_at + FORGET_AFTER_S:
            self.found = None
        if now < self._run_at:
            return
        for address, question in list(self._open.items()):
            if question.until > now:
                continue
            if question.asked < len(PATIENCE_S):
                question.until = math.inf
                self._queue.append(address)
            else:
                del self._open[address]
                self._silent.add(address)
        self._ask_around(now)
        self._end_if_done(now)

    def _ask_around(self, now: float) -> None:
        """Ask as many of those in the queue as the pace allows."""
        self._tokens = min(BURST, self._tokens + (now - self._filled_at) * QUESTIONS_PER_S)
        self._filled_at = now
        while self._queue and self._tokens > ALMOST_ONE:
            address = self._queue.popleft()
            question = self._open.get(address)
            if question is None or question.until < math.inf:  # its answer came late, but it came
                continue
            question.until = now + PATIENCE_S[question.asked]
            question.asked += 1
            self._tokens -= 1
            self._ask(address, ClientsRequest(self._number, question.first))
        self._run_at = min((question.until for question in self._open.values()), default=math.inf)
        if self._queue:
            self._run_at = min(self._run_at, now + (1 - self._tokens) / QUESTIONS_PER_S)

    def _end_if_done(self, now: float) -> None:
        if self._began_at == -math.inf or self.waiting:
            return
        self.found = self._gathered()
        if self._open:
            return
        self._clients, self._missing = {}, {}
        self._rests_until = now + max(MIN_REST_S, REST * (now - self._began_at))
        self._began_at, self._run_at = -math.inf, math.inf
        self._queue.clear()

    def _gathered(self) -> QueryResult:
        """What was told so far, and of silent nodes what they told before."""
        silent = self._silent | self._open.keys()
        if silent and self.found is not None:
            for told in self.found.clients:
                if told.source in silent:
                    self._take(told)
        clients = tuple(self._clients[address] for address in sorted(self._clients))
        return QueryResult(self._began_at, clients, self._missing | dict.fromkeys(silent, "silent"), self._is_cut)

    def _take(self, told: NodeResult) -> None:
        """Enter what a node tells of an address."""
        before = self._clients.setdefault(told.client.address, told)
        if before is not told and _weight(told) > _weight(before):
            self._clients[told.client.address] = told


def _weight(told: NodeResult) -> tuple[bool, float]:
    """Of two nodes that tell of one address, as after a dispute, who leases it counts, else who told it last."""
    return told.client.state == "leased", told.at
