"""Telling a node about blocks whose owners cannot tell it themselves (HEARSAY).

An owner answers for its blocks itself. One that is down, or cut off, does not, though leases in its blocks run; a
newcomer would take them for free. So two of the nodes that remember the owner's claim tell whoever asks: those that
keep the block, as far as they are there.
"""

from __future__ import annotations

import math
from collections.abc import Iterable
from itertools import islice

from ...swarm import CAN_REDIRECT, HeardClaim, Redirect
from ..remedies import Remedy
from ..state.blocks import UNKNOWN_ADDRESS, ZERO_ID, Block, BlockState
from ..state.component import Component, State
from ..state.peers import Peer
from .announcer import CLAIMS_PER_MESSAGE, tell_claims
from .keepers import Keepers
from .unreachable_owners import UnreachableOwners

MAX_TOLD = 8 * CLAIMS_PER_MESSAGE  # blocks told in answer to one question: a newcomer asks about the others by INQUIRE
TELL_PAUSE_S = 1.0  # at least, between two answers to one node's question for everything


class RelayedClaims(Component):
    """Tells what this node knows of other nodes' blocks."""

    def __init__(self, state: State, keepers: Keepers, unreachable: UnreachableOwners) -> None:
        super().__init__(state)
        self._keepers = keepers
        self._unreachable = unreachable
        self._told_at: dict[bytes, float] = {}

    # --- who asks -------------------------------------------------------------------------------

    def on_asked_for_all(self, peer: Peer, now: float) -> None:
        """A newcomer asked for everybody's claims: tell it those of silent owners, and its own, if it has not announced
        any since it started anew: it may have lost its memory."""
        if now - self._told_at.get(peer.address, -math.inf) < TELL_PAUSE_S:
            return
        has_forgotten = peer.claimed_until > now and peer.claims_at < peer.started_anew_at
        if not has_forgotten and not self._table.counts[BlockState.ORPHAN] and not self._peers.is_any_missing(now):
            return
        self._told_at = {address: at for address, at in self._told_at.items() if now - at < TELL_PAUSE_S}
        self._told_at[peer.address] = now

        def is_news(block: Block) -> bool:
            is_its_own = has_forgotten and block.owner_address == peer.address and block.state is BlockState.CLAIMED
            is_unsaid = is_its_own or self._unreachable.is_silent(block, now)
            return is_unsaid and self._keepers.speaks_for(block.index, peer, now)

        self.tell(list(islice(filter(is_news, self._table.known.values()), MAX_TOLD)), peer, now)

    def on_inquired(self, indices: Iterable[int], peer: Peer, now: float) -> None:
        """A ddhcp node inquired blocks: tell it of those that others own. It has not heard them announced, and may not
        hear their owners object."""
        blocks = (self._table.get(index) for index in indices)
        self.tell([block for block in blocks if block is not None and self._is_to_know(peer, block, now)], peer, now)

    def _is_to_know(self, peer: Peer, block: Block, now: float) -> bool:
        """Whether this node has to tell a peer that a block is another's."""
        is_owned = block.state is BlockState.CLAIMED and self._unreachable.may_still_own(block)
        return is_owned and self._keepers.speaks_for(block.index, peer, now)

    def on_rival(self, block: Block, peer: Peer, now: float) -> None:
        """A ddhcp node claims a block of which another owner was heard, and is there. The two may not hear each other:
        tell the one that claims."""
        owner = self._peers.get(block.owner_address)
        if owner is not None and not owner.has_left and self._is_to_know(peer, block, now):
            self.tell([block], peer, now)

    def answer_for(self, address: int, xid: int, chaddr: bytes, peer: Peer, now: float) -> None:
        """A ddhcp node asked this one about an address in another's block. If its owner is silent, tell what it was
        heard to promise: the asking node may have missed that, and its client is to wait."""
        block = self._table.get(self._context.pool.index_of(address))
        if block is not None and block.state is BlockState.CLAIMED and self._unreachable.is_silent(block, now):
            self.tell([block], peer, now)
        else:
            self.redirect(address, xid, chaddr, peer)

    def redirect(self, address: int, xid: int, chaddr: bytes, peer: Peer) -> bool:
        """Tell a ddhcp node who owns the address that it asked about, if that is known. Whether it is."""
        block = self._table.get(self._context.pool.index_of(address))
        if block is None or block.state is not BlockState.CLAIMED or not peer.can(CAN_REDIRECT):
            return False
        if block.owner_address in (UNKNOWN_ADDRESS, peer.address):
            return False
        self._context.tell(peer.address, Redirect(address, xid, chaddr, block.owner_address))
        return True

    # --- what is told ---------------------------------------------------------------------------

    def tell(self, blocks: Iterable[Block], peer: Peer, now: float) -> None:
        """Tell a node whose these blocks are, and for how long they are closed."""
        if self._context.has(Remedy.GUARDIAN):
            tell_claims(self._context, peer, [self._claim(block, peer, now) for block in blocks])

    def _claim(self, block: Block, peer: Peer, now: float) -> HeardClaim:
        """What to tell a node of a block. Rounded down: two nodes that tell each other what they were told must not
        make it longer. Of an orphan its former owner alone is told whose it was: it may know what is in it."""
        is_orphan, is_its_own = block.state is BlockState.ORPHAN, block.owner_address == peer.address
        if is_orphan:
            until = block.orphan_until
        elif block.is_overdue and is_its_own:  # it is heard: leases alone may keep it off
            until = self._unreachable.leases_end_at(block)
        else:
            until = self._unreachable.owned_until(block, now)
        is_named = is_its_own or not is_orphan
        owner = (block.owner_id, block.owner_address) if is_named else (ZERO_ID, UNKNOWN_ADDRESS)
        return HeardClaim(block.index, math.floor(until - now), *owner)
