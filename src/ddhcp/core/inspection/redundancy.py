"""Read-only queries about replication: the state of each partner, and the waits that are running."""

from __future__ import annotations

import math
from collections.abc import Callable
from dataclasses import replace
from typing import Final

from ...primitives.identifiers import NodeIdentity
from ..authority.partners import DOWN, INTERRUPTED, LATE_S, NORMAL
from ..authority.waits import ALL_FREE, OWN_FREE, PARTNERS_FREE, REASONS
from ..config import NEVER
from ..identity.peer import Peer
from ..instants import LONG_AGO
from ..policy import LONGEST_GRANT_S
from ..pool import FIRST_SLOT
from ..state.component import Component
from ..state.lease import SELF
from ..state.replica_sets import NOBODY, ReplicaSet
from ..views import RedundancyView, ReplicaPeerView, WaitView
from ..wiring import Components
from .waits import WaitInspection

# Phases that users see besides the rows of the table of partner states.
UNCONFIRMED: Final = "unconfirmed"  # ``interrupted``, as a node sees it that is back from an absence
RECOVERING: Final = "recovering"  # ``normal``, but one of the two has lost records


def _longest_s(waits: tuple[WaitView, ...], addresses: str) -> float:
    return max((wait.ends_s for wait in waits if REASONS[wait.reason].addresses == addresses), default=0.0)


class RedundancyInspection(Component):
    """Builds the view of a node's failover state."""

    def __init__(self, components: Components) -> None:
        super().__init__(components)
        self._components = components
        self._standing = components.standing
        self._partners = components.partners
        self._waits = components.waits
        self.waits = WaitInspection(components)

    def view(self, name_of: Callable[[NodeIdentity], str], now: float) -> RedundancyView:
        """Return how well the stored leases are replicated. Takes time for each stored block."""
        leases = self._leases
        context = self._context
        channels = self._components.channels
        unreplicated = leases6 = unreplicated6 = 0
        for replicas in self._replica_sets.all():
            leased = leases.usage(replicas.index)[1]
            leased6 = leased if context.pool.first_address(replicas.index) >= FIRST_SLOT else 0
            leases6 += leased6
            if self._lacks_replicas(replicas):
                unreplicated = unreplicated + leased
                unreplicated6 = unreplicated6 + leased6
        waits = self.waits.all(now)
        recovering_s = _longest_s(waits, OWN_FREE)
        takeover_s = _longest_s(waits, PARTNERS_FREE)
        watched = [x.peer for x in channels.all() if channels.is_watched(x.peer)]
        peers = tuple(
            self._peer_view(peer, name_of(peer.address), takeover_s, now)
            for peer in watched
            if peer.address not in self._peers.retired
        )
        return RedundancyView(
            leases.leased_count + leases.replica_count, unreplicated, peers, recovering_s,
            LONGEST_GRANT_S if self._components.lease_times.has_older_nodes(now) else None, takeover_s,
            not self._partners.has_timer, self._standing.is_back_from_stop, _longest_s(waits, ALL_FREE),
            self._components.roster.unreached(), leases6, unreplicated6, self._standing.state.name, waits,
        )  # fmt: skip

    def known_peers(self, name_of: Callable[[NodeIdentity], str], now: float) -> list[ReplicaPeerView]:
        """Return the state of all ddhcp peers. One that shares no leases is unreachable once it has left."""
        views = []
        for peer in self._peers:
            is_watched = self._components.channels.is_watched(peer)
            if (peer.is_ddhcp or is_watched or peer.is_down) and peer.address not in self._peers.retired:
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
        context = self._context
        phase = self._phase(peer, now)
        is_hearsay = peer.heard_at == peer.awaited_until == LONG_AGO and not peer.partner_address
        state = "unreachable" if peer.is_unreachable or peer.has_failed or is_hearsay else "up"
        if peer.is_down and phase != INTERRUPTED.name:
            state = "down"
        silent_s = max(0.0, now - max(peer.heard_at, min(context.started_at, peer.silent_since)))
        # The last messages of a stopping peer may arrive after its goodbye.
        since = max(now - context.config.heartbeat_s - LATE_S, peer.failed_at + LATE_S)
        is_heard = peer.heard_at > since and not peer.has_left
        ends_s = self._ends_at(peer, phase, takeover_s, now) - now
        return ReplicaPeerView(
            peer.address, name, state, silent_s, bool(peer.partner_address),
            peer.has_beacon(context.config.heartbeat_s, now) and state != "up", phase,
            ends_s if 0 < ends_s < NEVER / 2 else None, context.transport.locator(peer.address),
            is_heard and state == "unreachable", self.waits.of_partner(peer.address, now) if state == "up" else 0.0,
            self._sooner_timers(peer, now),
        )  # fmt: skip

    def _sooner_timers(self, peer: Peer, now: float) -> tuple[tuple[str, float], ...]:
        """Return the subnets in which a missing partner's timer ends before it is declared down in all."""
        detector = self._components.detector
        last_at = detector.down_at(peer, None)
        if not peer.partner_address or math.isinf(last_at) or self._partners.is_heard(peer, now):
            return ()
        ends: dict[str, float] = {}
        for replicas in self._replica_sets.shared_with(peer.address):
            down_at = detector.down_at(peer, replicas.index)
            for scope in self._leases.plan.scopes_in(replicas.index) if now < down_at < last_at else ():
                subnet = self.waits.subnet_of(scope)
                ends[subnet] = min(down_at - now, ends.get(subnet, math.inf))
        return tuple(sorted(ends.items(), key=lambda each: (each[1], each[0])))

    def _phase(self, peer: Peer, now: float) -> str:
        """Name a peer's state. For a reachable one this takes time for each shared block."""
        state = self._partners.state(peer)
        if state is not NORMAL and self._partners.is_heard(peer, now):
            return INTERRUPTED.name
        if state is NORMAL or state is INTERRUPTED:
            is_compared = state is NORMAL and self._components.channels.has_compared(
                peer, self._standing.unconfirmed_at
            )
            if peer.partner_address and not self._standing.state.is_confirmed and not is_compared:
                return UNCONFIRMED
        for replicas in self._replica_sets.shared_with(peer.address) if state is NORMAL else ():
            if any(now < self._waits.for_recovery(replicas, node).ends_at for node in (SELF, peer.address)):
                return RECOVERING
        return state.name

    def _ends_at(self, peer: Peer, phase: str, takeover_s: float, now: float) -> float:
        """Return when a peer's state, or the wait in it, ends without a message or command."""
        if phase == DOWN.name:
            return now + takeover_s
        if phase == RECOVERING:
            shared = self._replica_sets.shared_with(peer.address)
            return max(self._waits.for_recovery(x, node).ends_at for x in shared for node in (SELF, peer.address))
        if phase != NORMAL.name and now < self._standing.ends_at < math.inf:
            return self._standing.ends_at
        if self._partners.is_heard(peer, now):
            return math.inf
        return self._components.detector.down_at(peer, None)
