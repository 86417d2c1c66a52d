"""How many clients wait for an address: written where they are served, read where blocks are claimed for them."""

from __future__ import annotations


class Demand:
    """Clients that wait. ``total``: in all zones of the pool (see ``address_plan.py``). ``at_home``: outside the
    subnets;
    ``is_at_home``: whether this node's own links may bring such clients. ``full``: zones in which no block was left
    when one was last needed."""

    __slots__ = ("_by_zone", "at_home", "full", "is_at_home", "total")

    def __init__(self) -> None:
        self._by_zone: dict[int, int] = {}
        self.total = self.at_home = 0
        self.is_at_home = True
        self.full: set[int] = set()

    def change(self, zone: int, change: int) -> None:
        """So many clients more (or fewer) wait for an address of ``zone``."""
        self._by_zone[zone] = self._by_zone.get(zone, 0) + change
        self.total += change
        if not zone:
            self.at_home += change

    def in_zone(self, zone: int) -> int:
        """How many clients wait for an address of ``zone``."""
        return self._by_zone.get(zone, 0)
