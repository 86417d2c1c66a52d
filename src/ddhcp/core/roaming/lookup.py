"""Find the existing lease of a roaming client that sends a DISCOVER.

Candidates come from option 50, the local replicas and the client directory, and the owner confirms them. Classic owners
are not asked, because they acknowledge any client.
"""

from __future__ import annotations

import math
from dataclasses import dataclass
from typing import Final

from ...dhcp import Message
from ...swarm import CAN_LOOKUP, Found, Locate, LookupMessage, Redirect, WantedClient
from ..bindings.granting import OFFER_LIFETIME_S
from ..membership.placement import Placement
from ..ownership.authority import Authority
from ..ownership.relayed_claims import RelayedClaims
from ..state.component import Component, State
from ..state.internal_events import ClientLocated
from ..state.lease import DECLINED, HELD, MAX_UINT32, SELF, Lease
from ..state.limits import RateLimiter
from ..state.peers import Peer
from .client_directory import ClientDirectory
from .lending import Lending
from .pending_requests import PendingRequests

DELAYS_S = (0.08, 0.08, 0.08)  # timeout of each attempt; afterwards the client is offered a new address
MAX_LOOKUPS: Final = 1024  # pending lookups
ASKED_ALL_PER_S: Final = 2.0  # rate limit of multicast lookups, which only version 0.1 needs


@dataclass(slots=True)
class _Question:
    """A DISCOVER that waits for the result of a lookup.

    ``asked``: the peers whose replies are accepted.
    ``address``: the candidate that the first of them is to confirm; None while the directory is queried.
    ``was_redirected``: a registrar has named the node that probably serves the client.
    """

    request: Message
    link: str
    identity: bytes
    zone: int
    asked: tuple[bytes, ...] = ()
    address: int | None = None
    was_redirected: bool = False


