"""Events by which lower layers of the core notify higher ones.

Components append them to ``Context.internal_events``; the node dispatches them after each external event.
"""

from __future__ import annotations

from dataclasses import dataclass

from ...dhcp import Message
from .lease import Lease
from .peers import Peer


@dataclass(slots=True, unsafe_hash=True)  # not frozen: created on the packet path
class AddressesFree:
    """More addresses may be leased than before: clients may be waiting for them."""


@dataclass(slots=True, unsafe_hash=True)  # not frozen: created on the packet path
class BlockSettled:
    """A block whose owner had fallen silent has an owner again, here or elsewhere, or will have none soon."""

    index: int


@dataclass(slots=True, unsafe_hash=True)  # not frozen: created on the packet path
class BlockLost:
    """``winner`` owns a block now in which this node had ``leases``."""

    index: int
    winner: Peer
    leases: list[Lease]


@dataclass(slots=True, unsafe_hash=True)  # not frozen: created on the packet path
class LeasesInherited:
    """The node at ``heir`` owns a block that was this node's, and has its leases."""

    index: int
    heir: bytes


@dataclass(slots=True, unsafe_hash=True)  # not frozen: created on the packet path
class LeasesAcknowledged:
    """A replica knows how these addresses stand. ``are_prolonged``: it, or one before it, had prolonged leases that
    this node takes to have ended."""

    addresses: tuple[int, ...]
    are_prolonged: bool


@dataclass(slots=True, unsafe_hash=True)  # not frozen: created on the packet path
class RenewalAnswered:
    """The owner of ``address`` has decided about the request of a client that is here: it may keep the address for
    ``lease_s`` seconds, or must not (0). None: no owner was found. ``link``: the name of its client link."""

    request: Message
    link: str
    address: int
    lease_s: int | None


@dataclass(slots=True, unsafe_hash=True)  # not frozen: created on the packet path
class ClientLocated:
    """It is known where a client has its address: its owner confirmed ``address``, or it has none (None), as far as
    could be found out in time. ``identity``: the client's key. ``is_held``: the address is leased to it, or to another
    card of the same host."""

    request: Message
    link: str
    identity: bytes
    address: int | None
    is_held: bool
