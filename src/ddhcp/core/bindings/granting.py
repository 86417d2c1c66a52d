"""Grant a lease to a client, at this node or on behalf of another."""

from __future__ import annotations

import math
from typing import Final

from ...primitives.identifiers import HOME_SCOPE, Address, NodeIdentity, ScopeNumber
from ..authority.authority import Authority
from ..authority.partners import Partners
from ..compat.capabilities import plan_differs
from ..effects import ProlongLease
from ..errors import require
from ..ipv6.binding import Binding6
from ..membership.address_usage import AddressUsage
from ..pool import FIRST_SLOT
from ..replication.replica_selection import ReplicaSelector
from ..state.component import Component, State
from ..state.lease import ASSIGNED, HELD, KEPT, LEASED, OFFERED, SELF, Lease
from ..state.leases import SHORTEST_GRANT_S
from ..state.relation import has_hardware, key_to_keep, relation
from .client_request import ClientRequest
from .lead_time import AckGate, Reply
from .lease_time import LeaseTimes
from .record_publisher import REAFFIRM, REASSIGN, Publisher
from .termination import Termination

# Short first leases return addresses taken with forged identities quickly; real clients renew.
FIRST_LEASE_S: Final = 120
OFFER_LIFETIME_S: Final = 12.0  # how long an offered address is held; the same as in ddhcpd
REPEATED_S: Final = 10  # a REQUEST within this time of the first one is a retransmission


