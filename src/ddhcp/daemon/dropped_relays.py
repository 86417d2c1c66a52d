"""Warn when an edit stops accepting a relay agent through which clients reach this server."""

from collections.abc import Iterator, Sequence
from typing import NamedTuple

from ..console.durations import duration
from ..core import Node, dotted
from ..core.address_set import AddressSet
from ..core.ipv6.prefix import address_text
from ..core.policy import Policy, network_of
from ..core.state.arrivals import APART_S


class RelayInUse(NamedTuple):
    """The relay agent's address, and the time since its last message."""

    address: int
    is_ipv6: bool
    ago_s: float


def relays_in_use(node: Node, now: float) -> list[RelayInUse]:
    """Return the relays of each subnet's latest message. One that has fallen silent since may have been renumbered."""
    found = {}
    on_links = AddressSet([network_of(*each).span for link in node.client_links()[0] for each in link.addresses])
    for is_ipv6, arrivals in ((False, node.decisions.arrivals), (True, node.decisions.arrivals6)):
        paths = sorted(arrivals.relays.items(), key=lambda path: path[1].at)
        latest = {subnet: arrival.at for (subnet, _), arrival in paths}
        for (subnet, relay), arrival in paths:
            if arrival.at + APART_S >= latest[subnet] and relay not in on_links:  # which would need no entry
                found[relay] = RelayInUse(relay, is_ipv6, now - arrival.at)
    return list(found.values())


def dropped_relays(before: Policy, after: Policy, in_use: Sequence[RelayInUse]) -> Iterator[str]:
    """Yield a warning for each relay that only ``before`` accepts. Safe in a thread."""
    if all(getattr(before, name) == getattr(after, name) for name in ("relays", "subnets", "relays6", "subnets6")):
        return
    for relay in in_use:
        if not _accepts(after, relay) and _accepts(before, relay):
            address = address_text(relay.address) if relay.is_ipv6 else dotted(relay.address)
            yield (
                f"the relay {address} is no longer accepted, but clients came through it {duration(relay.ago_s)} ago; "
                "keep it in relays until it has its new address"
            )


def _accepts(policy: Policy, relay: RelayInUse) -> bool:
    if not relay.is_ipv6:
        lists = [policy.relays, *(subnet.relays for subnet in policy.subnets)]
        return any(relay.address in each for listed in lists for each in listed)
    # An IPv6 subnet for which no relay is listed takes any relay with an address in it.
    lists6 = [(*subnet.relays, *policy.relays6) or (subnet.network,) for subnet in policy.subnets6]
    return any(relay.address in each for listed in lists6 for each in listed)
