"""What a node remembers of the other nodes it heard."""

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

GREETINGS = 4  # HELLOs to a peer of unknown kind; one that answers none is taken for classic
MISSING_AFTER = 1.5  # refresh periods without a word: one refresh was lost, or the peer is missing
KNOWN_FOR_S = 600.0  # a peer without blocks is reckoned with for this long after it was heard, or for a promise
LOOK_AGAIN_S = 5.0  # at least, between two looks at who is to be reckoned with no more
MAX_PEERS = 4096  # the longest unheard is forgotten beyond this, so that a flood of senders costs bounded memory
SAME_REFRESH_S = 1.0  # claims of a peer that come closer together are packets of one refresh, or answers in a dispute
REFRESH_WEIGHT = 0.25  # of the latest interval in the running mean of a peer's refresh period
ROUNDING_S = 1e-3  # by which a computed instant is taken to be earlier, rather than missed by a rounding
PERIOD_SLACK = 0.25  # of a period, by which a refresh may be late without one before it having been lost


@lru_cache(maxsize=MAX_PEERS)
def address_text(address: bytes) -> str:
    """An IPv6 address of 16 bytes as people write it, and one of IPv4 that stands in it."""
    found = IPv6Address(address)
    return str(found.ipv4_mapped or found)


@dataclass(slots=True)
class Peer:
    """One node, told apart by its source address (node ids are not unique among newer classic builds).

    ``order``: the byte order it was last seen to use unambiguously, None if never. ``is_ours``: it answered a HELLO,
    so it speaks the extensions. ``hello_count``/``hello_at``: HELLOs sent to it and when the last one left.
    ``claims_at``: when it last announced its blocks, 0 if never; ``refresh_s``: the mean time between that, 0 while
    unknown; ``refreshes``/``refreshes_lost``: how many were heard, and how many seem to have been lost on the way.
    ``claimed_until``: up to when it last announced a block; minus infinity if it never did, or gave all of them up.
    ``awaited_until``: up to when it may be at work, and is known to be of our kind, by what this node knew before it
    started anew. ``has_left``: its last word was that it stops.
    ``expected_s``: within how many seconds after ``claims_at`` its next refresh is to be expected, if none is lost.
    ``version``, ``capabilities``, ``incarnation``, ``software``, ``name``: what its HELLO said, zeros and empty before.
    ``started_anew_at``: when a HELLO with another incarnation than before was heard, minus infinity if never.
    ``came_at``: when it was first heard to be a ddhcp node, or to have started anew; minus infinity if that was as this
    node itself came up.
    ``plans``: digests of our address plan and of its own when they were last compared.
    ``has_share``: it is one of those that the pool is shared with.
    ``is_up``: it was told that the peer is there (``peer_log.py``).
    ``is_pinned``: replication refers to it, so it is not forgotten. ``is_unreachable``: it does not acknowledge.
    ``partner_address``: its IPv4 address if it is a failover partner, else 0. ``beacon_at``: when it was last heard on
    a client link. ``gone_at``: when its last unknown lease ends after it was declared down, else infinity.
    ``queued_at``: when it last went to the end of the queue of those to be forgotten.
    ``home``: its home prefix, if that differs from this node's. ``pool``: the blocks of its subnets, None while
    unknown. ``served``: the subnets in which it has clients. ``differences``: how its subnets conflict with this
    node's. ``confirmed``: this node's pool as the peer last saw it; None if it has seen the current one.
    """

    address: bytes
    node_id: bytes
    heard_at: float
    order: AddressOrder | None = None
    is_ours: bool = False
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
    version: int = 0
    capabilities: int = 0
    incarnation: bytes = b""
    started_anew_at: float = -math.inf
    came_at: float = -math.inf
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
        """Whether this node has added ``address`` to its pool and the peer has not confirmed that yet."""
        return self.confirmed is not None and address not in self.confirmed

    def knows(self, address: int) -> bool:
        """Whether ``address`` is in the peer's pool. True until the peer has reported its pool."""
        return self.pool is None or address in self.pool

    def serves(self, address: int) -> bool:
        """Whether the peer has clients in the subnet of ``address``, on a link or behind a relay."""
        return self.served is not None and address in self.served

    def note_refresh(self, now: float) -> None:
        """It announced its blocks; called before what it announced is taken in. Refreshes carry no number, so what was
        lost is guessed from the gaps: one that is longer than a period hides refreshes that were not heard, unless the
        claims had ended and there was nothing to refresh."""
        interval_s = now - self.claims_at
        if self.claims_at and interval_s < SAME_REFRESH_S:
            return
        if self.claims_at:
            if interval_s > self.expected_s and self.expected_s and self.claimed_until >= now:
                self.refreshes_lost += max(0, math.ceil(interval_s / self.expected_s - PERIOD_SLACK) - 1)
            self.refresh_s += (REFRESH_WEIGHT if self.refresh_s else 1.0) * (interval_s - self.refresh_s)
        self.refreshes += 1
        self.claims_at = now

    def named(self) -> dict[str, object]:
        """Which node this is, for a log line."""
        name: dict[str, object] = {"name": self.name} if self.name else {}
        return {"address": address_text(self.address), "node_id": self.node_id.hex(), **name}

    @property
    def plan_differs(self) -> bool:
        """Whether it said that it reserves other addresses than we do, or knows other subnets."""
        if self.can(CAN_SUBNETS):
            return bool(self.differences)
        ours, its_own = self.plans
        return bool(its_own) and its_own != ours

    @property
    def is_down(self) -> bool:
        """Whether it was declared down, and has not been heard since."""
        return self.gone_at < math.inf

    def can(self, capability: int) -> bool:
        """Whether it told that it has this capability (one of ``CAN_…``)."""
        return self.is_ours and bool(self.capabilities & capability)


