"""REQUEST (RFC 2131 4.3.2): who decides whether the client has the address that it asks for. That is the owner of the
address's block: this node, or another one, which is asked."""

from __future__ import annotations

from functools import partial

from ...membership.learning import Learning
from ...ownership.authority import Authority
from ...ownership.orphans import Orphans
from ...ownership.ownership import Ownership
from ...roaming.forwarding import Forwarding
from ...state.component import Component, State
from ...state.internal_events import ClientLocated, RenewalAnswered
from ...state.lease import ACTIVE, OFFERED, SELF, TAKEN, Lease
from ..admission.load_balancing import LoadBalancer
from ..admission.rate_limits import RateLimits
from ..allocation.reservation_moves import ReservationMoves
from ..conflicts.duplicate_client_id import DuplicateClientIds
from ..exchange import Exchange, Exchanges
from ..replies import ReplySender
from ..subnets.client_policy import PolicyResolver
from .ack_nak import AckNakDecider


class RequestHandler(Component):
    """Finds out whose word it is."""

    def __init__(
        self,
        state: State,
        learning: Learning,
        orphans: Orphans,
        ownership: Ownership,
        authority: Authority,
        forwarding: Forwarding,
        policies: PolicyResolver,
        exchanges: Exchanges,
        load_balancer: LoadBalancer,
        rate_limits: RateLimits,
        replies: ReplySender,
        duplicate_ids: DuplicateClientIds,
        moves: ReservationMoves,
        ack_nak: AckNakDecider,
    ) -> None:
        super().__init__(state)
        self._learning = learning
        self._orphans = orphans
        self._ownership = ownership
        self._authority = authority
        self._forwarding = forwarding
        self._policies = policies
        self._exchanges = exchanges
        self._load_balancer = load_balancer
        self._rate_limits = rate_limits
        self._replies = replies
        self._duplicate_ids = duplicate_ids
        self._moves = moves
        self._ack_nak = ack_nak

    def receive(self, x: Exchange, now: float) -> None:
        """The client's state follows from the message alone: SELECTING, INIT-REBOOT, or one that has a lease."""
        request = x.request
        server_id, wanted = request.server_identifier, request.requested_address
        is_selecting = server_id is not None
        if is_selecting:
            if self._policies.names_another(request, x.terms):
                self._withdraw_offer(x)
                self._load_balancer.chosen(x, server_id or 0)
                self._context.count("dhcp.other_server_chosen")
                self._decisions.note(x.chaddr, now, "REQUEST", "ignored", "other-server-chosen", wanted or 0)
                return
            if wanted is None:
                wanted = request.ciaddr
            request.ciaddr = 0  # SELECTING must leave it empty; some clients do not
        elif wanted is None:
            wanted = request.ciaddr
        if not wanted:
            self._confirm(x, now)
            return
        self._decide(x, wanted, is_selecting, now)

    def _confirm(self, x: Exchange, now: float) -> None:
        """A REQUEST that names no address: a client with a lease gets it confirmed, any other no answer."""
        lease = self._leases.in_zone(x.terms.zone, x.key, x.chaddr)
        if lease is None or lease.state not in ACTIVE:
            self._replies.ignore(x.request, x.link, "request-without-address", now)
            return
        self._decide(x, lease.address, False, now)

    def _decide(self, x: Exchange, address: int, is_selecting: bool, now: float) -> None:
        plan = self._leases.plan
        if plan.zone_at(address) != x.terms.zone:
            self._refuse_elsewhere(x, address, is_selecting, "wrong-network", now)
            return
        reservation = plan.reservation(address)
        if reservation is not None and reservation is not x.terms.reservation:
            self._replies.nak(x, b"address reserved for another client", "reserved-for-another", address, now)
            return
        if reservation is None and not plan.is_in_ranges(address):
            self._refuse_elsewhere(x, address, is_selecting, "outside-ranges", now)
            return
        reserved = x.terms.reserved
        if not is_selecting and reserved is not None and reserved != address:
            then = partial(self._decide_again, x, address, is_selecting)
            if self._moves.begins(x, address, reserved, then, now):
                return
        self._ask_owner(x, address, is_selecting, now)

    def _ask_owner(self, x: Exchange, address: int, is_selecting: bool, now: float) -> None:
        """Whoever owns the block of the address, perhaps this node, has the last word."""
        index = self._context.pool.index_of(address)
        if address == x.terms.reserved:
            self._authority.open_reserved(address, now)
        owner = self._authority.node_for(address, now)
        if owner == SELF:
            holder = self._leases.at(address)
            if holder is None or not self._is_found_out(x, holder, is_selecting, now):
                self._ack_nak.give(x, address, holder, now, is_selecting=is_selecting)
            return
        if self._authority.is_settling(index, now):
            self._exchanges.await_owner(index, x)
        elif owner is not None:
            self._forward(x, address, owner, now)
        elif self._orphans.await_owner(index, now):
            self._exchanges.await_owner(index, x)
        elif is_selecting and not self._learning.is_under_way and not self._leases.has_block(index):
            self._replies.nak(x, b"address no longer available", "no-owner", address, now)
        else:
            self._look_for_owner(x, address, index, is_selecting, now)

    def _refuse_elsewhere(self, x: Exchange, address: int, is_selecting: bool, reason: str, now: float) -> None:
        """The address is not one for the client's subnet. Without a word from us about it, only who is the only server
        may say so (RFC 2131 4.3.2)."""
        is_foreign_network = address not in x.terms.network or address in self._context.pool
        is_renewing_here = x.is_unicast and x.request.ciaddr != 0
        may_refuse = self._context.config.policy.authoritative and (is_foreign_network or is_renewing_here)
        if is_selecting or may_refuse or self._ack_nak.is_known(self._leases.at(address), x):
            self._replies.nak(x, b"address not in this network", reason, address, now)
            return
        self._context.count("dhcp.unknown_address")
        self._decisions.note(x.chaddr, now, "REQUEST", "ignored", "not-ours", address)

    # --- an own block ---------------------------------------------------------------------------

    def _is_found_out(self, x: Exchange, holder: Lease, is_selecting: bool, now: float) -> bool:
        """Whether it first has to be found out which of two machines that look like one client has the address."""
        if holder.state not in TAKEN or holder.chaddr == x.chaddr or not self._ack_nak.is_known(holder, x):
            return False
        return self._duplicate_ids.find_out(
            x, holder, now, partial(self._decide_again, x, holder.address, is_selecting)
        )

    def _decide_again(self, x: Exchange, address: int, is_selecting: bool, now: float) -> None:
        current = self._exchanges.taken_up_again(x)
        if current is not None:
            self._decide(current, address, is_selecting, now)

    # --- another's, or nobody's -----------------------------------------------------------------

    def _forward(self, x: Exchange, address: int, owner: bytes, now: float) -> None:
        if not self._rate_limits.may_ask(x, now):
            self._replies.ignore(x.request, x.link, "request-rate", now, address)
            return
        self._decisions.note(x.chaddr, now, "REQUEST", "asking", "other-node", address)
        lease_s = self._moves.lease_time_s(x, address)
        self._forwarding.ask(x.request, x.link, address, lease_s, owner, now)

    def _look_for_owner(self, x: Exchange, address: int, index: int, is_selecting: bool, now: float) -> None:
        """Ask those that may know one."""
        lease_s = x.terms.lease_time_s(x.request.lease_time_s)
        if not is_selecting and self._forwarding.ask_around(x.request, x.link, address, lease_s, now):
            self._decisions.note(x.chaddr, now, "REQUEST", "asking", "other-node", address)
            return
        self._without_owner(x, address, now)

    def _without_owner(self, x: Exchange, address: int, now: float) -> None:
        """No node is known to have the block of an address that a client would keep."""
        index = self._context.pool.index_of(address)
        is_new_here = self._context.config.policy.authoritative and self._ownership.is_nobodys(index, now)
        if is_new_here and not x.request.ciaddr:
            # As a rule it comes from another network with the same addresses. Else it is recognised when it starts
            # over.
            self._replies.nak(x, b"address not known here", "no-owner", address, now)
            return
        # Silence: whoever owns it may answer, else the client starts over. If it uses an address that another server
        # gave it, before this one was here, it is to keep that.
        self._ownership.find_owner(index, now, is_needed=is_new_here and self._rate_limits.may_ask(x, now))
        self._context.count("dhcp.unknown_owner")
        self._decisions.note(x.chaddr, now, "REQUEST", "ignored", "owner-unknown", address)

    def reserved_located(self, x: Exchange, news: ClientLocated, now: float) -> None:
        """It is known whether the client could have its reserved address, which is another node's."""
        address = x.request.requested_address or x.request.ciaddr
        is_to_move = news.address is not None and not (news.is_held and x.request.ciaddr)
        if not is_to_move or not self._moves.move(x, address, now):
            self._ask_owner(x, address, False, now)

    def owner_answered(self, news: RenewalAnswered, now: float) -> None:
        """The owner of an address has decided about a client here."""
        x = self._exchanges.resumed(news.request, news.link)
        if x is None:
            return
        if news.lease_s is None:
            self._without_owner(x, news.address, now)
        elif news.lease_s:
            self._withdraw_offer(x)  # it chose another's, who has the address of this server
            self._ack_nak.acknowledge(x, news.address, news.lease_s, now)
        else:
            self._replies.nak(x, b"refused by the owner of the address", "owner-refused", news.address, now)

    def _withdraw_offer(self, x: Exchange) -> None:
        """The client chose another server: our offer to it is free again."""
        lease = self._leases.in_zone(x.terms.zone, x.key, x.chaddr)
        if lease is not None and lease.state is OFFERED:
            self._leases.forget(lease)
