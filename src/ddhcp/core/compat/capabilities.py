"""What a peer can do, depending on its release. All tests of a peer's version are in this package.

A peer lists its capabilities as bits in its HELLO. Most tests are false until the peer has sent a HELLO since this
node's start. A test marked "heard or stored" also works before that, with the capabilities in the lease store.

A *partner* is a peer that serves the same clients. A *slot* is the 62-bit number that stands for an IPv6 address or
prefix. Words in capitals are message types.
"""

from __future__ import annotations

from dataclasses import replace
from typing import Final

from ...swarm import (
    CAN_CONSENT,
    CAN_HEARSAY,
    CAN_KEEP,
    CAN_LOOKUP,
    CAN_REDIRECT,
    CAN_SUBNETS,
    CAN_SURRENDER,
    CAN_SYNC,
    CAN_TELL,
    Hello,
)
from ...swarm.constants import (
    CAN_ASK_ALONE,
    CAN_ECONOMISE,
    CAN_HALVE,
    CAN_IDENTIFY,
    CAN_INHERIT_SHARE,
    CAN_KEEP_LEAD,
    CAN_LEDGER,
    CAN_NAME,
    CAN_STAND_BY,
    CAN_WIDEN,
    IS_MESH_NODE,
    IS_SLOW,
    SENDS_ALERTS,
    WANTS_STANDBY,
)
from ..identity.peer import Peer
from ..instants import LONG_AGO
from .classic import is_classic
from .older_versions import STORES_REPLICAS

# What this release advertises.
CAPABILITIES: Final = (
    CAN_LOOKUP
    | CAN_SYNC
    | CAN_REDIRECT
    | CAN_SURRENDER
    | CAN_HEARSAY
    | CAN_CONSENT
    | CAN_KEEP
    | CAN_TELL
    | CAN_SUBNETS
    | CAN_IDENTIFY
    | CAN_INHERIT_SHARE
    | CAN_WIDEN
    | CAN_STAND_BY
    | CAN_HALVE
    | CAN_LEDGER
    | CAN_ECONOMISE
    | CAN_NAME
    | CAN_KEEP_LEAD
    | CAN_ASK_ALONE
)


def applies_policy(peer: Peer) -> bool:
    """Return whether a peer applies subnets, reservations and lease times to the requests that it forwards."""
    return peer.is_ddhcp


def retries_elsewhere(peer: Peer, *, is_starting: bool) -> bool:
    """Return whether a peer may ask other nodes if this one stays silent, where ddhcpd expects a LEASENAK.

    ``is_starting``: this node may not have identified its peers yet.
    """
    return peer.is_ddhcp or (is_starting and not is_classic(peer))


def may_have_replicas(peer: Peer) -> bool:
    """Return whether other nodes may store a peer's leases. A peer that was never heard may run ddhcp."""
    return peer.is_ddhcp or peer.heard_at == LONG_AGO


def stores_replicas(peer: Peer) -> bool:
    """Return whether a peer stores other nodes' leases."""
    return peer.can(STORES_REPLICAS)


def answers_lookups(peer: Peer) -> bool:
    """Return whether a peer answers LOOKUP. If it was never heard, its replicas may."""
    return peer.can(CAN_LOOKUP) or peer.heard_at == LONG_AGO


def follows_redirects(peer: Peer) -> bool:
    """Return whether a peer resends a request to the node that a REDIRECT names."""
    return peer.can(CAN_REDIRECT)


def accepts_surrenders(peer: Peer) -> bool:
    """Return whether a peer applies a forwarded RELEASE or DECLINE (SURRENDER)."""
    return peer.can(CAN_SURRENDER)


def reads_forwarded_names(peer: Peer) -> bool:
    """Return whether a peer accepts a forwarded request that has the client's host name (NAMED-RENEWAL)."""
    return peer.can(CAN_NAME)


def lends_addresses(peer: Peer) -> bool:
    """Return whether a peer sets free addresses aside for other nodes' clients."""
    return peer.can(CAN_KEEP)


def keeps_directory(peer: Peer) -> bool:
    """Return whether a peer stores its part of the directory that tells at which node a client has its lease."""
    return peer.can(CAN_KEEP)


def has_subnets(peer: Peer) -> bool:
    """Return whether a peer has blocks outside the home prefix, and reports its subnets and their usage."""
    return peer.can(CAN_SUBNETS)


def joins_replica_sets(peer: Peer) -> bool:
    """Return whether a peer replicates leases with this node (SYNC)."""
    return peer.can(CAN_SYNC)


def reads_memos(peer: Peer) -> bool:
    """Return whether a peer accepts management messages (MEMO)."""
    return peer.can(CAN_TELL)


def reads_relayed_claims(peer: Peer) -> bool:
    """Return whether a peer accepts claims by unicast (HEARSAY)."""
    return peer.can(CAN_HEARSAY)


