"""Handle DHCPREQUEST (RFC 2131 4.3.2)."""

from __future__ import annotations

from functools import partial

from ...ownership.grant_authority import Authority
from ...state.component import Component, State
from ...state.internal_events import ClientLocated, RenewalAnswered
from ...state.lease import SELF
from ..allocation.reservation_moves import ReservationMoves
from ..conflicts.arp_probe import Callback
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

    def handle(self, exchange: Exchange, now: float) -> None:
        """Answer a REQUEST from a client in the SELECTING, INIT-REBOOT, RENEWING or REBINDING state."""
        request = exchange.request
        is_selecting, wanted = request.server_identifier is not None, request.requested_address
        address = request.ciaddr if wanted is None else wanted
        if is_selecting:
            if not self._ack_nak.is_selected(exchange, now):
                return
            request.ciaddr = 0  # must be zero in this state, but some clients fill it in
        if not address:
            address, is_selecting = self._ack_nak.implied_address(exchange, now), False
        if address:
            self._check(address, is_selecting, exchange, now)

    def _check(self, address: int, is_selecting: bool, exchange: Exchange, now: float) -> None:
        if not self._ack_nak.validate(exchange, address, is_selecting, now):
            return
        reserved = exchange.policy.reserved
        if not is_selecting and reserved is not None and reserved != address:
            retry = self._retry(exchange, address, is_selecting)
            if self._moves.start(exchange, address, reserved, retry, now):
                return
        self._route(exchange, address, is_selecting, now)

    def _retry(self, exchange: Exchange, address: int, is_selecting: bool) -> Callback:
        return self._exchanges.continuation(exchange, partial(self._check, address, is_selecting))

    def _route(self, exchange: Exchange, address: int, is_selecting: bool, now: float) -> None:
        if address == exchange.policy.reserved:
            self._authority.open_reserved(address, now)
        owner = self._authority.node_for(address, now)
        if owner == SELF:
            holder = self._leases.at(address)
            if holder is not None and holder.chaddr != exchange.chaddr:
                retry = self._retry(exchange, address, is_selecting)
                if self._ack_nak.awaits_probe(exchange, holder, now, retry):
                    return
            self._ack_nak.decide(exchange, address, holder, now, is_selecting=is_selecting)
            return
        index = self._context.pool.index_of(address)
        if self._authority.is_settling(index, now):
            self._exchanges.await_owner(index, exchange)
        elif owner is not None:
            self._remote.forward(exchange, address, owner, now)
        elif not self._exchanges.await_adoption(index, exchange, now):
            self._remote.find_owner(exchange, address, is_selecting, now)

    def reserved_located(self, exchange: Exchange, event: ClientLocated, now: float) -> None:
        """Resume a REQUEST once a peer has reported whether the client's reserved address is available."""
        address = exchange.request.requested_address or exchange.request.ciaddr
        is_to_move = event.address is not None and not (event.is_held and exchange.request.ciaddr)
        if not is_to_move or not self._moves.move(exchange, address, now):
            self._route(exchange, address, False, now)

    def owner_answered(self, event: RenewalAnswered, now: float) -> None:
        """Resume a forwarded REQUEST with the owner's decision."""
        exchange = self._exchanges.resumed(event.request, event.link)
        if exchange is not None:
            self._remote.owner_answered(exchange, event, now)