class Lookup(Component):
    """Sends and answers LOOKUP and LOCATE messages. Results are reported as ``ClientLocated``."""

    def __init__(
        self,
        state: State,
        placement: Placement,
        authority: Authority,
        relayed: RelayedClaims,
        directory: ClientDirectory,
        lending: Lending,
    ) -> None:
        super().__init__(state)
        self._placement = placement
        self._authority = authority
        self._relayed = relayed
        self._directory = directory
        self._lending = lending
        self.questions: PendingRequests[tuple[int, bytes], _Question] = PendingRequests(
            DELAYS_S, MAX_LOOKUPS, ask=self._send, give_up=self._on_silence
        )
        self._asked_all = RateLimiter(0, 1, ASKED_ALL_PER_S, ASKED_ALL_PER_S)

    # --- requests ---------------------------------------------------------------------------------

    def known_addresses(self, request: Message, identity: bytes, zone: int, now: float) -> list[int]:
        """Return a client's previous and requested addresses in its zone."""
        lease, wanted = self._leases.in_zone(zone, identity, request.chaddr), request.requested_address
        found = [lease.address] if lease is not None and lease.state is not DECLINED else []
        return [*found, wanted] if wanted is not None and self._leases.plan.zone_at(wanted) == zone else found

    def ask(self, request: Message, link: str, identity: bytes, zone: int, now: float) -> bool:
        """Start looking for a client's lease at other nodes. Returns False if there is no peer to ask."""
        if (request.xid, request.chaddr) in self.questions:
            return True
        question = _Question(request, link, identity, zone)
        known = self.known_addresses(request, identity, zone, now)
        return any(self._ask_owner(question, address, now) for address in known) or self._ask_registrars(question, now)

    def ask_for(self, request: Message, link: str, identity: bytes, address: int, now: float) -> bool:
        """Ask the owner of ``address`` whether a client may have it. Returns False if there is no peer to ask."""
        question = _Question(request, link, identity, self._leases.plan.zone_at(address) or 0)
        return (request.xid, request.chaddr) in self.questions or self._ask_owner(question, address, now)

    def _ask_owner(self, question: _Question, address: int, now: float) -> bool:
        owner = self._authority.node_for(address, now)
        peer = self._peers.get(owner) if owner is not None else None
        if (
            peer is None
            or not peer.can(CAN_LOOKUP)
            or (peer.is_unreachable and peer.partner_address)
            or self.questions.is_full
        ):
            return False
        question.address, question.asked = address, (peer.address,)
        self.questions.put((question.request.xid, question.request.chaddr), question, now)
        return True

    def _ask_registrars(self, question: _Question, now: float) -> bool:
        """Query the client directory, locally if possible. Returns whether a request was sent."""
        if self.questions.is_full or not self._directory.is_needed():
            return False
        chaddr, own_address = question.request.chaddr, self._context.address
        directory = self._directory.of(chaddr, now)
        server = None
        if own_address in directory:
            address = self._directory.where(question.zone, chaddr)
            if address is not None and self._ask_owner(question, address, now):
                return True
            server = self._peers.get(self._directory.served_by(question.zone, chaddr, own_address))
        question.was_redirected = server is not None
        peers = [server] if server is not None else self._directory.to_ask(directory, now)
        earlier = self._peers.earlier(now)
        if earlier and self._asked_all.allows(b"", now):
            self._context.tell_all(self._locate(question), for_ddhcp=False)
            peers += (peer for peer in earlier if peer not in peers)
        question.asked = tuple(peer.address for peer in peers)
        if question.asked:
            self.questions.put((question.request.xid, chaddr), question, now)
        return bool(question.asked)

    def _locate(self, question: _Question) -> Locate:
        return self._lending.locate(question.request, question.identity, question.zone)

    def _send(self, question: _Question, attempt: int, now: float) -> None:
        request, address, is_first = question.request, question.address, attempt == 1
        if address is not None:
            if len(question.asked) == 1:
                question.asked += self._stand_ins(address, question.asked[0], now, is_first=is_first)
            message: Locate | LookupMessage = LookupMessage(address, request.xid, request.chaddr, question.identity)
        else:
            if not is_first:  # the first registrar may have failed
                known = (*question.asked, self._context.address)
                question.asked += tuple(x for x in self._directory.of(request.chaddr, now) if x not in known)
            message = self._locate(question)
        for asked in question.asked:
            self._context.tell(asked, message)

    def _stand_ins(self, address: int, owner: bytes, now: float, *, is_first: bool) -> tuple[bytes, ...]:
        """Return the replicas to ask when the owner of an address does not reply."""
        peer = self._peers.get(owner)
        if peer is None or not self._context.is_replicated or self._leases.at(address) is not None:
            return ()
        if is_first and not self._peers.is_missing(peer, now):
            return ()
        return self._placement.stand_ins(self._context.pool.index_of(address), owner, now)

    # --- replies ----------------------------------------------------------------------------------

    def _resolve(self, question: _Question, address: int | None, *, is_held: bool = True) -> None:
        self.questions.take((question.request.xid, question.request.chaddr))
        self._context.internal_events.append(
            ClientLocated(question.request, question.link, question.identity, address, is_held)
        )

    def _on_silence(self, question: _Question, now: float) -> None:
        self._resolve(question, None)

    def on_found(self, message: Found, peer: Peer, now: float) -> None:
        """Handle a FOUND, the reply to a lookup or to a request to borrow an address."""
        if message.address not in self._context.pool:
            self._context.count("swarm.drop.outside-pool")
            return
        question = self.questions.get((message.xid, message.chaddr))
        if question is None:
            self._lending.on_found(message, peer, now)
        elif peer.address not in question.asked or question.address not in (None, message.address):
            self._context.count("swarm.drop.unasked-answer")
        elif message.holds_it:
            if self._leases.plan.zone_at(message.address) == question.zone:
                self._resolve(question, message.address, is_held=message.remaining_s > 0)
            # An address in another subnet does not rule out one in this subnet.
        elif question.address is None:
            question.asked = tuple(address for address in question.asked if address != peer.address)
            if question.asked:
                return  # wait for the other peers
            if not question.was_redirected:
                self._directory.note_informed(message.chaddr, peer.address)
            self._resolve(question, None)
        elif peer.address == question.asked[0]:  # a negative reply counts only from the owner
            self._resolve(question, None)

    def on_redirect(self, message: Redirect, peer: Peer, now: float) -> bool:
        """Continue a lookup at the node that a REDIRECT names. Returns False if no lookup matches."""
        key = (message.xid, message.chaddr)
        question = self.questions.get(key)
        if question is None or peer.address not in question.asked or question.address not in (None, message.address):
            return False
        if not message.address and not question.was_redirected and self._peers.get(message.owner) is not None:
            question.was_redirected, question.asked = True, (message.owner,)
            self.questions.put(key, question, now)
        elif question.address is None:
            self.questions.take(key)
            if not self._ask_owner(question, message.address, now):
                self._resolve(question, None)
        elif peer.address == question.asked[0]:  # no time is left for another round trip
            self._resolve(question, None)
        return True

    # --- answering peers --------------------------------------------------------------------------

    def on_lookup(self, message: LookupMessage, peer: Peer, now: float) -> None:
        """Handle a LOOKUP: report whether a client holds an address, or register it in the client directory."""
        address, xid, chaddr = message.address, message.xid, message.chaddr
        if address not in self._context.pool:
            self._context.count("swarm.drop.outside-pool")
        elif message.is_note:
            self._directory.register(chaddr, address)
        elif self._is_serving(address, now):
            lease = self._leases.at(address)
            holds_it = self._holds(lease, message)
            left_s = lease.expires_at - now if lease is not None and holds_it else 0.0
            self._context.tell(
                peer.address, Found(holds_it, address, xid, chaddr, max(0, min(MAX_UINT32, math.ceil(left_s))))
            )
        else:  # this node does not decide about the address
            self._relayed.answer_for(address, xid, chaddr, peer, now)

    def _holds(self, lease: Lease | None, message: LookupMessage) -> bool:
        """Whether the address is leased to the client, or free and reserved for it or last used by it."""
        leases, address = self._leases, message.address
        is_its_own = lease is not None and leases.belongs(lease, message.identity, message.chaddr)
        if lease is not None and lease.state in HELD:
            return is_its_own or leases.is_its_hosts(lease, message.chaddr)
        if not is_its_own and leases.plan.reservation(address) is None:
            return False
        return leases.is_open_to(address, message.identity, message.chaddr, is_vouched_for=True)

    def on_locate(self, message: Locate, peer: Peer, now: float, *, is_to_all: bool) -> None:
        """Handle a LOCATE: report each client's lease, lend it an address, or redirect the sender."""
        zone = self._leases.plan.zone_at(message.near) or 0 if message.near else 0
        for client in message.clients:
            held = [lease for lease in self._leases.all_of(client.identity, client.chaddr) if lease.state in HELD]
            here = [lease for lease in held if self._is_serving(lease.address, now)]
            for lease in here:
                self._tell_found(peer, client, lease.address, lease.expires_at - now)
            if here or is_to_all:
                continue
            if message.wants_any:
                self._tell_found(peer, client, self._lending.lend(client, zone, now), OFFER_LIFETIME_S)
            elif not self._tell_where(client, zone, peer):
                self._tell_found(peer, client, None, 0.0)

    def _is_serving(self, address: int, now: float) -> bool:
        return self._authority.node_for(address, now) == SELF

    def _tell_found(self, peer: Peer, client: WantedClient, address: int | None, left_s: float) -> None:
        """Send a FOUND with a client's address and remaining time, or a negative one if ``address`` is None."""
        found = Found(False, self._context.pool.prefix, client.xid, client.chaddr, 0)
        if address is not None:
            found = Found(True, address, client.xid, client.chaddr, max(0, min(MAX_UINT32, math.ceil(left_s))))
        self._context.tell(peer.address, found)

    def _tell_where(self, client: WantedClient, zone: int, peer: Peer) -> bool:
        """Redirect a peer to the node that the directory lists for a client. Returns whether there is one."""
        address = self._directory.where(zone, client.chaddr)
        if address is not None:
            return self._relayed.redirect(address, client.xid, client.chaddr, peer)
        server = self._directory.served_by(zone, client.chaddr, peer.address)
        if server == peer.address:
            return False
        self._context.tell(peer.address, Redirect(0, client.xid, client.chaddr, server))
        return True
