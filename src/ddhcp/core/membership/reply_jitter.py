"""The answers of a swarm to one question are spread over some time: each node draws when its own leaves."""

from __future__ import annotations

from ..state.peers import Peers

SLOT_S = 0.01  # for each node that may answer,
MAX_SPREAD_S = 3.0  # and for all together no more than this


def spread_s(peers: Peers) -> float:
    """Within how many seconds this node and its ``peers`` answer."""
    return min(MAX_SPREAD_S, SLOT_S * (1 + len(peers)))
