"""Send and receive host name messages on the event loop, and answer peers' requests for this node's names."""

from __future__ import annotations

import math
from collections.abc import Callable

from ...core import Node
from ...core.effects import HeardMemo
from ...core.events import SendMemo
from .leases import REPLICAS, LocalLeases
from .messages import KINDS, REPLY_CAPACITY, Message, NamesReply, NamesRequest, Ranking, decode, encode, encoded_size

REPLIES_PER_S = 200  # to all peers together
_LEASES_PER_REPLY = 40  # about as many as fit


class NameExchange:
    """The node's endpoint for host name messages. ``shares_leases()`` is the setting ``swarm.share-clients``.

    A node that publishes names sets ``on_message`` to receive replies and rankings.
    """

    def __init__(
        self, node: Node, leases: LocalLeases, feed: Callable[[SendMemo], None], shares_leases: Callable[[], bool]
    ) -> None:
        self.leases = leases
        self.on_message: Callable[[bytes, NamesReply | list[Ranking]], None] = lambda source, message: None
        self._node = node
        self._feed = feed
        self._shares_leases = shares_leases
        self._second_ends_at = -math.inf
        self._replies_left = 0
        self._peers_up: set[bytes] = set()

    def send(self, peer: bytes, message: Message, now: float) -> None:
        """Send a host name message to a peer.

        Rankings of contested names identify clients, so a node that does not share its clients sends none.
        """
        if self._shares_leases() or not isinstance(message, list):
            self._feed(SendMemo(encode(message, now), peer))

    def receive(self, memo: HeardMemo, now: float) -> bool:
        """Handle a peer's host name message, dropping it if it is malformed or unauthenticated.

        Returns False if it is not about names.
        """
        if memo.data[:1] not in KINDS:
            return False
        if not memo.is_trusted:
            return True
        try:
            message = decode(memo.data, now)
        except ValueError:
            return True
        if isinstance(message, NamesRequest):
            self._answer(memo.source, message, now)
        else:
            self.on_message(memo.source, message)
        return True

    def _answer(self, source: bytes, request: NamesRequest, now: float) -> None:
        if now >= self._second_ends_at:
            self._second_ends_at, self._replies_left = now + 1, REPLIES_PER_S
            self._peers_up = {peer.address for peer in self._node.inspect.peers(now) if peer.state == "up"}
        if self._replies_left:
            self._replies_left -= 1
            self.send(source, self._reply(request) if self._shares_leases() else NamesReply(request.number, 0), now)

    def _reply(self, request: NamesRequest) -> NamesReply:
        # An owner that is up answers for itself; the replicas stand in for one that is not.
        page = self.leases.page(request.cursor, _LEASES_PER_REPLY, skip_owners=self._peers_up)
        size = 0
        for count, lease in enumerate(page.leases):
            size += encoded_size(lease)
            if size > REPLY_CAPACITY:
                cursor = (request.cursor & REPLICAS) + lease.address
                return NamesReply(request.number, cursor, tuple(page.leases[:count]))
        return NamesReply(request.number, page.cursor, tuple(page.leases))
