"""The reverse DNS zones of a node's subnets."""

from __future__ import annotations

import math
from collections.abc import Iterable
from ipaddress import IPv4Network, IPv6Network


def reverse_zones(networks: Iterable[IPv4Network | IPv6Network]) -> list[str]:
    """Return the reverse DNS zones of networks.

    Zones end on an octet: a /22 has four, and a /25 lies in one. In IPv6 they end on a hexadecimal digit.
    """
    zones: dict[str, None] = {}
    for network in networks:
        if isinstance(network, IPv6Network):
            digits = math.ceil(network.prefixlen / 4)
            for each in network.subnets(new_prefix=4 * digits):
                # An address's reverse name has 32 digits, each with a dot. Those of the host part are cut off.
                zones[each.network_address.reverse_pointer[2 * (32 - digits) :]] = None
            continue
        octets = min(3, max(1, math.ceil(network.prefixlen / 8)))
        for part in network.subnets(new_prefix=max(8 * octets, network.prefixlen)):
            zones[".".join([*reversed(str(part.network_address).split(".")[:octets]), "in-addr.arpa"])] = None
    return list(zones)
