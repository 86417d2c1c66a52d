"""Tell the lease history, through a lease's row, of its last ACK and of its end.

A *period* is a run of ACKs to one device. This node lets it go on only while it would have seen a break. Example: a
phone releases its lease at the partner while this node is down. So the first ACK after a start begins another period,
and whoever reads the history joins the two, unless the partner's rows show the release.

A row allows for the renewals within ``store.renewal-slack`` of its ACK. So they need no write, and no crash can make a
period too short. Only an end that this node has seen is exact; any other is an upper limit.
"""

import math

from ...primitives.identifiers import Address
from ..instants import LONG_AGO
from ..records import StoredPeriod
from ..state.component import Component
from ..state.lease import KEPT, LEASED, ROUNDING_S, Lease, LeaseState


def _ack_ends_at(lease: Lease) -> float:
    """Return the end of the last ACK's lease. A partner reports it together with any time that a restart has added."""
    return lease.last_ack_at + min(lease.last_ack_s, lease.term_s or lease.last_ack_s)


class Periods(Component):
    """Decides when a lease's period begins and ends."""

    def note_ack(self, lease: Lease, at: float, seconds: int, now: float) -> None:
        """Note an ACK by any member, unless a later one is known."""
        goes_on = self._goes_on(lease, at, now)
        lease.note_ack(at, seconds)
        if lease.last_ack_at == at and not goes_on:
            lease.acked_since = at
            lease.recorded_until = lease.ended_at = LONG_AGO

    def _knows_ack(self, lease: Lease) -> bool:
        """Return whether the last ACK of a lease's period can be dated. A clock that has stood still hides that."""
        is_dated = lease.last_ack_at > self._context.absence.clock_resumed_at
        return is_dated and lease.last_ack_s > 0 and lease.acked_since > LONG_AGO

    def _goes_on(self, lease: Lease, at: float, now: float) -> bool:
        """Return whether this node would have seen a lease end between its last known ACK and the time ``at``."""
        last_at = lease.last_ack_at
        if not self._knows_ack(lease) or at > last_at + lease.last_ack_s + ROUNDING_S:
            return False
        if at <= last_at + ROUNDING_S:
            return True
        for peer in self._peers.partners.values():
            # Beside a partner that is dead for weeks, each renewal would add a period.
            is_dead = peer.is_silent_everywhere(self._context.config.heartbeat_s, now)
            if not is_dead and (peer.is_unreachable or max(peer.in_contact_since, peer.restarted_at) > last_at):
                return False
        return True

    def is_unrecorded(self, lease: Lease) -> bool:
        """Return whether a lease's row fails to allow for its last ACK, or allows for more than the slack.

        On a slow or failing disk, the history alone is no reason for a write, since the ACK would wait for that.
        """
        spare_s = lease.recorded_until - _ack_ends_at(lease)
        is_allowed_for = -ROUNDING_S <= spare_s <= self._context.config.renewal_slack_s + ROUNDING_S
        return not is_allowed_for and self._knows_ack(lease) and self._context.can_commit and not self._context.is_slow

    def note_expired(self, lease: Lease) -> None:
        """Note that a running lease has run out here."""
        if self._knows_last_ack(lease):
            lease.ended_at = min(lease.expires_at, _ack_ends_at(lease))

    def note_released(self, lease: Lease, now: float, *, is_by_client: bool) -> None:
        """Note that a lease is ended early. Unless its client says so, it may have been over long before."""
        if lease.ended_at == LONG_AGO and (is_by_client or self._goes_on(lease, now, now)):
            lease.ended_at = now

    def note_freed(self, lease: Lease, former: Lease, now: float) -> None:
        """When a member's record frees the address of a lease, pass its period on to the ``former`` binding."""
        if former.state is LeaseState.RELEASED and self._knows_last_ack(lease):  # a record has no age
            self.note_released(lease, now, is_by_client=False)
        former.acked_since = lease.acked_since
        former.ended_at = lease.ended_at

    def _knows_last_ack(self, lease: Lease) -> bool:
        """Return whether every member would have told this node at once of a later ACK, or of a release."""
        last_at = lease.last_ack_at
        replicas = self._replica_sets.at(lease.address)
        lost_at = max(self._ledger.leases_end_at, replicas.left_at)
        if not self._knows_ack(lease) or replicas.uncompared or lost_at > last_at:
            return False
        if any(x.is_unreachable or max(x.in_contact_since, x.restarted_at) > last_at for x in replicas.peers):
            return False
        return not self._may_run_elsewhere(lease.address)

    def _may_run_elsewhere(self, address: Address) -> bool:
        """Return whether an address that is free here may be leased: each side of a cut serves a reserved host."""
        if self._leases.plan.reservation(address) is None:
            return False
        return any(peer.is_unreachable and not peer.is_down for peer in self._peers.partners.values())

    def for_row(self, address: Address) -> StoredPeriod | None:
        """Return what the next row of an address says of its period; None if it leaves the stored period as it is."""
        lease = self._leases.at(address)
        if lease is not None and lease.ended_at > LONG_AGO:
            return StoredPeriod(lease.acked_since, lease.ended_at, lease.ended_at, is_over=True)
        if lease is not None and lease.is_forgotten:
            return StoredPeriod(LONG_AGO, LONG_AGO, math.inf, is_over=True)
        if lease is None or (lease.state is not LEASED and lease.state is not KEPT):
            return None if self._may_run_elsewhere(address) else StoredPeriod(LONG_AGO, LONG_AGO, math.inf, True)
        if not self._knows_ack(lease):
            return None
        at = lease.last_ack_at
        lease.recorded_until = _ack_ends_at(lease) + self._context.config.renewal_slack_s
        period = StoredPeriod(min(lease.acked_since, at), at, lease.recorded_until)
        if abs(lease.placed_at - at) <= ROUNDING_S:
            period.server = lease.place
        return period
