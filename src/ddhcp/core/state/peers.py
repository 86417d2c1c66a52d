"""The peer table: identity, capabilities and liveness of the other nodes."""

from __future__ import annotations

import math
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from functools import lru_cache
from ipaddress import IPv6Address

from ...swarm import CAN_SUBNETS, AddressOrder
from ..address_set import AddressSet
from ..compat.classic import ClassicPresence
from ..compat.older_versions import lacks_keepers, lacks_replica_sets
from ..pool import Pool

HELLO_ATTEMPTS = 4  # unanswered HELLOs after which a peer is assumed to be classic
MISSING_AFTER = 1.5  # refresh intervals of silence after which a peer counts as missing
KNOWN_FOR_S = 600.0  # minimum time for which a silent peer stays on the hash ring
RESCAN_S = 5.0  # minimum interval between scans of the table
MAX_PEERS = 4096  # bounds memory under a flood of senders; long-silent peers are evicted
SAME_REFRESH_S = 1.0  # announcements closer together than this count as one refresh
REFRESH_WEIGHT = 0.25  # weight of the latest interval in the moving average
ROUNDING_S = 1e-3  # margin for floating-point error
PERIOD_SLACK = 0.25  # fraction of an interval by which a refresh may be late without implying a loss


@lru_cache(maxsize=MAX_PEERS)
def address_text(address: bytes) -> str:
    """Format a 16-byte address as IPv6, or as IPv4 if it is IPv4-mapped."""
    found = IPv6Address(address)
    return str(found.ipv4_mapped or found)


