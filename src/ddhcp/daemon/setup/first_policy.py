"""The shared configuration that ``ddhcp init`` begins with."""

from __future__ import annotations

import json
from collections.abc import Mapping, Sequence
from ipaddress import IPv4Address, IPv4Network

from ...console.errors import StartError
from ...dhcp.constants import OPT_DNS, OPT_ROUTER
from ...settings import dhcp, schema
from ...settings.addresses import AddressRange
from ..shared_config import document, edits
from ..shared_config.entries import DENY, RESERVATION, option_key

DEFAULT_LEASE_TIME = "1h"
ROUTERS, DNS_SERVERS, LEASE_TIME = option_key(OPT_ROUTER), option_key(OPT_DNS), dhcp.GLOBAL_LEASE_TIME.key
_FIRST_HOST, _SPARED_AT_END = 100, 6  # in a /24: from .100 to .249


def is_blank(policy: Mapping[str, str]) -> bool:
    """Return whether the entries of a shared configuration say nothing but which devices are reserved or denied."""
    return all(key.startswith((RESERVATION, DENY)) for key in policy)


def names_addresses(policy: Mapping[str, str]) -> bool:
    """Return whether the entries of a shared configuration say which addresses to lease."""
    scalars = (schema.NETWORK_SETTING.key, dhcp.RANGES.key)
    return any(key in scalars or key.startswith(f"{dhcp.SUBNET.name} ") for key in policy)


def default_range(network: IPv4Network, leased: Sequence[int] = ()) -> AddressRange:
    """Leave room for static addresses at both ends of the network, but include the ``leased`` ones."""
    size = network.num_addresses
    first, last = (_FIRST_HOST, size - 1 - _SPARED_AT_END) if size >= 256 else (size // 2, size - 2)
    ends = [network[first], network[last], *(each for each in map(IPv4Address, leased) if each in network)]
    return AddressRange(min(ends), max(ends))


def require_within(network: IPv4Network, ranges: Sequence[AddressRange], routers: Sequence[IPv4Address]) -> None:
    """Raise :class:`StartError` if a range or a router is outside the interface's network."""
    for each in ranges:
        if each.first > each.last:
            raise StartError(f"the range {each} ends before it begins; write the lower address first")
        if each.first not in network or each.last not in network:
            raise StartError(f"the range {each} is not in {network}; try {default_range(network)}")
    for router in routers:
        if router not in network:
            raise StartError(f"the router {router} is not in {network}, so clients could not reach it")


def compose(
    earlier: Mapping[str, str], network: IPv4Network, ranges: Sequence[AddressRange], values: Mapping[str, object]
) -> str:
    """Return the policy as TOML: the ``earlier`` entries, overridden by ``ranges`` and ``values``.

    Router, DNS servers and lease time are global, where ``ddhcpctl config set`` changes them. The range belongs to
    the subnet, where the dashboard changes it. Raises :class:`StartError`.
    """
    policy = {**earlier, **{key: json.dumps(value) for key, value in values.items()}}
    if ranges:
        policy.pop(dhcp.RANGES.key, None)
    if ranges or not names_addresses(policy):
        subnet = edits.set_subnet(policy, network, {"ranges": [str(each) for each in ranges]})
        policy |= {key: value for key, value in subnet.items() if value is not None}
    text = document.write(policy)
    document.read(text, "the policy")
    return text
