"""Show how a configuration would work on this node, so that the effects of an edit can be predicted."""

from __future__ import annotations

from dataclasses import replace
from functools import cached_property

from ...core import Node
from ...core.inspection.renewal_trial import RenewalTrial
from ...core.state.address_plan import AddressPlan
from ...settings import schema
from ..shared_config.overlay import Effective


class AppliedConfig:
    """One configuration, combined with the links of ``node``. Build it in the main loop; then a thread may use it."""

    def __init__(self, effective: Effective, node: Node) -> None:
        self.effective = effective
        self.config = effective.config
        self.policy = node.with_link_prefixes(effective.config.policy)
        self._links = node.client_links()

    @cached_property
    def trial(self) -> RenewalTrial:
        """The core's rules under this configuration, which tell whether a lease could be renewed."""
        settings = self.effective.settings
        policy = self.policy
        if settings[schema.WAIT_FOR_POLICY] and settings[schema.NETWORK_SETTING] is None and not policy.ranges:
            policy = replace(policy, serves_prefix=False, serves_links=False)  # a link without a subnet is closed
        return RenewalTrial(replace(self.config, policy=policy), *self._links)

    @property
    def plan(self) -> AddressPlan:
        """The subnets and ranges, with those that the links imply."""
        return self.trial.plan
