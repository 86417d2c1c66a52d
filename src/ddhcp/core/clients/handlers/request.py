"""Handle DHCPREQUEST (RFC 2131 4.3.2)."""

from __future__ import annotations

from functools import partial
from typing import Final

from ....primitives.identifiers import Address
from ...authority.authority import Authority
from ...authority.states import SETTLING
from ...bindings.eligibility import (
    REBINDING,
    REBOOTING,
    RENEWING,
    SELECTING,
    Eligibility,
    Occasion,
    Refusal,
    is_renewal,
)
from ...bindings.unclaimed_blocks import UnclaimedBlocks
from ...roaming.outcomes import ClientLocated, RenewalAnswered
from ...state.component import Component, State
from ..allocation.reservation_moves import ReservationMoves
from ..exchange import Exchange, Exchanges
from .ack_nak import AckNakDecider
from .remote_request import RemoteRequests

_MISFITS: Final = (Refusal.WRONG_NETWORK, Refusal.OUTSIDE_RANGES, Refusal.RESERVED_FOR_ANOTHER, Refusal.PARTNER_DIFFERS)


class RequestHandler(Component):
    """Routes a REQUEST to the node that decides about its address: this one or a peer."""

    def __init__(
        self,
        state: State,
        authority: Authority,
        unclaimed: UnclaimedBlocks,
        eligibility: Eligibility,
        exchanges: Exchanges,
        moves: ReservationMoves,
        ack_nak: AckNakDecider,
        remote: RemoteRequests,
    ) -> None:
        super().__init__(state)
        self._authority = authority
        self._unclaimed = unclaimed
        self._eligibility = eligibility
        self._exchanges = exchanges
        self._moves = moves
        self._ack_nak = ack_nak
        self._remote = remote

    def handle(self, exchange: Exchange, now: float) -> None:
        """Answer a REQUEST from a client in the SELECTING, INIT-REBOOT, RENEWING or REBINDING state."""
        address, is_selecting = exchange.requested or exchange.in_use, exchange.is_selecting
        if not address:
            address, is_selecting = self._ack_nak.implied_address(exchange, now), False
        if address:
            self._check(address, SELECTING if is_selecting else _occasion(exchange), exchange, now)

    def on_other_server_chosen(self, exchange: Exchange) -> None:
        """Withdraw the offer to a client that has selected another server."""
        self._ack_nak.withdraw_offer(exchange)

    def _check(self, address: Address, occasion: Occasion, exchange: Exchange, now: float) -> None:
        """Move the client if another address is reserved for it, else decide about ``address``."""
        reserved = exchange.policy.reserved
        if (
            reserved is not None
            and reserved != address
            and occasion is not SELECTING
            and self._eligibility.misfit(exchange, address) is None
            and not self._may_be_from_partner(exchange, address, occasion, now)
        ):
            retry = self._exchanges.continuation(exchange, partial(self._check, address, occasion))
            if self._moves.start(exchange, address, reserved, retry, now):
                return
        self._decide(address, occasion, exchange, now)

    def _may_be_from_partner(self, exchange: Exchange, address: Address, occasion: Occasion, now: float) -> bool:
        """Return whether a partner that may lack the client's reservation can have granted it ``address``."""
        if not self._eligibility.is_left_to_partner(exchange, address, occasion, now):
            return False
        # A host boots with an address that it remembers from elsewhere, and would get it as a new lease.
        index = self._context.pool.index_of(address)
        is_stored_elsewhere = not self._leases.has_block(index) and self._authority.owner_address(index) is not None
        return occasion is not REBOOTING or is_stored_elsewhere or exchange.owns(self._leases.at(address))

    def _decide(self, address: Address, occasion: Occasion, exchange: Exchange, now: float) -> None:
        if address == exchange.policy.reserved:
            self._unclaimed.open_reserved(address, now)
        elif is_renewal(occasion) and self._context.has_partner and self._eligibility.misfit(exchange, address) is None:
            self._unclaimed.open_for_belief(address, now)
        refusal = self._eligibility.refusal(exchange, address, occasion, now)
        if refusal is None:
            self._ack_nak.grant(exchange, address, now)
        elif refusal in _MISFITS:
            self._ack_nak.refuse_misfit(exchange, address, occasion, refusal, now)
        elif refusal is Refusal.OTHER_NODE:
            self._route(exchange, address, occasion is SELECTING, now)
        else:
            retry = self._exchanges.continuation(exchange, partial(self._decide, address, occasion))
            self._ack_nak.refuse(exchange, address, refusal, now, retry)

    def _route(self, exchange: Exchange, address: Address, is_selecting: bool, now: float) -> None:
        """Forward a REQUEST to the node that decides about the address, or wait until there is one."""
        index, owner = self._context.pool.index_of(address), self._authority.node_for(address, now)
        if self._authority.state(index, now) is SETTLING:
            self._exchanges.await_owner(index, exchange)
        elif owner is not None:
            self._remote.forward(exchange, address, owner, now)
        elif not self._exchanges.await_adoption(index, exchange, now):
            self._remote.find_owner(exchange, address, is_selecting, now)

    def reserved_located(self, exchange: Exchange, event: ClientLocated, now: float) -> None:
        """Resume a REQUEST once a peer has reported whether the client's reserved address is available."""
        address = exchange.requested or exchange.in_use
        is_to_move = event.address is not None and not (event.is_held and exchange.in_use)
        if not is_to_move or not self._moves.move(exchange, address, now):
            self._decide(address, _occasion(exchange), exchange, now)

    def owner_answered(self, event: RenewalAnswered, now: float) -> None:
        """Resume a forwarded REQUEST with the owner's decision."""
        exchange = self._exchanges.resumed(event.request)
        if exchange is not None:
            self._remote.owner_answered(exchange, event, now)


def _occasion(exchange: Exchange) -> Occasion:
    """Return the state of a client whose REQUEST selects no server."""
    if not exchange.in_use:
        return REBOOTING
    return RENEWING if exchange.is_unicast and not exchange.relay else REBINDING
