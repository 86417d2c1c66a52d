"""Decide which relayed messages are accepted, and remember rejected relays for the operator."""

from __future__ import annotations

from collections import OrderedDict
from typing import Final

from ...events import ClientLink
from ...state.component import Component, State
from ...state.limits import remember
from ..subnets.client_policy import PolicyResolver

MAX_DROPPED: Final = 16  # rejected relays that are remembered
REPORTED_S: Final = 600.0  # how long a rejected relay is reported after its last message


class RelayFilter(Component):
    """Accepts a configured relay on the interface that leads to it, since any client can forge giaddr."""

    def __init__(self, state: State, policies: PolicyResolver) -> None:
        super().__init__(state)
        self._policies = policies
        self._dropped: OrderedDict[tuple[int, str], tuple[str, float]] = OrderedDict()

    def check(self, giaddr: int, link: ClientLink, is_astray: bool, now: float) -> str:
        """Return why a relayed message is dropped, or "". ``is_astray``: it failed the reverse path check."""
        links = self._policies.links.values()
        if any(own.has(giaddr) for own in links):
            reason = "own-giaddr"
        elif not self._policies.subnets.accepts_relay(giaddr):
            reason = "relay-not-allowed"
        elif link.name not in self._context.config.policy.relay_interfaces and (
            is_astray or (not is_on_link(giaddr, link) and any(is_on_link(giaddr, other) for other in links))
        ):
            reason = "relay-elsewhere"
        else:
            if self._dropped:
                self._dropped.pop((giaddr, link.name), None)
            return ""
        self.note_dropped(giaddr, link.name, reason, now)
        return reason

    def note_dropped(self, giaddr: int, link: str, reason: str, now: float) -> None:
        """Remember that a relay's message was dropped."""
        remember(self._dropped, (giaddr, link), (reason, now), MAX_DROPPED)

    def forget(self) -> None:
        """Forget the rejected relays, which a changed policy may admit."""
        self._dropped.clear()

    def dropped(self, now: float) -> list[tuple[int, str, str]]:
        """Return address, interface and reason of each recently rejected relay, the latest last."""
        return [(key[0], key[1], reason) for key, (reason, at) in self._dropped.items() if now - at < REPORTED_S]


def is_on_link(address: int, link: ClientLink) -> bool:
    """Return whether an address is in one of a link's networks."""
    return any(not (address ^ own) >> (32 - prefix_len) for own, prefix_len in link.addresses)
