"""Balance new clients among the servers of a link or of a relayed subnet, in the manner of RFC 3074.

All servers receive a DISCOVER. A hash of the client's hardware address selects the *preferred* server, which answers at
once. The others *defer* the DISCOVER: they answer after a delay, unless the client has selected a server by then. If
the delay runs out, the preferred server has *missed* that client.

A relay agent may forward to only some of the servers, and no message says to which. So a node stops waiting for a
partner that keeps missing a relay's clients, and now and then gives that partner another try.
"""

from __future__ import annotations

import logging
import math
import zlib
from dataclasses import dataclass, field
from typing import Final

from ....dhcp import constants as c
from ....dhcp import keys
from ....primitives.digests import blake2b
from ....primitives.identifiers import NO_ADDRESS, Address, NodeIdentity
from ....swarm import ServedLink
from ...authority.standing import Standing
from ...bindings.address_space import AddressSpace
from ...events import ClientLink
from ...identity.peer import Peer
from ...membership.failure_detection import SLOT_ALONE, is_own_slot
from ...pool import FIRST_SLOT, dotted
from ...state.component import Component, State
from ...state.decision_log import MAX_NAME_BYTES
from ...state.internal_events import OtherServerChosen, UnknownPartnerServes
from ...state.lease import OFFERED
from ..replies4 import Exchange4
from ..subnets.client_policy import PolicyResolver

# The preferred server's head start. It covers a peer lookup and a probe, and ends before clients retransmit.
DEFER_S: Final = 0.7
MAX_DEFERRED: Final = 4096  # deferred DISCOVERs; any more are answered at once
MAX_ADDRESSES: Final = 1024  # addresses of other servers that are excluded from allocation
MAX_MISSED: Final = 2  # after this many unanswered clients, a peer is skipped until its next message
# Behind a relay, a skipped partner is tried again with one in this many of its clients. A timer would instead delay
# every one of them where new clients are rare.
RETRY_EVERY: Final = 64
MAX_RELAY_PATHS: Final = 16384  # pairs of relay and partner; beyond that the oldest is learnt anew
_DIGEST_SIZE: Final = 8
_MAC_SIZE: Final = 6
_crc32: Final = zlib.crc32  # compiled code would look it up at every call


@dataclass(slots=True)
class _Misses:
    """How many clients in a row a preferred server has left unanswered, counted from the time ``since``."""

    count: int = 0
    since: float = -math.inf

    def forget_before(self, instant: float) -> None:
        if instant > self.since:
            self.count = 0
            self.since = instant


@dataclass(slots=True)
class _LinkPeer:
    """A peer that serves clients on the local ``links``."""

    peer: Peer
    addresses: frozenset[Address]
    links: set[str] = field(default_factory=set)
    compared: tuple[bytes, bytes] = (b"", b"")
    misses: _Misses = field(default_factory=_Misses)


class _DeferredMessage:
    __slots__ = ("exchange", "misses", "until")

    def __init__(self, exchange: Exchange4, until: float, misses: _Misses) -> None:
        self.exchange = exchange
        self.until = until
        self.misses = misses  # of the preferred server


