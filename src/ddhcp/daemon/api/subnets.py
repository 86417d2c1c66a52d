"""The ``subnets`` command, and the health problems of subnets and relays."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from ...core import Node
from ...core.inspection.subnets import SubnetUsage
from ...core.inspection.subnets6 import PoolUsage
from ...core.pool import dotted
from ...primitives.identifiers import NodeIdentity
from .health import MAX_NAMED, Problem, finding
from .rows import address_text

NEARLY_FULL = 0.9  # share of a subnet's dynamic addresses

Usage = Sequence[SubnetUsage | PoolUsage]

_RELAY_ADVICE = {
    "relay-not-allowed": 'it is not configured. To admit it, add relays = ["{relay}"] to {subnet}',
    "relay-elsewhere": "the route to it uses another interface. If the routing is asymmetric and no untrusted host is "
    'on {link}, set dhcp.relay-interfaces = ["{link}"]',
    "no-subnet": 'no subnet matches it. Add a [[subnet]] for its clients with relays = ["{relay}"]',
    "own-giaddr": "that address is this server's own. Stop relaying on that interface, or remove it from "
    "client-interfaces",
}


def subnet_rows(node: Node, now: float) -> list[dict[str, object]]:
    """Return one API row per subnet, with its ranges, utilisation, options and servers."""
    return [
        {
            "name": view.name,
            "network": str(view.usage.network),
            "ranges": [f"{dotted(first)}-{dotted(last)}" for first, last in view.ranges],
            "size": view.usage.size,
            "used": view.usage.used,
            "free": view.usage.free,
            "free_here": view.free_here,
            "reservations": view.reservations,
            "lease_time_s": view.lease_time_s,
            "routers": list(map(dotted, view.routers)),
            "dns_servers": list(map(dotted, view.dns_servers)),
            "interfaces": view.interfaces,
            "relays": [str(relay).removesuffix("/32") for relay in view.relays],
            "servers": [node_name(node, address) for address in view.servers],
        }
        for view in node.subnets.views(now)
    ]


def subnet_problems(node: Node, usage: list[SubnetUsage], now: float) -> list[Problem]:
    """Report exhausted subnets, unserved interfaces, dropped relays and disagreements with peers."""
    return [*exhaustion(usage), *_unserved(node), *_relays(node, now), *_differences(node, now)]


def exhaustion(usage: Usage, *, ipv6: bool = False) -> Iterator[Problem]:
    """Report the subnets and prefix pools of one family that are full, or nearly so."""
    one, several = ("address or prefix", "addresses or prefixes") if ipv6 else ("address", "addresses")
    served = [each for each in usage if each.is_served and each.size]
    if full := [each for each in served if not each.free]:
        yield finding(
            "pool-full",
            f"No {one} is free in {_listed(full)}, so new clients there get none. Enlarge the range or shorten the "
            "leases.",
            is_failing=len(full) == len(served),
            subjects=(str(each.network) for each in full),
        )
    if short := [each for each in served if 0 < each.free <= (1 - NEARLY_FULL) * each.size]:
        text = f"Few {several} are free in {_listed(short)}. Enlarge the range or shorten the leases."
        yield finding("pool-nearly-full", text, subjects=(str(each.network) for each in short))


def _listed(usage: Usage) -> str:
    named = ", ".join(f"{each.network} ({each.size - each.free} of {each.size} taken)" for each in usage[:MAX_NAMED])
    return named if len(usage) <= MAX_NAMED else f"{named} and {len(usage) - MAX_NAMED} more subnets"


def _unserved(node: Node) -> Iterator[Problem]:
    names = node.subnets.unserved_links()
    if names and not node.config.policy.has_relays:
        yield finding(
            "interface-unserved",
            f"Clients on {', '.join(names)} get no address, because no subnet is there. Add a [[subnet]] or a --range.",
        )


def _relays(node: Node, now: float) -> Iterator[Problem]:
    for address, link, reason in node.subnets.dropped_relays(now)[-MAX_NAMED:]:
        relay, network = dotted(address), node.subnets.network_at(address)
        is_configured = any(subnet.network == network for subnet in node.config.policy.subnets)
        subnet = f"the [[subnet]] {network}" if is_configured else "a [[subnet]] for its clients"
        advice = _RELAY_ADVICE[reason].format(relay=relay, link=link, subnet=subnet)
        yield finding("relay-dropped", f"Messages from relay {relay} on {link} are dropped: {advice}.")


def _differences(node: Node, now: float) -> Iterator[Problem]:
    differences = node.subnets.differences()
    if not differences:
        return
    absent = {peer.address for peer in node.inspect.known_peers(now) if peer.state != "up"}  # updated on return
    for address, found in [each for each in differences.items() if each[0] not in absent][:MAX_NAMED]:
        text = f"Server {node_name(node, address)} is configured differently: {'; '.join(found)}. Make both agree."
        yield finding("plans-differ", text)


def node_name(node: Node, address: NodeIdentity) -> str:
    """Return a node's name, or else its address."""
    return node.inspect.name_of(address) or str(address_text(address))
