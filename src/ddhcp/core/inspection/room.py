"""Count the free addresses behind each link and relay agent, to warn before they run out.

One link may have several subnets, and a new client there may get an address from any of them. So a full subnet is no
shortage while its neighbour has space. Such a group of pools is a *room*. Pools are named by their *scope* number: a
subnet, a class's ranges in a subnet, or an IPv6 pool.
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
        alone: list[ScopeNumber] = []
        for subnet in served:  # a subnet without an ordinary range counts with its classes' ranges
            alone += [subnet] if plan.size_of(subnet) else plan.scopes_of(subnet)
        return self._count(shared, alone, now)

    def ipv6(self, now: float) -> list[Room]:
        """Return the room in the served IPv6 subnets and prefix pools."""
        plan = self._leases.plan
        dhcp6 = self._components.dhcp6
        if plan.slots is None or dhcp6 is None:
            return []
        served = [scope for scope in sorted(dhcp6.links.served()) if plan.size_of(scope)]
        pools = {scope: plan.slots.pools[scope - plan.ipv4_scopes] for scope in served}
        # The subnets that have addresses for clients of any class.
        ordinary = {pool.subnet for pool in pools.values() if pool.length == BITS and not pool.is_class_range}
        for_all = {scope for scope, pool in pools.items() if not pool.only}
        shared = [tuple([scope for scope in scopes if scope in for_all]) for scopes in dhcp6.links.alternatives()]
        alone = [scope for scope, pool in pools.items() if not (pool.is_class_range and pool.subnet in ordinary)]
        return self._count(shared, alone, now)

    def _count(self, shared: list[tuple[ScopeNumber, ...]], others: Iterable[ScopeNumber], now: float) -> list[Room]:
        """Return a room for each ``shared`` group, and for each of the ``others`` that is in no group."""
        grouped = {scope for scopes in shared for scope in scopes}
        groups: list[tuple[ScopeNumber, ...]] = [(scope,) for scope in others if scope not in grouped]
        rooms = []
        for scopes in sorted({*shared, *groups}):
            counts = [self._components.usage.count(scope, now) for scope in scopes]
            rooms.append(Room(scopes, sum(size for size, _, _ in counts), sum(free for _, _, free in counts)))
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
        # A subnet's pool numbers end with its prefix pools, of which those for classes come first.
        numbers = plan.slots.pools_of[pool.subnet]
        prefix_pools = sorted(subnet.prefix_pools, key=lambda prefix_pool: not prefix_pool.only)
        from_end = numbers.index(number) - len(numbers)
        return str(prefix_pools[from_end].prefix)
