"""Keeping copies of the leases of other nodes' blocks, so that an owner's death costs its clients nothing.

Kept in memory only: a node that starts anew says so in its HELLO, and the owners tell it everything again.
"""

from __future__ import annotations

import logging
import math

from ...swarm import (
    LEASE_EXPIRED,
    LEASE_LEASED,
    LeaseRecord,
    Progress,
    Replicate,
    ReplicateAck,
    Section,
)
from ..ownership.foreign_claims import ForeignClaims
from ..ownership.lease_merge import LeaseMerger
from ..ownership.own_blocks import OwnBlocks
from ..ownership.ownership import Ownership
from ..ownership.registry import Registry
from ..remedies import Remedy
from ..state.blocks import DRIFT, TRANSIT_S, BlockState
from ..state.component import Component, State
from ..state.lease_copies import CopiedBlock
from ..state.leases import SHORTEST_GRANT_S
from ..state.peers import Peer
from .lease_records import heard

MAX_REPLICA_LEASES = 131_072  # of all blocks together, about 500 bytes each


class Replicas(Component):
    """The side that is told (``replication.py`` is the owner's)."""

    def __init__(
        self,
        state: State,
        ownership: Ownership,
        foreign_claims: ForeignClaims,
        own_blocks: OwnBlocks,
        merger: LeaseMerger,
        registry: Registry,
    ) -> None:
        super().__init__(state)
        self._ownership = ownership
        self._foreign_claims = foreign_claims
        self._own_blocks = own_blocks
        self._merger = merger
        self._registry = registry
        self._prolonged: dict[int, float] = {}  # leases that were prolonged in their owners' place; up to when
        self._full_until = -math.inf  # no copied block is over before this

    # --- prolonged here ---------------------------------------------------------------------------

    def prolong(
        self, address: int, identity: bytes, chaddr: bytes, wanted_s: int, now: float, under_way_s: float = 0.0
    ) -> int:
        """For how many seconds a client may renew an address whose owner is silent, 0 if not at all: for no longer than
        the owner, wherever it is, certainly holds the address for it. Nothing is refused on that knowledge.
        ``under_way_s``: within this the client hears of it."""
        lease = self._copies.at(address)
        if lease is None or not self._leases.belongs(lease, identity, chaddr):
            return 0
        if self._table.state(self._context.pool.index_of(address)) is not BlockState.CLAIMED:
            return 0  # an orphan by now: it is adopted when the client asks again
        lease_s = min(wanted_s, int(self._copies.grantable_s(lease, now) - under_way_s))
        if lease_s < min(wanted_s, SHORTEST_GRANT_S):
            return 0
        self._context.count("swarm.renewals_from_replica")
        if len(self._prolonged) >= MAX_REPLICA_LEASES:
            self._prolonged = {address: until for address, until in self._prolonged.items() if until > now}
        until = now + under_way_s + lease_s * (1 + DRIFT) + TRANSIT_S
        self._prolonged[address] = max(until, self._prolonged.get(address, until))
        return lease_s

    def _is_prolonged(self, record: LeaseRecord, now: float) -> bool:
        """Whether a lease that its owner takes to have ended runs on, because this node prolonged it."""
        return record.state == LEASE_EXPIRED and self._prolonged.get(record.address, now) > now

    # --- what owners tell -------------------------------------------------------------------------

    def on_claimed(self, index: int, source: bytes, timeout_s: int) -> None:
        """The node at ``source`` claims block ``index`` (or gives it up, with timeout 0)."""
        block = self._copies.blocks.get(index)
        if block is None:
            return
        if timeout_s == 0:
            if block.owner == source:
                self._copies.drop_block(index)
        elif block.owner != source:
            block.is_complete = False  # what its former owner told is history

    def on_started_anew(self, owner: bytes) -> None:
        """The node at ``owner`` forgot what it told this one: it will tell everything again."""
        for block in self._copies.blocks.values():
            if block.owner == owner:
                block.is_complete, block.stream = False, 0

    def on_replicate(self, message: Replicate, peer: Peer, now: float) -> None:
        """An owner tells of its blocks. One that did not say yet who it is, is asked, and tells them again."""
        if not peer.is_ours:
            return
        owned = len(self._table.ours)
        heard_of = [self._hear(section, peer, now) for section in message.sections]
        are_ours = any(section.is_yours or section.is_lost for section in message.sections)
        answer = ReplicateAck(tuple(block for block in heard_of if block is not None))
        self._context.tell(peer.address, answer, durable=are_ours)
        if len(self._table.ours) > owned:  # after the answer, so that the giver does not take it for a dispute
            self._ownership.announce_twice(now)

    def _hear(self, section: Section, peer: Peer, now: float) -> Progress | None:
        """What a section tells, and what to answer; None if there is no answer to it yet."""
        index, stream = section.index, section.stream
        if section.is_dropped:
            block = self._copies.blocks.get(index)
            if block is not None and block.owner == peer.address:
                self._copies.drop_block(index)
            return Progress(index, stream, section.sequence)
        if section.is_lost or (section.is_yours and index in self._table.ours):  # it may say that again
            return Progress(index, stream, section.sequence, is_refused=not self._inherits(section, now))
        if not self._context.pool.has_block(index) or index in self._table.ours or self._context.stopping:
            self._foreign_claims.object_directly(index, peer, now)
            return self._refuse(section)
        if self._ownership.owner_address(index) not in (None, peer.address):
            return None  # a block that has just changed hands: its new owner's claim is on the way, and it asks again
        return self._copy(section, peer, now)

    def _refuse(self, section: Section) -> Progress:
        self._context.count("swarm.drop.replica-refused")
        return Progress(section.index, section.stream, section.sequence, is_refused=True)

    def _copy(self, section: Section, peer: Peer, now: float) -> Progress | None:
        """Take the next section of a stream. One that came before is answered again, and without the one before it the
        stream has to begin anew."""
        index, stream, copies = section.index, section.stream, self._copies
        block = copies.blocks.get(index)
        if block is None or block.owner != peer.address or block.stream != stream:
            if not section.is_reset:
                return Progress(index, stream, 0, is_unknown=True)
            copies.drop_block(index)
            block = copies.blocks[index] = CopiedBlock(peer.address, stream)
        if section.sequence > block.sequence + 1:
            return Progress(index, stream, block.sequence, is_unknown=True)
        if section.sequence == block.sequence + 1:
            if len(copies) + len(section.leases) > MAX_REPLICA_LEASES and not self._make_room(index, now):
                copies.drop_block(index)
                return self._refuse(section)
            self._apply(block, section, now)
            ends = [record.remaining_s for record in section.leases if record.state == LEASE_LEASED]
            self._foreign_claims.prolong(index, peer, max(ends, default=0), now)
        if section.is_yours and block.is_complete and not self._take(index, peer, now):
            return None  # the giver says it again
        has_prolonged = any(self._is_prolonged(record, now) for record in section.leases)
        return Progress(index, stream, block.sequence, has_prolonged=has_prolonged)

    def _inherits(self, section: Section, now: float) -> bool:
        """Take leases that another node had in a block which is ours. False if it is not, or not for long."""
        if section.index not in self._table.ours or self._context.stopping or not self._context.has(Remedy.DISPUTES):
            return False
        pool = self._context.pool
        told = ((heard(record, section.index, pool, now), record.age_s) for record in section.leases)
        leases = [(lease, now - age_s if age_s else None) for lease, age_s in told if lease is not None]
        self._merger.merge_all(section.index, leases, now)
        return True

    def _take(self, index: int, giver: Peer, now: float) -> bool:
        """A node that stops gives a block to this one, which has a copy of all its leases. Whether it has it now."""
        if self._registry.is_used and not self._registry.stands(index, now):
            self._registry.take_from(index, giver.address, now)
            return False
        claimed = self._table.get(index)
        promised_s = max(0, int(claimed.expires_at - now)) if claimed is not None else 0
        if not self._own_blocks.take_over(index, now):
            return False
        self._context.log(
            logging.INFO, "block-taken-over", block=index, leases=self._leases.usage(index)[1],
            promised_seconds=promised_s,
        )  # fmt: skip
        return True

    def _make_room(self, index: int, now: float) -> bool:
        """Forget blocks whose leases have all ended, other than ``index``; whether there is room now."""
        copies = self._copies
        if now < self._full_until:
            return False
        ends = {other: copies.kept_until(other) for other in copies.blocks if other != index}
        for other, end in ends.items():
            if end <= now:
                copies.drop_block(other)
        self._full_until = min((end for end in ends.values() if end > now), default=now)
        return len(copies) + self._context.pool.block_size <= MAX_REPLICA_LEASES

    def _apply(self, block: CopiedBlock, section: Section, now: float) -> None:
        block.sequence = section.sequence
        block.is_complete = not section.has_more
        for record in section.leases:
            if self._is_prolonged(record, now):
                continue  # its owner is told so
            lease = heard(record, section.index, self._context.pool, now + DRIFT * record.remaining_s)
            if lease is not None:
                self._copies.put(block, lease)
            else:
                self._copies.discard(block, record.address)
