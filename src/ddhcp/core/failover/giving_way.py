"""Decide whether this node serves, or falls silent because its store fails or its machine is slow.

A slow node answers too late for clients, yet often enough never to be declared down, so its free addresses would help
nobody. The node therefore *gives way*: it acts as if its store had failed, for as long as a partner serves instead.
Partners on one host or storage become slow together. They tell each other so in their HELLOs, and both go on serving.
"""

from __future__ import annotations

import math
from collections.abc import Callable
from typing import Final

from ..authority.standing import GRACE_S
from ..compat.capabilities import is_slow
from ..events import Slowness, StoreHealth
from ..identity.peer import MISSED_BEACONS, Peer
from ..membership.discovery import PeerDiscovery
from ..state.absence import Cause
from ..state.component import Component, State
from ..state.internal_events import AddressesFree
from .absences import Absences
from .supervisor import Supervisor

REVIEW_S: Final = 1.0  # between two looks at the partners, while this node is slow
NOTICES_WITHIN_S: Final = 5.0  # a partner may learn of its own slow disk only by storing this node's late records


class GivingWay(Component):
    """Sets ``Context.can_commit``, ``is_slow`` and ``commit_s``. ``join_swarm`` greets the peers after a silence."""

    def __init__(
        self,
        state: State,
        discovery: PeerDiscovery,
        absences: Absences,
        supervisor: Supervisor,
        join_swarm: Callable[[float], None],
    ) -> None:
        super().__init__(state)
        self._discovery = discovery
        self._absences = absences
        self._supervisor = supervisor
        self._join_swarm = join_swarm
        self._is_writable = True
        self._gives_way = False
        self._slow_since = 0.0
        self._reviewed_at = 0.0

    def on_store_health(self, event: StoreHealth, now: float) -> None:
        """Note whether commits succeed."""
        self._is_writable = event.is_writable
        self._review(now)

    def on_slowness(self, event: Slowness, now: float) -> None:
        """Note whether the machine is slow."""
        self._context.commit_s = event.commit_s
        if event.is_slow == self._context.is_slow:
            return
        self._context.is_slow = event.is_slow
        self._slow_since = now
        self._reviewed_at = now
        self._review(now)

    def deadline(self) -> float:
        """Return when :meth:`run` must next look at the partners, infinity if never."""
        return self._reviewed_at + REVIEW_S if self._context.is_slow and self._context.has_partner else math.inf

    def run(self, now: float) -> None:
        """Give way to a partner that has become ready, or return because none is left."""
        if now >= self.deadline():
            self._review(now)
            self._reviewed_at = now

    def _review(self, now: float) -> None:
        context = self._context
        if context.is_slow and context.link_up and not context.stopping:
            for address in self._peers.partners:  # the answer shows whether the partner is slow too
                self._discovery.probe(address)
        healthy = [
            peer for peer in self._peers.partners.values() if self._is_running(peer) and self._can_stand_in(peer)
        ]
        self._gives_way = context.is_slow and any(self._gives_way or self._is_ready(peer, now) for peer in healthy)
        can_commit = self._is_writable and not self._gives_way
        if can_commit == context.can_commit:
            return
        was_muted = context.is_muted
        context.can_commit = can_commit
        if was_muted:
            self._join_swarm(now)
            self._absences.on_absence(Cause.STORE_REPAIRED, now)
        self._supervisor.review_all()
        context.internal_events.append(AddressesFree())

    def _is_running(self, peer: Peer) -> bool:
        """Return whether a partner ran at the previous review. After a pause, its later messages may be unread."""
        patience_s = MISSED_BEACONS * self._context.config.heartbeat_s
        is_heard = self._reviewed_at - peer.last_sign_at < patience_s
        return is_heard and not peer.has_left and not peer.is_down

    def _can_stand_in(self, peer: Peer) -> bool:
        """Return whether a partner serves all clients of this node, and in time."""
        served = peer.served
        if served is None or peer.pool is None:  # its subnets have changed, and a silent node cannot ask for the list
            return False
        has_gaps = any(served.gaps(first, last) for first, last in self._context.served_addresses.spans)
        return not has_gaps and not is_slow(peer)

    def _is_ready(self, peer: Peer, now: float) -> bool:
        """Return whether this node may begin to give way to a healthy partner."""
        if peer.last_sign_at <= self._slow_since + NOTICES_WITHIN_S:  # the partner may be slow, or have given way
            return False
        if now < peer.restarted_at + GRACE_S:  # the partner may be waiting for this node's leases
            return False
        # Prevents (Return): this node has declared the partner down and leased its free addresses; the partner returns,
        # never learns of that, and leases them again.
        for replicas in self._replica_sets.all():
            member = replicas.members.get(peer.address)
            if member is not None and member.lost_at is not None and not replicas.has_active(peer.address):
                return False
        return True
