"""Run each datagram from a client link through the DHCP pipeline (RFC 2131 4.3).

1. Admit: ``Admission`` filters relays and denied clients, limits rates and balances load.
2. Classify and select the subnet: ``PolicyResolver`` yields the policy of the ``Exchange``.
3. Allocate: ``Allocator`` chooses or checks the address.
4. Detect conflicts: ``ConflictDetector`` probes it.
5. Commit and reply: ``LeaseCommitter`` binds it, and ``ReplySender`` builds the message.

The handler of each message type drives stages 3 to 5. Nodes may share a server identifier, so a request can be about a
peer's address; the handlers forward such requests.
"""

from __future__ import annotations

import logging
from typing import Final

from ...dhcp import DecodeError, identity, parse_bootp, parse_request
from ...dhcp import constants as c
from ..effects import RunHook
from ..events import STALE_AFTER_S, ClientLink, DhcpReceived
from ..formatting import mac_text
from ..pool import dotted
from ..state.component import Component, State
from ..state.internal_events import ClientLocated
from ..state.limits import RateLimiter
from .admission.gate import CHADDR_AT, Admission
from .exchange import Exchange, Exchanges
from .handlers.discover import DiscoverHandler
from .handlers.leasequery import LeaseQueryHandler
from .handlers.release_decline import ReleaseDeclineHandler
from .handlers.request import RequestHandler
from .renewal_cache import KnownRenewal, RenewalCache
from .replies import ReplySender
from .subnets.client_policy import PolicyResolver

FOREIGN_SERVER_LOG_S: Final = 60.0  # interval between warnings about another DHCP server
_BOOTP_SIGNS: Final = ("bootp", "bad-cookie")
GIVEN_UP_AFTER_S: Final = 30.0  # older messages are dropped; the client has retransmitted or moved on


