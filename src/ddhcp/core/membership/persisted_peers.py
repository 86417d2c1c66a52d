"""Persist the ddhcp peers, so that a node that restarts in a partition still requires their consent to claims.

A row records until when its peer may be active, including the time to the next write. New peers are written promptly,
and all rows are refreshed together.
"""

from __future__ import annotations

import math

from ..effects import ForgetPeer, SavePeer
from ..identity.peer import Peer
from ..records import StoredPeer
from ..safeguards import Safeguard
from ..state.component import Component, State
from .persisted_claims import SAVE_AFTER_S, SAVE_PAUSE_S

WRITTEN_EVERY = 0.5  # refresh interval, as a fraction of the time for which a silent peer counts as active
MAX_ROWS = 1024  # further peers are not persisted


class PersistedPeers(Component):
    """Writes the known ddhcp peers to the lease store, and restores them at startup."""

    def __init__(self, state: State) -> None:
        super().__init__(state)
        self._rows: dict[bytes, float] = {}  # persisted expiry, by peer address
        self._states: dict[bytes, tuple[int, bool]] = {}  # the stored partner address, and whether it is down
        self._new: dict[bytes, None] = {}
        self._save_new_at = math.inf
        self._saved_at = -math.inf
        self._save_all_at = -math.inf

    def rows(self) -> list[StoredPeer]:
        """Return the persisted peers."""
        known = ((self._peers.get(address), until) for address, until in self._rows.items())
        return [_row(peer, until) for peer, until in known if peer is not None]

    def deadline(self) -> float:
        """Return when new peers must be persisted. Periodic refreshes need no wakeup of their own."""
        return self._save_new_at

    def restore(self, row: StoredPeer, now: float) -> None:
        """Load a persisted peer, and assume for a limited time that it is active beyond a partition."""
        if (row.known_until <= now and not row.partner_address) or len(self._rows) >= MAX_ROWS:
            self._context.effects.append(ForgetPeer(row.address))
            return
        self._rows[row.address] = row.known_until
        self._peers.assume_active(row.address, row.node_id, min(row.known_until, now + self._silence_s))
        peer = self._peers.get(row.address)
        if peer is None:
            return
        peer.node_id = row.node_id  # replica sets are restored first, and know only the address
        self._states[row.address] = (row.partner_address, row.is_down)
        self._peers.set_name(peer, row.name)
        self._peers.set_partner(peer, row.partner_address)
        if row.is_down:
            peer.gone_at, peer.is_unreachable = row.known_until, bool(row.partner_address)
        elif row.partner_address:
            peer.awaited_until = now + self._silence_s

    def changed(self, peer: Peer) -> None:
        """Persist at once that a peer is a failover partner, is down, or is neither any longer."""
        state = (peer.partner_address, peer.is_down)
        if self._states.get(peer.address, (0, False)) == state:
            return
        self._states[peer.address] = state
        until = peer.gone_at if peer.is_down else max(peer.heard_at, self._context.started_at) + self._silence_s
        self._rows[peer.address] = until
        self._context.effects.append(SavePeer(_row(peer, until)))

    def on_hello(self, peer: Peer, now: float) -> None:
        """Schedule a new peer to be persisted, even a stopping one, which may restart beyond a partition."""
        if (
            peer.address not in self._rows
            and peer.address not in self._new
            and self._context.has(Safeguard.CLAIM_MEMORY)
        ):
            self._new[peer.address] = None
            self._save_new_at = min(self._save_new_at, max(now + SAVE_AFTER_S, self._saved_at + SAVE_PAUSE_S))

    def run(self, now: float) -> None:
        """Persist new peers, or refresh and expire all stored peers, when due."""
        if now >= self._save_new_at:
            new, self._new, self._save_new_at = self._new, {}, math.inf
            for address in new:
                if len(self._rows) >= MAX_ROWS:
                    self._context.count("swarm.peers_not_remembered")
                else:
                    self._save(address)
            self._saved_at = now
        elif now >= self._save_all_at:
            self._save_all_at = now + WRITTEN_EVERY * self._silence_s
            for address, until in list(self._rows.items()):
                if until <= now and address not in self._peers.partners:
                    self._states.pop(address, None)
                    del self._rows[address]
                    self._context.effects.append(ForgetPeer(address))
                else:
                    self._save(address)

    @property
    def _silence_s(self) -> int:
        return self._context.silence_s

    def _save(self, address: bytes) -> None:
        peer = self._peers.get(address)
        if peer is None or not peer.is_ddhcp or peer.is_down:
            return
        until = peer.heard_at + peer.expected_s + (1 + WRITTEN_EVERY) * self._silence_s
        if until > self._rows.get(address, -math.inf):
            self._rows[address] = until
            self._context.effects.append(SavePeer(_row(peer, until)))


def _row(peer: Peer, until: float) -> StoredPeer:
    return StoredPeer(peer.address, peer.node_id, until, peer.name, peer.partner_address, peer.is_down)
