"""The DHCPv6 part of the ``status`` command: its counts, and the problems of its pools and clients."""

from __future__ import annotations

from ....core import Node
from ....core.ipv6.prefix import BITS
from ....core.views import RedundancyView, SlotTotals
from ..health import Problem
from ..service import service_problems
from ..subnets import exhaustion
from .subnets import usage_fields


def ipv6_status(
    node: Node, totals: SlotTotals, routes: int, redundancy: RedundancyView, now: float
) -> tuple[dict[str, object], list[Problem]]:
    """Return the status's "ipv6" object, and the health problems of DHCPv6."""
    by_subnet = node.subnets.ipv6.usage(now)
    usage = [pool for pools in by_subnet for pool in pools]
    status: dict[str, object] = {
        "subnets": len(by_subnet),
        "addresses": usage_fields([pool for pool in usage if pool.length == BITS]),
        "prefixes": usage_fields([pool for pool in usage if pool.length != BITS]),
        "leases": {
            "leased": totals.leased,
            "offered": totals.offered,
            "free": totals.free,
            "remembered": totals.bindings,
            "waiting": totals.waiting,
        },
        "interfaces": node.subnets.ipv6.interfaces(),
        "routes": routes,
    }
    return status, [*exhaustion(usage, ipv6=True), *service_problems(node, usage, redundancy, now, ipv6=True)]
