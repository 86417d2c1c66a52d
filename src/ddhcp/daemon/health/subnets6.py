"""The IPv6 part of the commands ``subnets`` and ``options``."""

from __future__ import annotations

from collections.abc import Mapping
from typing import TYPE_CHECKING

from ...core import Node
from .subnets import node_name, usage_fields

if TYPE_CHECKING:
    from ...control_protocol import replies


def subnet6_rows(node: Node, redundancy: Mapping[str, replies.SubnetRedundancy], now: float) -> list[replies.Subnet6]:
    """Return one API row per IPv6 subnet, with its prefix pools."""
    available = node.subnets.supply.counter(now)
    return [
        {
            "name": view.subnet.name,
            "network": str(view.subnet.network),
            "ranges": list(map(str, view.subnet.ranges)),
            **usage_fields(view.addresses, available(view.addresses)),
            "prefix_pools": [
                {"prefix": str(pool.prefix), "length": pool.length, **usage_fields(room, available(room))}
                for pool, room in sorted(view.prefix_pools, key=lambda each: each[0].prefix.first)
            ],
            "reservations": view.reservations,
            "lease_time_s": view.lease_time_s,
            "dns_servers": node.subnets.reach.told(view.reach).dns_servers,
            "interfaces": list(view.reach.links),
            "relays": list(map(str, view.subnet.relays)),
            "servers": [node_name(node, address) for address in view.servers],
            "redundancy": redundancy[str(view.subnet.network)],
        }
        for view in node.subnets.ipv6.views(now)
    ]


def option_rows(node: Node, now: float) -> list[replies.NetworkOptions6]:
    """Return the DHCPv6 options of each subnet, before classes and reservations apply."""
    options = node.subnets.reach.options6
    return [
        {
            "network": str(view.subnet.network),
            "lease_time_s": view.lease_time_s,
            "options": [{"code": code, "value": value.hex()} for code, value in sorted(options(view.reach).items())],
        }
        for view in node.subnets.ipv6.views(now)
    ]
