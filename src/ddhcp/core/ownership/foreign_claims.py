"""What other nodes say about blocks, and what follows: who owns what, and whether an own block stays one.

A claim that is known is not weakened by somebody else's INQUIRE. What one node tells of another's block keeps it closed
for as long as the owner promised. Who has the higher node id, then the higher address, wins a dispute.
"""

from __future__ import annotations

import math
from collections.abc import Iterable, Sequence
from dataclasses import replace

from ...swarm import CAN_SUBNETS, Claim, HeardClaim, Hearsay
from ..membership.claim_sync import ClaimSync
from ..membership.learning import Learning
from ..membership.persisted_claims import PersistedClaims
from ..records import StoredClaim
from ..remedies import Remedy
from ..state.blocks import MAX_TIMEOUT_S, TRANSIT_S, UNKNOWN_ADDRESS, ZERO_ID, Block, BlockEvent, BlockState
from ..state.component import Component, State
from ..state.peers import Peer
from ..state.replica_sets import ReplicaSet
from .announcer import CLAIMS_PER_MESSAGE, Announcer
from .claim_lifetime import PROMISE_MARGIN_S, longest_period_s, longest_silence_s
from .holds import Holds
from .inquirer import Inquirer
from .keepers import Keepers
from .orphans import Orphans
from .own_blocks import OwnBlocks
from .relayed_claims import RelayedClaims
from .unreachable_owners import UnreachableOwners


