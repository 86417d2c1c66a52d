"""Handle a REQUEST for an address that this node cannot grant."""

from __future__ import annotations

from ....primitives.identifiers import Address, NodeIdentity
from ...ownership.ownership import Ownership
from ...roaming.outcomes import RenewalAnswered
from ...roaming.request_forwarding import Forwarding
from ...state.blocks import BlockState
from ...state.component import Component, State
from ..admission.gate import Admission
from ..allocation.commit import LeaseCommitter
from ..allocation.wished_blocks import WishedBlocks
from ..exchange import Exchange
from ..replies import ReplySender


class RemoteRequests(Component):
    """Forwards a REQUEST to the owner of the address, or searches for one, and passes on the result."""

    def __init__(
        self,
        state: State,
        ownership: Ownership,
        forwarding: Forwarding,
        admission: Admission,
        committer: LeaseCommitter,
        replies: ReplySender,
        wishes: WishedBlocks,
    ) -> None:
        super().__init__(state)
        self._ownership = ownership
        self._forwarding = forwarding
        self._admission = admission
        self._committer = committer
        self._replies = replies
        self._wishes = wishes

    def forward(self, exchange: Exchange, address: Address, owner: NodeIdentity, now: float) -> None:
        """Ask the peer ``owner`` whether the client may have ``address``."""
        if self._admission.check_rate(exchange, "request-rate", now, address):
            self._decisions.note(exchange.chaddr, now, "REQUEST", "asking", "other-node", address)
            self._forwarding.forward_request(
                exchange, address, self._committer.lease_time_s(exchange, address), owner, now
            )

    def find_owner(self, exchange: Exchange, address: Address, is_selecting: bool, now: float) -> None:
        """Handle a REQUEST for an address whose owner is unknown, by asking the block's likely replicas."""
        index, lease_s = (
            self._context.pool.index_of(address),
            exchange.lease_time_s(),
        )
        # A peer can confirm an address for an offer although the announcement of its block is late or was lost.
        is_inquired = self._table.state(index) in (BlockState.TENTATIVE, BlockState.CLAIMING)
        may_get_owner = self._ownership.is_learning or is_inquired
        if is_selecting and not may_get_owner and not self._leases.has_block(index):
            if not self._awaits_claim(exchange, address, now):
                self._replies.nak(exchange, "no-owner", address, now, b"address no longer available")
        elif not is_selecting and self._forwarding.forward_to_replicas(exchange, address, lease_s, now):
            self._decisions.note(exchange.chaddr, now, "REQUEST", "asking", "other-node", address)
        else:
            self._without_owner(exchange, address, now)

    def _awaits_claim(self, exchange: Exchange, address: Address, now: float) -> bool:
        is_waiting = self._admission.check_rate(exchange, "", now) and self._wishes.await_claim(exchange, address, now)
        if is_waiting:
            self._decisions.note(exchange.chaddr, now, "REQUEST", "waiting", "claiming", address)
        return is_waiting

    def _without_owner(self, exchange: Exchange, address: Address, now: float) -> None:
        """Claim the block, send a NAK or stay silent when no node is known to own the requested address."""
        index = self._context.pool.index_of(address)
        is_authoritative = self._context.config.policy.authoritative
        if is_authoritative and self._awaits_claim(exchange, address, now):
            return
        is_new_here = is_authoritative and self._ownership.is_unowned(index, now)
        if is_new_here and not exchange.in_use:
            # The client has probably moved here from another network with the same prefix.
            self._replies.nak(exchange, "no-owner", address, now)
            return
        # Stay silent, since an owner may yet appear. Claiming the block lets the client keep an address that it got
        # from a previous DHCP server.
        self._ownership.find_owner(index, now, is_needed=is_new_here and self._admission.check_rate(exchange, "", now))
        self._context.count_for(address, "unknown_owner")
        self._decisions.note(exchange.chaddr, now, "REQUEST", "ignored", "owner-unknown", address)

    def owner_answered(self, exchange: Exchange, event: RenewalAnswered, now: float) -> None:
        """Send the ACK or NAK that the owner of a forwarded address has decided on."""
        if event.lease_s is None:
            self._without_owner(exchange, event.address, now)
        elif event.lease_s:
            self._committer.withdraw_offer(exchange)  # the client chose a peer with the same server identifier
            self._committer.send_ack(exchange, event.address, event.lease_s, now)
        else:
            self._replies.nak(exchange, "owner-refused", event.address, now)
