"""How long this node withholds addresses on which leases may run that it does not know, and why.

Each wait is computed here and nowhere else. The rules that act on a wait and the views that show it read one value.
"""

from __future__ import annotations

import math
from typing import Final

from ...primitives.identifiers import BlockIndex, NodeIdentity
from ..identity.peer import Peer
from ..records import StoredMember
from ..state.blocks import TRANSIT_S
from ..state.component import Component, State
from ..state.failover_times import with_margin_s
from ..state.lease import SELF, Lease
from ..state.replica_sets import DOWN, ReplicaSet
from .partners import Partners
from .standing import ALONE, WAITING, Standing

SYNCHRONISES_WITHIN_S: Final = 15.0  # after an absence; by then a member has answered, or is unreachable
RECOGNISES_WITHIN_S: Final = 3.0  # from the first contact until a peer is known as a partner
ROUNDING_S: Final = 0.001  # of instants that were stored as wall-clock time

# The addresses that a wait withholds.
ALL_FREE: Final = "free"
PARTNERS_FREE: Final = "partners-free"
OWN_FREE: Final = "own-free"
ENDED: Final = "ended"


class Reason:
    """One row of the table of waits. ``needless_if``: what an operator must know to end the wait with ``end-wait``."""

    __slots__ = ("addresses", "because", "lasts", "name", "needless_if")

    def __init__(self, name: str, addresses: str, because: str, lasts: str, needless_if: str = "") -> None:
        self.name = name
        self.addresses = addresses
        self.because = because
        self.lasts = lasts
        self.needless_if = needless_if


PARTNER_BOOT: Final = Reason(
    "partner-boot", ALL_FREE, "this server is back from an absence in which a partner may have taken over", "110 s"
)
FORGOTTEN: Final = Reason(
    "forgotten",
    ALL_FREE,
    "this server has started with a damaged or empty store, and a partner may have leases",
    "110 s after the last sign of that partner",
    "no other server has leased addresses from these ranges",
)
UNREPLICATED: Final = Reason(
    "unreplicated", PARTNERS_FREE, "that server may have granted short leases without replicating them", "the lead time"
)
SERVED_ALONE: Final = Reason(
    "served-alone",
    PARTNERS_FREE,
    "that server may have served alone while this one was off or cut off",
    "a lease time",
    "that server has answered no client since the two were last in contact, as when both lost power together",
)
TWO_LOSSES: Final = Reason(
    "two-losses",
    PARTNERS_FREE,
    "two servers were lost, and a lease may have been on those two only",
    "a lease time",
    "this server lists every device that has a lease",
)
NEVER_MET: Final = Reason(
    "never-met",
    PARTNERS_FREE,
    "this server has never met that one, and no partner is sure to know its leases",
    "a lease time",
    "this server lists every device that has a lease",
)
LOST_STORE: Final = Reason(
    "lost-store",
    OWN_FREE,
    "this server's store was lost or rolled back, with leases that it had not replicated",
    "the lead time",
)
NO_FULL_COPY: Final = Reason(
    "no-full-copy",
    OWN_FREE,
    "this server has lost or missed leases, and no running server is sure to have them all",
    "a lease time",
    "this server lists every device that has a lease",
)
TAKEN_OVER: Final = Reason(
    "taken-over",
    OWN_FREE,
    "a partner that did not hear this server has taken over, and may have leased them",
    "a lease time after the last sign of that partner",
    "that partner is off, and this server lists every device that has a lease",
)
RENEWALS: Final = Reason(
    "renewals",
    ENDED,
    "a server that is down or has lost its store may have renewed them",
    "a lease time",
    "that server, before it failed, answered no client while out of contact with its partners",
)
REASONS: Final = {
    each.name: each
    for each in [
        PARTNER_BOOT,
        FORGOTTEN,
        UNREPLICATED,
        SERVED_ALONE,
        TWO_LOSSES,
        NEVER_MET,
        LOST_STORE,
        NO_FULL_COPY,
        TAKEN_OVER,
        RENEWALS,
    ]
}


class Wait:
    """A reason to withhold addresses, and its end. That is in the past if there is no wait."""

    __slots__ = ("ends_at", "reason")

    def __init__(self, reason: Reason, ends_at: float) -> None:
        self.reason = reason
        self.ends_at = ends_at

    def or_longer(self, other: Wait) -> Wait:
        """Return the one of two waits for the same addresses that ends last."""
        return other if other.ends_at > self.ends_at else self


