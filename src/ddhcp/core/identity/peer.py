"""The state of one peer: identity, capabilities, liveness and subnets."""

from __future__ import annotations

import math
from dataclasses import dataclass, field
from functools import lru_cache
from ipaddress import IPv6Address

from ...primitives.identifiers import LOW_HALF, NO_ADDRESS, Address, NodeIdentity
from ...swarm import AddressOrder
from ..address_set import AddressSet
from ..config import NEVER
from ..pool import Pool

MAX_PEERS = 4096  # bounds memory under a flood of senders; long-silent peers are evicted
HELLO_ATTEMPTS = 4  # unanswered HELLOs after which a peer is assumed to be classic
SAME_REFRESH_S = 1.0  # announcements closer together than this count as one refresh
REFRESH_WEIGHT = 0.25  # weight of the latest interval in the moving average
MISSED_BEACONS = 3  # heartbeat intervals for which a beacon shows that a partner is alive
PERIOD_SLACK = 0.25  # fraction of an interval by which a refresh may be late without implying a loss


@lru_cache(maxsize=MAX_PEERS)
def address_text(address: bytes) -> str:
    """Format a 16-byte address as IPv6, or as IPv4 if it is IPv4-mapped."""
    found = IPv6Address(address)
    return str(found.ipv4_mapped or found)


def _lists(addresses: AddressSet, address: Address) -> bool:
    """Look an address up in a peer's subnet list. That of ddhcp 0.4 has the low halves of slots."""
    return address in addresses or (address > LOW_HALF and address & LOW_HALF in addresses)


@dataclass(slots=True)
class Peer:
    """Another node, by its identity (``address``): the one that it names, else the source of its datagrams.

    ``order``: its byte order in lease messages, None if unknown.
    ``is_ddhcp``: it has sent a HELLO, so it runs ddhcp.
    ``hello_count``, ``hello_at``: the number of HELLO requests to it, and the time of the last.
    ``capabilities``, ``incarnation``, ``software``, ``name``: from its HELLO.
    ``restarted_at``: when its incarnation last changed.
    ``joined_at``: when it joined or restarted; minus infinity if that was before this node started.
    ``has_left``: its last message announced its shutdown. ``stopped_at``: when it last announced one.

    ``claims_at``, ``claimed_until``: the time of its last announcement, and its latest claim expiry.
    ``refresh_s``, ``expected_s``: its mean and maximum refresh intervals, 0 if unknown.
    ``refreshes``, ``refreshes_lost``: announcements received, and estimated to be lost.
    ``awaited_until``: until when it is assumed active because the store lists it.
    ``awaited_since``: this node's start, if the store lists it as a partner or routed peer; it counts as heard then.
    ``has_share``: it is on the hash ring. ``is_up``: peer-up has been logged.
    ``queued_at``: its last message when it entered the eviction queue.

    ``is_pinned``: replication refers to it, so it is not evicted. ``is_unreachable``: it does not acknowledge.
    ``has_failed``: it has not acknowledged since it was last unreachable, although it may be tried again.
    ``partner_address``: its IPv4 address if it is a failover partner, else 0.
    ``failed_at``: when it last became unreachable.
    ``beacons_since``, ``beacon_at``: the first and last of its latest series of beacons on a client link.
    ``beacon_rank``: how far it serves without this node; None if its beacons do not tell.
    ``gone_at``: when its last unknown lease ends after it was declared down, else infinity.

    ``has_handed_over``: it stopped cleanly, and has not replicated since. It claims no block, also once it is down.
    ``is_stopping``: its last SYNC said that it stops.
    ``back_at``: its first beacon after that stop.
    ``known_terms``: the terms of this node that it has acknowledged.
    ``deaf_since``, ``idle_since``: since when its beacons say that it hears neither this node, nor any client.
    ``takeover_rank``: the highest rank that it has told while it did not hear this node, last at ``takeover_told_at``.
    ``alone_at``: its last beacon which said that it serves clients, and has declared this node down.
    ``silent_since``: counts its silence before this node's start too; infinity once it is heard.
    ``sequence``: its latest commit sequence. ``is_unconfirmed``: it was back from an absence at the last comparison.
    ``plans``: this node's and its address plan digests at the last comparison.
    ``home``: its home prefix, if that differs from this node's.
    ``pool``, ``served``: the blocks of its subnets and the subnets with clients; None if unknown.
    ``differences``: how its subnets conflict with this node's.
    ``shorter_lease_s``: the least of its subnets' lease times that are shorter than here.
    ``confirmed``: this node's pool as the peer last saw it; None if it has seen the current one.
    """

    address: NodeIdentity
    node_id: bytes
    heard_at: float
    order: AddressOrder | None = None
    is_ddhcp: bool = False
    hello_count: int = 0
    hello_at: float = -math.inf
    claimed_until: float = -math.inf
    awaited_until: float = -math.inf
    awaited_since: float = -math.inf
    has_left: bool = False
    stopped_at: float = -math.inf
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
    has_failed: bool = False
    failed_at: float = -math.inf
    partner_address: Address = NO_ADDRESS
    beacon_at: float = -math.inf
    beacons_since: float = -math.inf
    beacon_rank: int | None = None
    gone_at: float = math.inf
    has_handed_over: bool = False
    back_at: float = math.inf
    is_stopping: bool = False
    known_terms: dict[int, int] = field(default_factory=dict)
    deaf_since: float = math.inf
    takeover_rank: int = 0
    takeover_told_at: float = -math.inf
    alone_at: float = -math.inf
    idle_since: float = math.inf
    silent_since: float = math.inf
    sequence: int = 0
    is_unconfirmed: bool = False
    queued_at: float = -math.inf
    home: Pool | None = None
    pool: AddressSet | None = None
    served: AddressSet | None = None
    subnets_digest: bytes = b""
    differences: tuple[str, ...] = ()
    shorter_lease_s: int = NEVER
    compared: tuple[int, int] = (0, 0)  # checksums of the two subnet lists that ``differences`` is about
    confirmed: AddressSet | None = None

    def is_unaware_of(self, address: Address) -> bool:
        """Return whether this node has added ``address`` to its pool and the peer has not confirmed that yet."""
        return self.confirmed is not None and address not in self.confirmed

    def knows(self, address: Address) -> bool:
        """Return whether ``address`` is in the peer's pool. True until the peer has reported its pool."""
        return self.pool is None or _lists(self.pool, address)

    def serves(self, address: Address) -> bool:
        """Return whether the peer has clients in the subnet of ``address``, on a link or behind a relay."""
        return self.served is not None and _lists(self.served, address)

    def note_refresh(self, now: float) -> None:
        """Update a peer's block claim refresh statistics for an announcement, before its claims are recorded.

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
    def is_down(self) -> bool:
        """Whether the peer was declared down and has sent nothing since."""
        return self.gone_at < math.inf

    @property
    def last_sign_at(self) -> float:
        """When the peer was last heard on any link."""
        return max(self.heard_at, self.beacon_at)

    def has_beacon(self, heartbeat_s: float, now: float) -> bool:
        """Return whether a failover partner has recently shown on a client link that it is alive."""
        return now - self.beacon_at < MISSED_BEACONS * heartbeat_s

    def is_silent_everywhere(self, heartbeat_s: float, now: float) -> bool:
        """Return whether a peer is unreachable on the server link and sends no beacon on a client link."""
        return self.is_unreachable and not self.has_beacon(heartbeat_s, now)

    def can(self, capability: int) -> bool:
        """Return whether the peer has advertised any of these ``CAN_…`` capability bits."""
        return self.is_ddhcp and bool(self.capabilities & capability)
