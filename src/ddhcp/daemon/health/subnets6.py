"""The IPv6 part of the commands ``subnets`` and ``options``."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import TYPE_CHECKING

from ...core import Node
from ...core.inspection.subnets6 import PoolUsage
from ...core.ipv6.prefix import address_text
from ...dhcp6.constants import OPT_DNS_SERVERS
from .subnets import node_name

if TYPE_CHECKING:
    from ...control_protocol import replies

_ADDRESS_SIZE = 16


def subnet6_rows(node: Node, redundancy: Mapping[str, replies.SubnetRedundancy], now: float) -> list[replies.Subnet6]:
    """Return one API row per IPv6 subnet, with its prefix pools."""
    return [
        {
            "name": view.subnet.name,
            "network": str(view.subnet.network),
            "ranges": list(map(str, view.subnet.ranges)),
            **usage_fields([view.addresses]),
            "prefix_pools": [
                {"prefix": str(pool.network), "length": pool.length, **usage_fields([pool])}
                for pool in view.prefix_pools
            ],
            "reservations": view.reservations,
            "lease_time_s": view.lease_time_s,
            "dns_servers": _addresses(view.options.get(OPT_DNS_SERVERS, b"")),
            "interfaces": view.interfaces,
            "relays": list(map(str, view.subnet.relays)),
            "servers": [node_name(node, address) for address in view.servers],
            "redundancy": redundancy[str(view.subnet.network)],
        }
        for view in node.subnets.ipv6.views(now)
    ]


def _addresses(value: bytes) -> list[str]:
    return [address_text(int.from_bytes(value[at : at + _ADDRESS_SIZE])) for at in range(0, len(value), _ADDRESS_SIZE)]


def option_rows(node: Node, now: float) -> list[replies.NetworkOptions6]:
    """Return the DHCPv6 options of each subnet, before classes and reservations apply."""
    return [
        {
            "network": str(view.subnet.network),
            "lease_time_s": view.lease_time_s,
            "options": [{"code": code, "value": value.hex()} for code, value in sorted(view.options.items())],
        }
        for view in node.subnets.ipv6.views(now)
    ]


def usage_fields(pools: Sequence[PoolUsage]) -> replies.Usage:
    """Add up the size and use of pools."""
    return {
        "size": sum(pool.size for pool in pools),
        "used": sum(pool.used for pool in pools),
        "free": sum(pool.free for pool in pools),
        "free_here": sum(pool.free_here for pool in pools),
    }
