"""Failure detection: which peers are failover partners, and when a peer counts as down.

A peer is *unreachable* when it stops acknowledging (``replication/lease_sync.py``). That never frees an address:
silence does not prove death. It is *down* once the operator, the timer or the registry declares it so.
"""

from __future__ import annotations

import logging
import math
from dataclasses import replace
from typing import Final

from ...dhcp.constants import BROADCAST_MAC, SERVER_PORT
from ...primitives.identifiers import NO_ADDRESS, Address, BlockIndex, NodeIdentity
from ...swarm import ServedLink
from ...swarm.identity import Roster, RosterBeacon
from ..authority.partners import AFTER_DECLARATION, AFTER_RETIREMENT, HEARS_NO_CLIENT, HEARS_NO_PARTNER, Partners
from ..authority.standing import Standing
from ..compat.capabilities import joins_replica_sets, reads_beacon_flags, takes_handovers
from ..effects import SendDhcp, SendDhcp6
from ..events import ClientLink
from ..identity.peer import Peer
from ..instants import LONG_AGO
from ..pool import FIRST_SLOT
from ..state.component import Component, State
from ..state.internal_events import PeerChanged

MAX_PARTNERS: Final = 7  # further servers of a link are treated as mesh nodes
BEACON: Final = b"ddhcp-alive:"  # followed by the sender's identity, rank and flags; no BOOTP message begins so
_RANK_AT: Final = len(BEACON) + 16
_RETIRED: Final = bytes((AFTER_RETIREMENT,))
_DHCP6_SERVERS: Final = 0xFF02 << 112 | 0x10002  # RFC 8415 7.1
_DHCP6_PORT: Final = 547
FORGOTTEN_AFTER_S: Final = 7 * 86400.0  # a partner that is still down when a client is heard this much later
SLOT_ALONE: Final = 32  # the prefix length of an entry in HELLO that is an IPv6 address of its sender


def is_own_slot(served: ServedLink) -> bool:
    """Return whether an entry in a peer's HELLO is the peer's own IPv6 address, rather than a client link.

    The peer lists that address only to keep it from being leased.
    """
    return served.address >= FIRST_SLOT and served.prefix_len == SLOT_ALONE


def beacon_sender(data: bytes) -> NodeIdentity:
    """Return the identity of the node that sent a beacon."""
    return NodeIdentity(data[len(BEACON) : _RANK_AT])