class Waits(Component):
    """Computes the waits. Each follows the lease times of its own block. Changes nothing."""

    def __init__(self, state: State, standing: Standing, partners: Partners) -> None:
        super().__init__(state)
        self._standing = standing
        self._partners = partners

    # --- all free addresses -------------------------------------------------------------------------

    def for_partners(self, now: float) -> Wait:
        """Return the wait for partners to boot or to answer (rule 11)."""
        standing = self._standing
        ends_at = standing.ends_at if standing.state is WAITING else -math.inf
        return Wait(FORGOTTEN if standing.has_forgotten(now) else PARTNER_BOOT, ends_at)

    def is_brief(self, now: float) -> bool:
        """Return whether free addresses may be withheld for a moment only, so that clients should just ask again."""
        if self._standing.state is WAITING:
            return True
        is_recent = now < self._context.absence.ended_at + SYNCHRONISES_WITHIN_S
        return is_recent and any(replicas.syncing_since is not None for replicas in self._replica_sets.all())

    # --- all unclaimed blocks -----------------------------------------------------------------------

    def for_own_share(self, index: BlockIndex) -> Wait:
        """Return the wait for a block that this node may have claimed and forgotten, or a partner in its place."""
        forgotten_until = self._context.absence.forgotten_leases_until if self._context.has_partner else -math.inf
        return Wait(LOST_STORE, forgotten_until).or_longer(self.for_missed_leases(index))

    def knows_own_share(self, index: BlockIndex, now: float) -> bool:
        """Return whether the wait of :meth:`for_own_share` is over; cheap enough for every request."""
        return not self.may_doubt_own_share(now) or now >= self.for_own_share(index).ends_at

    def may_doubt_own_share(self, now: float) -> bool:
        """Return False if that wait runs in no subnet."""
        return self._partners.was_replaced or now < self._context.absence.forgotten_leases_until

    def may_have_forgotten_claims(self, now: float) -> bool:
        """Return whether this node cannot tell a peer that a block is not its own (``model/consents.pml``)."""
        absence = self._context.absence
        may_have_partner = self._context.has_partner or now < absence.loss_noticed_at + RECOGNISES_WITHIN_S
        return may_have_partner and now < absence.forgotten_leases_until

    def for_left_share(self, index: BlockIndex) -> Wait:
        """Return the wait after a clean stop: partners that serve without this node claim its share unasked."""
        return self._for_absence(index) if self._standing.is_back_from_stop else Wait(SERVED_ALONE, -math.inf)

    def may_claim(self, index: BlockIndex, now: float) -> bool:
        """Return whether none of the waits runs that withhold all unclaimed blocks of a subnet."""
        if self._standing.is_back_from_stop and (self.awaits_partner() or now < self.for_left_share(index).ends_at):
            return False
        return self.knows_own_share(index, now)

    # --- the free addresses of a node that is down --------------------------------------------------

    def for_share(self, peer: Peer, index: BlockIndex) -> Wait:
        """Return the wait for a block that a peer may have claimed unheard; endless unless that peer is down."""
        if not peer.is_down:
            return Wait(UNREPLICATED, math.inf)
        ends_at = min(peer.gone_at, self._times.leases_end_at(index, peer.served_until))
        if peer.protected_until >= peer.gone_at:
            return Wait(SERVED_ALONE, ends_at)
        is_short = ends_at <= self._times.short_leases_end_at(index, peer.served_until) + ROUNDING_S
        return Wait(UNREPLICATED if is_short else TWO_LOSSES, ends_at)

    def for_claimant(self, node: NodeIdentity, index: BlockIndex) -> Wait:
        """Return the wait for a block that a missing server may have claimed, whether or not this node has met it."""
        peer = self._peers.get(node)
        if peer is None or self._replica_sets.is_unmet(node):
            return self.for_unmet_share(index)
        return self.for_share(peer, index)

    def awaits_partner(self) -> bool:
        """Return whether a partner that is not down has yet to tell what it did in this node's absence."""
        standing = self._standing
        if standing.state is not ALONE:
            return not standing.state.is_confirmed
        return not all(x.is_down or x.address in standing.informed_by for x in self._peers.partners.values())

    def _for_absence(self, index: BlockIndex) -> Wait:
        """Return the wait for what the partners that are down have leased in a block while this node was away."""
        wait = Wait(SERVED_ALONE, -math.inf)
        for peer in () if self._standing.state.is_confirmed else self._peers.partners.values():
            if peer.is_down:
                wait = wait.or_longer(self.for_share(peer, index))
        return wait

    def for_takeover(self, replicas: ReplicaSet) -> Wait:
        """Return the wait for the free addresses of a block's former members (rule 6)."""
        unreplicated = Wait(UNREPLICATED, self._times.short_leases_end_at(replicas.index, replicas.lost_at))
        wait = self._for_lost_copies(replicas).or_longer(unreplicated).or_longer(self._for_service_alone(replicas))
        return wait.or_longer(self._for_absence(replicas.index))

    def for_cover(self, replicas: ReplicaSet) -> Wait:
        """Return the wait until the members that are down no longer count as lost."""
        wait = self._for_lost_copies(replicas)
        if wait.ends_at == -math.inf or not self._has_lost_unmet(replicas):
            return wait
        # That loss also withholds the member's share of the subnets in which this node stores no block.
        return wait.or_longer(Wait(NEVER_MET, replicas.lost_at + with_margin_s(self._context.longest_term_s)))

    def _for_lost_copies(self, replicas: ReplicaSet) -> Wait:
        """Return the wait for the full-length leases of the members that are down, if no running member has them."""
        if not self._is_vouched_for(replicas):
            return Wait(NEVER_MET, self.for_full_copy(replicas).ends_at if self._knows_lease_times() else math.inf)
        return Wait(TWO_LOSSES, self.for_full_copy(replicas).ends_at if replicas.losses() > 1 else -math.inf)

    def _for_service_alone(self, replicas: ReplicaSet) -> Wait:
        ends_at = -math.inf
        for peer in self._peers.partners.values():
            if not replicas.has_live(peer.address):
                leases_end_at = self._times.leases_end_at(replicas.index, peer.served_until)
                ends_at = max(ends_at, min(peer.protected_until, leases_end_at))
        return Wait(SERVED_ALONE, ends_at)

    # --- the share of a member that this node has never met -----------------------------------------

    def for_unmet_share(self, index: BlockIndex) -> Wait:
        """Return the wait for the leases of such a member; endless unless it is down."""
        until = self._unmet_partner_until()
        if until > -math.inf and self.lacks_confirmation():
            return Wait(NEVER_MET, self._times.leases_end_at(index, until))
        return Wait(UNREPLICATED, until if math.isinf(until) else self._times.short_leases_end_at(index, until))

    def may_unmet_have_leases(self, index: BlockIndex, now: float) -> bool:
        """Return whether the wait of :meth:`for_unmet_share` runs."""
        return now < self.for_unmet_share(index).ends_at

    def may_others_wait(self, index: BlockIndex, now: float) -> bool:
        """Return whether the servers that have met such a member may know of a longer wait."""
        until = self._unmet_partner_until()
        return until > -math.inf and now < self._times.leases_end_at(index, until)

    def records_unmet_loss(self, replicas: ReplicaSet, now: float) -> bool:
        """Return whether this node must keep a replica set, as it knows of such a member only from its sets."""
        is_recent = now < replicas.lost_at + with_margin_s(self._context.config.lead_time_s)
        lost = [x for x in replicas.members.values() if x.state == DOWN and (is_recent or not x.is_covered)]
        return any(self._replica_sets.is_unmet(x.node) for x in lost) and self._may_be_partner()

    def lacks_confirmation(self) -> bool:
        """Return whether this node has joined beside a missing member, and may lack that member's leases."""
        return self._may_be_partner() and self._replica_sets.may_lack_leases_of_unmet()

    def _is_vouched_for(self, replicas: ReplicaSet) -> bool:
        """Return False if this node knows a lost member only through members that may have missed its leases."""
        are_in_doubt = bool(replicas.peers) and all(peer.is_unconfirmed for peer in replicas.peers)
        return not (are_in_doubt and self._has_lost_unmet(replicas))

    def _has_lost_unmet(self, replicas: ReplicaSet) -> bool:
        return any(self._replica_sets.is_unmet(member.node) for member in replicas.uncovered())

    def _unmet_partner_until(self) -> float:
        unmet = self._replica_sets.unmet_members() if self._may_be_partner() else None
        if not unmet:
            return -math.inf
        return max(unmet.values()) if self._knows_lease_times() else math.inf

    def _may_be_partner(self) -> bool:
        """Return False in a mesh. A server that joins finds its partners late, and may outlive the last of them."""
        peers = self._peers
        if peers.partners or not self._knows_lease_times():
            return True
        return bool(peers.retired) and not any(peer.is_ddhcp and not peer.is_down for peer in peers)

    def _knows_lease_times(self) -> bool:
        """Return False while a joining server replicates, and has yet to get its configuration and client link."""
        return bool(self._context.served)

    # --- the free addresses of a member that has lost records ---------------------------------------

    def for_recovery(self, replicas: ReplicaSet, node: NodeIdentity) -> Wait:
        """Return the wait for the leases that a member granted before its loss, and may have forgotten (rule 7)."""
        member = replicas.members[node]
        if member.lost_at is None or member.is_cleared:
            return Wait(LOST_STORE, -math.inf)
        return Wait(LOST_STORE, self._times.short_leases_end_at(replicas.index, member.lost_at))

    def is_recovering(self, replicas: ReplicaSet, node: NodeIdentity, now: float) -> bool:
        """Return whether the wait of :meth:`for_recovery` runs; cheap enough for every request."""
        lost_at = replicas.members[node].lost_at
        is_recent = lost_at is not None and now < lost_at + with_margin_s(self._context.config.lead_time_s)
        return is_recent and now < self.for_recovery(replicas, node).ends_at

    def for_own_addresses(self, replicas: ReplicaSet) -> Wait:
        """Return the wait for the addresses that this node allocates in a block."""
        return self.for_recovery(replicas, SELF).or_longer(self.for_missed_leases(replicas.index))

    def for_full_copy(self, replicas: ReplicaSet) -> Wait:
        """Return the wait until even a full-length lease from a lost member has ended."""
        return Wait(NO_FULL_COPY, self._times.leases_end_at(replicas.index, replicas.lost_at))

    def for_missed_leases(self, index: BlockIndex) -> Wait:
        """Return the wait for what a partner has leased in this node's place, without hearing it (rule 13)."""
        served_until = max(map(self._partners.served_in_place_until, self._peers.partners.values()), default=-math.inf)
        return Wait(TAKEN_OVER, self._times.leases_end_at(index, served_until))

    def has_missed_leases(self, index: BlockIndex, now: float) -> bool:
        """Return whether the wait of :meth:`for_missed_leases` runs; cheap enough for every request."""
        return self._partners.was_replaced and now < self.for_missed_leases(index).ends_at

    # --- the address of an ended binding ------------------------------------------------------------

    def for_binding(self, lease: Lease, replicas: ReplicaSet) -> Wait:
        """Return the wait for what a member granted before it went down or lost its disk (rule 5)."""
        is_later = lease.since is not None and lease.since > replicas.lost_at + 2 * TRANSIT_S
        is_later = is_later and not self._partners.has_deaf_partner
        if is_later or not any(self._may_have_granted(each, lease, replicas) for each in replicas.members.values()):
            return Wait(RENEWALS, -math.inf)
        ends_at = self._times.renewal_ends_at(lease, replicas.lost_at)
        return Wait(RENEWALS, max(ends_at, self._for_service_alone(replicas).ends_at))

    def _may_have_granted(self, member: StoredMember, lease: Lease, replicas: ReplicaSet) -> bool:
        """Return whether a member is lost and can have granted a binding, after its release if there is one."""
        if member.lost_at is None or member.is_cleared:
            return False
        peer, ending = self._peers.get(member.node), lease.ending
        if peer is not None and self._partners.cannot_have(peer, lease, replicas):
            return False
        if not ending.is_early or not self._context.has_clock_run_since(ending.released_at):
            return True
        was_silent = peer is not None and self._partners.counts_as_off_since(peer, ending.released_at)
        return ending.released_at <= member.lost_at and not was_silent
