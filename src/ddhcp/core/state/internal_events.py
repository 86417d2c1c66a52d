"""Events by which lower layers of the core notify higher ones.

Components append them to ``Context.internal_events``; the node dispatches them after each external event.
"""

from __future__ import annotations

from dataclasses import dataclass

from ...dhcp import Message
from ...swarm.sync import BlockSection
from .peers import Peer


@dataclass(slots=True, unsafe_hash=True)  # not frozen: created on the packet path
class AddressesFree:
    """More addresses may be leased than before: clients may be waiting for them."""


@dataclass(slots=True, unsafe_hash=True)  # not frozen: created on the packet path
class BlockSettled:
    """A block whose owner had fallen silent has an owner again, here or elsewhere, or will have none soon."""

    index: int


@dataclass(slots=True)
class RecordsStored:
    """The node at ``member`` has stored the records of these sections."""

    member: bytes
    sections: list[BlockSection]


@dataclass(slots=True)
class PeerChanged:
    """A peer became a partner, unreachable or reachable, restarted, or was declared down."""

    peer: Peer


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
