"""The waiting times of failover. They follow the lease time of the subnet concerned."""

from __future__ import annotations

import math
from typing import Final

from ...primitives.identifiers import HOME_SCOPE, BlockIndex, NodeIdentity
from .blocks import DRIFT
from .context import Context
from .lease import Lease
from .leases import LeaseTable
from .replica_sets import ReplicaSet

ACK_DELAY_S: Final = 1.5  # a client may count its lease from an ACK that waited this long


def with_margin_s(lease_s: float) -> float:
    """Return how long a lease of ``lease_s`` seconds can last at a client with a slow clock."""
    return lease_s * (1 + DRIFT) + ACK_DELAY_S


def margin_s(lease: Lease) -> float:
    """Return for how long an address stays its client's after the lease has expired."""
    lease_s = lease.granted_s or lease.term_s
    return with_margin_s(lease_s) - lease_s


class FailoverTimes:
    """Computes the lease times and lead times (MCLT) that apply to an address block, in seconds."""

    def __init__(self, context: Context, leases: LeaseTable) -> None:
        self._context = context
        self._leases = leases

    def _default_s(self) -> int:
        """Return the default lease time. Other nodes keep the configured one if option 51 lowers it here."""
        return max(self._context.lease_time_s, self._context.config.lease_time_s)

    def lease_s(self, index: BlockIndex) -> int:
        """Return the default lease time in an address block."""
        plan, default_s = self._leases.plan, self._default_s()
        longest_s = 0
        for scope in plan.scopes_in(index):
            subnet = plan.subnet(scope)
            longest_s = max(longest_s, (subnet.profile.lease_time_s if subnet is not None else 0) or default_s)
        return longest_s or default_s

    def longest_s(self, index: BlockIndex) -> int:
        """Return the longest lease that a client without a reserved address can get in a block."""
        plan, default_s = self._leases.plan, self._default_s()
        return max(plan.longest_lease_s(scope, default_s) for scope in plan.scopes_in(index) or (HOME_SCOPE,))

    def takeover_at(self, replicas: ReplicaSet) -> float:
        """Return when the last lease ends that lost members of a replica set can have granted unseen."""
        if replicas.losses() > 1:
            return self.lost_leases_end_at(replicas)
        return replicas.lost_at + self.lead_s(replicas.index)

    def lost_leases_end_at(self, replicas: ReplicaSet) -> float:
        """Return when even a full-length lease from a lost member of a replica set has ended."""
        return replicas.lost_at + with_margin_s(self.longest_s(replicas.index))

    def recovered_at(self, replicas: ReplicaSet, node: NodeIdentity) -> float:
        """Return when the last lease ends that a member granted before its loss and may have forgotten."""
        member = replicas.members[node]
        return (
            -math.inf if member.lost_at is None or member.is_cleared else member.lost_at + self.lead_s(replicas.index)
        )

    def is_recovering(self, replicas: ReplicaSet, node: NodeIdentity, now: float) -> bool:
        """Return whether :meth:`recovered_at` lies ahead; cheap enough for every request."""
        lost_at = replicas.members[node].lost_at
        is_recent = lost_at is not None and now < lost_at + with_margin_s(self._context.config.lead_time_s)
        return is_recent and now < self.recovered_at(replicas, node)

    def lead_s(self, index: BlockIndex) -> float:
        """Return how long a lease can last that no other replica set member has stored."""
        return with_margin_s(min(self._context.config.lead_time_s, self.longest_s(index)))
