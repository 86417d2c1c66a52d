"""The keepers of a block: the few nodes that have a say in who owns it.

All nodes find the same keepers without a word. They are the first two at or before the block on the ring of shares
(``placement.py``), so the first one is the node whose share the block belongs to. A node claims a block of its own
share without asking. For any other block it needs the consent of both keepers, by name.

A keeper consents to one node at a time, and writes that down before it answers. It refuses everybody else until that
node says that it does not own the block, or has been silent for a promise. So of two nodes that do not hear each other
at most one gets the block.
"""

from __future__ import annotations

import math
from collections.abc import Iterable
from itertools import islice
from typing import Final

from ...swarm import CAN_CONSENT, CAN_KEEP
from ..membership.discovery import PeerDiscovery
from ..membership.persisted_claims import PersistedClaims
from ..membership.placement import Placement
from ..records import StoredClaim
from ..remedies import Remedy
from ..state.blocks import ZERO_ID, Block
from ..state.component import Component, State
from ..state.peers import Peer, Peers

KEEPERS: Final = 2  # of a block; the claimer counts if it is one
ASK_AGAIN_S: Final = 0.25  # between two questions to a keeper that has not consented
CONSENT_WITHIN_S: Final = 2.5  # a block to which its keepers did not consent by then is given up, another chosen
SILENT_S: Final = 10.0  # blocks of a keeper that did not answer are left alone for so long
MAX_ASKED: Final = 255  # blocks that one HELLO names
MAX_PROBED: Final = 32  # nodes that are asked at a time
MAX_GRANTED: Final = 65536  # blocks that this node has consented to; past that it refuses


