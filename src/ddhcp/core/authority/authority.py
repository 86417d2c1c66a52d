"""Decide which node may grant an address, and for how long."""

from __future__ import annotations

import logging
import math
from typing import Final

from ...primitives.identifiers import NO_PEER, Address, BlockIndex, NodeIdentity
from ..compat.capabilities import plan_differs
from ..identity.peer import Peer
from ..membership.startup_learning import Learning
from ..ownership.claim_announcements import Announcer
from ..ownership.claims import Claims
from ..policy import LONGEST_GRANT_S, Policy, Reservation
from ..safeguards import Safeguard
from ..state.blocks import UNKNOWN_ADDRESS, Block, BlockState
from ..state.claim_lifetime import CLAIM_MARGIN_S, signals_leases
from ..state.component import Component, State
from ..state.internal_events import AddressesFree
from ..state.lease import KEPT, SELF, Lease, is_taken
from ..state.replica_sets import NOBODY, SYNC_WAIT_S, ReplicaSet
from . import states
from .states import AuthorityState, PeerState

# A claim has 16 bits of seconds. Nodes of this version keep off after it ends, so this much covers any lease.
COVERS_ANY_LEASE_S: Final = LONGEST_GRANT_S // 2
REPORTED_WITHIN_S: Final = 2.0  # replicas ignore an expiry that differs from theirs by no more than this
SHORTEST_CAPPED_S: Final = 300  # with less time left, the client is better off rebinding to the partner
PROPAGATION_S: Final = 5.0  # within which a reachable peer learns of a new reservation


def _reassigned(before: dict[Address, Reservation], after: dict[Address, Reservation]) -> list[Address]:
    """Return the addresses that are now reserved for another host, of the reservations that nodes compare."""
    found = []
    for address, new in after.items():
        old = before.get(address, new)
        is_alike = old is new or (old.is_shared and new.is_shared) or old == new
        if not is_alike and old.fingerprint() != new.fingerprint():
            found.append(address)
    return found


