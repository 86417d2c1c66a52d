"""Handle DHCPREQUEST (RFC 2131 4.3.2)."""

from __future__ import annotations

from functools import partial

from ...ownership.authority import Authority
from ...state.component import Component, State
from ...state.internal_events import ClientLocated, RenewalAnswered
from ...state.lease import SELF
from ..allocation.reservation_moves import ReservationMoves
from ..conflicts.arp_probe import Then
from ..exchange import Exchange, Exchanges
from .ack_nak import AckNakDecider
from .remote_request import RemoteRequests


class RequestHandler(Component):
    """Routes a REQUEST to the node that decides about its address: this one or a peer."""

    def __init__(
        self,
        state: State,
        authority: Authority,
        exchanges: Exchanges,
        moves: ReservationMoves,
        ack_nak: AckNakDecider,
        remote: RemoteRequests,
    ) -> None:
        super().__init__(state)
        self._authority = authority
        self._exchanges = exchanges
        self._moves = moves
        self._ack_nak = ack_nak
        self._remote = remote

    def handle(self, x: Exchange, now: float) -> None:
        """Answer a REQUEST from a client in the SELECTING, INIT-REBOOT, RENEWING or REBINDING state."""
        request = x.request
        is_selecting, wanted = request.server_identifier is not None, request.requested_address
        address = request.ciaddr if wanted is None else wanted
        if is_selecting:
            if not self._ack_nak.is_selected(x, now):
                return
            request.ciaddr = 0  # must be zero in this state, but some clients fill it in
        if not address:
            address, is_selecting = self._ack_nak.implied_address(x, now), False
        if address:
            self._check(address, is_selecting, x, now)

    def _check(self, address: int, is_selecting: bool, x: Exchange, now: float) -> None:
        if not self._ack_nak.validate(x, address, is_selecting, now):
            return
        reserved = x.terms.reserved
        if not is_selecting and reserved is not None and reserved != address:
            retry = self._retry(x, address, is_selecting)
            if self._moves.begins(x, address, reserved, retry, now):
                return
        self._route(x, address, is_selecting, now)

    def _retry(self, x: Exchange, address: int, is_selecting: bool) -> Then:
        return self._exchanges.continuation(x, partial(self._check, address, is_selecting))

    def _route(self, x: Exchange, address: int, is_selecting: bool, now: float) -> None:
        if address == x.terms.reserved:
            self._authority.open_reserved(address, now)
        owner = self._authority.node_for(address, now)
        if owner == SELF:
            holder = self._leases.at(address)
            if holder is not None and holder.chaddr != x.chaddr:
                retry = self._retry(x, address, is_selecting)
                if self._ack_nak.awaits_probe(x, holder, now, retry):
                    return
            self._ack_nak.decide(x, address, holder, now, is_selecting=is_selecting)
            return
        index = self._context.pool.index_of(address)
        if self._authority.is_settling(index, now):
            self._exchanges.await_owner(index, x)
        elif owner is not None:
            self._remote.forward(x, address, owner, now)
        elif not self._exchanges.await_adoption(index, x, now):
            self._remote.find_owner(x, address, is_selecting, now)

    def reserved_located(self, x: Exchange, news: ClientLocated, now: float) -> None:
        """Resume a REQUEST once a peer has reported whether the client's reserved address is available."""
        address = x.request.requested_address or x.request.ciaddr
        is_to_move = news.address is not None and not (news.is_held and x.request.ciaddr)
        if not is_to_move or not self._moves.move(x, address, now):
            self._route(x, address, False, now)

    def owner_answered(self, news: RenewalAnswered, now: float) -> None:
        """Resume a forwarded REQUEST with the owner's decision."""
        x = self._exchanges.resumed(news.request, news.link)
        if x is not None:
            self._remote.owner_answered(x, news, now)
