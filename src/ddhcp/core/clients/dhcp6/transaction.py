"""A client's DHCPv6 message while its IAs are being decided."""

from __future__ import annotations

import math

from ....dhcp.keys import ia_chaddr, ia_identity
from ....dhcp6 import Ia, IaLease, Message
from ....dhcp6 import constants as c
from ....primitives.identifiers import NO_ADDRESS
from ...events import Dhcp6Received
from ...ipv6.binding import NOWHERE
from ...ipv6.prefix import Prefix
from .client_policy import GLOBAL, Client
from .sender import Sender


class Association:
    """One IA of a message, and its outcome so far.

    If the link has several groups of pools, the IA is divided into one association for each. ``group`` is the group
    that this association asks for, and ``part`` is its number within the IA.

    ``slot``: the offered or granted slot, or 0. It is from ``pool``, and lasts ``lease_s`` from ``decided_at``.
    ``withdrawn``: the addresses or prefixes that the client must stop using. ``is_disputed``: a partner's configuration
    may still allow them. ``status``: the status code if the IA gets nothing. ``former``: the IA's previous lease in
    that pool, which ends with the Reply. ``is_waiting``: the IA is queued for a free address. ``attempts``: the number
    of allocations tried for the IA.
    """

    __slots__ = (
        "attempts", "chaddr", "decided_at", "former", "group", "ia", "identity", "is_disputed", "is_done",
        "is_granted", "is_waiting", "lease_s", "loses_lease", "part", "pool", "slot", "status", "withdrawn",
    )  # fmt: skip

    def __init__(self, ia: Ia, duid: bytes, group: int, part: int = 0) -> None:
        self.part = part
        self.ia = ia
        self.group = group
        self.identity = ia_identity(ia.kind, ia.iaid, duid)
        self.chaddr = ia_chaddr(self.identity)
        self.slot = self.former = NO_ADDRESS
        self.loses_lease = False  # the reply withdraws a running lease
        self.pool = self.lease_s = self.attempts = 0
        self.decided_at = math.inf
        self.withdrawn: list[IaLease] = []
        self.status: int | None = None
        self.is_disputed = self.is_done = self.is_granted = self.is_waiting = False


class Transaction:
    """An admitted message with the datagram that brought it. One reply answers all its ``associations``.

    ``sender``: the client's machine. ``location``: where the client is, as a binding without IA and address.
    ``version``: the value of ``Policies6.version`` at admission. ``is_preferred``: no partner outranks this node for
    the client. ``commits``: the addresses are bound, not only offered. ``size``: the message's bytes, while it counts
    towards the memory limit of open transactions.
    """

    __slots__ = (
        "associations", "began_at", "client", "commits", "duid", "event", "is_preferred", "location", "mac", "request",
        "sender", "size", "version",
    )  # fmt: skip

    def __init__(
        self, request: Message, event: Dhcp6Received, client: Client, sender: Sender, version: int, now: float
    ) -> None:
        self.request = request
        self.event = event
        self.client = client
        self.sender = sender
        self.mac = sender.mac
        self.size = 0
        self.version = version
        self.began_at = now
        self.duid = request.client_id
        self.location = NOWHERE
        self.is_preferred = self.commits = True
        self.associations = [each for ia in request.ias for each in _associations(ia, self.duid, client)]

    def discard_message(self) -> None:
        """Free the message's memory, and keep only what identifies the client.

        The queue for free addresses may refer to this transaction for another half minute.
        """
        event = self.event
        self.size = 0
        self.request = Message(self.request.kind, self.request.xid)
        self.event = Dhcp6Received(event.link, b"", event.source, event.port, event.is_multicast)

    @property
    def name(self) -> bytes:
        """The client's host name, b"" if it sent none."""
        fqdn = self.request.fqdn
        return fqdn.labels[0] if fqdn is not None and fqdn.labels else b""

    @property
    def key(self) -> bytes:
        """What a retransmission has in common with this message."""
        return (self.request.kind << 24 | self.request.xid).to_bytes(4, "big") + self.duid


def _associations(ia: Ia, duid: bytes, client: Client) -> list[Association]:
    """Split an IA into one part for each group of pools that serves it.

    Addresses that belong to no group go to the first part.
    """
    if ia.kind != c.OPT_IA_NA:
        if len(client.relative) > 1 and ia.kind == c.OPT_IA_PD and _follows_provider(ia, client):
            return _delegations(ia, duid, client)
        return [Association(ia, duid, ia.kind)]
    if len(client.groups) < 2:
        return [Association(ia, duid, next((group for group in client.groups), GLOBAL))]
    return _divided(ia, duid, client.groups)


def _follows_provider(ia: Ia, client: Client) -> bool:
    """Return whether an IA_PD depends on relative pools, and not on a reservation or a written-out pool."""
    if c.OPT_IA_PD in client.reserved:
        return False
    if sum(len(client.pools[group]) for group in client.relative) == len(client.pools[c.OPT_IA_PD]):
        return True
    prefixes = [prefix for each in client.relative.values() for prefix in each]
    return any(lease.address in prefix for lease in ia.leases for prefix in prefixes)


def _delegations(ia: Ia, duid: bytes, client: Client) -> list[Association]:
    """Split an IA_PD so that the router gets a delegation from each prefix that the link follows.

    One delegation is not enough, since a prefix that is still preferred may be dead (RFC 8978). Each part gets the IA's
    length hint, or else the length that the router has.
    """
    found = _divided(ia, duid, client.relative)
    lengths = [each.length for each in ia.leases if not each.address] or [each.length for each in ia.leases]
    for part in found:
        if lengths and not part.ia.leases:
            part.ia.leases.append(IaLease(0, lengths[0]))
    return found


def _divided(ia: Ia, duid: bytes, groups: dict[int, list[Prefix]]) -> list[Association]:
    found = [Association(Ia(ia.kind, ia.iaid), duid, group, part) for part, group in enumerate(groups)]
    for lease in ia.leases:
        homes = [x for x in found if any(lease.address in network for network in groups[x.group])]
        (homes or found)[0].ia.leases.append(lease)
    return found
