"""The blocks of this node: how they come to be its own, and how they cease to be.

Which blocks are claimed, and when, is decided in ``inquirer.py``; for how long they are promised in ``announcer.py``.
"""

from __future__ import annotations

import logging

from ..effects import ForgetBlock, ForgetLease
from ..membership.persisted_claims import PersistedClaims
from ..records import StoredBlock, StoredClaim
from ..remedies import Remedy
from ..state.blocks import Block, BlockEvent, BlockState
from ..state.component import Component, State
from ..state.internal_events import AddressesFree, BlockLost
from ..state.lease import LEASED, Lease
from ..state.peers import Peer
from .announcer import Announcer
from .block_selection import BlockSelector
from .claim_lifetime import full_timeout_s
from .holds import Holds
from .inquirer import Inquirer
from .orphans import Orphans
from .spare_addresses import SpareAddresses


class OwnBlocks(Component):
    """Gains and gives up blocks."""

    def __init__(
        self,
        state: State,
        persisted_claims: PersistedClaims,
        choice: BlockSelector,
        announcer: Announcer,
        supply: SpareAddresses,
        inquirer: Inquirer,
        holds: Holds,
        orphans: Orphans,
    ) -> None:
        super().__init__(state)
        self._persisted_claims = persisted_claims
        self._choice = choice
        self._announcer = announcer
        self._supply = supply
        self._inquirer = inquirer
        self._holds = holds
        self._orphans = orphans

    # --- gained ---------------------------------------------------------------------------------

    def own(self, block: Block, now: float) -> None:
        """A block has become this node's, whether it was inquired, adopted, handed over or resumed."""
        former_id, former = block.owner_id, block.owner_address
        self._table.set_owner(block, self._context.node_id, self._context.address)
        block.timeout_s = 0
        block.expires_at = now  # what a former owner promised, or another node told of it, is not promised by this one
        block.empty_since = now
        block.is_resumed = block.is_forfeited = block.was_free = False
        block.missed_s = 0.0
        block.consents = frozenset()
        self._persisted_claims.forgotten(block.index, now)
        self._leases.resume_block(block.index)
        if block.index in self._holds:
            self._leases.suspend_block(block.index)
        self._orphans.on_owned(block, now)
        if self._holds.is_adopted(block.index):
            block.former_owner = former
            until = now + self._context.promise_s
            self._persisted_claims.may_be_anothers(StoredClaim(block.index, former_id, former, until))

    def own_inquired(self, blocks: list[Block], now: float) -> None:
        """Nobody objected to these."""
        for block in blocks:
            self.own(self._table.apply(block.index, BlockEvent.UNCONTESTED), now)
        self._context.log(logging.INFO, "blocks-claimed", blocks=[block.index for block in blocks])
        self._announcer.announce(blocks, now)
        self._announcer.refresh_soon(now)
        for block in blocks:
            self._orphans.settle(block.index)
        self._context.internal_events.append(AddressesFree())

    def resume(self, stored: StoredBlock, now: float, *, are_addresses_kept: bool) -> bool:
        """Take a block from the store as this node's again; nothing is announced yet. If its promise ran out meanwhile
        that is done only for clients whose addresses are still kept: another node may have adopted the block, so it is
        inquired anew, as after a promise that ran out unheard. Whether it was taken."""
        has_lapsed = stored.promised_until <= now
        if self._table.state(stored.index) is not BlockState.FREE or (has_lapsed and not are_addresses_kept):
            return False
        block = self._table.apply(stored.index, BlockEvent.WE_RESUME)
        self.own(block, now)
        block.is_resumed = True
        block.is_saved = True  # so its announcement waits for no commit, which a renewal that needs none would pass
        block.unsure_until = now + full_timeout_s(self._context)
        self._table.set_lapse(block, max(now, stored.promised_until))
        if has_lapsed:
            self._holds.hold_adopted(stored.index, now)
        return True

    def take_over(self, index: int, now: float) -> bool:
        """Own a block that its owner hands over; the caller adds its leases and then announces it."""
        if self._table.state(index) is BlockState.BLOCKED:
            return False
        block = self._table.apply(index, BlockEvent.WE_TAKE_OVER)
        self._orphans.on_claimed(block, now)  # the giver tells all its leases
        self.own(block, now)
        block.unsure_until = now + full_timeout_s(self._context)
        return True

    # --- given up -------------------------------------------------------------------------------

    def forget(self, block: Block) -> list[Lease]:
        """A block is not, or may not be, this node's any more: forget that, here and in the store, and the leases in
        it, which are returned."""
        leases = self._leases.drop_block(block.index)
        for lease in leases:  # they end sooner than they say if this node's clock stood still
            lease.expires_at -= block.missed_s
        self._holds.forget(block.index)
        self._choice.let_go(block.index)
        block.is_saved = False
        self._context.effects.append(ForgetBlock(block.index))
        self._context.effects.extend(ForgetLease(lease.address) for lease in leases)
        return leases

    def lose(self, block: Block, winner: Peer, now: float, *, was_owned: bool) -> None:
        """The claim of another node stands over this one's. The clients of the block renew there."""
        context, lost = self._context, BlockLost(block.index, winner, self.forget(block))
        context.internal_events.append(lost)
        # While this node stops it is the one that takes the block, whose claim outran its acknowledgement.
        level = logging.INFO if context.stopping else logging.WARNING
        if was_owned:
            self._supply.note_in_vain(now)
            context.count("swarm.blocks_lost")
            context.log(level, "block-lost", block=block.index)
        active = sum(lease.state is LEASED for lease in lost.leases)
        if active:
            context.log(level, "leases-moved", block=block.index, leases=active)

    def fence(self, blocks: list[Block], now: float) -> None:
        """Stop serving from blocks whose promise ran out unheard (the link was down, or this machine slept): others may
        have taken them. Their leases are kept, and they are inquired anew."""
        if not self._context.has(Remedy.FENCING):
            for block in blocks:
                self._table.set_lapse(block, now + self._announcer.timeout_s(block))
            return
        for block in blocks:
            self._table.apply(block.index, BlockEvent.TIMED_OUT)
            self._leases.suspend_block(block.index)
            self._choice.let_go(block.index)
            self._context.count("swarm.blocks_fenced")
            self._context.log(logging.WARNING, "promise-lapsed", block=block.index)
        self._inquirer.begin(blocks, now)

    def give_up_needless(self, now: float) -> None:
        """Give up blocks that no client needed for the needless timeout, latest claimed first, keeping the spares."""
        config = self._context.config
        keep = self._supply.needed(self._demand.at_home, now)
        given_up: list[int] = []
        for block in reversed(list(self._table.ours.values())):
            if block.index in self._holds or not self._leases.is_unused(block.index) or self._has_hosts(block.index):
                block.empty_since = now
            elif now - block.empty_since >= config.needless_timeout_s and self._leases.free_beside(block.index) >= keep:
                given_up.append(block.index)
                self._drop(block)
        self._tell_given_up(given_up)

    def _has_hosts(self, index: int) -> bool:
        """Whether hosts had their reserved addresses in an own block. They come back, and are not to wait until it is
        claimed again, unless others may need it by now."""
        hosts = self._leases.plan.reserved_in(index)
        return bool(hosts and self._table.free) and any(self._leases.at(address) is not None for address in hosts)

    def _tell_given_up(self, indices: list[int]) -> None:
        """Tell the swarm that these blocks (already dropped) are free."""
        if indices:
            self._announcer.give_up(indices)
            self._context.log(logging.INFO, "blocks-given-up", blocks=indices)

    def _drop(self, block: Block) -> None:
        """An own block is free again, its history forgotten."""
        self._table.apply(block.index, BlockEvent.WE_GIVE_UP)
        self.forget(block)

    def hand_to(self, block: Block, node_id: bytes, address: bytes, now: float) -> None:
        """An own block now belongs to the node at ``address``, to which it was handed over."""
        timeout_s = self._announcer.timeout_s(block)
        self._drop(block)
        theirs = self._table.apply(block.index, BlockEvent.CLAIMED_BY_STRONGER)
        self._table.enter_claim(theirs, node_id, address, timeout_s, now)
        self._persisted_claims.heard(theirs, now)

    def abandon(self) -> None:
        """Stop inquiring and give up the blocks that have no leases (the node stops)."""
        for block in list(self._table.claiming.values()):
            self._table.apply(block.index, BlockEvent.WE_GIVE_UP)
        unused = [block for block in self._table.ours.values() if self._leases.is_unused(block.index)]
        for block in unused:
            self._drop(block)
        self._tell_given_up([block.index for block in unused])
