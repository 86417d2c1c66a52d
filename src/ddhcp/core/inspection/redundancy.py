"""Read-only queries about replication: the state of each partner, and the waits that are running."""

from __future__ import annotations

import math
from collections.abc import Callable
from dataclasses import replace
from typing import Final

from ...primitives.identifiers import NodeIdentity
from ..authority import states
from ..config import NEVER
from ..identity.peer import Peer
from ..policy import LONGEST_GRANT_S
from ..pool import FIRST_SLOT
from ..state.component import Component
from ..state.lease import SELF
from ..state.replica_sets import NOBODY, ReplicaSet
from ..views import RedundancyView, ReplicaPeerView
from ..wiring import Components

LATE_S: Final = 2.5  # by which the heartbeat of a running peer may be late


class RedundancyInspection(Component):
    """Builds the view of a node's failover state."""

    def __init__(self, components: Components) -> None:
        super().__init__(components)
        self._components = components
        self._authority = components.authority

    def view(self, name_of: Callable[[NodeIdentity], str], now: float) -> RedundancyView:
        """Return how well the stored leases are replicated. Takes time for each stored block."""
        leases, context, channels = self._leases, self._context, self._components.channels
        unreplicated, recovering_s, takeover_s = 0, 0.0, 0.0
        leases6 = unreplicated6 = 0
        for replicas in self._replica_sets.all():
            leased = leases.usage(replicas.index)[1]
            leased6 = leased if context.pool.first_address(replicas.index) >= FIRST_SLOT else 0
            leases6 += leased6
            if self._lacks_replicas(replicas):
                unreplicated, unreplicated6 = unreplicated + leased, unreplicated6 + leased6
            recovering_s = max(recovering_s, self._times.recovered_at(replicas, SELF) - now)
            if not replicas.has_active(SELF) and not replicas.uncompared:  # no member had all records
                recovering_s = max(recovering_s, self._times.lost_leases_end_at(replicas) - now)
            former = [x for x in replicas.members if not replicas.has_live(x) and leases.unbound_at(replicas.index, x)]
            if former:
                takeover_s = max(takeover_s, self._components.takeover.takeover_at(replicas, former) - now)
        watched = [x.peer for x in channels.all() if channels.is_watched(x.peer)]
        peers = tuple(
            self._peer_view(peer, name_of(peer.address), takeover_s, now)
            for peer in watched
            if peer.address not in self._peers.retired
        )
        return RedundancyView(
            leases.leased_count + leases.replica_count, unreplicated, peers, recovering_s,
            LONGEST_GRANT_S if self._authority.has_older_nodes(now) else None, takeover_s, context.is_strict,
            context.absence.has_resigned, max(0.0, context.absence.waits_until - now),
            self._components.roster.unreached(), leases6, unreplicated6,
        )  # fmt: skip

    def known_peers(self, name_of: Callable[[NodeIdentity], str], now: float) -> list[ReplicaPeerView]:
        """Return the state of all ddhcp peers. One that shares no leases is unreachable once it has left."""
        views = []
        for peer in self._peers:
            is_watched = self._components.channels.is_watched(peer)
            if (peer.is_ddhcp or is_watched) and peer.address not in self._peers.retired:
                view = self._peer_view(peer, name_of(peer.address), 0.0, now)
                is_gone = not is_watched and view.state == "up" and not peer.is_up
                views.append(replace(view, state="unreachable") if is_gone else view)
        return views

    def _lacks_replicas(self, replicas: ReplicaSet) -> bool:
        expected = [*self._peers.partners, *replicas.members]
        has_had_peers = any(x not in (SELF, NOBODY) and x not in self._peers.retired for x in expected)
        wanted = min(self._context.config.replicas, max(len(replicas.peers), has_had_peers))
        lacking = [x for x in replicas.uncompared if not replicas.has_active(x)]
        return sum(not (x.is_unreachable or x.has_failed) and x.address not in lacking for x in replicas.peers) < wanted

    def _peer_view(self, peer: Peer, name: str, takeover_s: float, now: float) -> ReplicaPeerView:
        context, phase = self._context, self._authority.peer_state(peer, now)
        state = "unreachable" if peer.is_unreachable or peer.has_failed else "up"
        if peer.is_down:
            state = "unreachable" if peer.has_resigned else "down"
        silent_s = max(0.0, now - max(peer.heard_at, min(context.started_at, peer.silent_since)))
        # The last messages of a stopping peer may arrive after its goodbye.
        since = max(now - context.config.heartbeat_s - LATE_S, self._components.channels.failed_at(peer) + LATE_S)
        is_heard = peer.heard_at > since and not peer.has_left
        ends_s = self._ends_at(peer, phase, takeover_s, now) - now
        return ReplicaPeerView(
            peer.address, name, state, silent_s, bool(peer.partner_address),
            peer.has_beacon(context.config.heartbeat_s, now) and state != "up", phase.name,
            ends_s if 0 < ends_s < NEVER / 2 else None, context.transport.locator(peer.address),
            is_heard and state == "unreachable",
        )  # fmt: skip

    def _ends_at(self, peer: Peer, phase: states.PeerState, takeover_s: float, now: float) -> float:
        """Return when a peer's state, or the wait in it, ends without a message or command."""
        context = self._context
        if phase is states.PEER_DOWN:
            return now + takeover_s
        if phase is states.PEER_UNCONFIRMED and now < context.absence.waits_until:
            return context.absence.waits_until
        if phase is states.PEER_RECOVERING:
            shared = self._replica_sets.shared_with(peer.address)
            return max(self._times.recovered_at(x, node) for x in shared for node in (SELF, peer.address))
        if phase is states.PEER_INTERRUPTED or phase is states.PEER_UNCONFIRMED:
            return self._components.detector.down_at(peer, context.longest_term_s)
        return math.inf
