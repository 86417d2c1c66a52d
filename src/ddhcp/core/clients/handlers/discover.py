"""DISCOVER (RFC 2131 4.3.1): which node has an address for the client. That may be another one, which is asked."""

from __future__ import annotations

import logging
from functools import partial

from ....dhcp import constants as c
from ...formatting import mac_text
from ...ownership.authority import Authority
from ...ownership.inquirer import Inquirer
from ...ownership.orphans import Orphans
from ...pool import dotted
from ...roaming.lookup import Lookup
from ...state.blocks import BlockState
from ...state.component import Component, State
from ...state.lease import ITS_CLIENTS, SELF
from ..admission.rate_limits import RateLimits
from ..allocation.offers import Offers
from ..allocation.wait_queue import WaitQueue
from ..conflicts.duplicate_client_id import DuplicateClientIds
from ..exchange import Exchange, Exchanges
from ..replies import ReplySender


class DiscoverHandler(Component):
    """Finds out who is to offer one."""

    def __init__(
        self,
        state: State,
        orphans: Orphans,
        authority: Authority,
        inquirer: Inquirer,
        lookup: Lookup,
        rate_limits: RateLimits,
        exchanges: Exchanges,
        replies: ReplySender,
        duplicate_ids: DuplicateClientIds,
        wait_queue: WaitQueue,
        offers: Offers,
    ) -> None:
        super().__init__(state)
        self._orphans = orphans
        self._authority = authority
        self._inquirer = inquirer
        self._lookup = lookup
        self._rate_limits = rate_limits
        self._exchanges = exchanges
        self._replies = replies
        self._duplicate_ids = duplicate_ids
        self._wait_queue = wait_queue
        self._offers = offers

    def discover(self, x: Exchange, now: float) -> None:
        """A client looks for an address: its reserved, its present, its former one, the one it asks for, any."""
        if self._context.stopping:
            return
        if not self._rate_limits.may_ask(x, now):
            self._replies.ignore(x.request, x.link, "discover-rate", now)
            return
        self.choose(x, now)

    def choose(self, x: Exchange, now: float) -> None:
        """The same for a message that was admitted before."""
        terms, hint = x.terms, x.request.requested_address
        reservation = self._leases.plan.reservation(hint) if hint is not None else None
        if reservation is not None and reservation is not terms.reservation:
            del x.request.options[c.OPT_REQUESTED_ADDRESS]  # it is another host's: no node is to be asked for it
        if terms.v6only and c.OPT_IPV6_ONLY in x.request.options.get(c.OPT_PARAMETER_LIST, b""):
            self._replies.offer(x, 0, terms.lease_s, now)  # RFC 8925 3.3: no address is spent on it
            return
        lease = self._leases.in_zone(terms.zone, x.key, x.chaddr)
        if lease is not None and self._duplicate_ids.find_out(x, lease, now, partial(self._choose_again, x)):
            self._decisions.note(x.chaddr, now, "DISCOVER", "checking", "who-uses-it", lease.address)
            return
        lease = self._offers.lease_of(x, now)
        if terms.reserved is not None:
            has_it = lease is not None and lease.state in ITS_CLIENTS and lease.address == terms.reserved
            if not has_it and self._discover_reserved(x, terms.reserved, now):
                return
        has_one_here = lease is not None and lease.state in ITS_CLIENTS
        if not has_one_here and self._adopts_for(x, now):
            self._decisions.note(x.chaddr, now, "DISCOVER", "asking", "owner-silent", x.request.requested_address or 0)
            return
        if not has_one_here and self._lookup.ask(x.request, x.link, x.key, x.terms.zone, now):
            self._decisions.note(x.chaddr, now, "DISCOVER", "asking", "other-node", x.request.requested_address or 0)
            return
        self._offers.offer_own(x, now)

    def _choose_again(self, x: Exchange, now: float) -> None:
        current = self._exchanges.taken_up_again(x)
        if current is not None:
            self.choose(current, now)

    def _adopts_for(self, x: Exchange, now: float) -> bool:
        """Wait for a new owner, perhaps this node, of the block of an address that the client had, if its owner fell
        silent: the client keeps its address then."""
        for address in self._lookup.known_addresses(x.request, x.key, x.terms.zone, now):
            index = self._context.pool.index_of(address)
            if self._orphans.await_owner(index, now):
                self._exchanges.await_owner(index, x)
                return True
        return False

    def _discover_reserved(self, x: Exchange, address: int, now: float) -> bool:
        """Offer the client its reserved address, if need be after asking its block's owner or claiming the block. False
        if it cannot be had, and another address has to do."""
        index = self._context.pool.index_of(address)
        self._authority.open_reserved(address, now)
        if self._authority.is_settling(index, now) or not self._context.can_commit:
            self._offers.wait(x, now)
            return True
        if self._authority.node_for(address, now) == SELF:
            if self._offers.is_grantable(x, address, now):
                self._offers.offer(x, address, now)
                return True
            reason = "in-use"
        elif self._lookup.ask_for(x.request, x.link, x.key, address, now):
            self._decisions.note(x.chaddr, now, "DISCOVER", "asking", "other-node", address)
            return True
        elif self._authority.is_serving(index, now):
            reason = "owner-silent"  # its allocator may not know the reservation
        elif self._authority.owner_address(index) is not None:
            reason = "classic-owner"  # which knows no reservations and may give it to anyone
        elif self._table.state(index) is BlockState.BLOCKED:
            reason = "blocked"
        else:
            self._offers.wait(x, now)
            self._inquirer.want(index, now)
            return True
        self._reserved_is_unavailable(x, address, reason)
        return False

    def _reserved_is_unavailable(self, x: Exchange, address: int, reason: str) -> None:
        self._context.count("dhcp.reservations_unavailable")
        self._context.log(
            logging.WARNING, "reservation-unavailable", mac=mac_text(x.chaddr), address=dotted(address), reason=reason
        )

    def looked_up(self, x: Exchange, address: int | None, now: float) -> None:
        """The owner of the address that was asked for has confirmed it, or (None) has not, in time or at all."""
        if self._context.stopping:
            return
        if address is not None and self._offers.is_for(address, x):
            self._wait_queue.served_elsewhere(x, now)
            self._replies.offer(x, address, x.terms.lease_time_s(x.request.lease_time_s), now)
            return
        if x.terms.reserved is not None:
            self._reserved_is_unavailable(x, x.terms.reserved, "owner-refused")
        elif self._adopts_for(x, now):
            return  # of its owner's silence this node has just been told
        self._offers.offer_own(x, now)