class Server(Component):
    """Parses and admits client messages, and dispatches them by message type."""

    def __init__(
        self,
        state: State,
        policies: PolicyResolver,
        admission: Admission,
        exchanges: Exchanges,
        discovers: DiscoverHandler,
        requests: RequestHandler,
        release_decline: ReleaseDeclineHandler,
        queries: LeaseQueryHandler,
        replies: ReplySender,
    ) -> None:
        super().__init__(state)
        self._policies = policies
        self._admission = admission
        self._exchanges = exchanges
        self._discovers = discovers
        self._requests = requests
        self._release_decline = release_decline
        self._queries = queries
        self._replies = replies
        self._renewals = RenewalCache()
        self._foreign_rate = RateLimiter(1 / FOREIGN_SERVER_LOG_S, 1)

    def receive(self, event: DhcpReceived, now: float) -> None:
        """Process one datagram from a client link."""
        context = self._context
        context.tally.received += 1
        context.tally.received_bytes += len(event.data)
        link = self._policies.links.get(event.link)
        if link is None:
            context.count("dhcp.drop.no-such-link")
            return
        if event.waited_s > GIVEN_UP_AFTER_S:
            context.count("dhcp.drop.stale")
            return
        renewal = self._renewals.find(event.data)
        if renewal is None:
            self._read(event, link, now)
            return
        x = self._admission.admit(renewal.again(event.data), renewal.key, link, event, now)
        if x is not None:
            context.tally.requests += 1
            x.renewal = renewal
            self._requests.handle(x, now)

    def _read(self, event: DhcpReceived, link: ClientLink, now: float) -> None:
        policy = self._context.config.policy
        try:
            request = parse_request(event.data, leasequery=bool(policy.leasequery_sources))
        except DecodeError as error:
            if not self._on_bootp(event, link, error.reason, now):
                self._on_unreadable(event, error.reason, now)
            return
        if request.message_type == c.LEASEQUERY:
            self._queries.answer(request, link, now)
            return
        x = self._admission.admit(
            request, identity(request, ignore_client_id=policy.ignore_client_id), link, event, now
        )
        if x is not None:
            self._answer(x, event, now)

    def _answer(self, x: Exchange, event: DhcpReceived, now: float) -> None:
        context, kind = self._context, x.request.message_type
        if kind == c.DISCOVER:
            context.tally.discovers += 1
            if self._admission.admit_discover(x, now):
                self._discovers.handle(x, now)
        elif kind == c.REQUEST:
            context.tally.requests += 1
            if x.request.ciaddr and x.request.server_identifier is None:
                x.renewal = KnownRenewal(x.request, x.key)
            self._requests.handle(x, now)
            if x.renewal is not None and x.renewal.answer is not None:
                self._renewals.remember(event.data, x.renewal)
        elif event.waited_s > STALE_AFTER_S and kind in (c.RELEASE, c.DECLINE):
            # A peer may have renewed the lease while this message was queued.
            self._replies.ignore(x.request, x.link, "stale", now)
        elif kind == c.RELEASE:
            context.counters["dhcp.recv_release"] += 1
            self._release_decline.on_release(x, event.waited_s, now)
        elif kind == c.DECLINE:
            context.count("dhcp.recv_decline")
            self._release_decline.on_decline(x, now)
        else:
            context.count("dhcp.recv_inform")
            self._on_inform(x, now)

    def _on_bootp(self, event: DhcpReceived, link: ClientLink, reason: str, now: float) -> bool:
        """Serve a BOOTP client that has a reserved address (RFC 1534 2). Returns whether the message was handled.

        ``reason``: why it could not be parsed as DHCP.
        """
        if reason not in _BOOTP_SIGNS or not self._context.config.policy.reservations:
            return False
        try:
            request = parse_bootp(event.data)
        except DecodeError:
            return False
        x = self._admission.admit(request, identity(request), link, event, now)
        if x is None:
            return True
        if x.terms.reserved is None:
            return False
        self._replies.bootp(x, x.terms.reserved, now)
        return True

    def _on_unreadable(self, event: DhcpReceived, reason: str, now: float) -> None:
        """Count an unparsable datagram, and warn if it is a reply from another DHCP server."""
        self._context.count(f"dhcp.drop.{reason}")
        self._context.log(
            logging.DEBUG, "datagram-dropped", reason=reason, source=dotted(event.source), link=event.link,
            mac=mac_text(event.data[CHADDR_AT:]) or "-", bytes=len(event.data),
        )  # fmt: skip
        is_own = any(link.has(event.source) for link in self._policies.links.values())
        if reason == "reply" and not is_own and self._foreign_rate.allows(event.link.encode(), now):
            self._context.log(logging.WARNING, "foreign-dhcp-server", address=dotted(event.source), link=event.link)

    def _on_inform(self, x: Exchange, now: float) -> None:
        """Answer a DHCPINFORM with options, without consulting the lease table (RFC 2131 4.3.5)."""
        address = x.request.ciaddr or x.source
        if not self._admission.admit_inform(x, address, now):
            return
        self._replies.inform(x)
        self._context.effects.append(RunHook(("inform", dotted(address), mac_text(x.chaddr))))

    def client_located(self, news: ClientLocated, now: float) -> None:
        """Resume the DISCOVER or REQUEST that waited for a peer lookup."""
        x = self._exchanges.resumed(news.request, news.link)
        if x is None:
            return
        x.key = news.identity
        if x.request.message_type == c.DISCOVER:
            self._discovers.looked_up(x, news.address, now)
        else:
            self._requests.reserved_located(x, news, now)

    def block_settled(self, index: int, now: float) -> None:
        """Resume the exchanges that waited for block ``index`` to get an owner."""
        for x in self._exchanges.take_awaiting(index):
            if self._context.stopping:
                return
            if x.request.message_type == c.DISCOVER:
                self._discovers.handle(x, now)
            else:
                self._requests.handle(x, now)

    def configure(self) -> None:
        """Apply a changed policy."""
        self._renewals = RenewalCache()
        self._admission.configure()
        self._replies.configure()

    def run(self, now: float) -> None:
        """Answer the DISCOVERs whose load balancing delay is over."""
        for x in self._admission.take_deferred(now):
            current = self._exchanges.refreshed(x)
            if current is not None and self._admission.check_rate(current, "discover-rate", now):
                self._discovers.handle(current, now)
