"""Balance new clients among the servers on one link, in the manner of RFC 3074.

All servers receive a DISCOVER. A hash of the client's hardware address selects the one that answers at once. The others
answer after a delay, unless the client has selected a server by then.
"""

from __future__ import annotations

import logging
import math
import zlib
from dataclasses import dataclass, field
from typing import Final

from ....dhcp import constants as c
from ....digests import blake2b
from ....swarm import ServedLink
from ...bindings.address_space import AddressSpace
from ...events import ClientLink
from ...pool import dotted
from ...state.component import Component, State
from ...state.peers import Peer
from ..exchange import Exchange
from ..subnets.client_policy import PolicyResolver

# The preferred server's head start. It covers a peer lookup and a probe, and ends before clients retransmit.
FIRST_WORD_S: Final = 0.7
MAX_PUT_OFF: Final = 4096  # deferred DISCOVERs; any more are answered at once
MAX_ADDRESSES: Final = 1024  # addresses of other servers that are excluded from allocation
IN_VAIN: Final = 2  # after this many unanswered clients, a peer is skipped until its next message
_DIGEST_SIZE: Final = 8
_MAC_SIZE: Final = 6


@dataclass(slots=True)
class _LinkPeer:
    """A peer that serves clients on the local ``links``. ``left_waiting``: clients it missed since ``heard_at``."""

    peer: Peer
    addresses: frozenset[int]
    links: set[str] = field(default_factory=set)
    told: tuple[bytes, bytes] = (b"", b"")
    left_waiting: int = 0
    heard_at: float = 0.0


@dataclass(slots=True)
class _DeferredMessage:
    x: Exchange
    until: float
    first: _LinkPeer


class LoadBalancer(Component):
    """Tracks the other servers on the client links, and defers the DISCOVERs that they should answer."""

    def __init__(self, state: State, address_space: AddressSpace, policies: PolicyResolver) -> None:
        super().__init__(state)
        self._address_space = address_space
        self._policies = policies
        self._known: dict[bytes, _LinkPeer] = {}  # by address on the server link
        self._put_off: dict[tuple[str, bytes], _DeferredMessage] = {}  # by link and client, oldest first
        self._reserved: set[int] = set()

    # --- servers on the link ----------------------------------------------------------------------

    def update_served(self) -> bool:
        """Update the client links advertised in HELLO. Returns whether they changed."""
        before = self._context.served
        self._context.served = tuple(
            ServedLink(link.address, link.prefix_len, self._digest(link)) for link in self._policies.links.values()
        )
        return self._context.served != before

    def _digest(self, link: ClientLink) -> bytes:
        """Hash the lease time and options of a link, without the server identifier."""
        options = {code: value for code, value in self._policies.options(link).items() if code != c.OPT_SERVER_ID}
        told = repr((sorted(options.items()), self._context.lease_time_s)).encode()
        return blake2b(told, digest_size=_DIGEST_SIZE).digest()

    def heard(self, peer: Peer, served: tuple[ServedLink, ...]) -> None:
        """Record a peer's client links, and exclude its addresses from allocation."""
        own = {link.address for link in self._policies.links.values()}
        addresses = frozenset(each.address for each in served) - own  # mesh nodes share one address
        known = self._known.get(peer.address)
        if known is None or known.peer is not peer or known.addresses != addresses:
            self._known.pop(peer.address, None)
            if not addresses:
                return
            known = self._known[peer.address] = _LinkPeer(peer, addresses)
            self._keep_from_clients(addresses)
        for link in self._policies.links.values():
            if link.mac == self._context.node_id[:_MAC_SIZE] and any(_is_on(address, link) for address in addresses):
                known.links.add(link.name)  # this client link is also the server link
            for each in served:
                if link.name in known.links and _is_on(each.address, link):
                    self._compare(known, link, each)

    def _keep_from_clients(self, addresses: frozenset[int]) -> None:
        for address in addresses - self._reserved:
            if len(self._reserved) < MAX_ADDRESSES:
                self._reserved.add(address)
                self._address_space.exclude(address)

    def _compare(self, companion: _LinkPeer, link: ClientLink, served: ServedLink) -> None:
        """Warn, once per change, if a peer gives clients on the same link different options."""
        ours = next((own.terms for own in self._context.served if own.address == link.address), b"")
        both = ours, served.terms
        if companion.told != both and both[0] != both[1]:
            self._context.log(logging.WARNING, "peer-options-differ", address=dotted(served.address), link=link.name)
        companion.told = both

    # --- deferring --------------------------------------------------------------------------------

    def puts_off(self, x: Exchange, now: float) -> bool:
        """Defer a DISCOVER if another server is preferred for the client. Returns whether it was deferred."""
        if not self._known or x.request.giaddr:
            return False
        key = x.link, x.key
        waiting = self._put_off.get(key)
        if waiting is not None:
            waiting.x = x
            return True
        first = self._first(x, now)
        if first is None or len(self._put_off) >= MAX_PUT_OFF:
            return False
        self._put_off[key] = _DeferredMessage(x, now + FIRST_WORD_S, first)
        return True

    def _first(self, x: Exchange, now: float) -> _LinkPeer | None:
        """Return the preferred server for a client by rendezvous hashing; None for this node."""
        best, highest = None, _rank(self._context.node_id, x)
        for companion in self._known.values():
            if (
                x.link in companion.links
                and not (companion.peer.has_left or companion.peer.is_unreachable)
                and self._is_there(companion)
            ):
                rank = _rank(companion.peer.node_id, x)
                if rank > highest:
                    best, highest = companion, rank
        return best

    @staticmethod
    def _is_there(companion: _LinkPeer) -> bool:
        if companion.peer.heard_at > companion.heard_at:
            companion.left_waiting, companion.heard_at = 0, companion.peer.heard_at
        return companion.left_waiting < IN_VAIN

    def chosen(self, x: Exchange, server_id: int) -> None:
        """Drop the deferred DISCOVER of a client that selected ``server_id``, and mark that server as alive."""
        self._put_off.pop((x.link, x.key), None)
        for companion in self._known.values():
            if server_id in companion.addresses:
                companion.links.add(x.link)
                companion.left_waiting = 0

    def take_due(self, now: float) -> list[Exchange]:
        """Remove and return the deferred DISCOVERs whose delay is over."""
        due: list[Exchange] = []
        while self._put_off and (key := next(iter(self._put_off))) and self._put_off[key].until <= now:
            waiting = self._put_off.pop(key)
            waiting.first.left_waiting += 1
            # The preferred server may have used Rapid Commit unnoticed; avoid a second lease.
            waiting.x.request.options.pop(c.OPT_RAPID_COMMIT, None)
            due.append(waiting.x)
        return due

    def deadline(self) -> float:
        """Return when the next deferred DISCOVER is due, infinity if there is none."""
        return next((waiting.until for waiting in self._put_off.values()), math.inf)


def _is_on(address: int, link: ClientLink) -> bool:
    """Whether an address is in the network of a link."""
    return address >> (32 - link.prefix_len) == link.address >> (32 - link.prefix_len)


def _rank(node_id: bytes, x: Exchange) -> tuple[int, bytes]:
    return zlib.crc32(node_id + x.chaddr), node_id
