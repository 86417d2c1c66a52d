"""Resignation (rule 10): a node that stops in order leaves its partners no reason to wait for it."""

from __future__ import annotations

from ..bindings.record_publisher import Publisher
from ..compat.capabilities import accepts_resignation
from ..identity.peer import Peer
from ..membership.failure_detection import FailureDetector
from ..replication.lease_sync import Channels
from ..state.component import Component, State
from ..state.lease import SELF
from ..state.replica_sets import DOWN
from .address_balancing import AddressBalancer


class Resignation(Component):
    """Both sides of an orderly stop."""

    def __init__(
        self, state: State, detector: FailureDetector, channels: Channels, publisher: Publisher,
        balancer: AddressBalancer,
    ) -> None:  # fmt: skip
        super().__init__(state)
        self._detector = detector
        self._channels = channels
        self._publisher = publisher
        self._balancer = balancer
        self._is_prepared = False

    def _is_possible(self) -> bool:
        """Return whether all who replicate with this node are partners that will hear and accept its resignation."""
        peers = [x.peer for x in self._channels.all() if self._channels.is_watched(x.peer) and not x.peer.is_down]
        are_able = all(x.partner_address and accepts_resignation(x) and not x.is_unreachable for x in peers)
        return bool(peers) and are_able and self._context.can_commit and not self._context.config.has_registry

    def prepare(self, now: float) -> None:
        """Give the partners what they need to serve alone, at the start of a shutdown."""
        self._is_prepared = self._is_possible()
        if self._is_prepared:
            # A partner that has just died or fallen silent must be noticed, or this node would wait for it on return.
            self._replica_sets.resend_all()
            self._publisher.report_expiries(now)
            if self._context.is_strict:  # otherwise the partners take the free addresses when they need them
                self._balancer.hand_over(now)

    def resign(self) -> bool:
        """Resign at the end of a shutdown if the partners have acknowledged everything. Returns whether it did."""
        is_complete = self._channels.is_idle() and all(x.is_connected() for x in self._replica_sets.all())
        resigns = self._is_prepared and is_complete and self._is_possible()
        self._context.absence.has_resigned = self._context.absence.has_resigned or resigns
        return resigns

    def accept(self, peer: Peer, now: float) -> None:
        """Remove a partner that has resigned from all replica sets, unless this node may lack some of its records."""
        sets = self._replica_sets
        shared = list(sets.shared_with(peer.address))
        if peer.is_down or not peer.partner_address or any(peer.address in x.uncompared for x in shared):
            return
        self._detector.accept_resignation(peer, now)
        for replicas in shared:
            # The leases that it granted before losing a disk remain unknown.
            is_known = replicas.members[peer.address].lost_at is None or replicas.members[peer.address].is_cleared
            lost_at = now if is_known else replicas.members[peer.address].lost_at
            sets.set_state(replicas, peer.address, DOWN, lost_at)
            if is_known:
                sets.clear(replicas, peer.address)
            if replicas.has_active(SELF) and len(replicas.uncovered()) == 1:
                sets.cover(replicas)
