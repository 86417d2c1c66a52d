"""Accommodate peers that run ddhcp 0.1 or 0.2.

Such peers share the home prefix (``-N``) and forward renewals, but do not replicate leases with this version. Later
versions ask only a few nodes for consent to a claim, and look roaming clients up in a directory. Version 0.1 has
neither: it must consent to every claim, and hears only the multicast group of ddhcpd.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

from ...primitives.digests import blake2b
from ...swarm import (
    CAN_KEEP,
    CAN_REPLICATE,
    CAN_SYNC,
    PLAN_SIZE,
    HandoverAck,
    HandoverMessage,
    Hello,
    Replicate,
    ReplicateAck,
)
from ...swarm.constants import CAN_HANDOVER, CAN_SUBNETS
from ..address_set import AddressSet
from ..events import Start
from ..identity.peer import Peer
from ..instants import LONG_AGO
from ..policy import Policy, network_of
from ..pool import Pool

# Only those versions send these, and they are dropped.
RETIRED_MESSAGES: Final[tuple[type, ...]] = (HandoverMessage, HandoverAck, Replicate, ReplicateAck)
STORES_REPLICAS: Final = CAN_SYNC | CAN_REPLICATE  # either capability: the peer stores other nodes' leases
RESCAN_S: Final = 5.0  # between scans of the peer table
UPGRADE_S: Final = 60.0  # for a node to stop, return upgraded and register its leases in the client directory
HANDOVER_PROBE_S: Final = 1.0  # delay of the reply to a handover probe


class OlderPeers:
    """Tracks which peers run ddhcp 0.1 or 0.2.

    ``running`` returns the ddhcp peers that may be running at a time. ``is_upgraded``: this node last ran an older
    release.
    """

    def __init__(self, running: Callable[[float], list[Peer]]) -> None:
        self._running = running
        self._scanned_at = LONG_AGO
        self._expected_until = self._present_at = LONG_AGO
        self._are_present = self.is_upgraded = False
        self._of_version_0_1: list[Peer] = []

    def note_identified(self, peer: Peer) -> None:
        """Record the version of a peer that is new or has restarted."""
        if self._are_present or not peer.can(CAN_SYNC) or not peer.can(CAN_KEEP):
            self._scanned_at = LONG_AGO

    def are_present(self, now: float) -> bool:
        """Return whether a peer of ddhcp 0.1 or 0.2 may be running."""
        self._scan(now)
        return self._are_present

    def of_version_0_1(self, now: float) -> list[Peer]:
        """Return the peers of ddhcp 0.1 that may be running."""
        self._scan(now)
        return self._of_version_0_1

    def expect_replies(self, until: float) -> None:
        """After an upgrade, allow for peers of any version until they have had time to identify themselves."""
        self._expected_until = until if self.is_upgraded else LONG_AGO

    def need_classic_group(self, now: float) -> bool:
        """Return whether multicasts must go to the group of ddhcpd, the only one that ddhcp 0.1 joins."""
        return now < self._expected_until or bool(self.of_version_0_1(now))

    def need_multicast_lookups(self, now: float) -> bool:
        """Return whether the client directory may lack leases, because older peers do not keep it complete."""
        return self.are_present(now) or now < self._present_at + UPGRADE_S

    def _scan(self, now: float) -> None:
        """Look at the versions of all peers again, unless that was done within ``RESCAN_S``."""
        if not 0.0 <= now - self._scanned_at <= RESCAN_S:
            self._present_at = now if self._are_present else self._present_at
            running = self._running(now)
            self._scanned_at = now
            self._of_version_0_1 = [peer for peer in running if not peer.can(CAN_KEEP)]
            self._are_present = bool(self._of_version_0_1) or not all(peer.can(CAN_SYNC) for peer in running)


def is_upgrade(event: Start) -> bool:
    """Return whether a node starts from the lease store of an older release that had peers."""
    return event.node is None and bool(event.peers)


def may_be_upgrading(peer: Peer, now: float) -> bool:
    """Return whether a peer of an older release has just stopped, and is likely to return with its leases."""
    return not peer.can(CAN_SYNC) and now < peer.stopped_at + UPGRADE_S


def is_handover_probe(message: Hello, peer: Peer) -> bool:
    """Return whether a unicast HELLO may come from a stopping ddhcp 0.1 node that seeks a peer to take its leases.

    Such a node hands its leases to any peer that answers within 0.4 s, and then deletes them. It may not have noticed
    that the peer was upgraded, and this version accepts no HANDOVER. The caller therefore answers late. It must still
    answer, in case its first HELLO was lost.
    """
    return not message.blocks and peer.can(CAN_HANDOVER) and not peer.can(CAN_KEEP)


def implied_subnets(message: Hello, pool: Pool) -> tuple[AddressSet, AddressSet]:
    """Return the pool and the served networks of an older peer, which sends no subnet list."""
    served = [network_of(link.address, link.prefix_len).span for link in message.served]
    return AddressSet(pool.spans[:1]), AddressSet(served)


def note_plan_digests(peer: Peer, ours: bytes, theirs: bytes) -> bool:
    """Record two nodes' configuration digests. Returns whether they reveal a new mismatch with an older peer."""
    before = peer.plans
    peer.plans = (ours, theirs)
    return not peer.can(CAN_SUBNETS) and theirs not in (b"", ours) and peer.plans != before


def plan_digest(policy: Policy) -> bytes:
    """Hash reservations, subnets and ranges as version 0.2 does. Options, names, relays and order are ignored."""
    digest = blake2b(policy.hosts.local.fingerprints, digest_size=PLAN_SIZE)
    for subnet in sorted(policy.subnets, key=lambda each: each.network.prefix):
        digest.update(repr((str(subnet.network), sorted(map(str, subnet.ranges)))).encode())
    for ranges in sorted(sorted(map(str, each.ranges)) for each in policy.classes if each.ranges):
        digest.update(repr(ranges).encode())
    return digest.digest()
