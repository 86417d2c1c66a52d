"""Forward a roaming client's REQUEST to the owner of its address (RENEWLEASE)."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Final

from ...dhcp import Message
from ...swarm import (
    CAN_SUBNETS,
    LEASEACK,
    LEASENAK,
    RELEASE,
    RENEWLEASE,
    AddressOrder,
    LeaseMessage,
    Redirect,
    read_address,
    write_address,
)
from ..compat.classic import classic_lease_s, guess_byte_order
from ..compat.older_versions import STORES_REPLICAS
from ..membership.learning import Learning
from ..membership.placement import MAX_STAND_INS, Placement
from ..ownership.authority import Authority
from ..remedies import Remedy
from ..state.component import Component, State
from ..state.internal_events import RenewalAnswered
from ..state.peers import Peer
from .pending_requests import PendingRequests

# Timeout of each attempt. After the last, the client's own retransmission starts over.
RETRY_DELAYS_S = (0.25, 0.25, 0.5, 1.0, 2.0)
MAX_VAIN_ATTEMPTS = 2  # attempts when the owner is unknown; usually there is none
OWN_WORD_AT_ATTEMPT = 3  # from this attempt on, after half a second, replicas are asked too
MAX_FORWARDS = 1024  # pending requests; further clients have to retransmit
MAX_REDIRECTS = 2  # per request, to break redirect loops

NAMES: Final = {RENEWLEASE: "renewlease", LEASEACK: "leaseack", LEASENAK: "leasenak", RELEASE: "release"}


@dataclass(slots=True)
class Forward:
    """A forwarded REQUEST. ``owner``: b"" if unknown. ``stand_ins``: the replicas that were also asked."""

    request: Message
    link: str
    address: int
    lease_s: int
    owner: bytes
    redirects: int = 0
    stand_ins: tuple[bytes, ...] = ()


class Forwarding(Component):
    """Sends and retries RENEWLEASE messages, and reports each result as ``RenewalAnswered``."""

    def __init__(
        self,
        state: State,
        placement: Placement,
        learning: Learning,
        authority: Authority,
    ) -> None:
        super().__init__(state)
        self._placement = placement
        self._learning = learning
        self._authority = authority
        self.questions: PendingRequests[tuple[int, bytes], Forward] = PendingRequests(
            RETRY_DELAYS_S, MAX_FORWARDS, ask=self._send, give_up=self._on_silence
        )

    # --- requests ---------------------------------------------------------------------------------

    def ask(self, request: Message, link: str, address: int, lease_s: int, owner: bytes, now: float) -> None:
        """Ask ``owner`` whether a client may keep ``address``. A retransmission joins the pending request."""
        key = (request.xid, request.chaddr)
        forward = self.questions.get(key)
        if forward is not None:
            forward.request, forward.link, forward.owner = request, link, owner
        elif self.questions.is_full:
            self._context.count("dhcp.drop.too-many-forwards")
        else:
            self.questions.put(key, Forward(request, link, address, lease_s, owner), now)

    def ask_around(self, request: Message, link: str, address: int, lease_s: int, now: float) -> bool:
        """Forward a REQUEST to the likely replicas of a block with no known owner. False if there are none."""
        if not self._context.is_replicated or not self._context.has(Remedy.GUARDIAN) or self._learning.is_under_way:
            return False
        if not any(peer.can(STORES_REPLICAS) and not peer.has_left for peer in self._peers):
            return False
        self.ask(request, link, address, lease_s, b"", now)
        return True

    def tell_released(self, request: Message, address: int, owner: bytes) -> None:
        """Forward a client's RELEASE to a classic owner, without retries; ddhcpd ignores it."""
        self._tell(RELEASE, owner, request, address, 0)

    def _tell(self, command: int, to: bytes, request: Message, address: int, lease_s: int, attempt: int = 1) -> None:
        """Send a classic lease message, with the address in the byte order of the receiver."""
        peer = self._peers.get(to)
        order = peer.order if peer is not None else None
        pool = self._context.pool
        if (peer is not None and peer.can(CAN_SUBNETS)) or not pool.is_home(pool.index_of(address)):
            order = AddressOrder.LITTLE
        elif order is None:
            order = guess_byte_order(address, pool, attempt)
        field = write_address(address, order)
        data = self._context.codec.lease_message(command, field, request.xid, lease_s, request.chaddr)
        self._context.unicast(data, to, NAMES[command])

    def _send(self, forward: Forward, attempt: int, now: float) -> None:
        request, address, is_silent = forward.request, forward.address, attempt >= OWN_WORD_AT_ATTEMPT
        index = self._context.pool.index_of(address)
        if not forward.redirects:  # the owner may have changed since the last attempt
            forward.owner = self._authority.node_for(address, now) or forward.owner
        if forward.owner:
            self._tell(RENEWLEASE, forward.owner, request, address, forward.lease_s, attempt)
        owner = self._peers.get(forward.owner)
        may_have_copies = not forward.owner or (owner is not None and owner.is_ours)
        asks_others = is_silent if forward.owner else attempt <= MAX_VAIN_ATTEMPTS
        if asks_others and may_have_copies and self._context.is_replicated:
            # The actual replicas may lie further along the ring, so each attempt asks more nodes.
            count = len(forward.stand_ins) + MAX_STAND_INS
            forward.stand_ins = self._placement.stand_ins(index, forward.owner, now, count)
            for stand_in in forward.stand_ins:
                self._tell(RENEWLEASE, stand_in, request, address, forward.lease_s)
        if not forward.owner and attempt == MAX_VAIN_ATTEMPTS + 1:
            self._tell_result(forward, None)  # a late reply is still accepted

    # --- replies ----------------------------------------------------------------------------------

    def _tell_result(self, forward: Forward, lease_s: int | None) -> None:
        self._context.internal_events.append(RenewalAnswered(forward.request, forward.link, forward.address, lease_s))

    def _answered(self, forward: Forward, lease_s: int) -> None:
        self.questions.take((forward.request.xid, forward.request.chaddr))
        self._tell_result(forward, lease_s)

    def _on_silence(self, forward: Forward, now: float) -> None:
        self._context.count("swarm.forwards_unanswered")

    def on_answer(self, message: LeaseMessage, peer: Peer, now: float) -> None:
        """Handle a LEASEACK or LEASENAK. A LEASENAK is accepted from the owner only."""
        forward = self.questions.get((message.xid, message.chaddr))
        is_stand_in = forward is not None and peer.address in forward.stand_ins and message.command == LEASEACK
        if forward is None or not (forward.owner == peer.address or is_stand_in):
            self._context.count("swarm.drop.unasked-answer")
            return
        pool = self._context.pool
        reading = read_address(message.address_field, pool.prefix, pool.prefix_len, None)
        if reading is not None and reading[2]:
            peer.order = reading[1]  # the echoed field shows which byte order the peer understood
        lease_s = forward.lease_s
        if not peer.is_ours:
            lease_s = classic_lease_s(lease_s, self._context.lease_time_s)
        if message.lease_time_s:
            lease_s = min(lease_s, message.lease_time_s)
        self._answered(forward, lease_s if message.command == LEASEACK else 0)

    def on_redirect(self, message: Redirect, peer: Peer, now: float) -> bool:
        """Resend a forwarded REQUEST to the node that a REDIRECT names. False if no request matches."""
        key = (message.xid, message.chaddr)
        forward = self.questions.get(key)
        if forward is None or forward.address != message.address:
            return False
        if forward.owner != peer.address and (forward.owner or peer.address not in forward.stand_ins):
            return False
        is_new = message.owner not in (forward.owner, self._context.address)
        if is_new and forward.redirects < MAX_REDIRECTS and self._peers.get(message.owner) is not None:
            forward.redirects += 1
            forward.owner = message.owner
            self.questions.put(key, forward, now)
        return True