class Peers:
    """The peers by source address.

    ``promise_s``: called to learn for how long a block with leases is announced.
    """

    def __init__(self, promise_s: Callable[[], float] = lambda: KNOWN_FOR_S) -> None:
        self._promise_s = promise_s
        self._peers: dict[bytes, Peer] = {}
        self._sharing: dict[bytes, Peer] = {}  # those that are to be reckoned with since this was asked last
        self._sharing_until = math.inf  # a lower bound of when one of those peers is to be reckoned with no more
        self._looked_at = -math.inf
        self._is_one_forgotten = False
        self._turned_out_ours: dict[bytes, Peer] = {}  # since this was asked last
        self._classic = ClassicPresence()
        self._earlier: tuple[float, list[Peer]] = (-math.inf, [])  # until when that holds, and who they are
        self._none_missing = (-math.inf, math.inf)  # from when to when certainly no peer is missing
        self._older: tuple[float, bool] = (-math.inf, False)  # until when the answer holds, and the answer
        self.partners: dict[bytes, Peer] = {}
        self._names: dict[str, int] = {}  # how many peers are called so
        self.other_homes: dict[bytes, Peer] = {}  # the peers whose home prefix differs
        self.unconfirmed: dict[bytes, Peer] = {}  # those that have not seen this node's current pool

    def __len__(self) -> int:
        return len(self._peers)

    def hear(self, address: bytes, node_id: bytes, now: float) -> Peer:
        """Note that the node at ``address`` spoke."""
        peer = self._peers.get(address)
        if peer is None:
            if len(self._peers) >= MAX_PEERS:
                self._forget_one()
            peer = self._peers[address] = Peer(address, node_id, now, queued_at=now)
        peer.node_id, peer.has_left, peer.gone_at = node_id, False, math.inf
        peer.heard_at = max(peer.heard_at, now)
        if not peer.is_ours:
            self._classic.note_message(address, peer.hello_count >= GREETINGS, now)
        self._share_with(peer)
        return peer

    def pin(self, address: bytes) -> Peer:
        """Return the peer at ``address``, heard or not, and keep it in the table."""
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
        """Return whether all peers are failover partners, and at most ``most``."""
        return len(self._peers) == len(self.partners) <= most

    def _forget_one(self) -> None:
        """Forget a peer that was not heard for long: the first in the queue that was not heard since it joined it. To
        have each go to its end whenever it is heard would take longer than the rest of most messages."""
        while True:
            address, peer = next(iter(self._peers.items()))
            del self._peers[address]
            if peer.heard_at <= peer.queued_at and not peer.is_pinned:
                break
            peer.queued_at = peer.heard_at
            self._peers[address] = peer
        self._classic.forget(address)
        self._turned_out_ours.pop(address, None)
        self.call(peer, "")
        self.set_home(peer, None)
        self.set_confirmed(peer, None)
        if peer.has_share:
            self._is_one_forgotten, self._sharing_until = True, -math.inf

    def set_home(self, peer: Peer, home: Pool | None) -> None:
        """Record the home prefix in a peer's latest message; None if it is the same as this node's."""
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

    def call(self, peer: Peer, name: str) -> None:
        """A peer is called so from now on, "" for nothing."""
        if peer.name:
            self._names[peer.name] -= 1
            if not self._names[peer.name]:
                del self._names[peer.name]
        if name:
            self._names[name] = self._names.get(name, 0) + 1
        peer.name = name

    def called(self, name: str) -> int:
        """How many peers are called so."""
        return self._names.get(name, 0)

    def _share_with(self, peer: Peer) -> None:
        """This peer is to be reckoned with."""
        if not peer.has_share:
            peer.has_share = True
            self._sharing_until = min(self._sharing_until, self._sharing_ends(peer))
            self._sharing[peer.address] = peer

    def take_sharing(self) -> list[Peer]:
        """The peers that are to be reckoned with and were not when this was asked last."""
        if not self._sharing:
            return []
        sharing, self._sharing = list(self._sharing.values()), {}
        return sharing

    def take_turned_out_ours(self) -> list[Peer]:
        """The peers of which it became known that they are ddhcp nodes, or that have started anew, since this was asked
        last."""
        if not self._turned_out_ours:
            return []
        found, self._turned_out_ours = list(self._turned_out_ours.values()), {}
        return found

    def _sharing_ends(self, peer: Peer) -> float:
        """Up to when a peer that says nothing is to be reckoned with."""
        known_s = max(KNOWN_FOR_S, self._promise_s())
        return max(peer.claimed_until, peer.awaited_until, peer.heard_at + known_s)

    def has_sharing_ended(self, now: float) -> bool:
        """Whether a peer is to be reckoned with no more, and ``has_share`` no more, since this was asked last. It may
        be found out a few seconds late; all peers are looked at only when it may have come to that."""
        if now < self._sharing_until or 0.0 <= now - self._looked_at < LOOK_AGAIN_S:
            return False
        has_ended, until = self._is_one_forgotten, math.inf
        for peer in self._peers.values():
            if not peer.has_share:
                continue
            if self.is_to_be_reckoned_with(peer, now):
                until = min(until, self._sharing_ends(peer))
            else:
                peer.has_share, has_ended = False, True
        self._is_one_forgotten, self._sharing_until, self._looked_at = False, until, now
        return has_ended

    def earlier(self, now: float) -> list[Peer]:
        """The ddhcp nodes of versions that know neither keepers nor registrars, and may be at work."""
        if not 0.0 <= self._earlier[0] - now <= LOOK_AGAIN_S:
            ours = (peer for peer in self._peers.values() if peer.is_ours and lacks_keepers(peer.capabilities))
            found = [peer for peer in ours if self.at_work_until(peer, self._promise_s()) > now]
            self._earlier = (now + LOOK_AGAIN_S, found)
        return self._earlier[1]

    def has_older(self, now: float) -> bool:
        """Return whether a ddhcp node without replica sets may be running."""
        if not 0.0 <= self._older[0] - now <= LOOK_AGAIN_S:
            older = (peer for peer in self._peers.values() if peer.is_ours and lacks_replica_sets(peer.capabilities))
            self._older = (now + LOOK_AGAIN_S, any(self.at_work_until(x, self._promise_s()) > now for x in older))
        return self._older[1]

    def turned_out_ours(self, peer: Peer) -> None:
        """The kind of a peer is known: it is no classic one. If its HELLOs were lost and it was taken for one, none was
        heard unless another one is."""
        self._earlier, self._older = (-math.inf, []), (-math.inf, False)
        self._turned_out_ours[peer.address] = peer
        self._classic.forget(peer.address)
        if self._classic.seen_at == -math.inf:
            return
        if all(peer.is_ours or peer.hello_count < GREETINGS for peer in self._peers.values()):
            self._classic.seen_at = -math.inf

    def __iter__(self) -> Iterator[Peer]:
        return iter(self._peers.values())

    def note_missing(self, address: bytes, node_id: bytes, until: float, now: float) -> Peer:
        """Another node says that a peer, of which we may never have heard, owns blocks until that instant. Unknown
        (zeros) is nobody to be reckoned with."""
        peer = self._heard_of(address, node_id)
        self.note_claim(peer, until)
        if address in self._peers:
            self._share_with(peer)
        return peer

    def await_word(self, address: bytes, node_id: bytes, until: float) -> None:
        """A peer of our kind, known before this node started anew, may be at work until then."""
        peer = self._heard_of(address, node_id)
        peer.awaited_until = max(peer.awaited_until, until)
        if address in self._peers:
            self._share_with(peer)

    def _heard_of(self, address: bytes, node_id: bytes) -> Peer:
        """The peer at ``address``, heard or not; entered while there is room, but for unknown (zeros)."""
        peer = self._peers.get(address)
        if peer is None:
            peer = Peer(address, node_id, -math.inf)
            if any(address) and len(self._peers) < MAX_PEERS:
                self._peers[address] = peer
        return peer

    def note_claim(self, peer: Peer, until: float) -> None:
        """A peer owns blocks until that instant, at least; called when it is expected to speak sooner as well."""
        peer.claimed_until = max(peer.claimed_until, until)
        since, before = self._none_missing
        self._none_missing = (since, min(before, self._missing_from(peer)))

    def are_all_ours(self) -> bool:
        """Whether every node that was heard speaks our extensions; true if none was heard."""
        return all(peer.is_ours for peer in self._peers.values() if peer.heard_at > -math.inf)

    def has_classic(self, now: float) -> bool:
        """Whether classic nodes, or nodes that may be, were heard lately."""
        return self._classic.is_present(now)

    @staticmethod
    def is_missing(peer: Peer, now: float) -> bool:
        """Whether a peer has been silent for longer than is usual while what it announced still holds: it is down, or
        cut off from us and at work elsewhere."""
        return peer.claimed_until > now and Peers._is_silent(peer, now)

    @staticmethod
    def _is_silent(peer: Peer, now: float) -> bool:
        """Whether a peer has been silent for longer than is usual."""
        return now - peer.heard_at > MISSING_AFTER * peer.expected_s

    @staticmethod
    def is_there(peer: Peer, now: float) -> bool:
        """Whether a peer has spoken as often as is usual, if it is known how often that is."""
        if peer.has_left or peer.heard_at == -math.inf:
            return False
        return not peer.expected_s or not Peers._is_silent(peer, now)

    @staticmethod
    def _missing_from(peer: Peer) -> float:
        """A lower bound of when a peer that says nothing will be missing."""
        return peer.heard_at + MISSING_AFTER * peer.expected_s - ROUNDING_S

    def is_any_missing(self, now: float) -> bool:
        """Whether some peer is missing. With many peers this is asked so often that all are looked at only when one may
        have begun to be."""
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

    def is_to_be_reckoned_with(self, peer: Peer, now: float) -> bool:
        """Whether a peer may claim a block now: it owns some, perhaps far away, or was heard a while ago."""
        return self._sharing_ends(peer) > now

    def have_all_announced(self, now: float) -> bool:
        """Whether every peer that may own blocks has said lately which it owns."""
        return all(
            now - peer.claims_at <= MISSING_AFTER * peer.expected_s
            for peer in self._peers.values()
            if not peer.has_left and self.is_to_be_reckoned_with(peer, now)
        )

    @staticmethod
    def at_work_until(peer: Peer, promise_s: float) -> float:
        """Up to when a peer of our kind that says nothing may own blocks and lease from them, since a link may have
        parted: as long as ``promise_s``, the longest promise, for it may have claimed one unheard. Spare blocks in a
        crowded pool are announced for less than that, for others' sake. Of one that stopped only what it announced
        counts; of one known before this node started anew, and not heard since, for how long it may be beyond a parted
        link."""
        if peer.heard_at == -math.inf and peer.awaited_until > -math.inf:
            return min(peer.awaited_until, peer.gone_at)
        has_left = peer.has_left and not peer.partner_address  # a partner may return beyond a partition
        unheard_until = -math.inf if has_left else max(peer.awaited_until, peer.heard_at + promise_s)
        return min(max(peer.claimed_until, unheard_until), peer.gone_at)

    @staticmethod
    def may_be_ours(peer: Peer, now: float) -> bool:
        """Whether a peer is of our kind, or was, or may be because this node has not heard it."""
        return peer.is_ours or peer.awaited_until > now or peer.heard_at == -math.inf

    def get(self, address: bytes) -> Peer | None:
        """The peer at ``address`` if it was ever heard."""
        return self._peers.get(address)

    def ours(self, heard_since: float) -> list[Peer]:
        """The peers that speak our extensions and were heard since that instant."""
        return [peer for peer in self._peers.values() if peer.is_ours and peer.heard_at >= heard_since]