def uses_arbiters(peer: Peer) -> bool:
    """Return whether a peer knows arbiters: the few nodes that consent to a block's claim, and pass the claim on."""
    return peer.can(CAN_KEEP)


def gives_consent(peer: Peer) -> bool:
    """Return whether a peer answers requests for consent to a claim."""
    return peer.can(CAN_CONSENT)


def announces_subnets(hello: Hello) -> bool:
    """Return whether the sender of a HELLO is a peer whatever its home prefix."""
    return bool(hello.capabilities & CAN_SUBNETS)


def without_replication(hello: Hello) -> Hello:
    """Return a HELLO as a node that stores no replicas would send it."""
    return replace(hello, capabilities=hello.capabilities & ~STORES_REPLICAS)


def plan_differs(peer: Peer) -> bool:
    """Return whether a peer's subnets or reservations conflict with this node's. Older ones send only a digest."""
    if has_subnets(peer):
        return bool(peer.differences)
    ours, theirs = peer.plans
    return bool(theirs) and theirs != ours


def takes_handovers(peer: Peer) -> bool:
    """Return whether a partner, heard or stored, takes over at a clean stop, and tells how far it serves alone."""
    return bool(peer.capabilities & CAN_INHERIT_SHARE)


def stands_by(peer: Peer) -> bool:
    """Return whether a peer is a partner that keeps free addresses for a subnet in which it has no address yet."""
    return bool(peer.partner_address) and peer.can(CAN_STAND_BY)


def wants_standby(peer: Peer) -> bool:
    """Return whether a peer is a partner whose address in a subnet may move to this node."""
    return bool(peer.partner_address) and peer.can(WANTS_STANDBY)


def reads_beacon_flags(peer: Peer) -> bool:
    """Return whether a partner, heard or stored, understands when this node signals that it receives nothing."""
    return bool(peer.capabilities & CAN_STAND_BY)


def halves_prefix_blocks(peer: Peer) -> bool:
    """Return whether a peer, heard or stored, is a partner that leaves this node half of each new block of prefixes."""
    return bool(peer.partner_address) and bool(peer.capabilities & CAN_HALVE)


def economises(peer: Peer) -> bool:
    """Return whether a peer is a mesh node that supports two ways of saving packets.

    Such a peer accepts claims by unicast, and renewals that are replicated late and without acknowledgement.
    """
    return peer.can(CAN_ECONOMISE) and not peer.partner_address


def keeps_mesh_terms(peer: Peer) -> bool:
    """Return whether a peer, heard or stored, is a mesh node that uses no raised lease time while it is cut off."""
    return bool(peer.capabilities & CAN_ECONOMISE) and not peer.partner_address


def keeps_lead_time(peer: Peer) -> bool:
    """Return whether a peer is a mesh node that grants only the lead time in a block without a replica."""
    return peer.can(CAN_KEEP_LEAD) and not peer.partner_address


def reads_possible_claims(peer: Peer) -> bool:
    """Return whether a peer ignores a possible claim of a node that it has heard. Both rules came with version 0.9."""
    return keeps_lead_time(peer)


def is_mesh_node(peer: Peer) -> bool:
    """Return whether a peer's operator has declared it a mesh node."""
    return peer.can(IS_MESH_NODE)


def is_slow(peer: Peer) -> bool:
    """Return whether a peer's last HELLO said that its machine is slow. An older peer never says so."""
    return peer.can(IS_SLOW)


def asks_alone(peer: Peer) -> bool:
    """Return whether a starting peer asks for the claims itself, although a few other nodes have just asked."""
    return peer.can(CAN_ASK_ALONE)


def sends_alerts(peer: Peer) -> bool:
    """Return whether a peer has URLs for alerts, and reports the missing nodes that fall to it."""
    return peer.can(SENDS_ALERTS)


def tells_terms(peer: Peer) -> bool:
    """Return whether a peer, heard or stored, exchanges lease times in a ledger.

    An older peer computes its waits from its own settings instead.
    """
    return bool(peer.capabilities & CAN_LEDGER)


def has_wide_slots(peer: Peer) -> bool:
    """Return whether a peer sends the high halves of slots."""
    return peer.can(CAN_WIDEN)


def has_narrow_slots(peer: Peer) -> bool:
    """Return whether a peer, heard or stored, runs version 0.4, which serves DHCPv6 with slots of 32 bits."""
    return peer.capabilities & (CAN_IDENTIFY | CAN_WIDEN) == CAN_IDENTIFY


def knows_nodes_by_address(peer: Peer) -> bool:
    """Return whether a peer runs a ddhcp that knows nodes only by their source address, so that none can move."""
    is_ddhcp = peer.is_ddhcp or peer.awaited_until > LONG_AGO or peer.is_pinned
    return is_ddhcp and not peer.capabilities & CAN_IDENTIFY