class Granting(Component):
    """Binds addresses, and has the bindings stored and replicated."""

    def __init__(
        self, state: State, partners: Partners, authority: Authority, lease_times: LeaseTimes, publisher: Publisher,
        ack_gate: AckGate, selector: ReplicaSelector, termination: Termination, usage: AddressUsage,
    ) -> None:  # fmt: skip
        super().__init__(state)
        self._partners = partners
        self._authority = authority
        self._lease_times = lease_times
        self._publisher = publisher
        self._ack_gate = ack_gate
        self._selector = selector
        self._termination = termination
        self._usage = usage

    def offer(self, address: Address, key: bytes, chaddr: bytes, name: bytes, now: float) -> None:
        """Set aside an offered address for a client until its REQUEST, which may not repeat the host ``name``."""
        lease = self._leases.at(address)
        if lease is None or lease.state not in ASSIGNED:
            longest_s = self.longest_s(address, key, chaddr, now)
            offered = self._leases.offer(address, key, chaddr, now + OFFER_LIFETIME_S, name)
            offered.granted_s = int(longest_s) if longest_s < math.inf else 0
            return
        if lease.state is OFFERED:
            lease.expires_at = now + OFFER_LIFETIME_S
        elif not self._replica_sets.at(address).is_connected():
            # The client may have released the lease at a missing member. Only a stored grant outranks that release.
            lease.held_until = 0.0
        if name and name != lease.hostname:
            lease.hostname, lease.held_until = name, 0.0  # the next renewal must be persisted

    def lend(self, address: Address, key: bytes, chaddr: bytes, now: float) -> None:
        """Set aside a free address that another node will offer to a client."""
        self._leases.offer(address, key, chaddr, now + OFFER_LIFETIME_S)

    def withdraw_offer(self, lease: Lease) -> None:
        """Free an offered address."""
        self._leases.withdraw_offer(lease)

    def bind(
        self, address: Address, key: bytes, chaddr: bytes, term_s: int, now: float,
        request: ClientRequest | None = None, at: NodeIdentity = SELF, relay_info: bytes = b"",
        ipv6: Binding6 | None = None,
    ) -> int:  # fmt: skip
        """Lease an address that is free or the client's own. Returns the seconds granted, 0 if it cannot be.

        ``request``: the message that describes the client, unless it is known already. ``at``: the node at which the
        client is. ``relay_info``: option 82, if it is trusted. Before it replies, the caller checks :meth:`must_wait`.
        """
        leases, holder = self._leases, self._leases.at(address)
        is_its_own = holder is not None and holder.state in ASSIGNED and has_hardware(holder, chaddr)
        details = b"", b""
        if holder is not None and is_its_own and holder.identity != key:
            key = key_to_keep(holder, key, chaddr)
            if key != holder.identity:
                details = holder.hostname, holder.relay_info  # a renewal does not repeat them
        is_new = holder is None or holder.state not in HELD or holder.identity != key
        is_renewal = holder is not None and holder.state is LEASED and is_its_own and not is_new
        lease_s = term_s = self._lease_times.known_s(address, term_s)
        if is_new or (holder is not None and holder.granted_s == FIRST_LEASE_S):
            lease_s = int(min(term_s, self.longest_s(address, key, chaddr, now)))
        index, other = self._context.pool.index_of(address), leases.other_binding(address, key)
        self._context.cover_lease(lease_s)
        granted_s = self._lease_times.cover(address, lease_s, now)
        if granted_s < min(lease_s, SHORTEST_GRANT_S):  # the link is down and the block claim is expiring
            self._context.count_for(address, "unpromised")
            return 0
        if holder is not None and holder.chaddr != chaddr:  # another interface of the same host
            self._publisher.report_end(holder)
        require(self._authority.state(index, now).is_serving, "a lease is granted only in a served block")
        was_unbound = leases.binding(address) is None or (is_new and holder is not None and holder.state is KEPT)
        # Of several ACKs for one request the client takes the first, although a later one may be shorter.
        is_repeated = holder is not None and is_renewal and now < holder.granted_at + REPEATED_S
        promised_until = holder.expires_at if holder is not None and is_repeated else now
        lease = leases.bind(address, key, chaddr, LEASED, now + granted_s)
        if was_unbound:
            self._begin(lease, term_s, now)
        if lease.is_pending:
            granted_s = self._limit_to_lead_time(lease, granted_s, now)
        leases.extend(lease, promised_until)
        lease.renewed_at = lease.granted_at = now
        hostname, fqdn_flags = (b"", -1) if request is None else (request.name(), request.fqdn_flags())
        if address >= FIRST_SLOT and ipv6 is None and lease.ipv6 is None:  # a forwarded request does not carry it
            ipv6 = leases.plan.binding6(address, key)
        lease.describe(hostname or details[0], relay_info or details[1], ipv6, fqdn_flags, term_s)
        self._record(lease, granted_s, 0 if is_renewal else REASSIGN if is_new else REAFFIRM, at, now)
        if is_renewal and index not in self._table.ours:
            self._context.count("swarm.renewals_from_replica")
        # A DHCPv6 client uses its old lease until the Reply, whose sender then calls ``leave_former``.
        is_deferred = address >= FIRST_SLOT and (at == SELF or at in self._peers.partners)
        if other is not None and not (is_deferred and other.state is LEASED):
            self._leave(other, address, request, now)
        return granted_s

    def leave_former(self, former: Address, chosen: Address, key: bytes, now: float) -> None:
        """End the binding that an IA had when it asked for the slot that its Reply grants."""
        other = self._leases.at(former)
        if other is not None and other.identity == key:
            self._leave(other, chosen, None, now)

    def _begin(self, lease: Lease, term_s: int, now: float) -> None:
        """Prepare a new binding for replication."""
        config, replicas = self._context.config, self._replica_sets.at(lease.address)
        if not replicas.has_chosen_members and not replicas.peers:
            retry_at = self._selector.adjust_members(replicas, now)
            if retry_at < math.inf:
                self._replica_sets.to_review[replicas.index] = None  # which sets the timer
        lease.since, lease.place = now, SELF
        self._partners.note_bound(now)
        is_free_elsewhere = not self._authority.is_reserved_everywhere(lease.address, replicas)
        lease.is_pending = (is_free_elsewhere and term_s > config.lead_time_s) or config.replicas_before_ack > 0

    def _limit_to_lead_time(self, lease: Lease, granted_s: int, now: float) -> int:
        """Shorten an unreplicated lease if it has replicas and none of them is going to answer."""
        lease.is_pending = self._partners.need_lead_time(self._replica_sets.at(lease.address), now)
        if not lease.is_pending:
            lease.held_until = 0.0  # store the change, or a restart would shorten the lease again
        if not lease.is_pending or self._ack_gate.can_wait(lease.address):
            return granted_s
        granted_s = min(granted_s, self._context.config.lead_time_s)
        self._leases.bind(lease.address, lease.identity, lease.chaddr, LEASED, now + granted_s)
        return granted_s

    def _record(self, lease: Lease, granted_s: int, step: int, at: NodeIdentity, now: float) -> None:
        """Store and replicate a granted lease. ``step``: the increase of its record's version, 0 for a renewal."""
        address, has_moved = lease.address, lease.place != at
        if has_moved:
            self._publisher.report_location(lease, at, now)
        slack_s = self._context.config.renewal_slack_s
        is_changed = not lease.held_until or granted_s > lease.granted_s
        if step:
            lease.cover(granted_s, slack_s)
            self._publisher.publish(address, step, now)
            return
        if lease.is_covered(granted_s):
            claim = self._lease_times.required_announcement(self._context.pool.index_of(address), granted_s, now)
            self._context.effects.append(ProlongLease(address, claim))
        else:
            lease.cover(granted_s, slack_s)
            self._publisher.save(address)
        # A partner with another configuration answers for the lease as long as it takes the last grant for its own.
        partners = self._peers.partners
        is_move_urgent = has_moved and (not partners or any(map(plan_differs, partners.values())))
        if is_changed or lease.is_pending or is_move_urgent:
            self._publisher.send(address, now)
        else:
            self._publisher.send_renewal(lease, now)

    def describe(self, lease: Lease, key: bytes, ipv6: Binding6, now: float) -> None:
        """Store and replicate who the client of a running lease is, and where, without prolonging the lease."""
        if lease.ipv6 != ipv6 and self._authority.node_for(lease.address, now) == SELF:
            if lease.identity != key:  # a peer grants a reserved slot knowing only the digest
                granted_s, renewed_at = lease.granted_s, lease.renewed_at
                self._leases.bind(lease.address, key, lease.chaddr, LEASED, lease.expires_at, lease.hostname)
                lease.granted_s, lease.renewed_at = granted_s, renewed_at
            lease.describe(b"", b"", ipv6, -1, 0)
            self._publisher.publish(lease.address, REAFFIRM, now)

    def must_wait(self, address: Address) -> bool:
        """Return whether the reply about a lease just bound must wait for replication (:meth:`wait`)."""
        lease = self._leases.at(address)
        return lease is not None and lease.is_pending and self._ack_gate.can_wait(address)

    def wait(self, address: Address, granted_s: int, at: NodeIdentity, reply: Reply, now: float) -> None:
        """Call ``reply`` with the lease time once a replica has stored the lease, or has failed to."""
        self._ack_gate.wait(address, granted_s, at, reply, now)

    def longest_s(self, address: Address, key: bytes, chaddr: bytes, now: float) -> float:
        """Return the limit in seconds on a new client's first lease while few addresses are free, else infinity.

        Hardware addresses are as easy to forge as client identifiers.
        """
        lease = self._leases.at(address)
        if lease is not None and relation(lease, key, chaddr).owns:
            is_repeated = lease.granted_s == FIRST_LEASE_S and now - (lease.since or -math.inf) < REPEATED_S
            return lease.granted_s or math.inf if lease.state is OFFERED or is_repeated else math.inf
        if self._leases.plan.reservation(address) is not None:
            return math.inf
        return (
            FIRST_LEASE_S if self._usage.is_scarce(self._leases.plan.scope_at(address) or HOME_SCOPE, now) else math.inf
        )

    def has_max_identities(self, chaddr: bytes, scope: ScopeNumber) -> bool:
        """Return whether this hardware address has reached its limit of client identifiers with an address."""
        most = self._context.config.policy.limits.identities_per_mac
        return 0 < most <= self._leases.taken_by(chaddr, scope)

    def _leave(self, other: Lease, chosen: Address, request: ClientRequest | None, now: float) -> None:
        """End a client's old binding after it has chosen another address in the same subnet (RFC 2131 2.1)."""
        if other.state is OFFERED:
            self._leases.withdraw_offer(other)
        elif other.state is LEASED:
            host = self._leases.plan.reservation(other.address)
            may_return = host is None or host.recognises(other.identity, other.chaddr)
            is_moved = request is not None and not request.is_discover and self._is_moved(other, chosen)
            self._termination.release(other.address, now, is_relayed=may_return and not is_moved)

    def _is_moved(self, other: Lease, chosen: Address) -> bool:
        """Return whether every member would refuse a client its old address, so that no grant can be on its way."""
        plan = self._leases.plan
        if chosen >= FIRST_SLOT:  # a DHCPv6 client keeps the old address if the Reply is lost
            return False
        is_allowed = plan.is_in_ranges(other.address) or plan.reservation(other.address) is not None
        is_alike = not any(plan_differs(peer) for peer in self._replica_sets.at(other.address).peers)
        return is_alike and (plan.reservation(chosen) is not None or not is_allowed)
