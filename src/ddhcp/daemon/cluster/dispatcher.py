"""Dispatch the management messages of peers, after checking authentication and the rate limit."""

from __future__ import annotations

import math
import random
from collections.abc import Callable, Iterator
from typing import Final

from ...core import Node
from ...core import events as e
from ...core.effects import HeardMemo
from ...store.history import HistoryRow
from ..host_names import HostNames
from ..runtime.deferred import Deferred, settled
from ..shared_config.manager import ConfigManager
from . import messages as m
from .config_sync import SMALL_SWARM, ConfigSync
from .confirmation import Confirmations
from .lease_query import LeaseQuery, Target
from .lease_responder import LeaseResponder
from .poll import Polls

WAIT_S: Final = 1.5  # for slow nodes in a lease query; the caller then asks again
REPLIES_PER_S: Final = 200  # each costs about 0.1 ms and at most 1.1 kB
BURST: Final = 200
GONE_AFTER_S: Final = 3600.0  # of silence, after which a node is no longer queried

# Rate-limit tokens per request: more for those that read the store or take many datagrams to answer.
_COSTS: Final = {
    m.ClientsRequest: 1, m.LeaseRequest: 1, m.ConfigSummary: 1, m.ConfigRequest: 4, m.ReservationsDigest: 10,
    m.HistoryRequest: 10,
}  # fmt: skip