class Keepers(Component):
    """Knows the keepers of each block, asks them for their consent, and gives this node's own."""

    def __init__(
        self, state: State, discovery: PeerDiscovery, placement: Placement, persisted_claims: PersistedClaims
    ) -> None:
        super().__init__(state)
        self._discovery = discovery
        self._placement = placement
        self._persisted_claims = persisted_claims
        self._granted: dict[int, tuple[bytes, float]] = {}  # by block: who has this node's consent, and since when
        self._doubted_at: dict[int, float] = {}  # by block: when that node was asked last whether it owns it
        self._silent_until: dict[bytes, float] = {}  # keepers that did not answer
        self._refused_until: dict[int, float] = {}  # blocks that were asked for in vain

    def is_cautious(self, now: float) -> bool:
        """Whether a known node is missing, so that blocks which it keeps are not claimed. For people."""
        return self._context.is_careful and self._peers.is_any_missing(now)

    @property
    def _are_asked(self) -> bool:
        return self._context.has(Remedy.KEEPERS) and self._context.is_careful

    # --- who they are -------------------------------------------------------------------------------

    def _may_be_at_work(self, peer: Peer, now: float) -> bool:
        """Whether a peer may be a ddhcp node that owns blocks, perhaps beyond a parted link. One that stopped in good
        order has no say, whatever it announced last."""
        is_running = (not peer.has_left or bool(peer.partner_address)) and Peers.may_be_ours(peer, now)
        return is_running and Peers.at_work_until(peer, self._context.silence_s) > now

    def _counts(self, address: bytes, index: int, now: float) -> bool:
        """Return whether a node may be a keeper of a block. One that fails probes drops out by that subnet's timer."""
        peer = self._peers.get(address)
        if peer is None or not self._may_be_at_work(peer, now):
            return address == self._context.address
        alive_at = max(peer.heard_at, peer.beacon_at, self._context.link_up_at)
        return not peer.is_unreachable or now < alive_at + self._context.keep_off_s(self._times.longest_s(index))

    def _of(self, index: int, now: float) -> tuple[bytes, ...]:
        """The addresses of the keepers of a block, this node among them if it is one."""
        return self._placement.keepers(index, KEEPERS, lambda address: self._counts(address, index, now), now)

    def speaks_for(self, index: int, asking: Peer, now: float) -> bool:
        """Whether this node is one of the two that tell others of a block if its owner does not: the first that are
        there, ``asking`` not among them."""

        def is_there(address: bytes) -> bool:
            peer = self._peers.get(address)
            # Those of earlier versions may say nothing of it, or that its owner is gone.
            is_heard = peer is not None and peer is not asking and peer.can(CAN_KEEP) and Peers.is_there(peer, now)
            return address == self._context.address or (is_heard and self._counts(address, index, now))

        return self._context.address in self._placement.keepers(index, KEEPERS, is_there, now)

    def _others(self, index: int, now: float) -> list[Peer]:
        """Who has to consent before this node owns a block."""
        keepers = [self._peers.get(address) for address in self._of(index, now) if address != self._context.address]
        asked = [peer for peer in keepers if peer is not None]
        # Earlier versions ask everybody instead of the keepers, so everybody has to ask them.
        earlier = self._peers.earlier(now) if self._context.pool.is_home(index) else []
        return asked + [peer for peer in earlier if peer not in asked]

    # --- asking -------------------------------------------------------------------------------------

    def may_choose(self, index: int, now: float) -> bool:
        """Whether it is worth while to claim a free block: those who have to consent seem to be there."""
        if not self._are_asked:
            return True
        if self._refused_until.get(index, -math.inf) > now or self.has_granted(index, now):
            self._doubt_if_unused(index, now)
            return False
        return self._is_own_share(index, now) or not any(self._is_silent(x, now) for x in self._others(index, now))

    def _is_own_share(self, index: int, now: float) -> bool:
        """Whether nobody can own a block without this node's consent."""
        return self._placement.is_ours(index, now) and not self._unheard(now)

    def _unheard(self, now: float) -> list[Peer]:
        """Who may own blocks without this node's knowledge: while its clock stood still for long the others reckoned
        without it, so it has to hear first what each of them announces."""
        context = self._context
        if now >= context.counted_out_until:
            return []
        since = context.stood_still_at
        unheard = [peer for peer in self._peers if peer.claims_at < since and self._may_be_at_work(peer, now)]
        if not unheard:
            context.counted_out_until = -math.inf
        return unheard

    def _is_silent(self, peer: Peer, now: float) -> bool:
        is_silent = peer.heard_at == -math.inf or peer.is_unreachable or Peers.is_missing(peer, now)
        return is_silent or self._silent_until.get(peer.address, -math.inf) > now

    def have_consented(self, block: Block, now: float) -> bool:
        """Whether this node may own a block that it claims, as far as others have to agree. To an adopted one they may
        agree later (``holds.py``)."""
        is_adopted = not block.was_free and not block.is_forfeited
        return is_adopted or not (self.lacking(block, now) or self.has_granted(block.index, now))

    def lacking(self, block: Block, now: float) -> list[Peer]:
        """Who has yet to agree that a block is this node's: its keepers, and the former owner of an adopted one, if
        that may be at work."""
        if not self._are_asked or (block.was_free and self._is_own_share(block.index, now)):
            return []
        if block.is_forfeited and (unheard := self._unheard(now)):
            return unheard
        asked = self._others(block.index, now)
        former = self._peers.get(block.former_owner)
        if former is not None and former not in asked and self._may_be_at_work(former, now):
            asked.append(former)
        return [peer for peer in asked if peer.address not in block.consents]

    def ask(self, blocks: Iterable[Block], now: float) -> None:
        """Ask those who have not yet consented to this node's claims of these blocks."""
        asked: dict[tuple[bytes, bool], list[int]] = {}
        for block in blocks:
            self._doubt(block.index, now)
            for peer in self.lacking(block, now):
                # Earlier versions agree to that only as long as they hear the block announced.
                are_owned = block.is_forfeited and peer.can(CAN_KEEP)
                asked.setdefault((peer.address, are_owned), []).append(block.index)
        for (address, are_owned), indices in islice(asked.items(), MAX_PROBED):
            self._discovery.probe(address, tuple(indices[:MAX_ASKED]), are_owned=are_owned)

    def ask_former_owner(self, block: Block) -> None:
        """A block that another node owned is being claimed: that node may be there, and only its announcements, and
        this node's inquiries, be lost."""
        owner = self._peers.get(block.owner_address) if self._are_asked else None
        if owner is not None and owner.can(CAN_CONSENT):
            self._discovery.probe(owner.address, (block.index,))

    def note_in_vain(self, block: Block, now: float) -> None:
        """The claim of a block is given up, as somebody did not consent: others are chosen for a while."""
        self._refused_until = {index: until for index, until in self._refused_until.items() if until > now}
        self._refused_until[block.index] = now + self._context.config.tentative_timeout_s
        for peer in self._others(block.index, now):
            if peer.heard_at < block.claimed_since and peer.address not in block.consents:
                self._silent_until[peer.address] = now + SILENT_S

    # --- consenting ---------------------------------------------------------------------------------

    def has_granted(self, index: int, now: float) -> bool:
        """Whether another node may own a block because this one consented to that."""
        granted = self._granted.get(index)
        if granted is None:
            return False
        peer = self._peers.get(granted[0])
        if now < granted[1] + self._context.silence_s and (peer is None or now < peer.gone_at):
            return True
        self._take_back(index, now)
        return False

    def grant(self, index: int, peer: Peer, now: float, *, was_its: bool = False) -> bool:
        """A node asks for consent to its claim of a block, which is nobody's as far as is known here. Whether it gets
        it. That is stored with the effects of this event. ``was_its``: it knows the leases in it, and also asks the
        node that owned it before."""
        if not self._are_asked:
            return True
        if self._unheard(now):
            return False
        if peer.can(CAN_KEEP) and self._context.address not in self._of(index, now):
            return was_its  # else others are to be asked, as this node sees it
        if self.has_granted(index, now) and self._granted[index][0] != peer.address:
            self._doubt(index, now)
            return False
        if index not in self._granted and len(self._granted) >= MAX_GRANTED:
            return False
        granted_at = self._granted.get(index, (b"", -math.inf))[1]
        if now - granted_at > self._context.config.tentative_timeout_s:  # else it only asks again
            self._granted[index] = (peer.address, now)
            until = now + self._context.silence_s
            self._persisted_claims.may_be_anothers(StoredClaim(index, ZERO_ID, peer.address, until))
        return True

    def restore(self, claim: StoredClaim) -> None:
        """Before this node was restarted it had consented to a claim."""
        self._granted[claim.index] = (claim.owner, claim.closed_until - self._context.silence_s)

    def _doubt(self, index: int, now: float) -> None:
        """Ask the node that has this one's consent whether it owns the block."""
        if self.has_granted(index, now) and now - self._doubted_at.get(index, -math.inf) >= ASK_AGAIN_S / 2:
            self._doubted_at[index] = now
            self._discovery.doubt(self._granted[index][0], (index,))

    def _doubt_if_unused(self, index: int, now: float) -> None:
        """Ask about a consent that has not led to a claim: with long leases it would close the block for days."""
        granted = self._granted.get(index)
        if granted is not None and now > max(granted[1], self._doubted_at.get(index, 0.0)) + SILENT_S:
            self._doubt(index, now)

    def note_disclaimed(self, index: int, peer: Peer, now: float) -> None:
        """A node said that it does not own a block: others may have it."""
        if self._granted.get(index, (b"", 0.0))[0] == peer.address:
            self._take_back(index, now)

    def note_claimed(self, index: int) -> None:
        """Somebody announced a block as its own: that is known without this node's consent."""
        self._granted.pop(index, None)
        self._doubted_at.pop(index, None)

    def forget_owner(self, index: int, now: float, *, is_free: bool = False) -> None:
        """A block is no other node's any more, as far as is known. What is written down of its owner goes, but for this
        node's consent. ``is_free``: its owner gave it up."""
        if not self.has_granted(index, now):
            self._persisted_claims.forgotten(index, now, is_free=is_free)

    def _take_back(self, index: int, now: float) -> None:
        self.note_claimed(index)
        self._persisted_claims.forgotten(index, now, is_free=True)


def is_late(block: Block, now: float) -> bool:
    """Whether a block that this node's clock cost it may be had back as late as a silent node's promise ends. Clients
    do not wait for that."""
    return block.is_forfeited and now - block.claimed_since >= CONSENT_WITHIN_S
