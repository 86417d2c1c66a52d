"""Spread the replies to a multicast request over time, so that the nodes of a large swarm do not all send at once."""

from __future__ import annotations

from ..state.peers import Peers

SLOT_S = 0.01  # per node that may reply
MAX_SPREAD_S = 3.0


def spread_s(peers: Peers) -> float:
    """Return the length of the window from which each node picks its reply delay."""
    return min(MAX_SPREAD_S, SLOT_S * (1 + len(peers)))