class ClusterDispatcher:
    """Sends and receives management messages. ``feed`` passes an event to the node.

    ``shares_leases``: whether trusted peers may list this node's leases. ``read_history(subject, at)`` reads the
    local store.
    """

    def __init__(
        self, node: Node, feed: Callable[[e.Event], None], names: Callable[[], HostNames], config: ConfigManager
    ) -> None:
        self._node = node
        self._feed = feed
        self._config = config
        self.shares_leases = True
        self.lease_query = LeaseQuery(self._targets, self._send)
        self.read_history: Callable[[int | bytes, float | None], Deferred[list[HistoryRow]]] = lambda *_: settled([])
        self._sync = ConfigSync(config, self._send, self._reachable, random.Random())
        self.confirmations = Confirmations(config, self._sync)
        self._responder = LeaseResponder(node, names)
        self._history_polls: Polls[tuple[HistoryRow, ...]] = Polls()
        self._lease_polls: Polls[m.LeaseReply] = Polls()
        self._timed = (self.lease_query, self._sync, self.confirmations, self._history_polls, self._lease_polls)
        self._tokens, self._filled_at = float(BURST), -math.inf
        self._waiting: list[tuple[float, Deferred[float]]] = []  # for the end of a lease query, with their deadlines

    def deadline(self) -> float:
        """Return when :meth:`run` is due to send or retry management messages; infinity if never."""
        return min([part.deadline() for part in self._timed] + [until for until, _ in self._waiting])

    def run(self, now: float) -> None:
        """Run the due timers of configuration sync and of queries to peers."""
        for part in self._timed:
            part.run(now)
        self._settle(now)

    def receive(self, effect: HeardMemo, now: float) -> None:
        """Handle a management message from another daemon."""
        try:
            message = m.read(effect.data)
        except m.MessageError:
            return
        if not self._admit(message, now):
            return
        if effect.is_trusted and (self.shares_leases or not isinstance(message, m.ClientsRequest)):
            self._dispatch(effect.source, message, now)
        elif isinstance(message, m.ClientsRequest):
            self._send(effect.source, m.ClientsReply(message.number, is_private=True))

    def _admit(self, message: m.Message, now: float) -> bool:
        """Rate-limit the management requests of all peers with one token bucket."""
        self._tokens = min(BURST, self._tokens + (now - self._filled_at) * REPLIES_PER_S)
        self._filled_at = now
        is_reply = isinstance(message, m.ConfigSummary) and not message.wants_reply
        is_ignored = isinstance(message, m.ReservationsDigest) and message.is_fallback
        cost = 0 if is_reply or is_ignored else _COSTS.get(type(message), 0)
        if self._tokens < cost:
            return False
        self._tokens -= cost
        return True

    def _dispatch(self, source: bytes, message: m.Message, now: float) -> None:
        match message:
            case m.ClientsRequest():
                self._send(source, self._responder.page(message, now))
            case m.ClientsReply():
                self.lease_query.handle_reply(source, message, now)
                self._settle(now)
            case m.LeaseRequest():
                self._reply_lease(source, message, now)
            case m.LeaseReply():
                self._lease_polls.handle_reply(source, message.number, message)
                self._lease_polls.run(now)
            case m.HistoryRequest():
                self._reply_history(source, message)
            case m.HistoryReply():
                self._history_polls.handle_reply(source, message.number, message.rows)
                self._history_polls.run(now)
            case _:
                self._sync.handle(source, message, now)
                if isinstance(message, m.ConfigSummary):
                    self.confirmations.handle_summary(source, message, now)

    # --- all leases -----------------------------------------------------------------------------

    def query_all_leases(self, now: float) -> Deferred[float] | None:
        """Query all nodes for their leases, unless the last result is recent.

        The result is the time at which all had replied or the wait timed out. None if there is nothing to wait for.
        """
        self.lease_query.refresh(now)
        if not self.lease_query.waiting:
            return None
        result: Deferred[float] = Deferred()
        self._waiting.append((now + WAIT_S, result))
        return result

    def _settle(self, now: float) -> None:
        if self._waiting:
            due = [result for until, result in self._waiting if until <= now or not self.lease_query.waiting]
            self._waiting = [each for each in self._waiting if each[1] not in due]
            for result in due:
                result.settle(now)

    def unavailable_nodes(self, now: float) -> set[bytes]:
        """Return the nodes that cannot list their leases because they are unreachable or too old."""
        found = self.lease_query.result
        missing = found.missing if found is not None else {}
        silent = {peer.address for peer in self._node.inspect.peers(now) if peer.state == "silent"}
        return silent | {address for address, why in missing.items() if why in ("silent", "older")}

    # --- one lease ------------------------------------------------------------------------------

    def find_lease(self, address: int, now: float) -> Deferred[tuple[bytes, m.Client] | None]:
        """Find the active lease of an address, and the peer that holds it (empty for this node).

        If the owner does not reply, this node's replica stands in.
        """
        if self._node.inspect.lease(address) is not None:
            client = self._responder.active(address, now)
            return settled((b"", client) if client else None)
        peers = self._reachable(now)
        if len(peers) > SMALL_SWARM:
            peers = self._remote_owner(address, now)
        poll = self._lease_polls.begin(peers, lambda peer, n: self._send(peer, m.LeaseRequest(n, address)), now)

        def choose(found: tuple[dict[bytes, m.LeaseReply], set[bytes]]) -> tuple[bytes, m.Client] | None:
            replies, _ = found
            is_owner_silent = replies.keys().isdisjoint(self._remote_owner(address, now))
            replica = self._responder.replica(address, now) if is_owner_silent else None
            holders = ((peer, lease) for peer, reply in replies.items() for lease in reply.clients)
            return next(holders, (b"", replica) if replica else None)

        return poll.map(choose)

    def has_ended(self, address: int, mac: bytes, now: float) -> Deferred[bool]:
        """Return whether ``mac`` no longer leases ``address``; False if the node responsible does not reply."""
        if (client := self._responder.active(address, now)) is not None:
            return settled(client.mac != mac)
        owner = self._remote_owner(address, now)
        poll = self._lease_polls.begin(owner, lambda peer, n: self._send(peer, m.LeaseRequest(n, address)), now)

        def is_over(reply: m.LeaseReply) -> bool:
            return not reply.is_private and all(lease.mac != mac for lease in reply.clients)

        return poll.map(lambda found: not found[1] and all(map(is_over, found[0].values())))

    def _remote_owner(self, address: int, now: float) -> list[bytes]:
        pool, inspect = self._node.subnets.pool, self._node.inspect
        block = inspect.block(pool.index_of(address), now) if address in pool else None
        return [block.owner_address] if block is not None and block.owner_address != inspect.address else []

    def release_lease(self, holder: bytes, client: m.Client, now: float) -> Deferred[bool]:
        """Release a client's lease on the node ``holder`` (empty: this node). The result is whether it confirmed."""
        if not holder:
            self._feed(e.EndLease(client.address))
            return settled(True)
        poll = self._lease_polls.begin(
            [holder], lambda peer, number: self._send(peer, m.LeaseRequest(number, client.address, client.mac)), now
        )
        return poll.map(lambda found: any(reply.clients for reply in found[0].values()))

    def _reply_lease(self, source: bytes, request: m.LeaseRequest, now: float) -> None:
        if not self.shares_leases:
            self._send(source, m.LeaseReply(request.number, is_private=True))
            return
        client = self._responder.active(request.address, now)
        if client is not None and request.release:
            if client.mac == request.release and self._config.is_enabled:
                self._feed(e.EndLease(request.address))
            else:
                client = None
        self._send(source, m.LeaseReply(request.number, (client,) if client else ()))

    # --- history --------------------------------------------------------------------------------

    @property
    def shares_history(self) -> bool:
        """Whether lease history is exchanged. It is personal data, so this needs peer authentication."""
        return self._node.config.keys is not None and self.shares_leases

    def query_history(
        self, subject: int | bytes, at: int, now: float
    ) -> Deferred[tuple[dict[bytes, tuple[HistoryRow, ...]], set[bytes]]]:
        """Query all peers for the lease history of an IPv4 or MAC address."""
        peers = self._reachable(now) if self.shares_history else []
        return self._history_polls.begin(peers, lambda peer, n: self._send(peer, m.HistoryRequest(n, subject, at)), now)

    def _reply_history(self, source: bytes, request: m.HistoryRequest) -> None:
        def reply(rows: list[HistoryRow] | Exception) -> None:
            page = () if isinstance(rows, Exception) else tuple(rows[: m.HISTORY_PER_MESSAGE])
            self._send(source, m.HistoryReply(request.number, page))

        if self.shares_history:
            self.read_history(request.subject, request.at or None).then(reply)

    # --- peers ----------------------------------------------------------------------------------

    def _send(self, address: bytes, message: m.Message) -> None:
        self._feed(e.SendMemo(m.write(message), address))

    def _reachable(self, now: float) -> list[bytes]:
        return [peer.address for peer in self._node.inspect.peers(now) if peer.reads_memos and peer.state == "up"]

    def _targets(self, now: float) -> Iterator[Target]:
        for peer in self._node.inspect.peers(now):
            if peer.state == "stopped" or peer.heard_ago_s > GONE_AFTER_S:
                continue
            reason = "" if peer.reads_memos else "classic" if peer.is_ours is False else "older"
            yield Target(peer.address, reason, was_unreachable=peer.state == "silent")
