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
        f"{'is' if len(heirs) == 1 else 'are'} heard again or retired too, since they may be in use there."
    )


def withheld_text(node: Node, available: Counter, now: float) -> str:
    """Say how many addresses the silent nodes keep, why, and until when. The count is that of the status's totals."""
    shares = node.subnets.supply.silent_shares
    keepers = shares.keepers(now)
    count = sum(view.usage.free - available(view.usage) for view in node.subnets.views(now)) if keepers else 0
    if not count:
        return ""
    if any(shares.is_unmet(peer, now) for peer in keepers.values()):
        end = "There may be more; the status of a node that was there before this one says how many, and until when."
    else:
        left_s = max(map(shares.ends_at, keepers.values())) - now
        heirs = islice(filter(None, (awaited_heirs_text(node, address, now) for address in keepers)), 1)
        end = " ".join([f"That ends within {at_most(left_s)}, if this node keeps running.", *heirs])
    names = listed(sorted(node_name(node, address) for address in keepers))
    return (
        f"{count:,} free {'address is' if count == 1 else 'addresses are'} withheld for {names}: a silent node may "
        f"still be leasing its blocks and its share of the pool. {end}"
    )
