"""What this node tells others of its leases."""

from __future__ import annotations

import math
from collections.abc import Callable
from typing import Final

from ...core import Node
from ...core.records import StoredLease
from ..host_names import HostNames
from .messages import ROOM, UNKNOWN_S, Client, ClientsReply, ClientsRequest, client_size

_LEASES: Final = 30  # looked at for one answer; about as many as fit
_LONGEST_S: Final = 0x7FFFFFFF


class LeaseResponder:
    """``names()``: what hosts are called."""

    def __init__(self, node: Node, names: Callable[[], HostNames]) -> None:
        self._node = node
        self._names = names

    def answer(self, asked: ClientsRequest, now: float) -> ClientsReply:
        """As many leases as fit, and where to go on."""
        leases, following = self._node.inspect.leases(asked.first, _LEASES)
        told: list[Client] = []
        room = ROOM
        for lease in leases:
            client = self._told(lease, now)
            room -= client_size(client)
            if room < 0:
                following = lease.address
                break
            told.append(client)
        return ClientsReply(asked.number, tuple(told), following or 0)

    def _told(self, lease: StoredLease, now: float) -> Client:
        seen = self._node.inspect.sighting(lease.address)
        left_s = max(-_LONGEST_S, min(_LONGEST_S, math.ceil(lease.expires_at - now)))
        client_id = lease.identity[1:] if lease.identity[:1] == b"\0" else b""
        return Client(
            lease.address, lease.chaddr[:6], lease.state, left_s, _ago(seen.since, now), _ago(seen.heard_at, now),
            seen.node, client_id, self._names().of(lease)[:255],
        )  # fmt: skip


def _ago(at: float | None, now: float) -> int:
    return UNKNOWN_S if at is None else max(0, min(_LONGEST_S, int(now - at)))
