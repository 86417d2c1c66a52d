"""Acquire, suspend and release this node's address blocks.

``block_claiming.py`` decides when to claim a block, and ``claim_announcements.py`` for how long.
"""

from __future__ import annotations

import logging
import math

from ..effects import ForgetBlock
from ..identity.peer import Peer
from ..membership.persisted_claims import PersistedClaims
from ..records import StoredBlock, StoredClaim
from ..safeguards import Safeguard
from ..state.blocks import UNKNOWN_ADDRESS, Block, BlockEvent
from ..state.component import Component, State
from ..state.internal_events import AddressesFree
from ..state.lease import SELF
from .allocation_holds import AllocationHolds
from .block_claiming import SOON_GAP_S, BlockClaimer
from .block_selection import BlockSelector
from .claim_announcements import Announcer
from .orphaned_blocks import Orphans
from .spare_addresses import SpareAddresses


class OwnBlocks(Component):
    """Applies the gain or loss of an address block to the block table, the lease table and the store."""

    def __init__(
        self,
        state: State,
        persisted_claims: PersistedClaims,
        block_selector: BlockSelector,
        announcer: Announcer,
        supply: SpareAddresses,
        claimer: BlockClaimer,
        holds: AllocationHolds,
        orphans: Orphans,
    ) -> None:
        super().__init__(state)
        self._persisted_claims = persisted_claims
        self._selector = block_selector
        self._announcer = announcer
        self._supply = supply
        self._claimer = claimer
        self._holds = holds
        self._orphans = orphans

    # --- acquiring --------------------------------------------------------------------------------

    def own(self, block: Block, now: float) -> None:
        """Initialise an address block that this node has claimed, adopted, taken over or restored."""
        former_id, former = block.owner_id, block.owner_address
        self._table.set_owner(block, self._context.node_id, self._context.address)
        block.timeout_s = 0
        block.expires_at = now  # the previous owner's claim does not carry over
        block.empty_since = now
        block.is_resumed = block.is_forfeited = block.was_free = False
        block.clock_stopped_s = 0.0
        block.consents = frozenset()
        self._persisted_claims.forget(block.index, now)
        replicas = self._replica_sets.get(block.index)
        is_complete = (
            replicas is not None
            and replicas.epoch != 0
            and (replicas.is_represented_by(former) or (bool(replicas.peers) and not any(former)))
        )
        self._replica_sets.found(block.index)
        self._leases.set_own(block.index, True)
        self._leases.resume_block(block.index)
        if block.index in self._holds:
            self._leases.suspend_block(block.index)
        self._orphans.on_owned(block, now, is_complete=is_complete)
        if self._holds.is_adopted(block.index):
            if former == self._context.address:  # or a restart would take this node for a missing peer
                former = UNKNOWN_ADDRESS
            block.former_owner = former
            until = now + self._context.claim_lifetime_s
            self._persisted_claims.save_possible_owner(StoredClaim(block.index, former_id, former, until))

    def own_inquired(self, blocks: list[Block], now: float) -> None:
        """Take ownership of address blocks whose claim inquiries met no objection, and announce them."""
        for block in blocks:
            self.own(self._table.apply(block.index, BlockEvent.UNCONTESTED), now)
        self._context.log(logging.INFO, "blocks-claimed", blocks=[block.index for block in blocks])
        self._announcer.announce(blocks, now)
        self._announcer.refresh_soon(now)
        for block in blocks:
            self._orphans.settle(block.index)
        self._context.internal_events.append(AddressesFree())

    def resume(self, stored: StoredBlock, now: float) -> None:
        """Own a block from the lease store again. If its claim has expired, it is claimed again before it is served."""
        block = self._table.apply(stored.index, BlockEvent.WE_RESUME)
        self.own(block, now)
        block.is_resumed = True
        block.is_saved = True  # otherwise an ACK could overtake an announcement that waits for a commit
        self._table.set_expiry(block, max(now, stored.promised_until))
        if stored.promised_until <= now and not self._context.has_partner:
            self._holds.hold_adopted(stored.index, now)

    def take_over(self, index: int, now: float) -> None:
        """Own an address block that another replica set member announced; the caller announces it."""
        block = self._table.apply(index, BlockEvent.WE_TAKE_OVER)
        self._orphans.on_claimed(block, now)
        self.own(block, now)

    # --- releasing --------------------------------------------------------------------------------

    def _disown(self, block: Block) -> None:
        self._leases.set_own(block.index, False)
        self._leases.resume_block(block.index)
        self._holds.forget(block.index)
        self._selector.note_former_block(block.index)
        block.is_saved = False
        self._context.effects.append(ForgetBlock(block.index))

    def lose(self, block: Block, winner: Peer, now: float, *, was_owned: bool) -> None:
        """Stop announcing a block that another node has claimed. Its leases stay, to be merged with the winner's."""
        context, replicas = self._context, self._replica_sets.get(block.index)
        self._disown(block)
        if replicas is not None and replicas.is_represented_by(winner.address):
            return
        self._replica_sets.allow_allocation(block.index, False)
        if was_owned:
            self._supply.note_failed_claim(now)
            context.count("swarm.blocks_lost")
            context.log(logging.WARNING, "block-lost", block=block.index)
        if active := self._leases.usage(block.index)[1]:
            context.log(logging.WARNING, "leases-moved", block=block.index, leases=active)

    def fence(self, blocks: list[Block], now: float) -> None:
        """Stop serving own address blocks whose claims have expired, keep their leases, and claim them again."""
        if not self._context.has(Safeguard.FENCING):
            for block in blocks:
                self._table.set_expiry(block, now + self._announcer.timeout_s(block))
            return
        for block in blocks:
            self._table.apply(block.index, BlockEvent.TIMED_OUT)
            self._leases.suspend_block(block.index)
            self._selector.note_former_block(block.index)
            if (replicas := self._replica_sets.get(block.index)) is not None:
                self._replica_sets.resynchronise(replicas, now)  # this node may have been declared down
            self._context.count("swarm.blocks_fenced")
            self._context.log(logging.WARNING, "promise-lapsed", block=block.index)
        self._claimer.begin(blocks, now, SOON_GAP_S if self._context.has_partner else math.inf)

    def release_unused(self, now: float) -> None:
        """Release blocks that were unused for ``needless-timeout``, newest first, keeping enough spare addresses."""
        config = self._context.config
        keep = self._supply.needed(self._demand.at_home, now)
        released: list[int] = []
        for block in reversed(list(self._table.ours.values())):
            if block.index in self._holds or not self._may_release(block.index) or self._has_hosts(block.index):
                block.empty_since = now
            elif (
                now - block.empty_since >= config.needless_timeout_s
                and self._leases.free_without_block(block.index) >= keep
            ):
                released.append(block.index)
                self._drop(block)
        self._announce_released(released)

    def _may_release(self, index: int) -> bool:
        """Return whether all addresses of an own block are certainly free, and this node's to allocate."""
        leases, replicas = self._leases, self._replica_sets.get(index)
        is_all_ours = leases.is_unused(index) and leases.allocators(index) == [SELF] and leases.is_allowed(index)
        return is_all_ours and replicas is not None and replicas.is_connected()

    def _has_hosts(self, index: int) -> bool:
        """Return whether to keep an empty block because reserved hosts have used it and other blocks are free."""
        hosts = self._leases.plan.reserved_in(index)
        return bool(hosts and self._table.free) and any(self._leases.at(address) is not None for address in hosts)

    def _announce_released(self, indices: list[int]) -> None:
        """Announce and log the release of these address blocks."""
        if indices:
            self._announcer.announce_release(indices)
            self._context.log(logging.INFO, "blocks-given-up", blocks=indices)

    def _drop(self, block: Block) -> None:
        """Mark an own address block as free and delete its records."""
        self._table.apply(block.index, BlockEvent.WE_RELEASE)
        self._disown(block)
        self._replica_sets.drop(block.index)

    def abandon(self) -> None:
        """Cancel pending claims and release empty address blocks at shutdown."""
        for block in list(self._table.claiming.values()):
            self._table.apply(block.index, BlockEvent.WE_RELEASE)
        unused = [block for block in self._table.ours.values() if self._may_release(block.index)]
        for block in unused:
            self._drop(block)
        self._announce_released([block.index for block in unused])
