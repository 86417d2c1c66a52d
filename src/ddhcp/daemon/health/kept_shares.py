"""Describe the addresses that silent mesh nodes keep: how many, whose, why, and until when."""

from itertools import islice

from ...console.durations import at_most
from ...console.phrases import listed
from ...core import Node
from ...core.inspection.supply import Counter
from ...primitives.identifiers import NodeIdentity
from .subnets import node_name


def awaited_heirs_text(node: Node, dead: NodeIdentity, now: float) -> str | None:
    """Say why the addresses of a node that is retired or declared down do not return yet; None if they do."""
    heirs = sorted(node_name(node, heir) for heir in node.subnets.supply.silent_shares.awaited_heirs(dead, now))
    if not heirs:
        return None
    return (
        f"The addresses of {node_name(node, dead)} stay withheld until {listed(heirs)} "
        f"{'is' if len(heirs) == 1 else 'are'} heard or retired too, since they may be in use there."
    )


def withheld_text(node: Node, available: Counter, now: float) -> str:
    """Say how many addresses the missing nodes keep, why, and until when. The count is that of the status's totals."""
    shares = node.subnets.supply.silent_shares
    keepers = shares.keepers(now)
    if not keepers:
        return ""
    count = sum(view.usage.free - available(view.usage) for view in node.subnets.views(now))
    addresses = f"{count:,} free {'address' if count == 1 else 'addresses'}" if count else "Addresses"
    names = listed(sorted(node_name(node, address) for address in keepers))
    left_s = max(map(shares.ends_at, keepers.values())) - now
    texts = [
        f"{addresses} {'is' if count == 1 else 'are'} withheld for {names}: a missing node may still be leasing "
        f"its blocks and its share of the pool. That ends within {at_most(left_s)}, if this node keeps running.",
        *islice(filter(None, (awaited_heirs_text(node, address, now) for address in keepers)), 1),
    ]
    return " ".join(texts)
