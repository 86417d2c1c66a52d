"""Decide whether a REQUEST gets an ACK, a NAK or no reply (RFC 2131 4.3.2)."""

from __future__ import annotations

from ...state.component import Component, State
from ...state.lease import ACTIVE, DECLINED, OFFERED, TAKEN, Lease, is_used_by
from ..admission.gate import Admission
from ..allocation.allocator import Allocator
from ..allocation.commit import LeaseCommitter
from ..conflicts.arp_probe import Callback
from ..conflicts.detector import ConflictDetector
from ..exchange import Exchange
from ..replies import ReplySender


class AckNakDecider(Component):
    """Checks a requested address against the configuration and the lease table, and answers the client."""

    def __init__(
        self,
        state: State,
        admission: Admission,
        allocator: Allocator,
        conflicts: ConflictDetector,
        committer: LeaseCommitter,
        replies: ReplySender,
    ) -> None:
        super().__init__(state)
        self._admission = admission
        self._allocator = allocator
        self._conflicts = conflicts
        self._committer = committer
        self._replies = replies

    def is_selected(self, exchange: Exchange, now: float) -> bool:
        """Return whether a client in the SELECTING state chose this server, and withdraw the offer if it did not."""
        is_selected = self._admission.admit_selection(exchange, now)
        if not is_selected and not self._is_lent(exchange):
            self._committer.withdraw_offer(exchange)
        return is_selected

    def _is_lent(self, exchange: Exchange) -> bool:
        """Return whether a partner offered the address that this node holds for the client, and will ask for it."""
        lease = self._leases.in_scope(exchange.policy.scope, exchange.key, exchange.chaddr)
        return lease is not None and lease.address == exchange.request.requested_address and self._context.has_partner

    def implied_address(self, exchange: Exchange, now: float) -> int:
        """Return the client's current address for a REQUEST that names none. Without one, drop it and return 0."""
        lease = self._leases.in_scope(exchange.policy.scope, exchange.key, exchange.chaddr)
        if lease is not None and lease.state in ACTIVE:
            return lease.address
        self._replies.ignore(exchange.request, exchange.link, "request-without-address", now)
        return 0

    def validate(self, exchange: Exchange, address: int, is_selecting: bool, now: float) -> bool:
        """Return whether the configuration allows the client this address; if not, send a NAK or stay silent."""
        plan = self._leases.plan
        if plan.scope_at(address) != exchange.policy.scope:
            self._reject_foreign(exchange, address, is_selecting, "wrong-network", now)
            return False
        reservation = plan.reservation(address)
        if reservation is not None and reservation is not exchange.policy.reservation:
            self._replies.nak(exchange, "reserved-for-another", address, now)
            return False
        if reservation is None and not plan.is_in_ranges(address):
            self._reject_foreign(exchange, address, is_selecting, "outside-ranges", now)
            return False
        return True

    def _reject_foreign(self, exchange: Exchange, address: int, is_selecting: bool, reason: str, now: float) -> None:
        """Handle a request for an address outside the client's subnet or ranges.

        Without a record of the client, only an authoritative server sends a NAK (RFC 2131 4.3.2).
        """
        is_foreign_network = address not in exchange.policy.network or address in self._context.pool
        is_renewing_here = exchange.is_unicast and exchange.request.ciaddr != 0
        may_refuse = self._context.config.policy.authoritative and (is_foreign_network or is_renewing_here)
        if is_selecting or may_refuse or exchange.owns(self._leases.at(address)):
            self._replies.nak(exchange, reason, address, now)
            return
        self._context.count("dhcp.unknown_address")
        self._decisions.note(exchange.chaddr, now, "REQUEST", "ignored", "not-ours", address)

    def awaits_probe(self, exchange: Exchange, holder: Lease, now: float, then: Callback) -> bool:
        """Return whether a conflict probe must first show which of two machines with one identity has the lease."""
        return (
            holder.state in TAKEN
            and exchange.owns(holder)
            and self._conflicts.probe_holder(exchange, holder, now, then)
        )

    def decide(self, exchange: Exchange, address: int, holder: Lease | None, now: float, *, is_selecting: bool) -> None:
        """ACK or NAK a REQUEST for an address under this node's authority. ``holder``: its latest binding."""
        if holder is not None and holder.state is OFFERED:
            if exchange.request.ciaddr and exchange.owns(self._leases.last_client(address)):
                holder = self._committer.cancel_offer(holder)  # the last client still uses it: a forged RELEASE
            elif exchange.owns(holder) and self._conflicts.is_awaited(address):
                self._decisions.note(exchange.chaddr, now, "REQUEST", "checking", "who-uses-it", address)
                return  # the OFFER has not been sent
        if holder is not None and holder.state in TAKEN:
            if not self._may_keep(exchange, holder, now, is_selecting=is_selecting):
                self._replies.nak(exchange, "in-use", address, now)
                return
        elif not self._is_admitted(exchange, address, holder, now):
            return
        elif reason := self._allocator.refusal(exchange, address, holder, is_selecting):
            self._replies.nak(exchange, reason, address, now)
            return
        elif not is_selecting and not self._context.config.policy.authoritative and not exchange.owns(holder):
            # RFC 2131 4.3.2: a server with no record of the client remains silent.
            self._context.count("dhcp.unknown_client")
            self._decisions.note(exchange.chaddr, now, "REQUEST", "ignored", "unknown-client", address)
            return
        cached = exchange.renewal
        is_repeat = (
            cached is not None
            and cached.answer is not None
            and holder is not None
            and holder.hostname == cached.hostname
        )
        lease_s = self._committer.lease_time_s(exchange, address)
        if not self._committer.commit(exchange, address, lease_s, now, is_repeat=is_repeat):
            self._decisions.note(exchange.chaddr, now, "REQUEST", "ignored", "not-promised", address)

    def _is_admitted(self, exchange: Exchange, address: int, holder: Lease | None, now: float) -> bool:
        """Apply the rate limit, except to a client that renews its last address, as after a forged RELEASE."""
        is_renewing = exchange.request.ciaddr == address and exchange.owns(holder)
        return is_renewing or self._admission.check_rate(exchange, "request-rate", now, address)

    def _may_keep(self, exchange: Exchange, holder: Lease, now: float, *, is_selecting: bool) -> bool:
        """Return whether an address that is already bound belongs to the requesting client."""
        if holder.state is DECLINED and not is_used_by(holder, exchange.chaddr):
            # A renewal after a DECLINE shows that the DECLINE was forged. A new request may follow an offer from a
            # replica that had not yet received the DECLINE.
            may_have_it = bool(exchange.request.ciaddr) or bool(self._replica_sets.at(holder.address).peers)
            return not is_selecting and may_have_it and exchange.owns(holder)
        if self._leases.is_reservation_holder(holder, exchange.chaddr):
            return True
        if holder.chaddr != exchange.chaddr and self._conflicts.is_duplicate(exchange, holder, now):
            return False
        return exchange.owns(holder)
