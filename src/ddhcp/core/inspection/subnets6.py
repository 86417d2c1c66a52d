"""Read-only queries about a node's IPv6 subnets and prefix pools.

The address plan numbers each IPv6 pool as a *scope*, after the IPv4 scopes. A subnet has pools of addresses, followed
by its pools of delegated prefixes. A subnet may *follow* the prefix that the provider gives a link, and is *retired*
when the link loses that prefix.
"""

from __future__ import annotations

from collections import Counter
from dataclasses import dataclass
from typing import Final

from ...primitives.identifiers import Address, NodeIdentity, ScopeNumber
from ..events import ClientLink6
from ..ipv6.prefix import ANY_LINK, BITS, Prefix, followed_prefix
from ..policy import Subnet6
from ..records import StoredLease
from ..state.component import Component
from ..wiring import Components
from .reach import ReachInspection

_NO_LINK: Final = ClientLink6("", b"", 0, ())


@dataclass(slots=True)
class PoolUsage:
    """The dynamic addresses of a subnet (``length`` 128) or the prefixes of a pool, in the whole swarm.

    ``free_here``: those that this node can lease without a peer and without claiming a block.
    """

    network: Prefix
    length: int
    size: int
    used: int
    free: int
    free_here: int
    is_served: bool


@dataclass(slots=True)
class Subnet6View:
    """An IPv6 subnet with its effective settings. ``servers``: the nodes that serve it."""

    subnet: Subnet6
    addresses: PoolUsage
    prefix_pools: list[PoolUsage]
    reservations: int
    lease_time_s: int
    options: dict[int, bytes]
    interfaces: list[str]
    servers: list[NodeIdentity]


class Subnet6Inspection(Component):
    """Read-only queries about IPv6 subnets, at most linear in the size of the configuration."""

    def __init__(self, components: Components, reach: ReachInspection) -> None:
        super().__init__(components)
        self._components = components
        self._reach = reach

    def usage(self, now: float) -> list[list[PoolUsage]]:
        """Return, for each subnet of the policy, the use of its addresses and then of each prefix pool."""
        plan = self._leases.plan
        dhcp6 = self._components.dhcp6
        if plan.slots is None or dhcp6 is None:
            return []
        served = dhcp6.links.served()
        by_subnet = []
        for subnet, numbers in zip(plan.slots.subnets, plan.slots.pools_of, strict=True):
            scopes = [ScopeNumber(plan.ipv4_scopes + number) for number in numbers]
            first = len(scopes) - len(subnet.prefix_pools)  # the address pools come first
            pools = sorted(subnet.prefix_pools, key=lambda pool: not pool.only)  # the plan numbers class pools first
            is_served = scopes[0] in served
            usages = [self._count(subnet.network, BITS, scopes[:first], is_served, now)]
            for pool, scope in zip(pools, scopes[first:], strict=True):
                usages.append(self._count(pool.prefix, pool.length, [scope], is_served, now))
            by_subnet.append(usages)
        return by_subnet

    def _count(self, prefix: Prefix, length: int, scopes: list[ScopeNumber], is_served: bool, now: float) -> PoolUsage:
        counts = [self._components.usage.count(scope, now) for scope in scopes]
        size = sum(scope_size for scope_size, _, _ in counts)
        used = sum(scope_used for _, scope_used, _ in counts)
        free = sum(scope_free for _, _, scope_free in counts)
        return PoolUsage(prefix, length, size, used, free, sum(map(self._leases.free_in_scope, scopes)), is_served)

    def views(self, now: float) -> list[Subnet6View]:
        """Describe each subnet but those of former prefixes, in the order of their addresses."""
        context = self._context
        plan = self._leases.plan
        dhcp6 = self._components.dhcp6
        slots = plan.slots
        everyone = context.config.policy.everyone
        if slots is None or dhcp6 is None:
            return []
        reserved = Counter({number: len(each) for number, each in slots.reserved_by_subnet.items()})
        described = []
        for number, usage in enumerate(self.usage(now)):
            subnet = slots.subnets[number]
            scopes = [plan.ipv4_scopes + pool for pool in slots.pools_of[number]]
            if subnet.is_retired and not subnet.prefix_pools:
                continue
            spans = [span for scope in scopes for span in plan.dynamic_spans(ScopeNumber(scope))]
            peers = self._reach.serving(Address(spans[0][0])) if spans else []
            links = [link for name, link in dhcp6.links.links.items() if number in dhcp6.links.subnets_on(name)]
            link = next(iter(links or dhcp6.links.links.values()), _NO_LINK)
            view = Subnet6View(
                subnet=subnet,
                addresses=usage[0],
                prefix_pools=sorted(usage[1:], key=lambda pool_usage: pool_usage.network.first),
                reservations=reserved[number],
                lease_time_s=subnet.profile.lease_time_s or everyone.lease_time_s or context.lease_time_s,
                options=dhcp6.default_options(link, subnet),
                interfaces=[each.name for each in links],
                servers=[context.address, *peers] if usage[0].is_served else peers,
            )
            described.append(view)
        return sorted(described, key=lambda view: view.subnet.network.first)

    def is_stranded(self, lease: StoredLease) -> bool:
        """Return whether a leased or registered address is in a prefix that a followed link no longer has.

        A restart forgets former prefixes, so this asks whether anything still accounts for the address.
        """
        policy = self._context.config.policy
        dhcp6 = self._components.dhcp6
        address = lease.binding6.address
        if not policy.followed6 or dhcp6 is None:
            return False
        if policy.slots is not None and (subnet := policy.slots.source_of(address)) is not None:
            return subnet.is_retired
        if lease.binding6.is_relayed or self._reach.serving(lease.address):
            return False
        links = dhcp6.links.links.values()
        known = [followed_prefix(own, ANY_LINK.length) for link in links for own, _ in link.addresses]
        known += [pool.prefix for subnet6 in policy.subnets6 for pool in subnet6.prefix_pools]
        known += [host.prefix6 for host in policy.hosts.special]
        return not any(prefix is not None and address in prefix for prefix in known)

    def interfaces(self) -> list[str]:
        """Return the client interfaces on which DHCPv6 is served."""
        dhcp6 = self._components.dhcp6
        return [] if dhcp6 is None else list(dhcp6.links.links)
