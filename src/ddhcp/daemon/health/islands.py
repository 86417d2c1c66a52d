"""Report that a mesh node reaches only a small part of its mesh.

A node cannot tell a dead peer from a peer beyond a network split: both are silent. Every mesh has a few dead nodes, so
only the smaller side of a split warns. A peer that has been silent for a week no longer counts.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Final

from ...core.state.peers import MISSING_AFTER
from ...core.views import PeerView, RedundancyView
from ..rows import address_text
from .occurrences import Finding, finding, listed

COUNTED_FOR_S: Final = 7 * 86400.0


def island_findings(peers: Sequence[PeerView], view: RedundancyView) -> Iterator[Finding]:
    """Yield a warning if several nodes are silent, and they are half of the mesh or more."""
    partners = {peer.address for peer in view.peers if peer.is_partner}
    recent = [x for x in peers if x.is_ours and x.address not in partners and x.heard_ago_s < COUNTED_FOR_S]
    reached = [peer for peer in recent if peer.state == "up"]
    silent = [x for x in recent if x.state == "silent" and x.heard_ago_s > MISSING_AFTER * (x.refresh_s or 0)]
    if len(silent) > max(1, len(reached)):
        names = listed([peer.name or str(address_text(peer.address)) for peer in silent])
        yield finding(
            "mesh-split",
            f"{len(silent):,} of {len(silent) + len(reached):,} other nodes are out of reach: {names}. This node goes "
            "on serving, but a device that roams to or from them may get another address. If they run, repair the "
            "links to them. Nodes that stay off count for a week, or until they are retired.",
        )