class FailureDetector(Component):
    """Tracks the failover partners: the servers of the same client link or relayed subnets.

    Partners that cannot reach each other on the server link exchange beacons on the client link, so that a broken sync
    cable is not taken for a death. A forged beacon can only make a node that lacks its partner more cautious.
    """

    def __init__(self, state: State, standing: Standing, partners: Partners) -> None:
        super().__init__(state)
        self._standing = standing
        self._partners = partners
        self._links: dict[str, ClientLink] = {}
        self._served: dict[NodeIdentity, tuple[ServedLink, ...]] = {}
        self._removed: Peer | None = None  # the last retired partner, once it has left the tables
        self._listening_since = math.inf
        self._check_at = math.inf

    def set_links(self, links: dict[str, ClientLink], now: float) -> None:
        """Update peer failure detection after a client interface or the server interface has changed."""
        self._links = links
        context = self._context
        can_receive = context.has_carrier or (context.link_up and bool(links))
        self._listening_since = min(self._listening_since, now) if can_receive else math.inf
        if not can_receive and context.link_up_at > LONG_AGO:
            for partner in self._peers.partners.values():
                # Time in which this node hears nothing must not count as the partner's silence.
                partner.silent_since = math.inf
        self.review_routes()
        for address, served in list(self._served.items()):
            peer = self._peers.get(address)
            if peer is not None:
                self.on_hello(peer, served, now)

    def on_hello(self, peer: Peer, served: tuple[ServedLink, ...], now: float) -> None:
        """Make a peer a failover partner if it serves the same clients."""
        if not joins_replica_sets(peer):
            self._set_partner(peer, NO_ADDRESS)
            return
        if peer.address in self._served or len(self._served) < MAX_PARTNERS:
            self._served[peer.address] = served  # for client links that come up later
        # In a mesh all nodes have the same address.
        theirs = [each.address for each in served if not is_own_slot(each)]
        addresses = [address for address in theirs if not any(link.has(address) for link in self._links.values())]
        shared = [address for address in addresses if self._link_to(address) is not None]
        if not shared and addresses and self._shares_relays(peer):
            shared = addresses
        if (
            shared
            and self._context.is_replicated
            and (peer.partner_address or len(self._peers.partners) < MAX_PARTNERS)
        ):
            self._set_partner(peer, shared[0])

    def _shares_relays(self, peer: Peer) -> bool:
        context = self._context
        theirs = peer.served
        if theirs is None or not context.config.policy.has_relays:
            return False
        return any(theirs.overlaps(first, last) for first, last in context.served_addresses.spans)

    def on_subnets(self, peer: Peer, now: float) -> None:
        """Reconsider whether a peer is a failover partner, now that its subnet list has arrived."""
        self.on_hello(peer, self._served.get(peer.address, ()), now)

    def _set_partner(self, peer: Peer, address: Address) -> None:
        if peer.partner_address != address:
            self._peers.set_partner(peer, address)
            self.review_routes()
            self._context.internal_events.append(PeerChanged(peer))

    def review_routes(self) -> None:
        """Note whether any routed peer lacks a common client link, on which it could send beacons."""
        partners = self._peers.partners
        self._context.has_remote_peer = any(
            node not in partners or self._link_to(partners[node].partner_address) is None
            for node in self._context.transport.routed()
        )

    def _link_to(self, address: Address) -> tuple[str, int] | None:
        """Return the client link in whose network ``address`` lies, and this node's address there."""
        for link in self._links.values():
            for own, prefix_len in link.addresses:
                if not (address ^ own) >> (32 - prefix_len):
                    return link.name, own
        return None

    # --- reachability -----------------------------------------------------------------------------

    def on_unacknowledged(self, peer: Peer, now: float) -> None:
        """Mark a peer as unreachable, because it has stopped or does not acknowledge replication messages."""
        peer.has_failed = True
        if not peer.is_unreachable:
            peer.is_unreachable = True
            peer.failed_at = now
            if not peer.has_left:
                self._context.count("swarm.replicas_lost")
                self._context.log(logging.WARNING, "peer-unreachable", **peer.log_fields())
            self._context.internal_events.append(PeerChanged(peer))

    def on_acknowledged(self, peer: Peer) -> None:
        """Mark a peer as reachable, because it has acknowledged a replication message."""
        peer.has_failed = False
        self._partners.on_acknowledged(peer)
        if peer.is_unreachable:
            peer.is_unreachable = False
            self._context.log(logging.INFO, "peer-reachable", **peer.log_fields())
            self._context.internal_events.append(PeerChanged(peer))

    def assume_reachable(self, peer: Peer) -> None:
        """Count a peer as reachable until it is probed again, because the fault may have been this node's."""
        peer.is_unreachable = False

    # --- down -------------------------------------------------------------------------------------

    def down_at(self, peer: Peer, index: BlockIndex | None) -> float:
        """Return when a peer that stays silent counts as down in a block, or for None in all."""
        context = self._context
        if peer.is_down:
            return LONG_AGO
        if not peer.is_unreachable:
            return math.inf
        if context.has_node_list and peer.address not in context.nodes:
            return LONG_AGO
        lease_s = self._times.timer_term_s(peer, index)
        return self._standing.after_wait(self._silence_began_at(peer) + context.down_after_s(lease_s))

    def _silence_began_at(self, peer: Peer) -> float:
        """Return when a peer's silence began. Time in which this node was not listening does not count."""
        if self._listening_since == math.inf:
            return math.inf
        return max(peer.last_sign_at, min(self._listening_since, peer.silent_since))

    def silent_s(self, peer: Peer, now: float) -> float:
        """Return how long a peer has been silent while this node was listening, in this run and earlier ones."""
        return max(0.0, now - self._silence_began_at(peer)) if peer.has_failed else 0.0

    def declare_down(self, peer: Peer, now: float, by: str) -> None:
        """Declare a peer down in all subnets, until its next message arrives."""
        if not peer.is_down:
            # The timer assumes that a silent peer is off. The operator knows only that it is off now.
            self._partners.declare_down(peer, self._standing.unconfirmed_at if by == "timer" else now, now)
            self._context.log(logging.WARNING, "peer-declared-down", by=by, **peer.log_fields())

    def on_handover(self, peer: Peer) -> None:
        """Count a partner that has handed over as stopped."""
        if peer.partner_address and not self._partners.is_stopped(peer):
            self._partners.on_handover(peer)
            self._context.log(logging.INFO, "peer-stopped", **peer.log_fields())

    def forget(self, peer: Peer) -> None:
        """Stop treating a peer as a failover partner."""
        self._served.pop(peer.address, None)
        self._set_partner(peer, NO_ADDRESS)

    def remove_retired(self, peer: Peer) -> None:
        """Forget a retired peer. A partner still gets beacons, since it may return unheard."""
        if peer.partner_address:
            self._removed = replace(peer)
        self.forget(peer)

    def on_beacon(self, data: bytes, now: float) -> None:
        """Note that a failover partner is alive on a client link."""
        peer = self._peers.partners.get(beacon_sender(data))
        if peer is None:
            return
        # Reply at once: the partner may detect a partition seconds before this node does, and the operator could
        # declare this node down meanwhile. The interval prevents a reply loop.
        heartbeat_s = self._context.config.heartbeat_s
        is_due = now >= peer.beacon_at + (0.9 * heartbeat_s if peer.is_unreachable else heartbeat_s / 2)
        rank = data[_RANK_AT] if len(data) > _RANK_AT else None
        if not self._partners.on_beacon(peer, rank, int.from_bytes(data[_RANK_AT + 1 : _RANK_AT + 2], "big"), now):
            return
        peer.awaited_until = now + self._context.silence_s
        if is_due:
            self._send_beacon(peer, now)

    def answer_retired(self, beacon: bytes, source: Address) -> None:
        """Tell a retired partner that has returned without its server link to leave new clients to this node."""
        sender = beacon_sender(beacon)
        is_removed = sender in self._peers.retired and sender not in self._peers.partners
        if is_removed and beacon[_RANK_AT:] not in (b"", _RETIRED):  # two such answers would never end
            self._send(source, _RETIRED)

    def send_beacons(self, now: float) -> None:
        """Ask all partners for a beacon, which shows whether they serve without this node."""
        for peer in self._peers.partners.values():
            self._send_beacon(peer, now)

    def _send_beacon(self, peer: Peer, now: float) -> None:
        # A replacement may have the address of a partner that is down, and would think that the beacon's rank is about
        # itself.
        sharing = [other for other in self._peers.partners.values() if other.partner_address == peer.partner_address]
        if any(peer.last_sign_at < other.last_sign_at for other in sharing):
            return
        rank = _RETIRED if peer is self._removed else bytes((self._partners.rank(peer),))
        rank = rank if takes_handovers(peer) else b""
        config = self._context.config
        if not reads_beacon_flags(peer) or not peer.is_silent_everywhere(config.heartbeat_s, now):
            self._send(peer.partner_address, rank)
            return
        is_idle = now > self._context.absence.client_heard_at + config.lead_time_s
        flags = HEARS_NO_PARTNER | (HEARS_NO_CLIENT if is_idle and peer.partner_address < FIRST_SLOT else 0)
        self._send(peer.partner_address, rank + bytes((flags,)), may_lack_arp=True)
        if rank and rank[0] >= AFTER_DECLARATION and self._context.has_carrier and not self._context.is_muted:
            self._context.multicast_extension(Roster((), (RosterBeacon(peer.address, rank[0], flags),)), for_ddhcp=True)

    def _send(self, address: Address, rank: bytes, *, may_lack_arp: bool = False) -> None:
        """Send a beacon. ``may_lack_arp``: the receiver's frames may be lost, so a copy goes in a broadcast frame."""
        route = self._link_to(address)
        if route is None or self._context.is_muted:
            return
        beacon = BEACON + self._context.address + rank
        if address >= FIRST_SLOT:  # the link has no IPv4
            self._context.effects.append(SendDhcp6(route[0], beacon, _DHCP6_SERVERS, _DHCP6_PORT))
        else:
            self._context.effects.append(SendDhcp(route[0], beacon, route[1], address, SERVER_PORT, None))
            if may_lack_arp and any(self._links[route[0]].mac):
                self._context.effects.append(SendDhcp(route[0], beacon, route[1], address, SERVER_PORT, BROADCAST_MAC))

    def watch(self, now: float) -> None:
        """Begin to send liveness beacons on the client link, as a failover partner may have become unreachable."""
        self._check_at = now

    def deadline(self) -> float:
        """Return when :meth:`run` must next send liveness beacons or declare peers down, infinity if never."""
        return self._check_at

    def run(self, now: float) -> None:
        """Send liveness beacons to unreachable failover partners, and declare those down whose timer has expired."""
        if now < self._check_at:
            return
        context = self._context
        missing = [peer for peer in self._peers.partners.values() if peer.is_unreachable]
        # Any peer may be the replacement, at the same address.
        if self._removed is not None and (self._peers or now > self._removed.gone_at + FORGOTTEN_AFTER_S):
            self._removed = None
        if self._removed is not None:
            self._send_beacon(self._removed, now)
        self._check_at = now + context.config.heartbeat_s if missing or self._removed is not None else math.inf
        for peer in missing:
            self._send_beacon(peer, now)
            # Only a client's message makes this node forget a partner (Return). Example: this node is unplugged for
            # weeks; plugged in again, it must still look for its partners.
            forgotten_at = self._partners.held_until(peer) + FORGOTTEN_AFTER_S
            down_at = self.down_at(peer, None)
            if context.absence.client_heard_at > forgotten_at:
                self.forget(peer)
            elif now < down_at:
                self._check_at = min(self._check_at, down_at)
            elif not peer.is_down:
                self.declare_down(peer, now, "registry" if context.has_node_list else "timer")