class ForeignClaims(Component):
    """Takes what other nodes ask, claim, give up and tell."""

    def __init__(
        self,
        state: State,
        learning: Learning,
        sync: ClaimSync,
        persisted_claims: PersistedClaims,
        keepers: Keepers,
        announcer: Announcer,
        unreachable: UnreachableOwners,
        inquirer: Inquirer,
        holds: Holds,
        orphans: Orphans,
        own_blocks: OwnBlocks,
        relayed: RelayedClaims,
    ) -> None:
        super().__init__(state)
        self._learning = learning
        self._sync = sync
        self._persisted_claims = persisted_claims
        self._keepers = keepers
        self._announcer = announcer
        self._unreachable = unreachable
        self._inquirer = inquirer
        self._holds = holds
        self._orphans = orphans
        self._own_blocks = own_blocks
        self._relayed = relayed

    # --- the store ----------------------------------------------------------------------------------

    def restore(self, claim: StoredClaim, now: float) -> None:
        """Another node owned this block before the restart, or had this node's consent to own it. If it is there it
        will say what holds now. If the block is this node's it was adopted, and may be another's too."""
        self._persisted_claims.restored(claim)
        is_closed = claim.index < self._context.pool.index_limit and claim.closed_until > now
        replicas = self._replica_sets.get(claim.index)
        is_members = replicas is not None and claim.owner in replicas.members
        if is_closed and claim.index in self._table.ours and not is_members:
            self._peers.note_missing(claim.owner, claim.owner_id, claim.closed_until, now)
            self._holds.hold_adopted(claim.index, now)
            self._table.ours[claim.index].former_owner = claim.owner
        elif not is_closed or self._table.state(claim.index) is not BlockState.FREE:
            self._persisted_claims.forgotten(claim.index, now)
        elif claim.owner_id == ZERO_ID and claim.owner != UNKNOWN_ADDRESS:
            self._keepers.restore(claim)
        else:
            closed_s = math.ceil(claim.closed_until - now)
            self._enter(HeardClaim(claim.index, closed_s, claim.owner_id, claim.owner), now)

    # --- inquiries ----------------------------------------------------------------------------------

    def on_inquire(self, peer: Peer, indices: tuple[int, ...], now: float) -> None:
        """Another node wants blocks; none: it asks who owns what."""
        if indices:
            self._relayed.on_inquired(indices, peer, now)
            self.on_wanted(peer, indices, now)
        elif self._context.config.has_registry:  # everybody else knows, and each would be told alone
            self._announcer.tell_one(self._table.ours.values(), peer, now)
        elif self._context.has(Remedy.SYNC):
            has_news = self._table.ours or not self._learning.is_under_way  # else it is a newcomer itself
            self._sync.on_asked(now)
            if has_news:
                self._announcer.refresh_soon(now)
            self._relayed.on_asked_for_all(peer, now)

    def on_wanted(self, peer: Peer, indices: Iterable[int], now: float) -> None:
        """Another node wants these blocks: object if they are this node's."""
        stronger = self._context.outranks_us(peer.node_id, peer.address)
        event = BlockEvent.INQUIRED_BY_STRONGER if stronger else BlockEvent.INQUIRED_BY_WEAKER
        claims: list[Block] = []
        for index in indices:
            if not self._is_tracked(index, peer):
                self._context.count("swarm.drop.bad-index")
                continue
            block = self._inquired(index, event, peer, now)
            if block.state is BlockState.OURS and self._announcer.may_answer(block, now):
                claims.append(block)
        if claims:
            self._announcer.announce(claims, now)
            self._announcer.tell_one(claims[:CLAIMS_PER_MESSAGE], peer, now)
        self._inquirer.ensure_supply(now)

    def _is_tracked(self, index: int, peer: Peer) -> bool:
        """Whether to record what a peer says about a block. Its subnets count too: a reload may add them here."""
        return self._context.pool.has_block(index) or (peer.can(CAN_SUBNETS) and self._table.has_room_for(index))

    def _inquired(self, index: int, event: BlockEvent, peer: Peer, now: float) -> Block:
        before = self._table.state(index)
        if before is BlockState.CLAIMED and not self._context.has(Remedy.STICKY_CLAIMS):
            self._table.apply(index, BlockEvent.TIMED_OUT)
        elif before is BlockState.CLAIMED and self._unreachable.is_given_up(self._table.known[index]):
            self._free(index, now)
        elif self._orphans.is_to_be_adopted_at_once(index, peer, now):
            block = self._table.apply(index, BlockEvent.WE_ADOPT)
            self._own_blocks.own(block, now)
            return block
        block = self._table.apply(index, event)
        if block.state is BlockState.TENTATIVE:
            if before is BlockState.CLAIMING:
                self._context.count("swarm.claims_yielded")
                self._orphans.on_yielded(block)
            self._table.set_owner(block, ZERO_ID, UNKNOWN_ADDRESS)
            self._table.set_lapse(block, now + self._context.config.tentative_timeout_s)
        return block

    # --- claims and objections ----------------------------------------------------------------------

    def on_update_claim(self, peer: Peer, claims: Sequence[Claim], now: float) -> None:
        """Another node owns, or gives up, blocks."""
        self._note_presence(peer, claims, now)
        self._contest(self._take(peer, claims, now), now)
        self._inquirer.ensure_supply(now)

    def on_told_own(self, peer: Peer, claims: Sequence[Claim], now: float) -> None:
        """A node tells this one alone that blocks are its own: its announcements may not arrive, nor those of this node
        there. If this one owns some of them, it answers alone too, however often it did before: if nothing came back
        the other would take them for its own alone, and lease from them."""
        contested = self._take(peer, claims, now, is_hearsay=True)
        self._contest(contested, now)
        self._announcer.tell_one([block for block in contested if self._announcer.may_answer(block, now)], peer, now)
        self._inquirer.ensure_supply(now)

    def on_member_claim(self, replicas: ReplicaSet, peer: Peer, claim_s: int, now: float) -> None:
        """Take a member's claim from a SYNC section, in case its announcement was lost."""
        block = self._table.get(replicas.index)
        if block is None or block.state not in (BlockState.CLAIMED, BlockState.OURS):
            is_news = True
        elif block.is_claimed_by(peer.address):
            is_news = now + claim_s > block.promised_until + 2 * TRANSIT_S
        else:  # a late section must not displace a newer announcement
            is_news = block.state is BlockState.CLAIMED and (
                block.is_overdue or (block.is_hearsay and now > block.announced_at + TRANSIT_S)
            )
        if is_news:
            self._peers.note_claim(peer, now + claim_s)
            self._take(peer, [Claim(replicas.index, claim_s)], now, is_hearsay=True)

    def _take(self, peer: Peer, claims: Sequence[Claim], now: float, *, is_hearsay: bool = False) -> list[Block]:
        """Enter a node's claims; returns the own blocks among them that stay this node's. ``is_hearsay``: each is for
        what is left of its promise, and does not tell whether there are leases."""
        context = self._context
        stronger = context.outranks_us(peer.node_id, peer.address, is_claim=True)
        contested: list[Block] = []
        for claim in claims:
            if not self._is_tracked(claim.index, peer):
                context.count("swarm.drop.bad-index")
            elif claim.timeout_s == 0:
                self._keepers.note_disclaimed(claim.index, peer, now)
                self._on_given_up(claim.index, peer, now)
            else:
                replicas = self._replica_sets.get(claim.index)
                is_member = replicas is not None and peer.address in replicas.members
                wins = (
                    self._replica_sets.precedes(replicas, peer.address)
                    if replicas is not None and is_member
                    else stronger
                )
                event = BlockEvent.CLAIMED_BY_STRONGER if wins else BlockEvent.CLAIMED_BY_WEAKER
                block = self._claimed(claim, event, peer, now, is_hearsay=is_hearsay)
                if block.state is BlockState.OURS and not context.stopping:
                    if not context.authenticator.is_outsider(peer.address):  # whose word keeps nobody from leasing
                        self._hold_contested(block, peer.address, now)
                    contested.append(block)
        return contested

    def _contest(self, blocks: list[Block], now: float) -> None:
        """Announce own blocks that a weaker node claimed too, unless that was done in vain not long ago."""
        contested = [block for block in blocks if self._announcer.may_object(block, now)]
        if contested:
            self._context.count("swarm.disputes_won", len(contested))
            self._announcer.announce(contested, now)

    def _claimed(self, claim: Claim, event: BlockEvent, peer: Peer, now: float, *, is_hearsay: bool = False) -> Block:
        before = self._table.state(claim.index)
        block = self._table.apply(claim.index, event)
        self._keepers.note_claimed(claim.index)
        if block.state is BlockState.OURS or block.state is BlockState.BLOCKED:
            return block
        if before is BlockState.CLAIMING:
            self._context.count("swarm.claims_yielded")
        if self._leases.is_own(block.index):
            self._own_blocks.lose(block, peer, now, was_owned=before is BlockState.OURS)
        is_rival = before is BlockState.CLAIMED and block.owner_address != peer.address
        if (
            is_rival and not self._replica_sets.is_shared(block.index) and not self._unreachable.is_missing(block, now)
        ):  # else this is an adoption, as it should be
            self._sync.ask(now)
            self._relayed.on_rival(block, peer, now)
        self._table.enter_claim(block, peer.node_id, peer.address, claim.timeout_s, now, is_hearsay=is_hearsay)
        block.claim_count = 0
        self._orphans.on_claimed(block, now)
        self._persisted_claims.heard(block, now)
        return block

    def _hold_contested(self, block: Block, rival: bytes, now: float) -> None:
        """Stop allocating in a block that a non-member claims too, until its leases are merged or have ended."""
        replicas = self._replica_sets.get(block.index)
        if replicas is not None and not replicas.has_live(rival) and self._context.has(Remedy.DISPUTES):
            self._replica_sets.note_contender(replicas, rival)
            self._holds.hold(block.index, now + self._context.longest_lease_s + PROMISE_MARGIN_S)

    def _free(self, index: int, now: float) -> None:
        """The owner of a block has given it up, as it said, or as what it says instead shows."""
        self._table.apply(index, BlockEvent.GIVEN_UP)
        self._keepers.forget_owner(index, now, is_free=True)

    def _on_given_up(self, index: int, peer: Peer, now: float) -> None:
        block = self._table.get(index)
        if block is None:
            return
        is_anothers = block.state in (BlockState.CLAIMED, BlockState.ORPHAN) and block.owner_address != peer.address
        if is_anothers or (block.state is BlockState.TENTATIVE and block.orphan_until):
            return
        self._free(index, now)
        if peer.address not in self._table.claims_of:
            peer.claimed_until = -math.inf  # it has said goodbye

    # --- what third nodes tell ----------------------------------------------------------------------

    def told_own(self, message: Hearsay, peer: Peer) -> tuple[Claim, ...]:
        """Those of the told claims that are the peer's own, and not known to be."""
        own = (claim for claim in message.claims if claim.owner == peer.address and claim.closed_s)
        return tuple(
            Claim(claim.index, min(MAX_TIMEOUT_S, claim.closed_s))
            for claim in own
            if (block := self._table.get(claim.index)) is None or not block.is_claimed_by(peer.address)
        )

    def on_hearsay(self, message: Hearsay, peer: Peer, now: float) -> None:
        """A peer tells of others' blocks. What this node knows itself, it knows better."""
        for claim in message.claims:
            if not self._is_tracked(claim.index, peer) or not claim.closed_s:
                self._context.count("swarm.drop.bad-index")
            elif claim.owner != peer.address:  # its own are taken as announced (``told_own``)
                self._hear_of(claim, now)
        self._inquirer.ensure_supply(now)

    def _hear_of(self, claim: HeardClaim, now: float) -> None:
        """A third node tells of a claim. It counts if this node knows of no other, and makes it wary of what is its
        own."""
        block, own_address = self._table.get(claim.index), self._context.address
        if block is not None and claim.owner == UNKNOWN_ADDRESS and self._orphans.is_adopting(block, now):
            pass  # whoever tells is asked for its consent before anything new is leased from the block
        elif block is not None and block.state is BlockState.OURS:
            if block.is_resumed and claim.owner not in (own_address, UNKNOWN_ADDRESS):
                self._hold_contested(block, claim.owner, now)
        elif block is None or block.state in (BlockState.TENTATIVE, BlockState.CLAIMING):
            if claim.owner != own_address:
                self._enter(claim, now)
            elif not self._leases.has_block(claim.index):
                # This node's before it lost its memory: leases that it does not know may run in it.
                self._enter(replace(claim, owner_id=ZERO_ID, owner=UNKNOWN_ADDRESS), now)

    def refused(self, index: int, owner_id: bytes, owner: bytes, now: float) -> None:
        """A block that this node wants, or owned, stands in the registry as another's."""
        block = self._table.get(index)
        claim = HeardClaim(index, self._context.config.block_timeout_s, owner_id, owner)
        if block is not None and block.state is BlockState.OURS:
            self._enter(claim, now)
        elif block is not None and (block.was_free or block.owner_address != owner):
            self._hear_of(claim, now)  # else its owner has fallen silent, and stands there for a while

    def _enter(self, heard: HeardClaim, now: float) -> None:
        """A block is closed for as long as a peer, or the store, says of its silent owner, and for no longer."""
        closed_s = min(MAX_TIMEOUT_S, heard.closed_s)
        owner = self._peers.note_missing(heard.owner, heard.owner_id, now + closed_s, now)
        self._claimed(Claim(heard.index, closed_s), BlockEvent.CLAIMED_BY_STRONGER, owner, now, is_hearsay=True)
        self._context.count("swarm.hearsay_taken")

    # --- who is there -------------------------------------------------------------------------------

    def _note_presence(self, peer: Peer, claims: Sequence[Claim], now: float) -> None:
        """Note for how long an owner is to be reckoned with."""
        if -math.inf < peer.claimed_until <= now:
            self._sync.on_return(peer, now)
        timeouts = [claim.timeout_s for claim in claims if claim.timeout_s]
        if timeouts:
            peer.expected_s = longest_period_s(self._context, min(timeouts), is_classic=not peer.is_ours)
            self._peers.note_claim(peer, now + max(timeouts))

    def note_owns_nothing(self, peer: Peer, now: float) -> None:
        """A ddhcp node says that it has nothing to announce: as good as an announcement. What it was heard to promise
        before is kept to all the same."""
        peer.claims_at = now
        peer.expected_s = longest_silence_s(self._context)
