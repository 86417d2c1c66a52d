"""Clients for which there is no address yet: they are remembered, so that each is offered one as soon as there is."""

from __future__ import annotations

import logging
import math
from collections.abc import Callable
from dataclasses import dataclass
from itertools import islice
from operator import itemgetter
from typing import Final

from ...formatting import mac_text
from ...roaming.lending import Lending
from ...state.blocks import BlockState
from ...state.component import Component, State
from ..admission.rate_limits import RateLimits
from ..exchange import Exchange, Exchanges
from ..replies import ReplySender, relayed

WAIT_LIFETIME_S: Final = 30.0  # a live client repeats its DISCOVER sooner
MAX_WAITING: Final = 16384  # new clients remembered: an avalanche at one node; the others are as many as addresses
BORROW_EVERY_S: Final = 1.0  # other nodes are asked for free addresses,


@dataclass(slots=True)
class _Client:
    exchange: Exchange
    until: float


class WaitQueue(Component):
    """Who waits, by subnet, in the order in which they came, but that clients that were there before go first."""

    def __init__(
        self,
        state: State,
        lending: Lending,
        rate_limits: RateLimits,
        exchanges: Exchanges,
        replies: ReplySender,
    ) -> None:
        super().__init__(state)
        self._rate_limits = rate_limits
        self._lending = lending
        self._exchanges = exchanges
        self._replies = replies
        self._queues: dict[tuple[int, bool], dict[bytes, _Client]] = {}  # by zone and whether they are new; by identity
        self._borrow_at = math.inf

    def add(self, exchange: Exchange, now: float) -> bool:
        """Remember a client; false if there are too many."""
        self._context.count("dhcp.no_address")
        zone = exchange.policy.zone
        is_new = not self._rate_limits.is_known(exchange.chaddr, zone)
        clients = self._queues.setdefault((zone, is_new), {})
        if exchange.key in clients:
            del clients[exchange.key]
        elif is_new and self._demand.total >= MAX_WAITING:
            self._replies.ignore(exchange.request, exchange.link, "too-many-waiting", now)
            return False
        else:
            self._demand.change(zone, 1)
            self._context.log(
                logging.INFO, "client-waiting", mac=mac_text(exchange.chaddr), network=str(exchange.policy.network),
                link=exchange.link, **relayed(exchange.request),
            )  # fmt: skip
        clients[exchange.key] = _Client(exchange, now + WAIT_LIFETIME_S)
        self._decisions.note(exchange.chaddr, now, "DISCOVER", "waiting", "no-free-address")
        self._borrow_at = min(self._borrow_at, now)
        return True

    def remove(self, exchange: Exchange) -> None:
        """A client has been answered, or is gone."""
        for is_new in (False, True):
            if self._queues.get((exchange.policy.zone, is_new), {}).pop(exchange.key, None) is not None:
                self._demand.change(exchange.policy.zone, -1)

    def served_elsewhere(self, exchange: Exchange, now: float) -> None:
        """Another node has an address for a client: the next one that waits may ask for one, too."""
        self.remove(exchange)
        self._borrow_at = now

    def serve(self, offer: Callable[[Exchange, float], bool], now: float) -> None:
        """Addresses became free: have those who wait offered one, in the order they came. ``offer`` says whether there
        was one for a client."""
        if not self._demand.total:
            return
        for (zone, _), clients in sorted(self._queues.items(), key=itemgetter(0)):
            for client in list(clients.values()):
                exchange = self._exchanges.refreshed(client.exchange) if client.until > now else None
                if exchange is None or offer(exchange, now):
                    self.remove(client.exchange)
                elif not self._leases.free_in_zone(zone):
                    break

    def _borrow(self, now: float) -> None:
        """Clients wait and no block is to be had: ask other nodes for a free address. One client of each subnet asks,
        and when it has got one the next."""
        self._borrow_at = now + BORROW_EVERY_S
        if not self._table.claiming:
            for (zone, _), clients in self._queues.items():
                for client in islice(
                    (client for client in clients.values() if not self._is_provided_for(client.exchange)), 1
                ):
                    self._lending.borrow(client.exchange.request, client.exchange.link, client.exchange.key, zone, now)

    def _is_provided_for(self, exchange: Exchange) -> bool:
        """Whether another node is claiming the block of the client's reserved address: it will offer that."""
        reserved = exchange.policy.reserved
        return reserved is not None and self._table.state(self._context.pool.index_of(reserved)) is BlockState.TENTATIVE

    def deadline(self) -> float:
        """When :meth:`run` wants to be called next; infinity if never."""
        if not self._demand.total:
            return math.inf
        at = self._borrow_at
        for clients in self._queues.values():
            for client in clients.values():
                at = min(at, client.until)
                break
        return at

    def run(self, now: float) -> None:
        """Forget clients that did not ask again; ask other nodes for addresses."""
        if not self._demand.total:
            return
        for clients in self._queues.values():
            while clients and (first := next(iter(clients.values()))).until <= now:
                self.remove(first.exchange)
        if self._borrow_at <= now:
            self._borrow(now)
