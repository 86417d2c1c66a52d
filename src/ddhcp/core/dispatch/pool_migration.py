"""Translate the messages of nodes that have another home prefix (``-N``) but the same address block size.

Block indices are relative to the prefix in the message header. A node since version 0.3 is a full peer once its
indices are rebased. Of classic and older nodes only claims and inquiries are accepted, which keeps both sides out of
each other's blocks while ``network`` is changed node by node.
"""

from __future__ import annotations

from collections import OrderedDict
from dataclasses import replace
from typing import Final

from ...primitives.identifiers import BlockIndex, NodeIdentity
from ...swarm import (
    Claim,
    DecodeError,
    Extension,
    Hearsay,
    Hello,
    Inquire,
    Message,
    UpdateClaim,
    decode,
    read_extension,
)
from ...swarm.constants import HELLO
from ..compat.capabilities import announces_subnets, has_subnets
from ..identity.peer import MAX_PEERS, Peer
from ..pool import Pool, PoolError
from ..state.component import Component
from ..state.limits import remember
from ..wiring import Components
from .unauthenticated_peers import UnauthenticatedPeers

_NO_BLOCK: Final = BlockIndex(0xFFFFFFFF)


class PoolMigration(Component):
    """Reads peer datagrams whose pool prefix differs from this node's."""

    def __init__(self, components: Components, unauthenticated: UnauthenticatedPeers) -> None:
        super().__init__(components)
        self._peer_log = components.peer_log
        self._discovery = components.discovery
        self._activity = components.activity
        self._relayed = components.relayed
        self._peer_claims = components.peer_claims
        self._unauthenticated = unauthenticated
        self._foreign_peers: OrderedDict[NodeIdentity, Peer] = OrderedDict()

    def receive(
        self, data: bytes, source: NodeIdentity, is_multicast: bool, now: float
    ) -> tuple[bytes, Message, Pool] | None:
        """Return node id, message and home prefix if a fully compatible peer sent the datagram; else handle it here.

        Claims and inquiries are returned rebased. Extensions need :func:`rebase_extension` after decoding.
        """
        try:
            header, message = decode(data)
            home = Pool(header.prefix, header.prefix_len, header.block_size)
            is_peer = self._is_full_peer(message, source)
        except (DecodeError, PoolError):
            return None
        pool = self._context.pool
        if home.block_size == pool.block_size:
            if is_peer:
                return header.node_id, _rebase_classic(message, home, pool), home
            if is_multicast:
                self._on_foreign_peer(_rebase_classic(message, home, pool), source, header.node_id, now)
        if is_multicast:
            self._peer_log.on_foreign_swarm(home, now)
        return None

    def _is_full_peer(self, message: Message, source: NodeIdentity) -> bool:
        if isinstance(message, Extension) and message.command == HELLO:
            hello = read_extension(message)
            return isinstance(hello, Hello) and announces_subnets(hello)
        peer = self._peers.get(source)
        return peer is not None and has_subnets(peer)

    def _on_foreign_peer(self, message: Message, source: NodeIdentity, node_id: bytes, now: float) -> None:
        pool = self._context.pool
        peer = replace(self._foreign_peers.get(source) or Peer(source, node_id, now), node_id=node_id, heard_at=now)
        remember(self._foreign_peers, source, peer, MAX_PEERS)
        if isinstance(message, UpdateClaim):
            claims = UpdateClaim(tuple(claim for claim in message.claims if pool.has_block(claim.index)))
            accepted = self._unauthenticated.filter_message(claims, peer)
            if accepted is not None and accepted.claims:
                self._activity.on_announcement(peer, accepted.claims, 0.0, now)
                self._peer_claims.on_update_claim(peer, accepted.claims, now)
                self._discovery.identify(peer, now)  # it may be a full peer whose HELLO was lost
        elif isinstance(message, Inquire):
            indices = tuple(index for index in message.indices if pool.has_block(index))
            if indices:
                self._peer_claims.on_inquire(peer, indices, now)
            elif not message.indices:
                self._relayed.answer(peer, now)


def _rebase(index: BlockIndex, theirs: Pool, ours: Pool) -> BlockIndex:
    return ours.index_of(theirs.first_address(index)) if theirs.is_index(index) else _NO_BLOCK


def _rebase_classic(message: Message, theirs: Pool, ours: Pool) -> Message:
    if isinstance(message, UpdateClaim):
        return UpdateClaim(tuple(Claim(_rebase(x.index, theirs, ours), x.timeout_s) for x in message.claims))
    if isinstance(message, Inquire):
        return Inquire(tuple(_rebase(index, theirs, ours) for index in message.indices))
    return message


def rebase_extension(message: object, theirs: Pool, ours: Pool) -> object:
    """Return a protocol extension message with its address block indices relative to this node's pool, ``ours``."""
    if isinstance(message, Hello):
        return replace(message, blocks=tuple(_rebase(index, theirs, ours) for index in message.blocks))
    if isinstance(message, Hearsay):
        return replace(message, claims=tuple(replace(x, index=_rebase(x.index, theirs, ours)) for x in message.claims))
    return message