class LoadBalancer(Component):
    """Tracks the other servers on the client links, and defers the DISCOVERs that they should answer."""

    def __init__(self, state: State, standing: Standing, address_space: AddressSpace, policies: PolicyResolver) -> None:
        super().__init__(state)
        self._standing = standing
        self._address_space = address_space
        self._policies = policies
        self._known: dict[NodeIdentity, _LinkPeer] = {}  # by address on the server link
        self._relay_paths: dict[tuple[Address, NodeIdentity], _Misses] = {}  # by giaddr and partner, oldest first
        self._deferred: dict[tuple[str, tuple[int, ...], bytes], _DeferredMessage] = {}  # by ``_key``, oldest first
        self._reserved: set[Address] = set()
        self.own_slots: list[Address] = []  # this node's IPv6 addresses that peers might lease

    # --- servers on the link ----------------------------------------------------------------------

    def update_served(self) -> bool:
        """Update the client links and own slots advertised in HELLO messages. Returns whether they changed."""
        before = self._context.served
        links = [ServedLink(x.address, x.prefix_len, self._digest(x)) for x in self._policies.all_links().values()]
        self._context.served = (*links, *(ServedLink(slot, SLOT_ALONE, bytes(_DIGEST_SIZE)) for slot in self.own_slots))
        return self._context.served != before

    def _digest(self, link: ClientLink) -> bytes:
        """Hash the lease time and options of a link, without the server identifier."""
        if link.name not in self._policies.links:
            return bytes(_DIGEST_SIZE)
        options = {code: value for code, value in self._policies.options(link).items() if code != c.OPT_SERVER_ID}
        compared = repr((sorted(options.items()), self._context.lease_time_s)).encode()
        return blake2b(compared, digest_size=_DIGEST_SIZE).digest()

    def on_hello(self, peer: Peer, served: tuple[ServedLink, ...]) -> None:
        """Record a peer's client links, and exclude its addresses from allocation."""
        own = {link.address for link in self._policies.links.values()}  # mesh nodes share one address
        addresses = frozenset(each.address for each in served if each.address < FIRST_SLOT) - own
        self._exclude(frozenset(each.address for each in served if is_own_slot(each)))
        known = self._known.get(peer.address)
        if known is None or known.peer is not peer or known.addresses != addresses:
            self._known.pop(peer.address, None)
            if not addresses:
                return
            known = self._known[peer.address] = _LinkPeer(peer, addresses)
            self._exclude(addresses)
        for link in self._policies.links.values():
            if link.mac == self._context.node_id[:_MAC_SIZE] and any(_is_on(address, link) for address in addresses):
                known.links.add(link.name)  # this client link is also the server link
            for each in served:
                if link.name in known.links and _is_on(each.address, link):
                    self._compare(known, link, each)

    def _exclude(self, addresses: frozenset[Address]) -> None:
        for address in addresses - self._reserved:
            if len(self._reserved) < MAX_ADDRESSES:
                self._reserved.add(address)
                self._address_space.exclude(address)

    def _compare(self, server: _LinkPeer, link: ClientLink, served: ServedLink) -> None:
        """Warn, once per change, if a peer gives clients on the same link different options."""
        ours = next((own.terms for own in self._context.served if own.address == link.address), b"")
        both = ours, served.terms
        if server.compared != both and both[0] != both[1]:
            self._context.log(logging.WARNING, "peer-options-differ", address=dotted(served.address), link=link.name)
        server.compared = both

    # --- deferring --------------------------------------------------------------------------------

    def defer(self, exchange: Exchange4, now: float) -> bool:
        """Defer a DISCOVER if another server is preferred for the client. Returns whether it was deferred."""
        has_forgotten = self._standing.has_forgotten(now)
        if not self._known and not has_forgotten:
            return False
        key = self._key(exchange)
        waiting = self._deferred.get(key)
        if waiting is not None:
            waiting.exchange = exchange
            return True
        misses = self._first_behind_relay(exchange, now) if exchange.request.giaddr else self._first(exchange, now)
        if misses is None and has_forgotten:  # an unknown partner shows itself only by serving
            misses = _Misses()
        if misses is None or len(self._deferred) >= MAX_DEFERRED:
            return False
        self._deferred[key] = _DeferredMessage(exchange, now + DEFER_S, misses)
        return True

    def _key(self, exchange: Exchange4) -> tuple[str, tuple[int, ...], bytes]:
        """Identify a client. A switch or router may ask in several relayed subnets with one hardware address."""
        request = exchange.request
        networks = self._policies.subnets.networks(request, exchange.policy.link) if request.giaddr else ()
        return exchange.link, networks, exchange.key

    def _first(self, exchange: Exchange4, now: float) -> _Misses | None:
        """For a client on a link, return the miss counter of the peer that should answer first.

        Peers that have missed too many clients are skipped. Returns None if this node should answer at once.
        """
        servers = [server.peer for server in self._known.values() if exchange.link in server.links]
        for peer in self._preferred(servers, exchange.device, now):
            misses = self._known[peer.address].misses
            misses.forget_before(peer.heard_at)
            if misses.count < MAX_MISSED:
                return misses
        return None

    def _first_behind_relay(self, exchange: Exchange4, now: float) -> _Misses | None:
        """Like :meth:`_first`, for a relayed client. Misses are counted for each pair of relay and partner."""
        subnet = self._leases.plan.network_of(exchange.policy.scope).prefix
        partners = [peer for peer in self._peers.partners.values() if peer.serves(subnet)]
        for peer in self._preferred(partners, exchange.device, now):
            misses = self._relay_path(exchange.request.giaddr, peer)
            misses.forget_before(peer.restarted_at)  # a heartbeat does not show that the relay reaches it
            if misses.count < MAX_MISSED:
                return misses
            misses.count += 1
            if misses.count % RETRY_EVERY == 0:
                return misses
        return None

    def _relay_path(self, giaddr: Address, peer: Peer) -> _Misses:
        misses = self._relay_paths.get((giaddr, peer.address))
        if misses is None:
            if len(self._relay_paths) >= MAX_RELAY_PATHS:
                del self._relay_paths[next(iter(self._relay_paths))]
            misses = self._relay_paths[giaddr, peer.address] = _Misses()
        return misses

    def may_have_unknown_partner(self, now: float) -> bool:
        """Return whether this node has had a sign of a partner that it does not know.

        All new clients are then answered late, so that the partner can answer first.
        """
        return self._standing.has_forgotten(now)

    def is_preferred(self, device: bytes, address: Address, now: float) -> bool:
        """Return whether this node is a client's preferred server among the partners in the subnet of ``address``."""
        return not self._preferred([x for x in self._peers.partners.values() if x.serves(address)], device, now)

    def _preferred(self, servers: list[Peer], device: bytes, now: float) -> list[Peer]:
        """Return the running servers that outrank this node for a client by rendezvous hashing, highest first."""
        own = _rank(self._context.node_id, device)
        heartbeat_s = self._context.config.heartbeat_s
        # Behind a broken sync cable a partner keeps its clients: only it knows the leases that it grants meanwhile.
        higher = [
            peer
            for peer in servers
            if not peer.has_left
            and not peer.is_silent_everywhere(heartbeat_s, now)
            and _rank(peer.node_id, device) > own
        ]
        return higher if len(higher) < 2 else _by_rank(higher, device)

    def on_server_selected(self, exchange: Exchange4, server_id: int, now: float) -> None:
        """Drop the deferred DISCOVER of a client that selected ``server_id``, and mark that server as answering."""
        waiting = self._deferred.pop(self._key(exchange), None)
        if waiting is not None:  # also if the server identifier is not an address that the peer advertises
            waiting.misses.count = 0
        selected = [server for server in self._known.values() if server_id in server.addresses]
        for server in selected:
            if exchange.request.giaddr:  # which does not show that the server is on this link
                self._relay_paths.pop((exchange.request.giaddr, server.peer.address), None)
            else:
                server.links.add(exchange.link)
                server.misses.count = 0
        if not selected:
            self._report_unknown(exchange, server_id, waiting is not None or self._awaits_offer(exchange, now))

    def _awaits_offer(self, exchange: Exchange4, now: float) -> bool:
        lease = self._leases.in_scope(exchange.policy.scope, exchange.key, exchange.chaddr)
        is_held = lease is not None and lease.state is OFFERED  # during its conflict probe, no decision is noted
        return is_held or self._decisions.is_discovering(exchange.chaddr, now)

    def _report_unknown(self, exchange: Exchange4, server_id: int, has_discovered: bool) -> None:
        chosen = OtherServerChosen(
            server=server_id,
            chaddr=exchange.chaddr,
            address=exchange.request.requested_address or NO_ADDRESS,
            link=exchange.link,
            source=exchange.policy.source,
            device=exchange.mac if any(exchange.mac) else keys.client_id(exchange.key),
            name=exchange.name()[:MAX_NAME_BYTES],
            has_discovered=has_discovered,
        )
        self._context.internal_events.append(chosen)

    def note_served_elsewhere(self, address: Address, now: float) -> None:
        """Note that a client of either family has accepted another server's offer of an address."""
        if self._standing.has_forgotten(now) and self._leases.plan.is_dynamic(address):
            self._context.internal_events.append(UnknownPartnerServes())

    def take_due(self, now: float) -> list[Exchange4]:
        """Remove and return the deferred DISCOVERs whose delay is over."""
        due: list[Exchange4] = []
        while self._deferred and (key := next(iter(self._deferred))) and self._deferred[key].until <= now:
            waiting = self._deferred.pop(key)
            waiting.misses.count += 1
            # The preferred server may have used Rapid Commit unnoticed; avoid a second lease.
            waiting.exchange.request.options.pop(c.OPT_RAPID_COMMIT, None)
            due.append(waiting.exchange)
        return due

    def deadline(self) -> float:
        """Return when the next deferred DISCOVER is due, infinity if there is none."""
        return next((waiting.until for waiting in self._deferred.values()), math.inf)


def _is_on(address: Address, link: ClientLink) -> bool:
    """Return whether an address is in the network of a link."""
    return address >> (32 - link.prefix_len) == link.address >> (32 - link.prefix_len)


def _rank(node_id: bytes, device: bytes) -> tuple[int, bytes]:
    return _crc32(node_id + device), node_id


def _by_rank(servers: list[Peer], device: bytes) -> list[Peer]:
    return sorted(servers, key=lambda peer: _rank(peer.node_id, device), reverse=True)
