"""Nodes with another pool on the same link: the pool of a swarm is being changed, one node after the other.

Each node says what it owns in the terms of its own pool, and keeps off what the others own of that. So no address has
two clients, though nobody but a node of the same pool is asked about clients, or given copies of leases.
"""

from __future__ import annotations

from ..swarm import Claim, DecodeError, Inquire, UpdateClaim, decode
from .pool import Pool, PoolError
from .state.component import Component
from .state.peers import Peer
from .unauthenticated_peers import UnauthenticatedPeers
from .wiring import Components


class PoolMigration(Component):
    """Translates what such nodes say of blocks, if theirs are of the same size."""

    def __init__(self, components: Components, unauthenticated: UnauthenticatedPeers) -> None:
        super().__init__(components)
        self._peer_log = components.peer_log
        self._foreign_claims = components.foreign_claims
        self._unauthenticated = unauthenticated

    def hear(self, data: bytes, source: bytes, now: float) -> None:
        """A multicast of a node that is not of this swarm."""
        try:
            header, message = decode(data)
            theirs = Pool(header.prefix, header.prefix_len, header.block_size)
        except (DecodeError, PoolError):  # it is of no swarm at all
            return
        self._peer_log.heard_elsewhere(theirs, now)
        if theirs.block_size != self._context.pool.block_size:
            return
        peer = Peer(source, header.node_id, now)  # to be told apart from those of this swarm, which can be asked
        if isinstance(message, UpdateClaim):
            here = ((self._index_here(claim.index, theirs), claim.timeout_s) for claim in message.claims)
            claims = UpdateClaim(tuple(Claim(index, timeout_s) for index, timeout_s in here if index is not None))
            heeded = self._unauthenticated.heed(claims, peer)
            if heeded is not None:
                self._foreign_claims.on_update_claim(peer, heeded.claims, now)
        elif isinstance(message, Inquire):
            found = (self._index_here(index, theirs) for index in message.indices)
            indices = tuple(index for index in found if index is not None)
            if indices or not message.indices:  # none: it asks who owns what
                self._foreign_claims.on_inquire(peer, indices, now)

    def _index_here(self, index: int, theirs: Pool) -> int | None:
        """The index in this pool of a block of another one, None if it is not in both."""
        pool = self._context.pool
        first = theirs.first_address(index)
        return pool.index_of(first) if first in theirs and first in pool else None
