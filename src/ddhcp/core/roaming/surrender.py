"""Forward a roaming client's RELEASE or DECLINE to the owner of its address (SURRENDER)."""

from __future__ import annotations

from dataclasses import dataclass

from ...dhcp import Message
from ...swarm import CAN_SURRENDER, Redirect, Surrender, SurrenderAck
from ..bindings.termination import Termination
from ..ownership.relayed_claims import RelayedClaims
from ..state.component import Component, State
from ..state.lease import LEASED, is_named_by
from ..state.peers import Peer
from .forwarding import Forwarding
from .pending_requests import PendingRequests

DELAYS_S = (0.25, 0.5, 1.0, 2.0, 4.0)
MAX_SURRENDERS = 1024  # pending messages; beyond this, leases are left to expire


@dataclass(slots=True)
class _Question:
    message: Surrender
    owner: bytes
    was_redirected: bool = False


class Surrenders(Component):
    """Retransmits SURRENDER messages until they are acknowledged, and handles those of peers."""

    def __init__(self, state: State, relayed: RelayedClaims, termination: Termination, forwarding: Forwarding) -> None:
        super().__init__(state)
        self._relayed = relayed
        self._termination = termination
        self._forwarding = forwarding
        self.questions: PendingRequests[tuple[int, int, bytes], _Question] = PendingRequests(
            DELAYS_S, MAX_SURRENDERS, ask=self._send, give_up=self._on_silence
        )

    def release(self, request: Message, identity: bytes, owner: bytes, now: float) -> None:
        """Forward a client's RELEASE to the owner of its address, by the classic protocol if necessary."""
        if not self.tell(Surrender(request.ciaddr, request.xid, request.chaddr, identity), owner, now):
            self._forwarding.tell_released(request, request.ciaddr, owner)

    def tell(self, message: Surrender, owner: bytes, now: float) -> bool:
        """Send a SURRENDER to ``owner``. Returns False if that node does not support the message."""
        peer = self._peers.get(owner)
        if peer is None or not peer.can(CAN_SURRENDER):
            return False
        key = (message.address, message.xid, message.chaddr)
        if key not in self.questions and not self.questions.is_full:
            self.questions.put(key, _Question(message, owner), now)
        return True

    def _send(self, question: _Question, attempt: int, now: float) -> None:
        self._context.tell(question.owner, question.message)

    def _on_silence(self, question: _Question, now: float) -> None:
        self._context.count("swarm.surrenders_unanswered")

    def on_ack(self, message: SurrenderAck, peer: Peer, now: float) -> None:
        """Stop retransmitting an acknowledged SURRENDER."""
        key = (message.address, message.xid, message.chaddr)
        question = self.questions.get(key)
        if question is None or question.owner != peer.address:
            self._context.count("swarm.drop.unasked-answer")
            return
        self.questions.take(key)

    def on_redirect(self, message: Redirect, peer: Peer, now: float) -> bool:
        """Resend a SURRENDER to the node that a REDIRECT names. Returns False if none matches."""
        key = (message.address, message.xid, message.chaddr)
        question = self.questions.get(key)
        if question is None or question.owner != peer.address:
            return False
        owner = self._peers.get(message.owner)
        if question.was_redirected or owner is None or not owner.can(CAN_SURRENDER):
            self.questions.take(key)
        else:
            question.was_redirected, question.owner = True, message.owner
            self.questions.put(key, question, now)
        return True

    def on_surrender(self, message: Surrender, peer: Peer, now: float) -> None:
        """Apply a forwarded RELEASE or DECLINE if it comes from the lease holder, and acknowledge it."""
        if message.address not in self._context.pool:
            self._context.count("swarm.drop.outside-pool")
            return
        if not self._leases.has_block(self._context.pool.index_of(message.address)):
            self._relayed.redirect(message.address, message.xid, message.chaddr, peer)
            return
        lease = self._leases.at(message.address)
        if message.is_declined:
            if self._termination.may_decline(message.address, message.identity, message.chaddr, now):
                self._termination.decline(message.address, now, is_hearsay=True)
        elif lease is not None and lease.state is LEASED and is_named_by(lease, message.identity, message.chaddr):
            self._termination.release(message.address, now, is_hearsay=True)
        answer = SurrenderAck(message.address, message.xid, message.chaddr)
        self._context.tell(peer.address, answer, durable=True)