class Authority(Component):
    """Decides who may grant an address: any replica renews a lease, but only one node assigns a free address."""

    def __init__(self, state: State, learning: Learning, claims: Claims, announcer: Announcer) -> None:
        super().__init__(state)
        self._learning = learning
        self._claims = claims
        self._announcer = announcer
        self._logged_limit_s = LONGEST_GRANT_S
        self._reserved_at: dict[Address, float] = {}  # addresses that were reserved since the start
        self._alike_at: dict[NodeIdentity, float] = {}  # by peer: its last message before an edit, if it agreed then

    # --- blocks -----------------------------------------------------------------------------------

    def state(self, index: BlockIndex, now: float) -> AuthorityState:
        """Derive what this node may do in a block. The decisions about single addresses start from this."""
        replicas = self._replica_sets.get(index)
        if replicas is None:
            return states.NOT_STORED
        # Rule 5. This node is suspended; its replicas declare it down, and give an expired lease's address to a new
        # client; it resumes, and would renew the old client's lease.
        if replicas.is_fenced:
            return states.FENCED
        if replicas.is_settling(now):
            return states.SETTLING
        # Rules 9 and 10. The partner ends leases without this node, which would go on renewing them.
        context, absence = self._context, self._context.absence
        if absence.is_partner_alive and (absence.has_resigned or context.is_muted):
            return states.LEFT_TO_PARTNER

        # Nodes outside the set stay out of the block only while a member's claim runs.
        block = self._table.get(index)
        is_claimed = block is not None and (block.state is BlockState.OURS or block.state is BlockState.CLAIMED)
        if block is not None and is_claimed:
            # A former member founds a new set and claims the block; this node still stores the old set, and would
            # allocate under the other set's claim.
            if block.state is BlockState.CLAIMED and not replicas.is_represented_by(block.owner_address):
                return states.RIVAL_CLAIM
            if self._claim_ends_at(block) <= now:
                return states.UNCLAIMED
        elif replicas.epoch:
            return states.UNCLAIMED

        # Without a partner the blocks stay open, or the node would claim more. ``Eligibility`` stops its offers.
        if context.is_muted:
            return states.STORE_FAILED
        # Rule 11. This node hangs and is declared down; the partner leases its free addresses; after a power cut
        # this node boots first, and would lease them again. A clone would do the same to its original.
        if now < absence.waits_until or context.transport.is_checking:
            return states.UNCONFIRMED
        # Rule 1. While this node was away, a member declared it down and took over its free addresses.
        if replicas.syncing_since is not None:
            return states.SYNCING
        if not is_claimed:
            return states.NEVER_CLAIMED
        if not replicas.has_active(SELF):
            return states.JOINING
        # Rule 7. This node grants a lease during a partition and loses its disk; no member knows of the lease.
        if self._times.is_recovering(replicas, SELF, now):
            return states.RECOVERING
        if replicas.unknown_leases_until is not None:
            return states.UNKNOWN_LEASES
        if replicas.adopted_at is not None:
            return states.AWAITING_CONSENT
        return states.NORMAL

    def is_held(self, index: BlockIndex) -> bool:
        """Return whether outsiders may have leased addresses in a block, even if an earlier state applies too."""
        replicas = self._replica_sets.get(index)
        return replicas is not None and (replicas.unknown_leases_until is not None or replicas.adopted_at is not None)

    def _claim_ends_at(self, block: Block) -> float:
        """Return when a block's claim expires unless its owner refreshes it, if this node must look out for that."""
        if block.state is BlockState.OURS:
            return block.expires_at if self._context.has(Safeguard.FENCING) else math.inf
        return block.expires_at - block.clock_stopped_s if block.clock_stopped_s else math.inf

    def ends_at(self, index: BlockIndex, now: float) -> float:
        """Return when a block's state ends by time alone, infinity if only a message or a command ends it."""
        state, replicas, block = self.state(index, now), self._replica_sets.get(index), self._table.get(index)
        if replicas is None:
            return math.inf
        if state is states.SETTLING:
            return (replicas.syncing_since or 0.0) + SYNC_WAIT_S
        if state is states.UNCONFIRMED and now < self._context.absence.waits_until:
            return self._context.absence.waits_until
        if state is states.RECOVERING:
            return self._times.recovered_at(replicas, SELF)
        if state is states.UNKNOWN_LEASES:
            return replicas.unknown_leases_until or now
        if state.is_allocating and block is not None and block.state is BlockState.CLAIMED:
            return self._claim_ends_at(block)
        return math.inf

    def review(self, index: BlockIndex, now: float) -> AuthorityState:
        """Derive a stored block's state, and let the index of free addresses follow it."""
        state = self.state(index, now)
        if state.is_allocating and not self._leases.is_open(index):
            self._context.internal_events.append(AddressesFree())
        self._leases.set_open(index, state.is_allocating)
        return state

    # --- peers ------------------------------------------------------------------------------------

    def peer_state(self, peer: Peer, now: float) -> PeerState:
        """Derive the state of a partner or replica. For a reachable one this takes time for each shared block."""
        if peer.has_resigned:
            return states.PEER_STOPPED
        if peer.is_down:
            return states.PEER_DOWN
        if self._context.absence.is_unconfirmed and peer.partner_address:
            return states.PEER_UNCONFIRMED
        if peer.is_unreachable or peer.has_failed:
            return states.PEER_INTERRUPTED
        for replicas in self._replica_sets.shared_with(peer.address):
            if self._times.is_recovering(replicas, SELF, now) or self._times.is_recovering(replicas, peer.address, now):
                return states.PEER_RECOVERING
        return states.PEER_NORMAL

    # --- clients without a record -----------------------------------------------------------------

    def believes(self, address: Address, evidence: int, now: float) -> bool:
        """Return whether to grant an address that a client names, although this node may not allocate it (rule 12)."""
        leases, context, index = self._leases, self._context, self._context.pool.index_of(address)
        state, holder = self.state(index, now), leases.binding(address)
        if state.is_allocating and holder is None and leases.allocator(address) == SELF:
            return False  # the ordinary case
        if not state.is_serving or self.is_held(index) or not self._may_believe(address, evidence):
            return False
        replicas = self._replica_sets.at(address)
        if not replicas.has_active(SELF) or context.transport.is_checking:
            return False
        if holder is not None:  # the partner may have freed and reassigned it
            return holder.state is KEPT and context.absence.is_unconfirmed and not context.is_strict
        allocator = leases.allocator(address)
        if allocator == SELF:
            return state is states.UNCONFIRMED or (state is states.RECOVERING and evidence >= states.A_MEMORY)
        # The allocator dies; this node believes a client beyond a partition; the senior member takes the address over.
        sets = self._replica_sets
        others = [peer.address for peer in replicas.peers if peer.address != allocator and allocator != NOBODY]
        if any(sets.seniority(replicas, node) < sets.seniority(replicas, SELF) for node in others):
            return False
        # The allocator rejoins with an empty disk and is cut off; after the lead time it leases the address again.
        if replicas.has_live(allocator) and self._times.is_recovering(replicas, allocator, now):
            return False
        return self._is_partner_believed(allocator, evidence, now)

    def _may_believe(self, address: Address, evidence: int) -> bool:
        context = self._context
        if not self._peers.partners and not context.has_partner:
            return False
        if context.is_strict and (evidence < states.A_LEASE or context.absence.has_resigned):
            return False
        return context.can_commit and self._leases.plan.is_dynamic(address) and not self._leases.is_reserved(address)

    def _is_partner_believed(self, node: NodeIdentity, evidence: int, now: float) -> bool:
        """Return whether a client may have got an address from a partner that cannot tell. NOBODY stands for any."""
        context = self._context
        for peer in self._peers.partners.values():
            is_silent = peer.is_unreachable or peer.has_failed or context.absence.is_unconfirmed
            # A resigned partner returns beyond a partition and leases an address; this node would end that lease alone.
            may_keep_it = peer.has_resigned and context.is_strict
            is_candidate = node in (peer.address, NOBODY) and is_silent and not may_keep_it
            if is_candidate and evidence >= self.peer_state(peer, now).believed:
                return True
        return False

    # --- addresses --------------------------------------------------------------------------------

    def owner_address(self, index: BlockIndex) -> NodeIdentity | None:
        """Return the server link address of the other node that announces block ``index``, if there is one."""
        block = self._table.get(index)
        if block is None or block.state is not BlockState.CLAIMED or block.owner_address == UNKNOWN_ADDRESS:
            return None
        return block.owner_address

    def node_for(self, address: Address, now: float) -> NodeIdentity | None:
        """Return the node that decides about an address of the pool: ``SELF``, another one, or None if none can."""
        index = self._context.pool.index_of(address)
        state = self.state(index, now)
        if not state.is_serving:
            return self.owner_address(index)
        lease = self._leases.at(address)
        if lease is not None and is_taken(lease.state) and not lease.has_agreed:
            is_void_offer = self._leases.binding(address) is None and not self._may_bind(address, state)
            return None if is_void_offer or self._may_be_reassigned(lease, now) else SELF
        replicas = self._replica_sets.at(address)
        if lease is not None and lease.has_agreed and not self._is_reserved_everywhere(address, replicas):
            return self.owner_address(index) or next((peer.address for peer in replicas.current_peers()), None)
        if self._may_bind(address, state):
            return SELF
        allocator = self._leases.allocator(address)
        return allocator if allocator and replicas.has_live(allocator) else None

    def _may_be_reassigned(self, lease: Lease, now: float) -> bool:
        """Return whether a lease expired while this node was away, and has yet to be compared with the replicas."""
        absence = self._context.absence
        frozen_s = absence.missed_since(lease.renewed_at)
        if lease.state is not KEPT and lease.expires_at - frozen_s > now:
            return False
        is_syncing = (
            lease.expires_at - frozen_s <= now and self._replica_sets.at(lease.address).syncing_since is not None
        )
        return is_syncing or now < absence.waits_until

    def _may_bind(self, address: Address, state: AuthorityState) -> bool:
        """Return whether this node may give an unbound address of a served block to a client."""
        if self._leases.allocator(address) == SELF and (state.is_allocating or state.is_held):
            return True
        return self._is_reserved_everywhere(address, self._replica_sets.at(address))

    def may_have_unknown_lease(self, address: Address, now: float) -> bool:
        """Return whether to accept any renewal of an unbound address, as a non-replica node may have leased it."""
        state = self.state(self._context.pool.index_of(address), now)
        return state is states.UNKNOWN_LEASES and self._leases.is_unbound(address)

    # --- reservations -----------------------------------------------------------------------------

    def note_reservations(self, old: Policy, new: Policy, now: float) -> None:
        """Record when addresses were reserved, as peers that are cut off may still lease them."""
        for address in new.changed_reservations(old):
            if new.reserves(address):
                self._reserved_at[address] = now
            else:
                self._reserved_at.pop(address, None)
        if old.hosts.local.fingerprints != new.hosts.local.fingerprints:  # else none is reassigned
            self._reserved_at.update(dict.fromkeys(_reassigned(old.hosts.by_address, new.hosts.by_address), now))
        if old.slots is not None and new.slots is not None:
            self._reserved_at.update(dict.fromkeys(_reassigned(old.slots.reserved, new.slots.reserved), now))
        self._alike_at = {peer.address: peer.heard_at for peer in self._peers if self._was_alike(peer)}

    def _was_alike(self, peer: Peer) -> bool:
        """Return whether a peer had this node's configuration when it was last heard."""
        # Rule 8. A partner dies; the operator adds a host; the hosts that the partner knows must keep their addresses.
        return not plan_differs(peer) or self._alike_at.get(peer.address) == peer.heard_at

    def _is_reserved_everywhere(self, address: Address, replicas: ReplicaSet | None) -> bool:
        """Return whether all nodes that could lease ``address`` know its reservation."""
        plan = self._leases.plan
        if plan.reservation(address) is None or (
            replicas is not None and replicas.syncing_since is not None and not replicas.has_active(SELF)
        ):
            return False
        known_at = self._reserved_at.get(address, -math.inf) + PROPAGATION_S
        peers = [*self._peers.partners.values(), *(replicas.peers if replicas is not None else [])]
        return not plan.is_in_ranges(address) or all(self._was_alike(x) and x.heard_at >= known_at for x in peers)

    def open_reserved(self, address: Address, now: float) -> None:
        """Begin to store the block of a reserved address if it is unclaimed, or its owner is an unreachable partner."""
        index = self._context.pool.index_of(address)
        if self._is_unserved(index, now) and self._is_reserved_everywhere(address, None):
            self._open(index, [x for x in self._peers.partners.values() if x.address == self.owner_address(index)])

    def open_for_belief(self, address: Address, evidence: int, now: float) -> None:
        """Begin to store the block of an address that a silent partner may have claimed and leased unnoticed."""
        index = self._context.pool.index_of(address)
        if self._leases.has_block(index) or not self._may_believe(address, evidence):
            return
        owner = self.owner_address(index) or NOBODY
        if self._is_unserved(index, now) and self._is_partner_believed(owner, evidence, now):
            self._open(index, [peer for peer in self._peers.partners.values() if not peer.is_down])

    def _is_unserved(self, index: BlockIndex, now: float) -> bool:
        if self._leases.has_block(index) or self._is_capped(index, now):
            return False
        if self._learning.is_running and not self._context.absence.is_unconfirmed:
            return False
        block, partner = self._table.get(index), self._peers.partners.get(self.owner_address(index) or NO_PEER)
        is_unclaimed = block is None or (
            block.state in (BlockState.TENTATIVE, BlockState.CLAIMING) and not block.orphan_until
        )
        return is_unclaimed or (partner is not None and partner.is_unreachable)

    def _open(self, index: BlockIndex, members: list[Peer]) -> None:
        replicas = self._replica_sets.create(index)
        for peer in members:
            self._replica_sets.join(replicas, peer.address)

    # --- lease time -------------------------------------------------------------------------------

    def has_older_nodes(self, now: float) -> bool:
        """Return whether classic (ddhcpd) or older nodes share the home prefix (``-N``).

        They avoid a block only while it is claimed.
        """
        return self._peers.has_classic(now) or self._peers.older.are_present(now)

    def _is_capped(self, index: BlockIndex, now: float) -> bool:
        """Return whether leases in an address block must end before its claim does."""
        context = self._context
        return (
            not context.link_up
            or not self._claims.is_defended_by_peers
            or (context.pool.is_home(index) and self.has_older_nodes(now))
        )

    def limit_s(self, address: Address, lease_s: int, now: float) -> int:
        """Shorten a lease time to what classic (ddhcpd) and older nodes allow, and log that once."""
        pool = self._context.pool
        if lease_s <= LONGEST_GRANT_S or not pool.is_home(pool.index_of(address)) or not self.has_older_nodes(now):
            return lease_s
        if lease_s > self._logged_limit_s:
            self._logged_limit_s = lease_s
            self._context.log(logging.WARNING, "lease-time-limited", configured=lease_s, seconds=LONGEST_GRANT_S)
        return LONGEST_GRANT_S

    def may_grant(self, address: Address, lease_s: int, now: float) -> bool:
        """Return whether this node could grant ``address`` for ``lease_s`` seconds."""
        if self.node_for(address, now) != SELF:
            return False
        index = self._context.pool.index_of(address)
        block = self._table.ours.get(index)
        if block is None:
            return self._replica_limit_s(index, lease_s, now) >= lease_s
        return self._context.link_up or block.expires_at >= now + lease_s + self._announcer.margin_s(block, now)

    def cover(self, address: Address, lease_s: int, now: float) -> int:
        """Return for how long a lease of an address in a served block may run, renewing the claim if necessary."""
        index = self._context.pool.index_of(address)
        if self.is_capped_by_resignation(address):
            # Rule 10. The partner knows only the expiry that this node reported, and ends the lease then.
            lease = self._leases.binding(address)
            left_s = 0 if lease is None or lease.state is KEPT else int(lease.expires_at - now - REPORTED_WITHIN_S)
            if left_s < min(lease_s // 4, SHORTEST_CAPPED_S):
                return 0
            lease_s = min(lease_s, left_s)
        block = self._table.ours.get(index)
        if block is None:
            return self._replica_limit_s(index, lease_s, now)
        if lease_s <= COVERS_ANY_LEASE_S or (self._context.pool.is_home(index) and self.has_older_nodes(now)):
            return self._announcer.cover_lease(block, min(lease_s, LONGEST_GRANT_S), now)
        covered_s = self._announcer.cover_lease(block, COVERS_ANY_LEASE_S, now)
        if covered_s < COVERS_ANY_LEASE_S:
            return covered_s
        return int(max(covered_s, min(lease_s, self._claims.left_s(index, now) - CLAIM_MARGIN_S)))

    def is_capped_by_resignation(self, address: Address) -> bool:
        """Return whether the binding of ``address`` dates from before a resignation that still binds this node."""
        context = self._context
        if not context.absence.has_resigned or not context.is_strict:
            return False
        lease = self._leases.binding(address)
        is_reserved = self._leases.plan.reservation(address) is not None
        return lease is not None and not is_reserved and not lease.is_pending and lease.since is None

    def _replica_limit_s(self, index: BlockIndex, lease_s: int, now: float) -> int:
        block = self._table.get(index)
        if block is None or block.state is not BlockState.CLAIMED:
            return lease_s
        # A mesh owner may fail between a block's first lease and the announcement of the longer claim.
        is_short = not self._context.has_partner and not signals_leases(
            block.timeout_s, self._context.config.block_timeout_s
        )
        if not is_short and not self._is_capped(index, now):
            return lease_s
        return int(max(0, min(lease_s, block.certain_until - now, self._claims.member_s(now))))

    def required_announcement(self, index: BlockIndex, lease_s: int, now: float) -> int:
        """Return the number of the block claim multicast that must precede the ACK of a lease, 0 if there is none."""
        return self._announcer.required_announcement(index, min(lease_s, LONGEST_GRANT_S), now)
