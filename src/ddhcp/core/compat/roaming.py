"""Tell which parts of the roaming protocol a peer supports."""

from __future__ import annotations

from ...swarm import CAN_KEEP, CAN_LOOKUP, CAN_REDIRECT, CAN_SURRENDER
from ..identity.peer import Peer
from .classic import is_classic
from .older_versions import STORES_REPLICAS


def applies_policy(peer: Peer) -> bool:
    """Return whether a peer applies subnets, reservations and lease times to the requests that it forwards."""
    return peer.is_ddhcp


def retries_elsewhere(peer: Peer, *, is_starting: bool) -> bool:
    """Return whether a peer may ask other nodes if this one stays silent, where ddhcpd expects a LEASENAK.

    ``is_starting``: this node may not have identified its peers yet.
    """
    return peer.is_ddhcp or (is_starting and not is_classic(peer))


def may_have_replicas(peer: Peer) -> bool:
    """Return whether other nodes may store a peer's leases."""
    return peer.is_ddhcp


def stores_replicas(peer: Peer) -> bool:
    """Return whether a peer stores other nodes' leases."""
    return peer.can(STORES_REPLICAS)


def answers_lookups(peer: Peer) -> bool:
    """Return whether a peer confirms a client's address (LOOKUP, LOCATE)."""
    return peer.can(CAN_LOOKUP)


def follows_redirects(peer: Peer) -> bool:
    """Return whether a peer resends a request to the node that a REDIRECT names."""
    return peer.can(CAN_REDIRECT)


def accepts_surrenders(peer: Peer) -> bool:
    """Return whether a peer applies a forwarded RELEASE or DECLINE (SURRENDER)."""
    return peer.can(CAN_SURRENDER)


def lends_addresses(peer: Peer) -> bool:
    """Return whether a peer sets free addresses aside for other nodes' clients."""
    return peer.can(CAN_KEEP)


def keeps_directory(peer: Peer) -> bool:
    """Return whether a peer stores its part of the client directory."""
    return peer.can(CAN_KEEP)
