"""Represent a client message in the pipeline, and suspend and resume its processing."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from functools import partial

from ...dhcp import Message, identity
from ..ownership.orphans import Orphans
from ..state.component import Component, State
from ..state.lease import Lease, belongs
from .renewal_cache import KnownRenewal
from .subnets.client_policy import ClientPolicy, PolicyResolver

_MAC_SIZE = 6
MAX_AWAITING = 1024  # exchanges that wait for a block to get an owner


@dataclass(slots=True, init=False)
class Exchange:
    """An admitted client message with its resolved policy.

    ``key``: the client's identity.
    ``link``: the name of the receiving interface.
    ``chaddr``: the 16-byte hardware address field.
    ``source``, ``is_unicast``: the datagram's source address and kind of destination.
    ``renewal``: its entry in the renewal cache, if it is a renewal.
    ``alive_beside``: how many leases were probed for reclaiming and found in use.
    """

    request: Message
    terms: ClientPolicy
    key: bytes
    link: str
    chaddr: bytes
    source: int
    is_unicast: bool
    renewal: KnownRenewal | None
    alive_beside: int

    @property
    def mac(self) -> bytes:
        """The first 6 bytes of the client's hardware address."""
        return self.chaddr[:_MAC_SIZE]

    def __init__(
        self, request: Message, terms: ClientPolicy, key: bytes, source: int = 0, is_unicast: bool = False
    ) -> None:
        self.request = request
        self.terms = terms
        self.key = key
        self.link = terms.link.name
        self.chaddr = request.chaddr
        self.source = source
        self.is_unicast = is_unicast
        self.renewal = None
        self.alive_beside = 0

    def owns(self, lease: Lease | None) -> bool:
        """Return whether ``lease``, in any state, is this client's."""
        return lease is not None and belongs(lease, self.key, self.chaddr)


class Exchanges(Component):
    """Resumes exchanges that waited for a probe, a peer or a block, under the policy that applies by then."""

    def __init__(self, state: State, orphans: Orphans, policies: PolicyResolver) -> None:
        super().__init__(state)
        self._orphans = orphans
        self._policies = policies
        self._awaiting: dict[int, dict[bytes, Exchange]] = {}  # the latest message, by block and client
        self._awaiting_count = 0

    def await_owner(self, index: int, x: Exchange) -> None:
        """Suspend an exchange until block ``index`` has an owner."""
        waiting = self._awaiting.setdefault(index, {})
        if x.key not in waiting:
            if self._awaiting_count >= MAX_AWAITING:
                return  # the client will retransmit
            self._awaiting_count += 1
        waiting[x.key] = x

    def await_adoption(self, index: int, x: Exchange, now: float) -> bool:
        """Suspend an exchange if block ``index`` is an orphan that is about to be adopted. Returns whether it is."""
        is_orphan = self._orphans.await_owner(index, now)
        if is_orphan:
            self.await_owner(index, x)
        return is_orphan

    def take_awaiting(self, index: int) -> list[Exchange]:
        """Remove and return the exchanges that waited for block ``index``."""
        waiting = self._awaiting.pop(index, {})
        self._awaiting_count -= len(waiting)
        return [current for x in waiting.values() if (current := self.refreshed(x)) is not None]

    def refreshed(self, x: Exchange) -> Exchange | None:
        """Return an exchange under the current policy, or None if its link or subnet is gone."""
        link = self._policies.links.get(x.link)
        terms = self._policies.of(x.request, link) if link is not None else None
        if terms is None:
            return None
        return x if terms is x.terms else Exchange(x.request, terms, x.key, x.source, x.is_unicast)

    def continuation(self, x: Exchange, step: Callable[[Exchange, float], None]) -> Callable[[float], None]:
        """Return a callback that resumes an exchange at ``step``, unless its link is gone or the node is stopping."""
        return partial(self._continue, x, step)

    def _continue(self, x: Exchange, step: Callable[[Exchange, float], None], now: float) -> None:
        current = None if self._context.stopping else self.refreshed(x)
        if current is not None:
            step(current, now)

    def resumed(self, request: Message, link_name: str) -> Exchange | None:
        """Rebuild the exchange for a message that waited for a peer; None if its link or subnet is gone."""
        link = self._policies.links.get(link_name)
        terms = self._policies.of(request, link) if link is not None else None
        if terms is None:
            return None
        key = identity(request, ignore_client_id=self._context.config.policy.ignore_client_id)
        return Exchange(request, terms, key)
