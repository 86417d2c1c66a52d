"""Describe the addresses that silent mesh nodes keep: how many, whose, why, and until when."""

from collections.abc import Iterable, Sequence
from itertools import islice

from ...console.durations import at_most
from ...console.phrases import listed
from ...core import Node
from ...core.inspection.supply import Counter
from ...core.views import PeerView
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


def withheld_text(node: Node, available: Counter, missing: Sequence[PeerView], now: float) -> str:
    """Say how many addresses the missing nodes keep, why, and until when. The count is that of the status's totals."""
    shares = node.subnets.supply.silent_shares
    if keepers := shares.keepers(now):
        left_s = max(map(shares.ends_at, keepers.values())) - now
        heirs = islice(filter(None, (awaited_heirs_text(node, address, now) for address in keepers)), 1)
        end = " ".join([f"That ends within {at_most(left_s)}, if this node keeps running.", *heirs])
        return _withheld_for(node, keepers, available, end, now)
    # A node that has joined in a split knows the other side only by hearsay, and times no silence.
    unmet = [peer.address for peer in missing if peer.state == "unheard"]
    if unmet and not node.inspect.totals().is_learning:
        end = "The status of a node that was there before this one says until when."
        return _withheld_for(node, unmet, available, end, now)
    return ""


def _withheld_for(node: Node, keepers: Iterable[NodeIdentity], available: Counter, end: str, now: float) -> str:
    count = sum(view.usage.free - available(view.usage) for view in node.subnets.views(now))
    if not count:
        return ""
    names = listed(sorted(node_name(node, address) for address in keepers))
    return (
        f"{count:,} free {'address is' if count == 1 else 'addresses are'} withheld for {names}: a missing node may "
        f"still be leasing its blocks and its share of the pool. {end}"
    )
