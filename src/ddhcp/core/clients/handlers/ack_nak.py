"""REQUEST for an address of an own block (RFC 2131 4.3.2): whether the client has it from now on."""

from __future__ import annotations

from functools import partial

from ...bindings.granting import Granting
from ...ownership.authority import Authority
from ...state.component import Component, State
from ...state.lease import DECLINED, TAKEN, Lease, is_used_by
from ..admission.rate_limits import RateLimits
from ..allocation.offers import Offers
from ..allocation.reservation_moves import ReservationMoves
from ..conflicts.arp_probe import ArpProbes
from ..conflicts.duplicate_client_id import DuplicateClientIds
from ..exchange import Exchange
from ..replies import ReplySender


class AckNakDecider(Component):
    """Grants or refuses."""

    def __init__(
        self,
        state: State,
        authority: Authority,
        granting: Granting,
        rate_limits: RateLimits,
        replies: ReplySender,
        arp_probes: ArpProbes,
        duplicate_ids: DuplicateClientIds,
        moves: ReservationMoves,
        offers: Offers,
    ) -> None:
        super().__init__(state)
        self._authority = authority
        self._granting = granting
        self._rate_limits = rate_limits
        self._replies = replies
        self._arp_probes = arp_probes
        self._duplicate_ids = duplicate_ids
        self._moves = moves
        self._offers = offers

    def give(self, x: Exchange, address: int, holder: Lease | None, now: float, *, is_selecting: bool) -> None:
        """``holder``: the latest binding of the address. ``is_selecting``: the client takes up an offer."""
        if holder is not None and holder.state in TAKEN:
            if not self._may_keep(x, holder, now, is_selecting=is_selecting):
                self._replies.nak(x, b"address in use", "in-use", address, now)
                return
        elif not self._rate_limits.may_ask(x, now):
            self._replies.ignore(x.request, x.link, "request-rate", now, address)
            return
        elif self._granting.is_crowded(x.chaddr, x.terms.zone):
            # It starts over, and one of those that have an address makes room.
            self._replies.nak(x, b"too many identities", "too-many-identities", address, now)
            return
        elif (is_selecting or not self._authority.is_renewable(address)) and not self._may_take(x, address, holder):
            self._replies.nak(x, b"address not available", "not-available", address, now)
            return
        elif not is_selecting and not self._context.config.policy.authoritative and not self.is_known(holder, x):
            # Nobody remembers this client, and other servers may be about.
            self._context.count("dhcp.unknown_client")
            self._decisions.note(x.chaddr, now, "REQUEST", "ignored", "unknown-client", address)
            return
        self._grant(x, address, holder, now)

    def is_known(self, holder: Lease | None, x: Exchange) -> bool:
        """Whether the client had an address last."""
        return holder is not None and self._leases.belongs(holder, x.key, x.chaddr)

    def _may_keep(self, x: Exchange, holder: Lease, now: float, *, is_selecting: bool) -> bool:
        """Whether an address that is taken is the client's."""
        if holder.state is DECLINED and not is_used_by(holder, x.chaddr):
            # Who declined it and renews it uses it: somebody else declined it in its name. Who asks for it again may
            # have got it from a peer that had not heard of that.
            may_have_it = bool(x.request.ciaddr) or bool(self._replica_sets.at(holder.address).peers)
            return not is_selecting and may_have_it and self.is_known(holder, x)
        if self._leases.is_its_hosts(holder, x.chaddr):
            return True
        if holder.chaddr != x.chaddr and self._duplicate_ids.is_another(x, holder, now):
            return False
        return self.is_known(holder, x)

    def _may_take(self, x: Exchange, address: int, holder: Lease | None) -> bool:
        """Whether an address that is not taken can become the client's."""
        if self._leases.holds_another(address, x.key, x.chaddr) or not self._offers.may_have(x, address):
            return False
        return not self._may_be_used(x, address, holder)

    def _may_be_used(self, x: Exchange, address: int, holder: Lease | None) -> bool:
        """Whether another client may be there with a free address that was its own: anybody can have given it back or
        declined it in its name. It is offered to others after a check, and not granted without one."""
        if self.is_known(holder, x) or x.request.giaddr or not self._arp_probes.can_ask(x.terms.zone):
            return False
        return x.terms.reserved != address and (holder is not None or self._leases.is_tainted(address))

    def _grant(self, x: Exchange, address: int, holder: Lease | None, now: float) -> None:
        lease_s = self._moves.lease_time_s(x, address)
        is_described = (
            x.renewal is not None
            and x.renewal.answer is not None
            and holder is not None
            and holder.hostname == x.renewal.hostname
        )
        granted_s = self._granting.bind(address, x.key, x.chaddr, lease_s, now, None if is_described else x.request)
        if granted_s <= 0:
            self._decisions.note(x.chaddr, now, "REQUEST", "ignored", "not-promised", address)
            return
        self._arp_probes.forget(address)  # its client uses it from now on
        if self._granting.must_wait(address):
            self._granting.wait(address, granted_s, partial(self.acknowledge, x, address), now)
        else:
            self.acknowledge(x, address, granted_s, now)

    def acknowledge(self, x: Exchange, address: int, lease_s: int, now: float) -> None:
        """The client has the address, by this node's word or its owner's."""
        self._replies.ack(x, address, lease_s, now)
        self._offers.ensure_supply(x.terms.zone, now)
