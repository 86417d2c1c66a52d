"""Count the free addresses behind each link and relay agent.

A new client there may use any pool of that link or relay agent. Such a group of pools is a *room*.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass

from ...primitives.identifiers import ScopeNumber
from ..ipv6.prefix import BITS
from ..state.component import Component
from ..wiring import Components


@dataclass(slots=True)
class Room:
    """Pools that serve the same clients, with their dynamic addresses or prefixes in the whole swarm."""

    scopes: tuple[ScopeNumber, ...]
    size: int
    free: int


class RoomInspection(Component):
    """Groups the served pools.

    A pool that only some classes may use stands alone. A class's range beside an ordinary one is left out: it helps no
    other client, and its own clients fall back on the ordinary range.
    """

    def __init__(self, components: Components) -> None:
        super().__init__(components)
        self._components = components

    def ipv4(self, now: float) -> list[Room]:
        """Return the room in the served IPv4 subnets."""
        plan = self._leases.plan
        selector = self._components.policies.subnets
        served = sorted(selector.served())
        for_all = {scope for scope in served if plan.size_of(scope) and not plan.scopes[scope].only}
        shared = [tuple([scope for scope in link if scope in for_all]) for link in selector.shared_links()]
        alone = [y for x in served for y in ([x] if plan.size_of(x) else plan.scopes_of(x))]
        return self._count(shared, alone, now)

    def ipv6(self, now: float) -> list[Room]:
        """Return the room in the served IPv6 subnets and prefix pools."""
        plan = self._leases.plan
        dhcp6 = self._components.dhcp6
        if plan.slots is None or dhcp6 is None:
            return []
        pools = {x: plan.slots.pools[x - plan.ipv4_scopes] for x in sorted(dhcp6.links.served()) if plan.size_of(x)}
        ordinary = {pool.subnet for pool in pools.values() if pool.length == BITS and not pool.is_class_range}
        shared = [tuple([x for x in each if x in pools and not pools[x].only]) for each in dhcp6.links.alternatives()]
        alone = [scope for scope, pool in pools.items() if not (pool.is_class_range and pool.subnet in ordinary)]
        return self._count(shared, alone, now)

    def _count(self, shared: list[tuple[ScopeNumber, ...]], others: Iterable[ScopeNumber], now: float) -> list[Room]:
        grouped = {scope for scopes in shared for scope in scopes}
        groups: list[tuple[ScopeNumber, ...]] = [(scope,) for scope in others if scope not in grouped]
        rooms = []
        for scopes in sorted({*shared, *groups}):
            counts = [self._components.usage.count(scope, now) for scope in scopes]
            rooms.append(Room(scopes, sum(x[0] for x in counts), sum(x[2] for x in counts)))
        return [room for room in rooms if room.size]

    def name_of(self, scope: ScopeNumber) -> str:
        """Return the network of a pool's subnet, or the prefix of a prefix pool."""
        plan = self._leases.plan
        if plan.slots is None or scope < plan.ipv4_scopes:
            return str(plan.network_of(scope))
        number = scope - plan.ipv4_scopes
        pool = plan.slots.pools[number]
        subnet = plan.slots.subnets[pool.subnet]
        if pool.length == BITS:
            return str(subnet.network)
        numbers = plan.slots.pools_of[pool.subnet]  # they end with the prefix pools, first those of classes
        return str(sorted(subnet.prefix_pools, key=lambda x: not x.only)[numbers.index(number) - len(numbers)].prefix)
