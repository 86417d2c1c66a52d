"""Open-loop load: all clients start within a short time and retransmit (RFC 2131 4.1) until they are bound."""

import heapq
import random
from collections.abc import Sequence
from dataclasses import dataclass, field

from bench.clients import NS_PER_S, Crowd
from bench.frames import ACK, NAK, OFFER
from bench.statistics import quantile_ms

BACKOFF_S = (4.0, 8.0, 16.0, 32.0, 64.0)
JITTER_S = 1.0


@dataclass(slots=True)
class Avalanche:
    """The results of a burst of new clients.

    ``bound_ns``: each bound client's latency from first DISCOVER to ACK. ``seconds``: the time until the last ACK or
    the timeout. ``retries``: retransmissions by client.
    """

    clients: int
    seconds: float = 0.0
    naks: int = 0
    bound_ns: list[int] = field(default_factory=list)
    retries: dict[int, int] = field(default_factory=dict)

    def summary(self) -> dict[str, float | int | None]:
        """Return the burst's client counts, duration and latency percentiles."""
        return {
            "clients": self.clients,
            "bound": len(self.bound_ns),
            "seconds": round(self.seconds, 3),
            "p50_ms": quantile_ms(self.bound_ns, 0.50),
            "p95_ms": quantile_ms(self.bound_ns, 0.95),
            "p99_ms": quantile_ms(self.bound_ns, 0.99),
            "retries": sum(self.retries.values()),
            "most_retries": max(self.retries.values(), default=0),
            "naks": self.naks,
        }


class OpenLoop:
    """A load generator that starts clients at random times, however fast the server replies."""

    def __init__(self, clients: Crowd, rng: random.Random) -> None:
        self._clients = clients
        self._rng = rng
        self._due_ns: dict[int, int] = {}  # next transmission by unbound client; other queue entries are stale
        self._queue: list[tuple[int, int]] = []
        self._began_ns: dict[int, int] = {}

    def run(self, arriving: Sequence[int], within_s: float, timeout_s: float) -> Avalanche:
        """Start the ``arriving`` clients within ``within_s``, and run until all are bound or ``timeout_s`` passes."""
        clients, outcome = self._clients, Avalanche(len(arriving))
        for client in arriving:
            clients.discover(client)
        start_ns = now = clients.clock()
        for client in arriving:
            self._wake(client, now + int(self._rng.uniform(0, within_s) * NS_PER_S))
        give_up_ns = start_ns + int(timeout_s * NS_PER_S)
        while self._due_ns and now < give_up_ns:
            if out := self._due(now, outcome):
                clients.link.send(out)
            wait_ns = (min(self._queue[0][0], give_up_ns) if self._queue else give_up_ns) - clients.clock()
            count = clients.link.receive(max(0.0, wait_ns / NS_PER_S))
            now = clients.clock()
            replies = clients.replies(count)
            if out := [who for who, kind, address in replies if self._on_reply(who, kind, address, now, outcome)]:
                clients.link.send(out)
        outcome.seconds = (now - start_ns) / NS_PER_S
        return outcome

    def _due(self, now: int, outcome: Avalanche) -> list[int]:
        """Return the clients that are due to transmit, and schedule their retransmissions."""
        out = []
        while self._queue and self._queue[0][0] <= now:
            due_ns, client = heapq.heappop(self._queue)
            if self._due_ns.get(client) != due_ns:
                continue
            if client in self._began_ns:
                outcome.retries[client] += 1
            else:
                self._began_ns[client] = now
                outcome.retries[client] = 0
            self._back_off(client, now, outcome)
            out.append(client)
        return out

    def _back_off(self, client: int, now: int, outcome: Avalanche) -> None:
        step_s = BACKOFF_S[min(outcome.retries[client], len(BACKOFF_S) - 1)]
        self._wake(client, now + int((step_s + self._rng.uniform(-JITTER_S, JITTER_S)) * NS_PER_S))

    def _wake(self, client: int, due_ns: int) -> None:
        self._due_ns[client] = due_ns
        heapq.heappush(self._queue, (due_ns, client))

    def _on_reply(self, client: int, kind: int, address: int, now: int, outcome: Avalanche) -> bool:
        """Process a server's reply; return whether the client has a message to send."""
        clients = self._clients
        if client not in self._due_ns:
            clients.foreign += 1
            return False
        if not clients.requesting[client]:
            if kind != OFFER:
                return False
            clients.choose(client, address)
        elif kind == ACK:
            clients.addresses[client] = address
            outcome.bound_ns.append(now - self._began_ns[client])
            del self._due_ns[client]
            return False
        elif kind == NAK:
            outcome.naks += 1
            outcome.retries[client] += 1
            clients.discover(client)
        else:
            return False
        self._back_off(client, now, outcome)
        return True
