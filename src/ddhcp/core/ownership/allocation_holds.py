"""Suspend allocation in own blocks (a "hold"): their leases are renewed, but no address is allocated.

A block that was adopted or disputed may contain unknown leases of another node. Until these have expired, any client
that renews an unbound address there is accepted.

An adopted block may also be in use beyond a partition. It stays on hold until its arbiters and its former owner have
consented or timed out (``claim_arbitration.py``).
"""

from __future__ import annotations

from ..identity.peer import Peer
from ..membership.discovery import PeerDiscovery
from ..membership.persisted_claims import PersistedClaims
from ..state.blocks import Block
from ..state.component import Component, State
from ..state.internal_events import AddressesFree, UnknownLeasesExpired
from ..state.timers import Timers
from .claim_announcements import Announcer
from .claim_arbitration import MAX_BLOCKS_PER_HELLO, ClaimArbitration

MAX_RETRY_S = 5.0  # the longest interval between consent requests for an adopted block
MIN_RETRY_S = 1.0  # the shortest


class AllocationHolds(Component):
    """Tracks the address blocks in which allocation is suspended, and resumes it when that is safe."""

    def __init__(
        self,
        state: State,
        discovery: PeerDiscovery,
        persisted_claims: PersistedClaims,
        arbitration: ClaimArbitration,
        announcer: Announcer,
    ) -> None:
        super().__init__(state)
        self._discovery = discovery
        self._persisted_claims = persisted_claims
        self._arbitration = arbitration
        self._announcer = announcer
        self._check_at: Timers[int] = Timers()  # when a hold may end
        self._adopted_at: dict[int, float] = {}  # adoption time by block
        self._with_unknown_leases = set[int]()  # blocks in which there may be leases that are not known here

    def __len__(self) -> int:
        return len(self._check_at)

    def __contains__(self, index: int) -> bool:
        return index in self._check_at

    def accepts_unknown_leases(self, index: int) -> bool:
        """Return whether address block ``index`` may contain unknown leases, so that renewals of them are accepted."""
        return index in self._with_unknown_leases

    def is_adopted(self, index: int) -> bool:
        """Return whether allocation in block ``index`` is suspended because it was taken over from a lost owner."""
        return index in self._adopted_at

    def deadline(self) -> float:
        """Return when :meth:`run` must next resume allocation in suspended address blocks, infinity if never."""
        return self._check_at.next_at()

    def hold(self, index: int, until: float) -> None:
        """Suspend allocation in an address block until at least ``until``, when unknown leases in it have expired."""
        self._with_unknown_leases.add(index)
        self._hold(index, until)

    def hold_adopted(self, index: int, now: float) -> None:
        """Suspend allocation in a taken-over address block until the required peers have consented."""
        self._adopted_at[index] = now
        self._hold(index, now)

    def _hold(self, index: int, until: float) -> None:
        self._leases.suspend_block(index)
        self._check_at.set(index, max(until, self._check_at.at(index, until)))

    def lift(self, index: int, now: float) -> None:
        """Resume allocation in an address block early: the other claimant's leases have been merged."""
        if index in self._check_at:
            self._check_at.set(index, now)

    def forget(self, index: int) -> None:
        """Discard the suspension of allocation in an address block."""
        self._check_at.cancel(index)
        self._adopted_at.pop(index, None)
        self._with_unknown_leases.discard(index)

    def run(self, now: float) -> None:
        """Resume allocation in blocks whose suspension is over, and repeat consent requests for those taken over."""
        requests: dict[bytes, tuple[Peer, list[Block]]] = {}
        while (index := self._check_at.pop(now)) is not None:
            if index in self._with_unknown_leases and self._leases.has_block(index):
                self._with_unknown_leases.remove(index)
                self._context.internal_events.append(UnknownLeasesExpired(index))
            block = self._table.ours.get(index) or self._table.claiming.get(index)  # it may be fenced
            lacking = (
                self._arbitration.missing_consents(block, now) if block is not None and self.is_adopted(index) else []
            )
            if block is not None and lacking:
                for peer in lacking:
                    requests.setdefault(peer.address, (peer, []))[1].append(block)
                waited_s = now - self._adopted_at[index]
                self._check_at.set(index, now + min(MAX_RETRY_S, max(MIN_RETRY_S, waited_s)))
                continue
            self.forget(index)
            if index in self._table.ours:
                self._leases.resume_block(index)
                self._persisted_claims.forget(index, now)
                self._context.internal_events.append(AddressesFree())
        for peer, blocks in requests.values():
            self._request_consent(peer, blocks[:MAX_BLOCKS_PER_HELLO], now)

    def _request_consent(self, peer: Peer, blocks: list[Block], now: float) -> None:
        """Unicast this node's claims of taken-over address blocks to a peer, and request its consent."""
        self._announcer.unicast_claims(blocks, peer, now)
        self._discovery.probe(peer.address, tuple(block.index for block in blocks), are_owned=True)
