"""Decides whether a node that waits for its policy (``swarm.wait-for-policy``) may serve an interface."""

from __future__ import annotations

from ipaddress import IPv4Address, IPv4Network

from ...settings import schema
from ..links.families import awaits_ipv6_subnet
from ..links.interfaces import Interface
from .overlay import Effective


def lacks_policy(effective: Effective, interface: Interface) -> bool:
    """Return whether the node must not serve an interface yet, because no subnet, range or ``network`` covers it.

    The defaults would lease the whole network there, including addresses that the policy reserves or leaves out.
    """
    if not effective.local[schema.WAIT_FOR_POLICY]:
        return False
    if interface.ipv4 is None:
        return awaits_ipv6_subnet(effective.settings, interface)
    policy = effective.config.policy
    prefix = effective.settings[schema.NETWORK_SETTING]
    networks = [IPv4Network(each, strict=False) for each in filter(None, (interface.ipv4, *interface.more_ipv4))]
    named = [IPv4Network((each.network.prefix, each.network.prefix_len)) for each in policy.subnets]
    named += [IPv4Network(IPv4Address(each.first)) for each in policy.ranges]
    named += [prefix] if prefix is not None else []
    is_bound = any(each.interface == interface.name for each in policy.subnets)
    return not is_bound and not any(network.overlaps(each) for network in networks for each in named)
