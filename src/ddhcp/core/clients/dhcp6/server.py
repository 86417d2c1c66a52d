"""Parse and admit DHCPv6 messages, and dispatch them by type (RFC 8415 16, 18.3)."""

from __future__ import annotations

import logging
from typing import Final

from ....dhcp import DecodeError
from ....dhcp import constants as c4
from ....dhcp6 import Ia, Message, parse_request
from ....dhcp6 import constants as c
from ....primitives.identifiers import ScopeNumber
from ...events import STALE_AFTER_S, ClientLink6, Dhcp6Received
from ...ipv6.binding import client_fields
from ...ipv6.prefix import address_text
from ...policy import Subnet6
from ...state.blocks import UNKNOWN_ADDRESS
from ...state.client_log import client_fields6
from ...state.component import Component, State
from ...state.internal_events import LinksChanged
from ...state.limits import RateLimiter
from ...state.timers import Schedule
from ..admission.load_balancing import LoadBalancer
from ..server import MAX_QUEUED_S
from .associations import Associations
from .client_policy import Client, Policies6
from .former_prefixes import FormerPrefixes
from .links import Links6
from .replies import Replies6
from .transaction import Transaction

_COUNTERS: Final = {kind: f"dhcp6.recv_{name.lower().replace('-', '_')}" for kind, name in c.MESSAGE_TYPE_NAMES.items()}
_BINDING: Final = (c.SOLICIT, c.REQUEST, c.RENEW, c.REBIND)
_EUI_64_MARK: Final = 0xFFFE
_LOCAL_BIT: Final = 2 << 40


