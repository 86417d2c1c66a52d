"""Propose an address to reserve for a device that has none."""

from __future__ import annotations

from collections.abc import Iterator
from ipaddress import IPv4Network, IPv6Network, ip_network
from itertools import islice
from typing import Final

from ...core import Node, dotted
from ...core.address_set import Span
from ...core.clients.subnets.network_options import addresses_in
from ...core.host_table import is_edge
from ...core.ipv6.prefix import ANY_LINK
from ...dhcp.constants import OPT_DNS, OPT_ROUTER
from ...primitives.identifiers import Address
from ...settings import Settings, dhcp
from ...settings.families import is_inside
from ..cluster.evidence import Evidence
from .client_list import ClientList

MAX_RANGES: Final = 4  # of a subnet that are tried
MAX_TRIED: Final = 512  # addresses at the end of each
_FIRST_SUFFIX: Final = 0x1000  # of IPv6 addresses; people give lower ones to static hosts


class FreeAddresses:
    """Finds addresses that no lease, reservation, server or router has. It cannot know of statically set hosts."""

    def __init__(self, node: Node, settings: Settings, clients: ClientList, evidence: Evidence) -> None:
        self._node = node
        self._settings = settings
        self._clients = clients
        self._evidence = evidence

    def in_subnet(self, subnet: str, now: float) -> str | None:
        """Return a free address of a subnet, or None if none is among those tried."""
        network = ip_network(subnet)
        found = self._ipv4(network, now) if isinstance(network, IPv4Network) else self._ipv6(network)
        servers = {x for each in self._evidence.latest.values() for x in each.report.identifiers}
        servers.update(self._evidence.addresses())
        return next((each for each in found if each not in servers), None)

    def _ipv4(self, network: IPv4Network, now: float) -> Iterator[str]:
        inspect = self._node.inspect
        taken = self._infrastructure()
        for start, last in self._spans(network):
            first = max(start, last - MAX_TRIED + 1)
            taken.update(lease.address for lease in self._clients.running(first, MAX_TRIED, now)[0])
            for address in map(Address, range(last, first - 1, -1)):
                record = inspect.record(address)
                is_bound = record is not None and record.state not in ("released", "expired")
                is_withheld = inspect.is_reserved(address) or inspect.is_for_a_host(address) or is_edge(address)
                if not (is_bound or is_withheld or address in taken):
                    yield dotted(address)

    def _spans(self, network: IPv4Network) -> Iterator[Span]:
        """Yield the spans to search, the safest first. Each is searched from its end.

        Ranges come first, even unused ones, since they contain no static hosts. The network's last quarter comes last,
        since static hosts tend to be at a network's ends.
        """
        subnets = [each for each in self._settings.all_of(dhcp.SUBNET) if each.get(dhcp.SUBNET_NETWORK) == network]
        ranges = [*(x for each in subnets for x in each.get(dhcp.SUBNET_RANGES)), *self._settings[dhcp.RANGES]]
        first = int(network.network_address) + 1
        last = int(network.broadcast_address) - 1
        for each in islice((x for x in ranges if is_inside(x, network)), MAX_RANGES):
            yield max(first, int(each.first)), min(last, int(each.last))
        yield first, last - network.num_addresses // 4
        yield first, last

    def _infrastructure(self) -> set[Address]:
        """Return the routers, relay agents and DNS servers that the configuration names."""
        config = self._node.config
        found = {relay.prefix for relay in config.policy.relays}
        for subnet in config.policy.subnets:
            found.update(subnet.routers, (relay.prefix for relay in subnet.relays))
        for options in (config.options, *(each.profile.options for each in config.policy.subnets)):
            found.update(addresses_in(options.get(OPT_ROUTER, b"")), addresses_in(options.get(OPT_DNS, b"")))
        return found

    def _ipv6(self, network: IPv6Network) -> Iterator[str]:
        policy = self._node.config.policy
        suffixes = {host.address6 & ANY_LINK.last for host in policy.hosts.special if host.address6 is not None}
        for number in range(_FIRST_SUFFIX, min(_FIRST_SUFFIX + MAX_TRIED, network.num_addresses)):
            address = network[number]
            is_planned = policy.slots is not None and policy.slots.slot_of(int(address), address.max_prefixlen)
            if not is_planned and int(address) & ANY_LINK.last not in suffixes:
                yield str(address)
