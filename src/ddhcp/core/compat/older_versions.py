"""Accommodate peers that run ddhcp 0.1 or 0.2.

These share the home prefix and forward renewals, but join no replica set. Version 0.1 also lacks arbiters and
registrars: it needs multicasts on the classic (ddhcpd) group, and must consent to every claim.
"""

from __future__ import annotations

from typing import Final

from ...digests import blake2b
from ...swarm import CAN_KEEP, CAN_REPLICATE, CAN_SYNC, PLAN_SIZE, HandoverAck, HandoverMessage, Replicate, ReplicateAck
from ..policy import Policy

RETIRED_MESSAGES: Final[tuple[type, ...]] = (HandoverMessage, HandoverAck, Replicate, ReplicateAck)  # dropped
STORES_REPLICAS: Final = CAN_SYNC | CAN_REPLICATE  # either capability: the peer stores other nodes' leases


def lacks_keepers(capabilities: int) -> bool:
    """Return whether a ddhcp peer with these capabilities runs version 0.1."""
    return not capabilities & CAN_KEEP


def lacks_replica_sets(capabilities: int) -> bool:
    """Return whether a ddhcp peer with these capabilities runs version 0.1 or 0.2."""
    return not capabilities & CAN_SYNC


def plan_digest(policy: Policy) -> bytes:
    """Hash reservations, subnets and ranges as version 0.2 does. Options, names, relays and order are ignored."""
    digest = blake2b(digest_size=PLAN_SIZE)
    hosts = {host.address: host for host in policy.reservations if host.address is not None and not host.is_shared}
    for address in sorted(hosts):
        digest.update(hosts[address].fingerprint())
    for subnet in sorted(policy.subnets, key=lambda each: each.network.prefix):
        digest.update(repr((str(subnet.network), sorted(map(str, subnet.ranges)))).encode())
    for ranges in sorted(sorted(map(str, each.ranges)) for each in policy.classes if each.ranges):
        digest.update(repr(ranges).encode())
    return digest.digest()