@dataclass(slots=True)
class Peer:
    """Another node, identified by its source address, since the node ids of ddhcpd are not unique.

    ``order``: its byte order in lease messages, None if unknown.
    ``is_ddhcp``: it has sent a HELLO, so it runs ddhcp.
    ``hello_count``, ``hello_at``: the number of HELLO requests to it, and the time of the last.
    ``capabilities``, ``incarnation``, ``software``, ``name``: from its HELLO.
    ``restarted_at``: when its incarnation last changed.
    ``joined_at``: when it joined or restarted; minus infinity if that was before this node started.
    ``has_left``: it has announced its shutdown.

    ``claims_at``, ``claimed_until``: the time of its last announcement, and its latest claim expiry.
    ``refresh_s``, ``expected_s``: its mean and maximum refresh intervals, 0 if unknown.
    ``refreshes``, ``refreshes_lost``: announcements received, and estimated to be lost.
    ``awaited_until``: until when it is assumed active because the store lists it.
    ``has_share``: it is on the hash ring. ``is_up``: peer-up has been logged.
    ``queued_at``: its last message when it entered the eviction queue.

    ``is_pinned``: replication refers to it, so it is not evicted. ``is_unreachable``: it does not acknowledge.
    ``partner_address``: its IPv4 address if it is a failover partner, else 0.
    ``beacon_at``: the time of its last beacon on a client link.
    ``gone_at``: when its last unknown lease ends after it was declared down, else infinity.

    ``plans``: this node's and its address plan digests at the last comparison.
    ``home``: its home prefix, if that differs from this node's.
    ``pool``, ``served``: the blocks of its subnets and the subnets with clients; None if unknown.
    ``differences``: how its subnets conflict with this node's.
    ``confirmed``: this node's pool as the peer last saw it; None if it has seen the current one.
    """

    address: bytes
    node_id: bytes
    heard_at: float
    order: AddressOrder | None = None
    is_ddhcp: bool = False
    hello_count: int = 0
    hello_at: float = -math.inf
    claimed_until: float = -math.inf
    awaited_until: float = -math.inf
    has_left: bool = False
    expected_s: float = 0.0
    claims_at: float = 0.0
    refresh_s: float = 0.0
    refreshes: int = 0
    refreshes_lost: int = 0
    capabilities: int = 0
    incarnation: bytes = b""
    restarted_at: float = -math.inf
    joined_at: float = -math.inf
    software: str = ""
    name: str = ""
    plans: tuple[bytes, bytes] = (b"", b"")
    has_share: bool = False
    is_up: bool = False
    is_pinned: bool = False
    is_unreachable: bool = False
    partner_address: int = 0
    beacon_at: float = -math.inf
    gone_at: float = math.inf
    queued_at: float = -math.inf
    home: Pool | None = None
    pool: AddressSet | None = None
    served: AddressSet | None = None
    subnets_digest: bytes = b""
    differences: tuple[str, ...] = ()
    compared: tuple[int, int] = (0, 0)  # checksums of the two subnet lists that ``differences`` is about
    confirmed: AddressSet | None = None

    def is_unaware_of(self, address: int) -> bool:
        """Return whether this node has added ``address`` to its pool and the peer has not confirmed that yet."""
        return self.confirmed is not None and address not in self.confirmed

    def knows(self, address: int) -> bool:
        """Return whether ``address`` is in the peer's pool. True until the peer has reported its pool."""
        return self.pool is None or address in self.pool

    def serves(self, address: int) -> bool:
        """Return whether the peer has clients in the subnet of ``address``, on a link or behind a relay."""
        return self.served is not None and address in self.served

    def note_refresh(self, now: float) -> None:
        """Update a peer's address block claim refresh statistics for an announcement, before its claims are recorded.

        Announcements have no sequence numbers, so losses are estimated from the gaps between them.
        """
        interval_s = now - self.claims_at
        if self.claims_at and interval_s < SAME_REFRESH_S:
            return
        if self.claims_at:
            if interval_s > self.expected_s and self.expected_s and self.claimed_until >= now:
                self.refreshes_lost += max(0, math.ceil(interval_s / self.expected_s - PERIOD_SLACK) - 1)
            self.refresh_s += (REFRESH_WEIGHT if self.refresh_s else 1.0) * (interval_s - self.refresh_s)
        self.refreshes += 1
        self.claims_at = now

    def log_fields(self) -> dict[str, object]:
        """Return the log fields that identify this peer."""
        name: dict[str, object] = {"name": self.name} if self.name else {}
        return {"address": address_text(self.address), "node_id": self.node_id.hex(), **name}

    @property
    def plan_differs(self) -> bool:
        """Whether the peer's subnets or reservations conflict with this node's."""
        if self.can(CAN_SUBNETS):
            return bool(self.differences)
        ours, its_own = self.plans
        return bool(its_own) and its_own != ours

    @property
    def is_down(self) -> bool:
        """Whether the peer was declared down and has sent nothing since."""
        return self.gone_at < math.inf

    def can(self, capability: int) -> bool:
        """Return whether the peer has advertised any of these ``CAN_…`` capability bits."""
        return self.is_ddhcp and bool(self.capabilities & capability)


