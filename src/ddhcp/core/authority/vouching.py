"""Let a mesh go on without a silent replica, whose right to serve a block lapses (``model/vouching.pml``).

A silent mesh node may be an island that still serves, so it keeps its blocks for a week. If it also kept its vote on
the leases that it merely stores, one dead node would freeze the expired addresses of many others.

A replica set's *head* is its first member in the order of precedence, and the other members are *followers*. A member
*vouches* for another by sending it the block's records, which it does only while that member answers. A follower serves
the block for 1.5 lease times and a minute after the head has vouched for it, or after all other followers have. So the
followers of a dead head go on together, and a sole follower goes on alone. In return, a head that reaches one active
follower may declare a silent one down: neither of the two vouches for that node any longer.

Example: A is the head, and B and C are its followers. If C is cut off, C stops serving after that time, and A
goes on with B. If A is cut off, both sides renew the leases that all three know, and neither ends them.
"""

import math
from typing import Final

from ...primitives.identifiers import BlockIndex
from ..identity.peer import Peer
from ..instants import LONG_AGO
from ..records import StoredMember
from ..state.blocks import TRANSIT_S
from ..state.component import Component
from ..state.lease import SELF, Lease
from ..state.replica_sets import DOWN, JOINING, ReplicaSet
from ..state.terms import with_margin_s

ASK_AFTER_LEASES: Final = 1.5  # more than lies between two replicated renewals, so that a follower seldom has to ask
ANSWER_S: Final = 60.0  # time to find the head silent, and to ask the other followers


def _told_by(down: StoredMember) -> float:
    """Return when the others have learnt that a member is down. One that learns of it later dates the loss anew."""
    return (down.lost_at or LONG_AGO) + 2 * TRANSIT_S


class Vouching(Component):
    """Says until when a follower may serve a block, and from when the others may rely on that."""

    def _valid_s(self, member: Peer, index: BlockIndex) -> float:
        """Return how long a member's word lasts. Both nodes go by the lease time at their last contact."""
        return ASK_AFTER_LEASES * self._times.timer_term_s(member, index) + ANSWER_S

    def _word_ends_at(self, member: Peer, replicas: ReplicaSet) -> float:
        at = replicas.vouched_at.get(member.address, LONG_AGO)
        return at + self._valid_s(member, replicas.index) - self._context.absence.missed_since(at)

    def _head_above(self, replicas: ReplicaSet) -> Peer | None:
        """Return the head of a set in which this node is a follower, and depends on vouching."""
        if replicas.founder == SELF or not replicas.epoch or self._peers.are_all_partners():
            return None
        head = self._replica_sets.head(replicas)
        return head if head is not None and self._context.waits_a_week_for(head) else None

    def _lapses_at(self, head: Peer, replicas: ReplicaSet) -> float:
        own = replicas.members[SELF]
        if own.state == JOINING and own.lost_at is not None and own.is_cleared:
            return self._word_ends_at(head, replicas)  # it was declared down, so the head may not await its vote
        # A node that has never answered this node's invitation is not active, so the head cannot go on with it.
        others = [peer for peer in replicas.peers if peer is not head and peer.address not in replicas.invited]
        by_followers = min([self._word_ends_at(peer, replicas) for peer in others], default=math.inf)
        return max(self._word_ends_at(head, replicas), by_followers)

    # --- as a follower ------------------------------------------------------------------------------

    def has_lapsed(self, replicas: ReplicaSet, now: float) -> bool:
        """Return whether the head may have gone on without this node."""
        head = self._head_above(replicas)
        return head is not None and now >= self._lapses_at(head, replicas)

    def review(self, replicas: ReplicaSet, now: float) -> float:
        """If no renewals arrive, have this node vouched for by a lease synchronisation. Returns when to recheck."""
        head = self._head_above(replicas)
        if head is None:
            return math.inf
        lapses_at = self._lapses_at(head, replicas)
        if now < lapses_at - ANSWER_S:
            return lapses_at - ANSWER_S
        if head.is_unreachable or not self._leases.is_vacant(replicas.index):
            for peer in replicas.current_peers():
                if (peer is head or head.is_unreachable) and self._word_ends_at(peer, replicas) - ANSWER_S <= now:
                    self._replica_sets.compare_with(replicas, peer.address)
        return lapses_at if now < lapses_at else math.inf

    def on_heard(self, replicas: ReplicaSet, member: Peer, now: float) -> None:
        """Handle a member's message about a block, after its records were merged."""
        had_lapsed = self.has_lapsed(replicas, now)
        self._replica_sets.note_heard(replicas, member, now)
        if had_lapsed != self.has_lapsed(replicas, now):
            self._replica_sets.to_review[replicas.index] = None

    # --- as a member that vouches -------------------------------------------------------------------

    def _own_word_ends_at(self, member: Peer, index: BlockIndex, sent_until: float) -> float:
        return sent_until + TRANSIT_S + with_margin_s(self._valid_s(member, index))

    def down_at(self, replicas: ReplicaSet, silent: Peer) -> float:
        """Return from when a silent member no longer serves a block, so that it may be declared down there."""
        if not silent.is_unreachable or not replicas.epoch or not self._context.waits_a_week_for(silent):
            return math.inf
        if self._replica_sets.head(replicas) is None:
            has_follower = any(replicas.has_active(x.address) and not x.is_unreachable for x in replicas.peers)
            may_declare = has_follower and replicas.has_active(SELF)
        else:
            may_declare = silent.address in replicas.invited
        # A node that is heard again, but has yet to answer, would be declared down and invited in a loop.
        silent_since = max(silent.failed_at, silent.heard_at, self._context.started_at)
        return self._own_word_ends_at(silent, replicas.index, silent_since) if may_declare else math.inf

    def on_declared_down(self, replicas: ReplicaSet, member: Peer, now: float) -> None:
        """When another node has declared a member down, note how long that member may serve on this node's word."""
        if replicas.has_active(SELF):  # else no head relies on this node
            sent_until = max(member.failed_at, self._context.started_at) if member.is_unreachable else now
            self._replica_sets.note_vouched_for(replicas, member.address, sent_until)
            if sent_until > _told_by(replicas.members[member.address]):  # after a restart, only that time is known
                self._replica_sets.set_state(replicas, member.address, DOWN, sent_until)

    def renewals_end_at(self, lease: Lease, replicas: ReplicaSet) -> float:
        """Return when the last renewal ends that a member which is down can have granted on this node's word."""
        ends_at = LONG_AGO
        for member in replicas.members.values():
            peer = self._peers.get(member.node) if member.state == DOWN else None
            if peer is None or peer.is_down or not self._context.waits_a_week_for(peer):
                continue
            sent_until = replicas.vouched_for.get(member.node, self._sent_before_start(member, replicas))
            if lease.since is None or lease.since <= sent_until:
                term_s = max(lease.term_s, self._times.timer_term_s(peer, replicas.index))
                word_ends_at = self._own_word_ends_at(peer, replicas.index, sent_until)
                if sent_until < peer.restarted_at:  # no word outlasts its receiver's restart
                    word_ends_at = min(word_ends_at, peer.restarted_at)
                ends_at = max(ends_at, word_ends_at + with_margin_s(term_s))
        return ends_at

    def _sent_before_start(self, member: StoredMember, replicas: ReplicaSet) -> float:
        """Return until when this node's former run may have vouched for a member that is down.

        A member that is heard has rejoined if it still stores the block.
        """
        was_down = member.lost_at is not None and max(member.lost_at, replicas.joined_at) < self._context.started_at
        return _told_by(member) if was_down and not self._peers.has_heard(member.node) else LONG_AGO
