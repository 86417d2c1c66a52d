"""React to the event "this node may have been absent": compare records before relying on them again."""

from __future__ import annotations

from typing import Final

from ..ownership.ownership import Ownership
from ..replication.lease_sync import Channels
from ..state.absence import Cause
from ..state.component import Component, State
from .supervisor import Supervisor

PAUSED_S: Final = 5.0  # a timer that is this late shows that the process did not run


class Absences(Component):
    """Decides how far this node distrusts its tables after an absence."""

    def __init__(self, state: State, ownership: Ownership, channels: Channels, supervisor: Supervisor) -> None:
        super().__init__(state)
        self._ownership = ownership
        self._channels = channels
        self._supervisor = supervisor

    def catch_up(self, now: float) -> None:
        """Notice a pause of the process. Called before every event."""
        if now > self._channels.deadline() + PAUSED_S:
            self.on_absence(Cause.PAUSE, now)
            self._channels.run(now)

    def on_absence(self, cause: Cause, now: float, clock_stopped_s: float = 0.0) -> None:
        """Stop allocating until the records are compared, and stop renewing too if this node was probably replaced."""
        context, sets = self._context, self._replica_sets
        absence, is_unregistered = context.absence, cause is Cause.UNREGISTERED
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
