"""React to the event "this node may have been absent": compare records before relying on them again."""

from __future__ import annotations

import logging
import math
from typing import Final

from ..identity.peer import MISSED_BEACONS, Peer
from ..membership.discovery import PeerDiscovery
from ..ownership.ownership import Ownership
from ..replication.data_loss import DataLoss
from ..replication.lease_sync import Channels
from ..state.absence import Cause
from ..state.component import Component, State
from .supervisor import Supervisor

GRACE_S: Final = 110.0  # for a partner to boot too; with the clients' retransmissions, they wait two minutes at most
MIN_NOTE_INTERVAL_S: Final = 5.0
LOOKING_S: Final = 1.0  # for partners, after this node may have been unplugged
PAUSED_S: Final = 5.0  # a timer that is this late shows that the process did not run


class Absences(Component):
    """Decides how far this node distrusts its tables after an absence, and for how long."""

    def __init__(
        self, state: State, discovery: PeerDiscovery, ownership: Ownership, channels: Channels, data_loss: DataLoss,
        supervisor: Supervisor,
    ) -> None:  # fmt: skip
        super().__init__(state)
        self._discovery = discovery
        self._ownership = ownership
        self._channels = channels
        self._data_loss = data_loss
        self._supervisor = supervisor
        self._returned_at = self._noted_at = -math.inf
        self._looking_until = -math.inf

    def catch_up(self, now: float) -> None:
        """Notice a pause of the process. Called before every event."""
        if now > self._channels.deadline() + PAUSED_S:
            self.on_absence(Cause.PAUSE, now, now - self._channels.deadline())
            self._channels.run(now)

    def admits_client(self, now: float) -> bool:
        """Note a client's message. Returns False while this node first looks for its partners; the client retries.

        This node is unplugged, and declares its partners down; they lease its free addresses; it is plugged in again,
        and hears a client before the next heartbeat. Only the silence of the clients tells that from a dead partner.
        """
        context, absence = self._context, self._context.absence
        if not context.has_partner:
            return True
        quiet_s, absence.client_heard_at = now - max(absence.client_heard_at, context.started_at), now
        if quiet_s > context.down_after_s(context.lease_time_s) and any(
            peer.is_down and not peer.has_resigned for peer in self._peers.partners.values()
        ):
            self._looking_until = now + LOOKING_S
            self._discovery.discover_peers(now)
        if now < self._looking_until:
            context.count("dhcp.drop.looking-for-partners")
        return now >= self._looking_until

    def on_absence(self, cause: Cause, now: float, absent_s: float = 0.0) -> None:
        """Stop allocating until the records are compared, and stop renewing too if this node was probably replaced."""
        context, sets = self._context, self._replica_sets
        absence, is_unregistered = context.absence, cause is Cause.UNREGISTERED
        clock_stopped_s = absent_s if cause is Cause.CLOCK_STOP else 0.0
        absence.is_partner_alive = False  # until the review after this event
        self._doubt(cause, absent_s, now)
        if cause is Cause.CLOCK_STOP:
            absence.clock_stopped_s += clock_stopped_s
            absence.clock_resumed_at = now
            if clock_stopped_s > context.claim_lifetime_s / 2:  # its last message may be much older than the stop
                absence.bypassed_until = now + context.claim_lifetime_s
        # A partner is not fenced: after a mere step of its clock, it may be its clients' only server.
        is_timed_out = clock_stopped_s > context.claim_lifetime_s and not context.has_partner
        for replicas in sets.all():
            if is_unregistered:
                for node in [x for x in replicas.members if x in context.nodes and not replicas.has_live(x)]:
                    sets.join(replicas, node)
            if is_unregistered or (is_timed_out and not all(peer.has_left for peer in replicas.peers)):
                # One member may have seen this node unregistered although another did not.
                sets.fence(replicas, needs_all=context.config.has_registry)
        self._channels.reconnect(now)
        for replicas in sets.all():
            sets.resynchronise(replicas, now)
        self._supervisor.review_all()
        if cause is Cause.CLOCK_STOP:
            self._ownership.on_clock_stop(clock_stopped_s, now)

    # --- rule 11 ----------------------------------------------------------------------------------

    def _live_partners(self) -> list[Peer]:
        return [peer for peer in self._peers.partners.values() if not peer.is_down]

    def _doubt(self, cause: Cause, absent_s: float, now: float) -> None:
        """Become unconfirmed if a partner can have taken this node's free addresses during the absence."""
        context, absence, partners = self._context, self._context.absence, self._live_partners()
        if cause is Cause.CLOCK_STOP:  # after a mere step of the clock, a dead partner's clients must not wait
            partners = [peer for peer in partners if not peer.is_unreachable]
        has_resigned = absence.has_resigned and cause is Cause.START
        is_long = absent_s > max(context.config.lead_time_s, 2 * MIN_NOTE_INTERVAL_S)  # no takeover is quicker
        if not partners or context.config.has_registry or not (is_long or has_resigned):
            absence.has_resigned = absence.has_resigned and absence.is_unconfirmed
            return
        absence.is_unconfirmed, self._returned_at = True, now
        if is_long or not context.is_strict:  # in strict mode, a node that resigns keeps some addresses
            absence.waits_until = now + GRACE_S

    def review(self, now: float) -> None:
        """Follow the partners while this node is unconfirmed or cannot commit. Called after every event then."""
        context, absence, partners = self._context, self._context.absence, self._live_partners()
        since = now - MISSED_BEACONS * context.config.heartbeat_s
        is_alive = any(max(peer.heard_at, peer.beacon_at) > since and not peer.has_left for peer in partners)
        if is_alive != absence.is_partner_alive:
            absence.is_partner_alive = is_alive
            self._supervisor.review_all()
        if not absence.is_unconfirmed:
            return
        compared = [peer for peer in partners if self._channels.has_compared(peer, self._returned_at)]
        # Two stale nodes must not vouch for each other while the one that carried on is still off.
        is_vouched = any(not peer.is_unconfirmed for peer in compared) and not context.is_strict
        if is_vouched or len(compared) == len(partners):
            self.confirm(now)
        elif -math.inf < absence.waits_until <= now:
            absence.waits_until = -math.inf
            context.log(logging.WARNING, "serving-unconfirmed", seconds=int(GRACE_S))
            self._supervisor.review_all()
        if absence.has_resigned and now >= absence.waits_until and not is_alive and not context.is_strict:
            absence.has_resigned = False
            self.note_alive(now)

    def confirm(self, now: float) -> None:
        """Trust this node's tables again."""
        absence = self._context.absence
        if absence.is_unconfirmed:
            absence.is_unconfirmed = absence.has_resigned = absence.is_partner_alive = False
            absence.waits_until = -math.inf
            self.note_alive(now)
            self._supervisor.review_all()

    def note_alive(self, now: float) -> None:
        """Store that this node runs, so that its next start can tell how long it was off."""
        absence = self._context.absence
        self._noted_at = now
        if now >= absence.waits_until:  # or a restart would end the wait
            absence.alive_at = now
        self._context.effects.append(self._data_loss.row())

    def deadline(self) -> float:
        """Return when to store again that this node runs, or to stop waiting for its partners."""
        context = self._context
        if not self._peers.partners:
            return math.inf
        # Twice per lead time, so that a quick restart never looks like a long absence.
        at = max(self._noted_at + max(MIN_NOTE_INTERVAL_S, context.config.lead_time_s / 2), context.started_at)
        return min(at, context.absence.waits_until) if context.absence.waits_until > -math.inf else at

    def run(self, now: float) -> None:
        """Store that this node runs, if that is due."""
        if now >= self.deadline():
            self.note_alive(now)
