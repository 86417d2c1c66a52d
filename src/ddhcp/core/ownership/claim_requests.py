"""Answer a peer's request for all block claims (an empty INQUIRE)."""

from __future__ import annotations

from ..identity.peer import Peer
from ..membership.claim_sync import ClaimSync
from ..membership.startup_learning import Learning
from ..safeguards import Safeguard
from ..state.component import Component, State
from .claim_announcements import Announcer
from .relayed_claims import RelayedClaims


class ClaimRequests(Component):
    """Informs a peer that has started or reconnected about the owners of address blocks."""

    def __init__(
        self, state: State, learning: Learning, sync: ClaimSync, announcer: Announcer, relayed: RelayedClaims
    ) -> None:
        super().__init__(state)
        self._learning = learning
        self._sync = sync
        self._announcer = announcer
        self._relayed = relayed

    def answer(self, peer: Peer, now: float) -> None:
        """Announce this node's block claims, and send ``peer`` those of unreachable owners."""
        if self._context.config.has_registry:  # a multicast would be sent as one unicast per node
            self._announcer.unicast_claims(self._table.ours.values(), peer, now)
        elif self._context.has(Safeguard.SYNC):
            has_claims = self._table.ours or not self._learning.is_running  # otherwise this node has just started too
            self._sync.on_peer_request(now)
            if has_claims:
                self._announcer.refresh_soon(now)
            self._relayed.on_claims_requested(peer, now)
