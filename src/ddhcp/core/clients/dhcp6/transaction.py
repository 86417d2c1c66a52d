"""A client's DHCPv6 message while its IAs are being decided."""

from __future__ import annotations

import math

from ....dhcp6 import Ia, IaLease, Message
from ....primitives.identifiers import NO_ADDRESS
from ...events import Dhcp6Received
from ...ipv6.binding import ia_chaddr, ia_identity
from .client_policy import Client


class Association:
    """One IA of a message, and its outcome so far.

    ``slot``: what it is offered or granted, 0 if nothing; with its ``pool``, for ``lease_s`` from ``decided_at``.
    ``withdrawn``: what the client must stop using. ``status``: why it gets nothing.
    ``is_waiting``: it is queued for an address of ``pool``. ``attempts``: how often one was allocated for it.
    """

    __slots__ = (
        "attempts", "chaddr", "decided_at", "ia", "identity", "is_done", "is_granted", "is_waiting", "lease_s", "pool",
        "slot", "status", "withdrawn",
    )  # fmt: skip

    def __init__(self, ia: Ia, duid: bytes) -> None:
        self.ia = ia
        self.identity = ia_identity(ia.kind, ia.iaid, duid)
        self.chaddr = ia_chaddr(self.identity)
        self.slot = NO_ADDRESS
        self.pool = self.lease_s = self.attempts = 0
        self.decided_at = math.inf
        self.withdrawn: list[IaLease] = []
        self.status: int | None = None
        self.is_done = self.is_granted = self.is_waiting = False


class Transaction:
    """An admitted message with the datagram that brought it. One reply answers all its ``associations``.

    ``mac``: the client's, b"" if unknown. ``location``: where the client is, as the lease record keeps it.
    ``version``: that of the policies when it was admitted. ``is_preferred``: no partner outranks this node for the
    client. ``commits``: its addresses are bound, not only offered.
    """

    __slots__ = (
        "associations", "began_at", "client", "commits", "duid", "event", "is_preferred", "location", "mac", "request",
        "version",
    )  # fmt: skip

    def __init__(
        self, request: Message, event: Dhcp6Received, client: Client, mac: bytes, version: int, now: float
    ) -> None:
        self.request = request
        self.event = event
        self.client = client
        self.mac = mac
        self.version = version
        self.began_at = now
        self.duid = request.client_id
        self.location = b""
        self.is_preferred = self.commits = True
        self.associations = [Association(ia, self.duid) for ia in request.ias]

    @property
    def key(self) -> bytes:
        """What a retransmission has in common with this message."""
        return (self.request.kind << 24 | self.request.xid).to_bytes(4, "big") + self.duid