class Peers:
    """The known peers by source address. ``claim_lifetime_s`` returns how long a silent peer may still have leases."""

    def __init__(self, claim_lifetime_s: Callable[[], float] = lambda: KNOWN_FOR_S) -> None:
        self._silence_s = claim_lifetime_s
        self._peers: dict[bytes, Peer] = {}
        self._sharing: dict[bytes, Peer] = {}  # peers to be added to the hash ring
        self._sharing_until = math.inf  # lower bound for the next removal from the ring
        self._looked_at = -math.inf
        self._is_one_forgotten = False
        self._identified: dict[bytes, Peer] = {}  # newly identified ddhcp peers
        self._classic = ClassicPresence()
        self._earlier: tuple[float, list[Peer]] = (-math.inf, [])  # cache expiry and result
        self._none_missing = (-math.inf, math.inf)  # interval in which no peer can be missing
        self._older: tuple[float, bool] = (-math.inf, False)  # cache expiry and result
        self.partners: dict[bytes, Peer] = {}
        self._names: dict[str, int] = {}  # number of peers by name
        self.other_homes: dict[bytes, Peer] = {}  # the peers whose home prefix differs
        self.unconfirmed: dict[bytes, Peer] = {}  # those that have not seen this node's current pool

    def __len__(self) -> int:
        return len(self._peers)

    def note_message(self, address: bytes, node_id: bytes, now: float) -> Peer:
        """Record a message from the node at ``address``, and return its entry."""
        peer = self._peers.get(address)
        if peer is None:
            if len(self._peers) >= MAX_PEERS:
                self._forget_one()
            peer = self._peers[address] = Peer(address, node_id, now, queued_at=now)
        peer.node_id, peer.has_left, peer.gone_at = node_id, False, math.inf
        peer.heard_at = max(peer.heard_at, now)
        # A partner from the store is not classic, unless it ignores HELLO and sends no extension message.
        if not peer.is_ddhcp and not (peer.partner_address and peer.hello_count <= 2 * HELLO_ATTEMPTS):
            self._classic.note_message(address, peer.hello_count >= HELLO_ATTEMPTS, now)
        self._join_ring(peer)
        return peer

    def pin(self, address: bytes) -> Peer:
        """Return the peer at ``address``, even if never seen, and protect it from eviction from the peer table."""
        peer = self._peers.get(address)
        if peer is None:
            if len(self._peers) >= MAX_PEERS:
                self._forget_one()
            peer = self._peers[address] = Peer(address, bytes(8), -math.inf)
        peer.is_pinned = True
        return peer

    def set_partner(self, peer: Peer, address: int) -> None:
        """Make a peer a failover partner with that IPv4 address, or no partner (0)."""
        peer.partner_address = address
        if address:
            self.partners[peer.address] = self.pin(peer.address)
        else:
            self.partners.pop(peer.address, None)

    def are_all_partners(self, most: int) -> bool:
        """Return whether all peers are failover partners, and number at most ``most``."""
        return len(self._peers) == len(self.partners) <= most

    def _forget_one(self) -> None:
        """Evict one idle peer by the second-chance algorithm, which is cheaper per message than LRU."""
        while True:
            address, peer = next(iter(self._peers.items()))
            del self._peers[address]
            if peer.heard_at <= peer.queued_at and not peer.is_pinned:
                break
            peer.queued_at = peer.heard_at
            self._peers[address] = peer
        self._classic.forget(address)
        self._identified.pop(address, None)
        self.set_name(peer, "")
        self.set_home(peer, None)
        self.set_confirmed(peer, None)
        if peer.has_share:
            self._is_one_forgotten, self._sharing_until = True, -math.inf

    def set_home(self, peer: Peer, home: Pool | None) -> None:
        """Record the home prefix (``-N``) in a peer's latest message; None if it is the same as this node's."""
        peer.home = home
        if home is None:
            self.other_homes.pop(peer.address, None)
        else:
            self.other_homes[peer.address] = peer

    def set_confirmed(self, peer: Peer, pool: AddressSet | None) -> None:
        """Record which earlier pool of this node a peer has seen; None for the current one."""
        peer.confirmed = pool
        if pool is None:
            self.unconfirmed.pop(peer.address, None)
        else:
            self.unconfirmed[peer.address] = peer

    def set_name(self, peer: Peer, name: str) -> None:
        """Set a peer's name, "" for none."""
        if peer.name:
            self._names[peer.name] -= 1
            if not self._names[peer.name]:
                del self._names[peer.name]
        if name:
            self._names[name] = self._names.get(name, 0) + 1
        peer.name = name

    def count_named(self, name: str) -> int:
        """Return how many peers have this name."""
        return self._names.get(name, 0)

    def _join_ring(self, peer: Peer) -> None:
        """Queue a peer for addition to the hash ring, unless it is on it."""
        if not peer.has_share:
            peer.has_share = True
            self._sharing_until = min(self._sharing_until, self._ring_expiry(peer))
            self._sharing[peer.address] = peer

    def take_ring_joiners(self) -> list[Peer]:
        """Return the peers that have joined the hash ring since the last call."""
        if not self._sharing:
            return []
        sharing, self._sharing = list(self._sharing.values()), {}
        return sharing

    def take_identified(self) -> list[Peer]:
        """Return the ddhcp peers that were identified or have restarted since the last call."""
        if not self._identified:
            return []
        found, self._identified = list(self._identified.values()), {}
        return found

    def _ring_expiry(self, peer: Peer) -> float:
        """Return when a peer leaves the hash ring if it stays silent."""
        known_s = max(KNOWN_FOR_S, self._silence_s())
        return max(peer.claimed_until, peer.awaited_until, peer.heard_at + known_s)

    def expire_ring_members(self, now: float) -> bool:
        """Expire silent peers from the hash ring, possibly a few seconds late. Returns whether any have left."""
        if now < self._sharing_until or 0.0 <= now - self._looked_at < RESCAN_S:
            return False
        has_ended, until = self._is_one_forgotten, math.inf
        for peer in self._peers.values():
            if not peer.has_share:
                continue
            if self.is_active(peer, now):
                until = min(until, self._ring_expiry(peer))
            else:
                peer.has_share, has_ended = False, True
        self._is_one_forgotten, self._sharing_until, self._looked_at = False, until, now
        return has_ended

    def without_keepers(self, now: float) -> list[Peer]:
        """Return the peers of version 0.1 that may be running."""
        if not 0.0 <= self._earlier[0] - now <= RESCAN_S:
            ours = (peer for peer in self._peers.values() if peer.is_ddhcp and lacks_keepers(peer.capabilities))
            found = [peer for peer in ours if self.active_until(peer, self._silence_s()) > now]
            self._earlier = (now + RESCAN_S, found)
        return self._earlier[1]

    def has_older(self, now: float) -> bool:
        """Return whether an older ddhcp node without replica sets may be running."""
        if not 0.0 <= self._older[0] - now <= RESCAN_S:
            older = (peer for peer in self._peers.values() if peer.is_ddhcp and lacks_replica_sets(peer.capabilities))
            self._older = (now + RESCAN_S, any(self.active_until(x, self._silence_s()) > now for x in older))
        return self._older[1]

    def mark_identified(self, peer: Peer) -> None:
        """Record that a peer runs ddhcp, correcting an earlier assumption that it is classic (ddhcpd)."""
        self._earlier, self._older = (-math.inf, []), (-math.inf, False)
        self._identified[peer.address] = peer
        self._classic.forget(peer.address)
        if self._classic.seen_at == -math.inf:
            return
        if all(peer.is_ddhcp or peer.hello_count < HELLO_ATTEMPTS for peer in self._peers.values()):
            self._classic.seen_at = -math.inf

    def __iter__(self) -> Iterator[Peer]:
        return iter(self._peers.values())

    def note_missing(self, address: bytes, node_id: bytes, until: float, now: float) -> Peer:
        """Record a second-hand report that a peer has address block claims up to ``until``, and return its entry."""
        peer = self._entry(address, node_id)
        self.note_claim(peer, until)
        if address in self._peers:
            self._join_ring(peer)
        return peer

    def assume_active(self, address: bytes, node_id: bytes, until: float) -> None:
        """Assume that a ddhcp peer restored from the lease store is active up to ``until``."""
        peer = self._entry(address, node_id)
        peer.awaited_until = max(peer.awaited_until, until)
        if address in self._peers:
            self._join_ring(peer)

    def _entry(self, address: bytes, node_id: bytes) -> Peer:
        """Return or create a peer's entry. It is not stored if the table is full or the address is all zeros."""
        peer = self._peers.get(address)
        if peer is None:
            peer = Peer(address, node_id, -math.inf)
            if any(address) and len(self._peers) < MAX_PEERS:
                self._peers[address] = peer
        return peer

    def note_claim(self, peer: Peer, until: float) -> None:
        """Extend a peer's address block claim expiry. Call this also when its refresh interval shrinks."""
        peer.claimed_until = max(peer.claimed_until, until)
        since, before = self._none_missing
        self._none_missing = (since, min(before, self._missing_from(peer)))

    def are_all_ddhcp(self) -> bool:
        """Return whether all peers seen so far run ddhcp."""
        return all(peer.is_ddhcp for peer in self._peers.values() if peer.heard_at > -math.inf)

    def has_classic(self, now: float) -> bool:
        """Return whether a classic (ddhcpd) or unidentified peer was seen recently."""
        return self._classic.is_present(now)

    @staticmethod
    def is_missing(peer: Peer, now: float) -> bool:
        """Return whether a peer with valid block claims has missed its refresh, being down or beyond a partition."""
        return peer.claimed_until > now and Peers._is_silent(peer, now)

    @staticmethod
    def _is_silent(peer: Peer, now: float) -> bool:
        """Return whether a peer has been silent for well over its address block claim refresh interval."""
        return now - peer.heard_at > MISSING_AFTER * peer.expected_s

    @staticmethod
    def is_alive(peer: Peer, now: float) -> bool:
        """Return whether a peer has been seen, has not shut down, and is refreshing its block claims on time."""
        if peer.has_left or peer.heard_at == -math.inf:
            return False
        return not peer.expected_s or not Peers._is_silent(peer, now)

    @staticmethod
    def _missing_from(peer: Peer) -> float:
        """Return the earliest time at which a peer that stays silent counts as missing."""
        return peer.heard_at + MISSING_AFTER * peer.expected_s - ROUNDING_S

    def is_any_missing(self, now: float) -> bool:
        """Return whether any peer with valid block claims has missed its refresh. A negative result is cached."""
        since, before = self._none_missing
        if since <= now < before:
            return False
        before = math.inf
        for peer in self._peers.values():
            if self.is_missing(peer, now):
                return True
            if peer.claimed_until > now:
                before = min(before, self._missing_from(peer))
        self._none_missing = (now, before)
        return False

    def is_active(self, peer: Peer, now: float) -> bool:
        """Return whether a peer has valid block claims or was seen recently, so that it stays on the hash ring."""
        return self._ring_expiry(peer) > now

    def have_all_announced(self, now: float) -> bool:
        """Return whether every active peer has announced its address block claims recently."""
        return all(
            now - peer.claims_at <= MISSING_AFTER * peer.expected_s
            for peer in self._peers.values()
            if not peer.has_left and self.is_active(peer, now)
        )

    @staticmethod
    def active_until(peer: Peer, claim_lifetime_s: float) -> float:
        """Return until when a silent ddhcp peer may own address blocks beyond a partition.

        This is at least ``claim_lifetime_s`` after its last message, as it may have claimed a block unnoticed. After a
        clean shutdown only its announced claims count.
        """
        if peer.heard_at == -math.inf and peer.awaited_until > -math.inf:
            return min(peer.awaited_until, peer.gone_at)
        has_left = peer.has_left and not peer.partner_address  # a partner may return beyond a partition
        unheard_until = -math.inf if has_left else max(peer.awaited_until, peer.heard_at + claim_lifetime_s)
        return min(max(peer.claimed_until, unheard_until), peer.gone_at)

    @staticmethod
    def may_be_ddhcp(peer: Peer, now: float) -> bool:
        """Return whether a peer runs ddhcp, did so according to the lease store, or has never been seen directly."""
        return peer.is_ddhcp or peer.awaited_until > now or peer.heard_at == -math.inf

    def get(self, address: bytes) -> Peer | None:
        """Return the peer at ``address``, if it is known."""
        return self._peers.get(address)
