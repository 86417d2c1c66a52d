"""Own blocks that are held: leases in them are renewed, and none is given to a client that has none.

A block is held while another node's leases may run in it that this node does not know of: because it was adopted from
an owner that fell silent, or because another node claimed it too. Whoever renews an address there that nobody is known
to hold is believed to hold it.

An adopted block is held for another reason as well, and nobody is believed for it. A link may have parted, and beyond
it the owner be at work, or another survivor have adopted the block. So it is held until all who have a say in it have
agreed by name that it is this node's (``keepers.py``).
"""

from __future__ import annotations

from ..membership.discovery import PeerDiscovery
from ..membership.persisted_claims import PersistedClaims
from ..state.blocks import Block
from ..state.component import Component, State
from ..state.internal_events import AddressesFree
from ..state.peers import Peer
from ..state.timers import Timers
from .announcer import Announcer
from .keepers import MAX_ASKED, Keepers

ASK_AGAIN_S = 5.0  # who has not agreed to an adopted block is asked so often,
FIRST_AGAIN_S = 1.0  # but sooner at first: most answers are there by then


class Holds(Component):
    """The held blocks of one node."""

    def __init__(
        self,
        state: State,
        discovery: PeerDiscovery,
        persisted_claims: PersistedClaims,
        keepers: Keepers,
        announcer: Announcer,
    ) -> None:
        super().__init__(state)
        self._discovery = discovery
        self._persisted_claims = persisted_claims
        self._keepers = keepers
        self._announcer = announcer
        self._look_at: Timers[int] = Timers()  # when a hold may end
        self._adopted_at: dict[int, float] = {}  # by block, of those that were adopted
        self._believing = set[int]()  # blocks in which there may be leases that are not known here

    def __len__(self) -> int:
        return len(self._look_at)

    def __contains__(self, index: int) -> bool:
        return index in self._look_at

    def is_believing(self, index: int) -> bool:
        """Whether who renews an address of block ``index`` that nobody is known to hold is believed to hold it."""
        return index in self._believing

    def is_adopted(self, index: int) -> bool:
        """Whether block ``index`` is held because this node adopted it."""
        return index in self._adopted_at

    def deadline(self) -> float:
        """When :meth:`run` has something to do; infinity if never."""
        return self._look_at.next_at()

    def hold(self, index: int, until: float) -> None:
        """Hold an own block up to ``until``, or longer if it is held for longer already: leases of others may run in it
        as long."""
        self._believing.add(index)
        self._hold(index, until)

    def hold_adopted(self, index: int, now: float) -> None:
        """Hold an own block, which this node has just adopted, until it is certain that nobody else has it."""
        self._adopted_at[index] = now
        self._hold(index, now)

    def _hold(self, index: int, until: float) -> None:
        self._leases.suspend_block(index)
        self._look_at.set(index, max(until, self._look_at.at(index, until)))

    def lift(self, index: int, now: float) -> None:
        """End a hold early: the other claimant's leases have been merged."""
        if index in self._look_at:
            self._look_at.set(index, now)

    def forget(self, index: int) -> None:
        """A block is no longer this node's, or no longer to be held."""
        self._look_at.cancel(index)
        self._adopted_at.pop(index, None)
        self._believing.discard(index)

    def run(self, now: float) -> None:
        """End the holds that are over."""
        asked: dict[bytes, tuple[Peer, list[Block]]] = {}
        while (index := self._look_at.pop(now)) is not None:
            if index in self._believing and self._leases.has_block(index):
                self._believing.remove(index)
                self._leases.taint_block(index)  # clients that nobody here knows of may still be about
            block = self._table.ours.get(index) or self._table.claiming.get(index)  # anew, as its promise ran out
            lacking = self._keepers.lacking(block, now) if block is not None and self.is_adopted(index) else []
            if block is not None and lacking:
                for peer in lacking:
                    asked.setdefault(peer.address, (peer, []))[1].append(block)
                waited_s = now - self._adopted_at[index]
                self._look_at.set(index, now + min(ASK_AGAIN_S, max(FIRST_AGAIN_S, waited_s)))
                continue
            self.forget(index)
            if index in self._table.ours:
                self._leases.resume_block(index)
                self._persisted_claims.forgotten(index, now)
                self._context.internal_events.append(AddressesFree())
        for peer, blocks in asked.values():
            self._ask(peer, blocks[:MAX_ASKED], now)

    def _ask(self, peer: Peer, blocks: list[Block], now: float) -> None:
        """Tell a node alone that these blocks are owned here, as it may hear unicasts only, and ask whether it
        agrees."""
        self._announcer.tell_one(blocks, peer, now)
        self._discovery.probe(peer.address, tuple(block.index for block in blocks), are_owned=True)
