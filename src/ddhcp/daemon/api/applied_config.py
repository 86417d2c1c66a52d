"""A configuration as a node would apply it, for judging an edit."""

from __future__ import annotations

from dataclasses import replace
from functools import cached_property
from ipaddress import IPv4Network

from ...core import Node
from ...core.policy import Network
from ...core.state.address_plan import AddressPlan
from ...primitives.identifiers import Address
from ...settings import schema
from ..shared_config.overlay import Effective


class AppliedConfig:
    """One configuration on the links of ``node``. Made in the main loop, and then safe in a thread."""

    def __init__(self, effective: Effective, node: Node) -> None:
        self._settings = effective.settings
        self.config = effective.config
        self.policy = node.with_link_prefixes(effective.config.policy)
        self._links = [IPv4Network(each.network) for each in node.client_networks()]

    @cached_property
    def plan(self) -> AddressPlan:
        """The subnets and ranges, with those that the links imply."""
        settings, config, policy = self._settings, self.config, self.policy
        if settings[schema.WAIT_FOR_POLICY] and settings[schema.NETWORK_SETTING] is None and not policy.ranges:
            return AddressPlan(config.pool, replace(policy, serves_prefix=False))
        taken = [each.network for each in policy.subnets]
        taken += [Network(config.pool.prefix, config.pool.prefix_len)] if policy.serves_prefix else []
        links = [Network(Address(int(each.network_address)), each.prefixlen) for each in self._links]
        implied = [each for each in links if not any(each.prefix in x or x.prefix in each for x in taken)]
        return AddressPlan(config.pool, policy, tuple(implied) if policy.serves_links or policy.ranges else ())
