"""Represent a client message in the pipeline, and suspend and resume its processing."""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from typing import Final

from ...dhcp import Message, binding_identity
from ...primitives.identifiers import Address, BlockIndex
from ..bindings.eligibility import Applicant
from ..ownership.orphaned_blocks import Orphans
from ..state.component import Component, State
from .renewal_cache import CachedRenewal
from .subnets.client_policy import ClientPolicy, PolicyResolver

_MAC_SIZE: Final = 6
_NO_CHADDR: Final = bytes(16)
MAX_AWAITING = 1024  # exchanges that wait for a block to get an owner


class Exchange(Applicant):
    """An admitted client message with its resolved policy.

    ``link``: the name of the receiving interface.
    ``source``, ``is_unicast``: the datagram's source address and kind of destination.
    ``relay_info``: its option 82, if that is trusted.
    ``renewal``: its entry in the renewal cache, if it is a renewal.
    ``live_leases_seen``: how many leases were probed for reclaiming and found in use.
    """

    __slots__ = ("is_unicast", "link", "live_leases_seen", "policy", "relay_info", "renewal", "request", "source")

    @property
    def mac(self) -> bytes:
        """The first 6 bytes of the client's hardware address."""
        return self.chaddr[:_MAC_SIZE]

    @property
    def device(self) -> bytes:
        """What tells the client's machine from others: its hardware address, or without one its identity."""
        return self.key if self.chaddr == _NO_CHADDR else self.chaddr

    def __init__(
        self,
        request: Message,
        policy: ClientPolicy,
        key: bytes,
        source: int = 0,
        is_unicast: bool = False,
        relay_info: bytes = b"",
    ) -> None:
        super().__init__(key, request.chaddr, policy.scope, policy.reservation, policy.lease_s, None)
        self.request = request
        self.policy = policy
        self.link = policy.link.name
        self.relay_info = relay_info
        self.source = source
        self.is_unicast = is_unicast
        self.renewal: CachedRenewal | None = None
        self.live_leases_seen = 0


class Translation(Message):
    """A request of a DHCPv6 client in the form of a DHCPv4 message. The pipeline answers it through these methods."""

    def exchange(self) -> Exchange | None:
        """Return the request with its policy after a wait, or None if it is outdated."""
        raise NotImplementedError

    def on_waiting(self) -> None:
        """Note that no address is free."""
        raise NotImplementedError

    def on_offer(self, address: Address, lease_s: int, now: float) -> None:
        """Take the place of a DHCPOFFER."""
        raise NotImplementedError

    def on_ack(self, address: Address, lease_s: int, now: float) -> None:
        """Take the place of a DHCPACK."""
        raise NotImplementedError

    def on_nak(self, address: Address, now: float) -> None:
        """Take the place of a DHCPNAK."""
        raise NotImplementedError

    def log_fields(self, address: Address) -> dict[str, object]:
        """Describe the client, and the slot ``address`` unless that is 0."""
        raise NotImplementedError


class Exchanges(Component):
    """Resumes client requests that waited for a probe, a peer or a block, under the policy that applies by then."""

    def __init__(self, state: State, orphans: Orphans, policies: PolicyResolver) -> None:
        super().__init__(state)
        self._orphans = orphans
        self._policies = policies
        self._awaiting: dict[BlockIndex, dict[bytes, Exchange]] = {}  # the latest message, by block and client
        self._awaiting_count = 0

    def await_owner(self, index: BlockIndex, exchange: Exchange) -> None:
        """Suspend a client request until address block ``index`` has an owner."""
        waiting = self._awaiting.setdefault(index, {})
        if exchange.key not in waiting:
            if self._awaiting_count >= MAX_AWAITING:
                return  # the client will retransmit
            self._awaiting_count += 1
        waiting[exchange.key] = exchange

    def await_adoption(self, index: BlockIndex, exchange: Exchange, now: float) -> bool:
        """Suspend a client request if block ``index`` is about to be adopted. Returns whether it was suspended."""
        is_orphan = self._orphans.await_owner(index, now)
        if is_orphan:
            self.await_owner(index, exchange)
        return is_orphan

    def take_awaiting(self, index: BlockIndex) -> list[Exchange]:
        """Remove and return the client requests that waited for address block ``index``."""
        waiting = self._awaiting.pop(index, {})
        self._awaiting_count -= len(waiting)
        return [current for exchange in waiting.values() if (current := self.refreshed(exchange)) is not None]

    def refreshed(self, exchange: Exchange) -> Exchange | None:
        """Return a client request under the current policy, or None if its link or subnet is gone."""
        if isinstance(exchange.request, Translation):
            return exchange.request.exchange()
        link = self._policies.links.get(exchange.link)
        policy = self._policies.resolve(exchange.request, link, exchange.is_unicast) if link is not None else None
        if policy is None:
            return None
        if policy is exchange.policy:
            return exchange
        relay_info = self._policies.trusted_relay_info(exchange.request)
        return Exchange(exchange.request, policy, exchange.key, exchange.source, exchange.is_unicast, relay_info)

    def continuation(self, exchange: Exchange, step: Callable[[Exchange, float], None]) -> Callable[[float], None]:
        """Return a callback that resumes a client request at ``step``, unless its link is gone or the node stops."""
        return partial(self._continue, exchange, step)

    def _continue(self, exchange: Exchange, step: Callable[[Exchange, float], None], now: float) -> None:
        current = None if self._context.stopping else self.refreshed(exchange)
        if current is not None:
            step(current, now)

    def resumed(self, request: Message, link_name: str) -> Exchange | None:
        """Rebuild the context of a client message that waited for a peer; None if its link or subnet is gone."""
        if isinstance(request, Translation):
            return request.exchange()
        link = self._policies.links.get(link_name)
        policy = self._policies.resolve(request, link) if link is not None else None
        if policy is None:
            return None
        key = binding_identity(request, ignore_client_id=self._context.config.policy.ignore_client_id)
        # Only a unicast can have selected a subnet that a broadcast would not, and it must do so again after a wait.
        is_unicast = link is not None and policy is not self._policies.resolve(request, link, False)
        return Exchange(request, policy, key, 0, is_unicast, self._policies.trusted_relay_info(request))