class Server6(Component):
    """The DHCPv6 server of a node."""

    def __init__(
        self, state: State, load_balancer: LoadBalancer, links: Links6, policies: Policies6, replies: Replies6,
        associations: Associations, former_prefixes: FormerPrefixes,
    ) -> None:  # fmt: skip
        super().__init__(state)
        self._load_balancer = load_balancer
        self.links = links
        self._policies = policies
        self._replies = replies
        self.associations = associations
        self._transactions = associations.transactions
        self.former_prefixes = former_prefixes
        self._schedule = Schedule(lambda: True, self._transactions, associations.forwarded_grants, former_prefixes)
        self.refresh()

    def refresh(self) -> None:
        """Apply a changed configuration, address plan, link or lease time. Open messages are left to be repeated."""
        self.links.refresh()
        self._policies.refresh()
        limits = self._context.config.policy.limits
        self._rate = RateLimiter(
            limits.discover_per_s, limits.discover_burst, limits.total_discover_per_s, limits.total_discover_burst
        )

    def default_options(self, link: ClientLink6, subnet: Subnet6) -> dict[int, bytes]:
        """Return the options of a client without classes and reservation."""
        return self._policies.terms(link, subnet, (), None).options

    def deadline(self) -> float:
        """Return when :meth:`run` is next due, infinity if never."""
        return self._schedule.deadline()

    def run(self, now: float) -> None:
        """Do the timed work of DHCPv6."""
        self._schedule.run(now)

    def receive(self, event: Dhcp6Received, now: float) -> None:
        """Process one datagram from a client link."""
        context = self._context
        context.count("dhcp6.recv_pkg")
        try:
            request = parse_request(event.data)
        except DecodeError as error:
            self._drop(event, error.reason)
            return
        context.count(_COUNTERS[request.kind])
        link = self.links.links.get(event.link)
        if link is None or context.address == UNKNOWN_ADDRESS:
            self._drop(event, "no-such-link")
        elif not request.relays and not event.is_multicast:
            self._drop(event, "unicast")  # RFC 9915 16
        elif event.waited_s > (STALE_AFTER_S if request.kind in (c.RELEASE, c.DECLINE) else MAX_QUEUED_S):
            self._drop(event, "stale")
        else:
            subnets, mac = self.links.select(request, event.link, event.source), _mac_of(request, event)
            client = (
                self._policies.resolve(request, link, subnets, mac) if subnets else Client(link, (), None, "no-subnet")
            )
            self._admit(Transaction(request, event, client, mac, self._policies.version, now), now)

    def _drop(self, event: Dhcp6Received, reason: str) -> None:
        self._context.count(f"dhcp6.drop.{reason}")
        self._context.log(
            logging.DEBUG, "dhcp6-datagram-dropped", reason=reason, source=address_text(event.source), link=event.link,
            bytes=len(event.data),
        )  # fmt: skip

    def _admit(self, transaction: Transaction, now: float) -> None:
        request, client = transaction.request, transaction.client
        server_id = request.server_id
        if server_id and server_id not in (self._replies.server_id, self._context.config.server_duid):
            self._context.count("dhcp6.other_server_chosen")
            if request.kind == c.REQUEST and client.subnets:
                self.associations.on_other_server_chosen(transaction, now)
            return
        if request.kind == c.RENEW and self._is_for_all_partners(request):
            request.kind = c.REBIND  # whose rules make it safe for several servers to answer
        port = self._policies.trusted_port(request)
        is_routed = request.link_address != 0
        next_hop = request.relays[-1].peer_address if request.relays and not is_routed else transaction.event.source
        transaction.location = client_fields(
            transaction.mac, next_hop, is_routed, port.get(c4.RELAY_CIRCUIT_ID, b""), port.get(c4.RELAY_REMOTE_ID, b""),
            self._context.config.policy.subnets6[client.subnets[0]].network.first if client.subnets else 0,
        )  # fmt: skip
        self.associations.note(transaction)
        reason = "denied" if transaction.mac in self._context.config.policy.denied else client.denied
        if reason:
            self._ignore(transaction, reason, now)
            return
        if is_routed and [subnet for subnet in client.subnets if self.links.note_relayed(subnet)]:
            self._context.internal_events.append(LinksChanged())
            # The partners learn of the subnet from the same message, so each would take itself for its only server.
            transaction.is_preferred = not self._peers.partners
        if request.kind in _BINDING and request.ias:
            self._on_binding(self._transactions.joined(transaction), now)
        elif request.kind in (c.RELEASE, c.DECLINE):
            self._on_give_back(transaction, now)
        elif not self._rate.allows(transaction.duid or next_hop.to_bytes(16, "big"), now):
            self._ignore(transaction, "inform-rate", now)
        elif request.kind == c.CONFIRM:
            self._on_confirm(transaction, now)
        elif request.kind == c.INFORMATION_REQUEST:
            self._replies.information(transaction)
        else:  # without any IA, the client gets options alone
            transaction.commits = request.kind != c.SOLICIT
            self._replies.bindings(transaction, now)

    def _is_for_all_partners(self, request: Message) -> bool:
        """Return whether partners may answer a message too: it names no server, or the one that all of them replace."""
        return bool(self._peers.partners) and request.server_id != self._replies.server_id

    def _ignore(self, transaction: Transaction, reason: str, now: float) -> None:
        request = transaction.request
        self._context.count(f"dhcp6.drop.{reason}")
        for each in transaction.associations:
            self._decisions.note(
                each.chaddr, now, "DISCOVER" if request.kind == c.SOLICIT else "REQUEST", "ignored", reason
            )
        fields = client_fields6("-", transaction.duid, request.ias[0].iaid if request.ias else 0, transaction.mac)
        if request.link_address:
            fields["relay"] = address_text(request.link_address)
        self._context.log_client(
            logging.INFO, "client-ignored", fields, message=c.MESSAGE_TYPE_NAMES[request.kind], reason=reason,
            link=transaction.event.link,
        )  # fmt: skip

    def _on_binding(self, transaction: Transaction, now: float) -> None:
        request, plan = transaction.request, self._leases.plan
        if self._is_for_all_partners(request) and transaction.is_preferred and transaction.began_at == now:
            client = transaction.client
            pools = [pool for pools in client.pools.values() for pool in pools]
            slots = [
                *(plan.address_in(ScopeNumber(plan.ipv4_scopes + x)) for x in pools[:1]),
                *client.reserved.values(),
            ]
            transaction.is_preferred = not slots or self._load_balancer.is_preferred(transaction.duid, slots[0], now)
        if request.kind == c.REQUEST and self._is_for_all_partners(request) and not transaction.is_preferred:
            return  # each partner would bind an address
        if request.kind == c.SOLICIT:  # if every server committed, each would bind an address
            is_rapid = self._context.config.policy.rapid_commit and request.rapid_commit
            # Partners whose ranges differ may disagree about who is preferred.
            is_agreed = not self._peers.has_differing_partner
            transaction.commits = is_rapid and transaction.is_preferred and is_agreed
        for each in list(transaction.associations):
            if not each.is_done:
                self.associations.begin(transaction, each, now)
        self._transactions.watch(transaction, now)

    def _on_confirm(self, transaction: Transaction, now: float) -> None:
        addresses = [each for ia in transaction.request.ias if ia.kind == c.OPT_IA_NA for each in ia.leases]
        if not addresses:
            self._ignore(transaction, "confirm-without-address", now)
            return
        is_on_link = self.associations.are_on_link(transaction, addresses)
        self._replies.status(transaction, c.STATUS_SUCCESS if is_on_link else c.STATUS_NOT_ON_LINK, [])

    def _on_give_back(self, transaction: Transaction, now: float) -> None:
        kind, ias = c4.RELEASE if transaction.request.kind == c.RELEASE else c4.DECLINE, []
        for each in transaction.associations:
            if kind == c4.DECLINE and each.ia.kind != c.OPT_IA_NA:
                continue  # only addresses are declined (RFC 8415 18.2.8)
            ended = [x for x in each.ia.leases if self.associations.give_back(transaction, each, x, kind, now)]
            ias.append(Ia(each.ia.kind, each.ia.iaid, status=c.STATUS_SUCCESS if ended else c.STATUS_NO_BINDING))
        self._replies.status(transaction, c.STATUS_SUCCESS, ias)


def _mac_of(request: Message, event: Dhcp6Received) -> bytes:
    """Return a client's MAC: from its relay or its frame, else from an EUI-64 link-local address (RFC 4291)."""
    mac = request.relay_mac if request.relays else event.mac
    address = request.relays[-1].peer_address if request.relays else event.source
    if mac or (address >> 24) & 0xFFFF != _EUI_64_MARK:
        return mac
    return ((((address >> 40) & 0xFFFFFF) << 24 | address & 0xFFFFFF) ^ _LOCAL_BIT).to_bytes(6, "big")
