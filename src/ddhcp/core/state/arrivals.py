"""Record when clients' messages arrive on each link and through each relay agent. Affects no decision."""

from __future__ import annotations

from collections import OrderedDict
from typing import Final

from ..instants import LONG_AGO
from .limits import remember

MAX_RELAY_PATHS: Final = 16384  # pairs of subnet and relay agent; the one that has been quiet longest is evicted
APART_S: Final = 1.0  # messages closer together may be lost together


class Arrival:
    """The messages of one path that every server of the subnet should get: broadcasts, and relayed DISCOVERs.

    ``at``: the latest. ``thrice_since``: the start of the last three that were ``APART_S`` apart.
    ``informed_at``: when this node last answered a request for options alone, which ``ddhcpctl check`` sends.
    """

    __slots__ = ("_last", "_previous", "at", "informed_at", "thrice_since")

    def __init__(self) -> None:
        self.at = self.informed_at = LONG_AGO
        self.thrice_since = self._previous = self._last = LONG_AGO

    def note(self, now: float) -> None:
        """Record a message."""
        self.at = now
        if now >= self._last + APART_S:
            self.thrice_since = self._previous
            self._previous = self._last
            self._last = now


class Arrivals:
    """The arrivals of one address family.

    ``links`` is keyed by interface, and ``relays`` by a subnet's first address and the relay agent.
    """

    __slots__ = ("links", "relays")

    def __init__(self) -> None:
        self.links: dict[str, Arrival] = {}
        self.relays: OrderedDict[tuple[int, int], Arrival] = OrderedDict()

    def on_link(self, name: str) -> Arrival:
        """Return the record of a client interface."""
        found = self.links.get(name)
        if found is None:
            found = self.links[name] = Arrival()
        return found

    def note_relayed(self, subnet: int, relay: int, now: float) -> None:
        """Record a message that an accepted relay agent has forwarded for a subnet."""
        key = (subnet, relay)
        found = self.relays.get(key) or Arrival()
        found.note(now)
        remember(self.relays, key, found, MAX_RELAY_PATHS)
