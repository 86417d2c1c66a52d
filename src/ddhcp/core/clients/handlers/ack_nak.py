"""Decide whether a REQUEST gets an ACK, a NAK or no reply (RFC 2131 4.3.2)."""

from __future__ import annotations

from ....primitives.identifiers import NO_ADDRESS, Address
from ...bindings.eligibility import RENEWING, SELECTING, Occasion, Refusal
from ...state.component import Component, State
from ...state.lease import ACTIVE, LEASED, OFFERED, Lease, is_taken
from ..admission.gate import Admission
from ..allocation.commit import LeaseCommitter
from ..conflicts.arp_probe import Callback
from ..conflicts.detector import ConflictDetector
from ..exchange import Exchange
from ..replies import ReplySender


class AckNakDecider(Component):
    """Turns the decision about a requested address into a reply."""

    def __init__(
        self,
        state: State,
        admission: Admission,
        conflicts: ConflictDetector,
        committer: LeaseCommitter,
        replies: ReplySender,
    ) -> None:
        super().__init__(state)
        self._admission = admission
        self._conflicts = conflicts
        self._committer = committer
        self._replies = replies

    def withdraw_offer(self, exchange: Exchange) -> None:
        """Free the address that was offered to a client which has chosen another server."""
        if not self._is_lent(exchange):
            self._committer.withdraw_offer(exchange)

    def _is_lent(self, exchange: Exchange) -> bool:
        """Return whether a partner offered the address that this node holds for the client, and will ask for it."""
        lease = self._leases.in_scope(exchange.policy.scope, exchange.key, exchange.chaddr)
        return lease is not None and lease.address == exchange.requested and self._context.has_partner

    def implied_address(self, exchange: Exchange, now: float) -> Address:
        """Return the client's current address for a REQUEST that names none. Without one, drop it and return 0."""
        lease = self._leases.in_scope(exchange.policy.scope, exchange.key, exchange.chaddr)
        if lease is not None and lease.state in ACTIVE:
            return lease.address
        exchange.on_ignored("request-without-address", NO_ADDRESS, now)
        return NO_ADDRESS

    def refuse_misfit(
        self, exchange: Exchange, address: Address, occasion: Occasion, refusal: Refusal, now: float
    ) -> None:
        """Answer a request for an address that the configuration does not let the client have.

        Without a record of the client, only an authoritative server sends a NAK (RFC 2131 4.3.2).
        """
        if refusal is Refusal.PARTNER_DIFFERS:
            exchange.on_ignored(refusal.value, address, now)
            return
        is_foreign_network = address not in exchange.policy.network or address in self._context.pool
        may_refuse = self._context.config.policy.authoritative and (is_foreign_network or occasion is RENEWING)
        is_ours = occasion is SELECTING or refusal is Refusal.RESERVED_FOR_ANOTHER
        if is_ours or may_refuse or self._has_record(exchange, address):
            self._replies.nak(exchange, refusal.value, address, now)
            return
        self._context.count_for(address, "unknown_address")
        self._decisions.note(exchange.chaddr, now, "REQUEST", "ignored", "not-ours", address)

    def _has_record(self, exchange: Exchange, address: Address) -> bool:
        """Return whether the client had ``address``, or has another lease, and ``address`` is ours to lease."""
        if exchange.owns(self._leases.at(address)):
            return True
        lease = self._leases.in_scope(exchange.policy.scope, exchange.key, exchange.chaddr)
        is_in_range = address in exchange.policy.network and self._leases.plan.is_in_ranges(address)
        return is_in_range and lease is not None and lease.state is LEASED

    def refuse(self, exchange: Exchange, address: Address, refusal: Refusal, now: float, retry: Callback) -> None:
        """Answer a request for an address of this node that the client may not have now; ``retry`` follows a probe."""
        if not self._is_admitted(exchange, address, self._leases.at(address), now):
            return
        if refusal is Refusal.UNKNOWN_CLIENT:
            self._context.count_for(address, "unknown_client")
            self._decisions.note(exchange.chaddr, now, "REQUEST", "ignored", refusal.value, address)
        elif refusal is Refusal.UNPROBED or refusal is Refusal.PROBING:
            self._decisions.note(exchange.chaddr, now, "REQUEST", "checking", Refusal.PROBING.value, address)
            if refusal is Refusal.UNPROBED:
                self._conflicts.probe(exchange, address, now, retry)
        else:
            self._replies.nak(exchange, refusal.value, address, now)

    def grant(self, exchange: Exchange, address: Address, now: float) -> None:
        """Lease an address that the client may have, and acknowledge it."""
        holder = self._leases.at(address)
        if holder is not None and holder.state is OFFERED and exchange.owns(self._leases.last_client(address)):
            holder = holder if exchange.owns(holder) else self._committer.cancel_offer(holder)
        if not self._is_admitted(exchange, address, holder, now):
            return
        is_repeat = holder is not None and exchange.repeats(holder)
        lease_s = self._committer.lease_time_s(exchange, address)
        if not self._committer.commit(exchange, address, lease_s, now, is_repeat=is_repeat):
            self._decisions.note(exchange.chaddr, now, "REQUEST", "ignored", "not-promised", address)

    def _is_admitted(self, exchange: Exchange, address: Address, holder: Lease | None, now: float) -> bool:
        """Apply the rate limit, except for a bound address and for a client that renews its last one."""
        if holder is not None and (is_taken(holder.state) or (exchange.in_use and exchange.owns(holder))):
            return True
        return self._admission.check_rate(exchange, "request-rate", now, address)
