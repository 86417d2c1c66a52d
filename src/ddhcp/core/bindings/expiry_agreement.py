"""Free an address once all replica set members have agreed that its binding is over.

Any member may renew a binding, so none knows alone that it has ended. One proposes the end. Each of the others
commits durably not to renew that generation, and reports how long its grants still run. The proposer is not bound
until it frees the address, and proposes only while all are reachable: a partition never stops a member from renewing.
A partner that was out of reach for the whole of a binding cannot renew it, and need not agree.
"""

from __future__ import annotations

import math

from ...primitives.identifiers import BlockIndex, NodeIdentity
from ...swarm import sync as wire
from ...swarm.sync import AddressRecord
from ..authority.partners import Partners
from ..safeguards import Safeguard
from ..state.blocks import DRIFT, TRANSIT_S
from ..state.component import Component, State
from ..state.failover_times import margin_s, with_margin_s
from ..state.internal_events import AddressesFree
from ..state.lease import DECLINED, KEPT, LEASED, Lease, LeaseState
from ..state.replica_sets import ReplicaSet
from ..state.timers import Timers
from .record_publisher import REAFFIRM, REASSIGN, Publisher


class ExpiryAgreement(Component):
    """Lets replicas agree that a binding has ended. ``Lease.agreed_by`` is not None while this node proposes."""

    def __init__(self, state: State, partners: Partners, publisher: Publisher) -> None:
        super().__init__(state)
        self._partners = partners
        self._publisher = publisher
        self._retry: Timers[BlockIndex] = Timers()  # by block

    def suspend(self, lease: Lease, how: str) -> None:
        """End a lease at this node. The address stays its client's while a granted lease can run."""
        if lease.state is LEASED:
            self._publisher.report_end(lease, how)
            self._leases.keep(lease, lease.expires_at + margin_s(lease))

    def advance(self, lease: Lease, now: float) -> None:
        """Take the next step towards freeing the address of an ended or declined binding."""
        is_released = _is_released(lease)
        if lease.expires_at > now and not is_released:
            return
        replicas = self._replica_sets.at(lease.address)
        if not self._context.has(Safeguard.ENDED_LEASES):
            self._free(lease, replicas, now)
            return
        not_before = self._unknown_grants_end_at(lease, replicas)
        if not_before > now:
            self._retry.set(replicas.index, min(not_before, self._retry.at(replicas.index)))
        agreed_by = lease.agreed_by or ()
        voters = [peer for peer in replicas.peers if not self._partners.cannot_have(peer, lease, replicas)]
        if all(peer.address in agreed_by for peer in voters):
            if not_before <= now and (lease.doubted_at is None or lease.expires_at <= now):
                self._free(lease, replicas, now)
            return
        is_due = is_released or (not_before <= now and self._replica_sets.is_leader(replicas))
        are_current = not any(peer.is_unreachable or peer.address in replicas.uncompared for peer in voters)
        if lease.agreed_by is None and is_due and are_current:
            lease.agreed_by = ()
            self._publisher.send(lease.address, now)

    def _unknown_grants_end_at(self, lease: Lease, replicas: ReplicaSet) -> float:
        """Return until when a lease can run that a replica granted before it went down or lost its disk."""
        if replicas.lost_at == -math.inf or (
            lease.since is not None and lease.since > replicas.lost_at + 2 * TRANSIT_S
        ):
            return -math.inf
        if lease.released_at is not None and lease.released_at > replicas.lost_at:
            return -math.inf
        lost = [x.node for x in replicas.members.values() if x.lost_at is not None and not x.is_cleared]
        if all(x is not None and self._partners.cannot_have(x, lease, replicas) for x in map(self._peers.get, lost)):
            return -math.inf
        lease_s = with_margin_s(max(lease.term_s, self._times.lease_s(replicas.index)))
        return max(replicas.lost_at + lease_s, self._partners.renewals_end_at(replicas))

    def _free(self, lease: Lease, replicas: ReplicaSet, now: float) -> None:
        if lease.state is DECLINED:
            if lease.released_at is None:
                self._leases.taint(lease.address)
            self._leases.forget(lease)
        else:
            self._leases.end(lease, LeaseState.EXPIRED if lease.last_release() is None else LeaseState.RELEASED, now)
        if replicas.peers:
            self._context.count_for(lease.address, "leases_reclaimed")
        self._publisher.publish(lease.address, REASSIGN, now)
        self._context.internal_events.append(AddressesFree())
        if not replicas.has_live(self._leases.allocator(lease.address)) or not self._leases.is_own(replicas.index):
            self._replica_sets.to_review[replicas.index] = None

    def on_proposal(self, lease: Lease, record: AddressRecord) -> None:
        """Accept a replica's proposal to end a binding, unless the lease is active here and was not released."""
        if lease.has_agreed or (lease.state is LEASED and not record.flags & wire.IS_RELEASED):
            return
        if _is_released(lease) and not record.flags & wire.IS_RELEASED:
            return  # this node proposes the end itself; if both agreed, neither could serve a client that returns
        self.suspend(lease, "released")
        lease.has_agreed = True
        self._publisher.save(lease.address)

    def on_agreed(self, lease: Lease, record: AddressRecord, member: NodeIdentity, now: float) -> None:
        """Count a replica's agreement to end a binding, or cancel the proposal if the client is still active."""
        if lease.state is LEASED:
            self.cancel(lease, now)
            return
        self._leases.extend(lease, now + record.remaining_s)
        if record.flags & wire.IS_RELEASED and lease.last_release() is None:
            lease.doubted_at = -math.inf  # the member does not date the release, so it voids no grant
        released_at = lease.released_at
        if released_at is not None and (
            lease.doubted_at is not None or self._may_follow(released_at, record, member, now)
        ):
            lease.doubted_at = released_at
            self.cancel(lease, now)
        elif lease.agreed_by is not None and member not in lease.agreed_by and self._counts(lease, record):
            lease.agreed_by = (*lease.agreed_by, member)
            self.advance(lease, now)

    def _counts(self, lease: Lease, record: AddressRecord) -> bool:
        """Return False for the agreement of a member that may have passed the binding to one that is out of reach."""
        peers = self._replica_sets.at(lease.address).peers
        return bool(record.flags & wire.IS_UNSHARED) or not any(peer.is_unreachable for peer in peers)

    def _may_follow(self, released_at: float, record: AddressRecord, member: NodeIdentity, now: float) -> bool:
        """Return whether a member's last grant can be later than a release, so that the client may have come back."""
        if not record.flags & wire.HAS_GRANTED and self._partners.was_idle(member, released_at):
            return False
        is_measured = released_at >= self._context.absence.clock_resumed_at
        return not is_measured or record.granted_ago_ms / 1000 < (now - released_at) * (1 + DRIFT)

    def propose_again(self, lease: Lease, record: AddressRecord, now: float) -> None:
        """Propose the end of a released binding anew, because a higher generation has voided all agreements."""
        lease.agreed_by, lease.has_agreed = None, bool(record.flags & wire.HAS_AGREED)
        self._leases.extend(lease, now + record.remaining_s)
        self._publisher.save(lease.address)
        if record.state == wire.RECORD_LEASED or lease.released_at is not None:
            self.on_release_missed(lease)

    def on_release_missed(self, lease: Lease) -> None:
        """Tell a member of a release that it has missed, also if the proposal was withdrawn in doubt."""
        lease.released_at = lease.last_release()
        self._replica_sets.to_review[self._context.pool.index_of(lease.address)] = None

    def doubt_release(self, lease: Lease, until: float) -> None:
        """Tell the members of a release, but keep the address for as long as a lease that one of them stores."""
        lease.doubted_at = lease.last_release()
        self._leases.extend(lease, until)
        self._publisher.save(lease.address)
        self.on_release_missed(lease)

    def cancel(self, lease: Lease, now: float) -> None:
        """Withdraw a proposal to end a binding, and let the replica set members that agreed renew again."""
        lease.agreed_by = lease.released_at = None
        if not lease.has_agreed:
            self._publisher.publish(lease.address, REAFFIRM, now)

    def review(self, index: BlockIndex, now: float) -> None:
        """Take the next step towards freeing the addresses of all ended bindings of a block."""
        for lease in self._leases.in_block(index):
            if lease.state is KEPT or lease.state is DECLINED:
                self.advance(lease, now)

    def deadline(self) -> float:
        """Return when :meth:`run` must next free the addresses of ended bindings, infinity if never."""
        return self._retry.next_at()

    def run(self, now: float) -> None:
        """Continue freeing the addresses that waited for a lost replica's leases to expire."""
        while (index := self._retry.pop(now)) is not None:
            self.review(index, now)


def _is_released(lease: Lease) -> bool:
    """Return whether a lease's client released it after this node last granted it."""
    return lease.released_at is not None and lease.released_at >= lease.granted_at
