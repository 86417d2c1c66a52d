"""Let each *gateway*, a server that routes for its clients, name itself as their router and DNS server.

A daemon does that by default. So ``init`` keeps a gateway's own address out of the shared configuration (the *policy*),
where it would make the clients of all gateways depend on the first. If a server joins whose defaults lead elsewhere,
``join`` sets the gateway's address after all.
"""

from __future__ import annotations

import json
from collections.abc import Collection, Mapping, Sequence
from ipaddress import IPv4Network
from typing import TYPE_CHECKING

from ..control_protocol import commands
from ..daemon.shared_config import document, edits
from ..daemon.shared_config.entries import option_key
from ..dhcp.constants import OPT_DNS, OPT_ROUTER
from ..settings import dhcp
from ..settings.options import code_of
from . import first_policy, local_file
from .dialogue import Dialogue
from .host import Link
from .instance import Instance

if TYPE_CHECKING:
    from ..control_protocol import replies

# The roles of a gateway, by their names among a subnet's fields in the API.
ROUTERS, DNS_SERVERS = "routers", "dns_servers"
_CODES = {ROUTERS: OPT_ROUTER, DNS_SERVERS: OPT_DNS}
_WORDS = {ROUTERS: "router", DNS_SERVERS: "DNS server"}


def _configured(policy: Mapping[str, str], network: IPv4Network, role: str) -> object:
    """Return the policy's value for the clients in a network, as a list if it names one address; None without one."""
    code = _CODES[role]
    subnet = json.loads(policy.get(f"{dhcp.SUBNET.name} {network}", "{}"))
    inherited = subnet.get(role) or json.loads(policy.get(option_key(code), "null"))
    value = next((each for name, each in subnet.get("options", {}).items() if code_of(name) == code), inherited)
    return [value] if isinstance(value, str) else value


def _own_defaults(links: Sequence[Link], role: str) -> dict[IPv4Network, list[str]]:
    """Return this machine's address in each network where it is a gateway, and has a role by default."""
    chosen = [link for link in links if link.routers == (link.address.ip,)]
    if role == DNS_SERVERS:
        chosen = [link for link in chosen if link.dns_servers == link.routers]
    return {link.network: [str(link.address.ip)] for link in chosen}


def without_own_address(policy: str, links: Sequence[Link], kept: Collection[str], dialogue: Dialogue) -> str:
    """Remove this gateway's address from a first policy wherever the daemon's default is the same.

    ``kept``: the roles for which the operator's flags name an address.
    """
    entries = before = dict(first_policy.entries_of(policy))
    own = _own_defaults(links, ROUTERS)
    routing = {network: value for network, value in own.items() if _configured(entries, network, ROUTERS) == value}
    if ROUTERS in kept or not routing:
        return policy
    entries = _without(entries, ROUTERS, routing, is_global_needed=False)
    if DNS_SERVERS not in kept:
        with_resolver = _own_defaults(links, DNS_SERVERS)
        resolving = {network: value for network, value in routing.items() if network in with_resolver}
        # Unlike a global router, a global DNS server also serves the subnets that do not contain its address.
        has_other_subnets = any(each not in resolving for each in first_policy.ipv4_subnets(entries))
        entries = _without(entries, DNS_SERVERS, resolving, is_global_needed=has_other_subnets)
    if entries != before:
        dialogue.say("This server is its clients' router. Each further server that routes will name itself too.")
    return document.write(entries)


def _without(
    policy: Mapping[str, str], role: str, defaults: Mapping[IPv4Network, list[str]], *, is_global_needed: bool
) -> dict[str, str]:
    """Remove the values of one role that equal the ``defaults`` of their networks."""
    entries = dict(policy)
    key = option_key(_CODES[role])
    if key in entries:
        is_default = any(_configured({key: entries[key]}, each, role) == defaults[each] for each in defaults)
        if is_global_needed or not is_default:
            return entries  # a subnet without its own value would inherit the global one
        del entries[key]
    for network, default in defaults.items():
        if _configured(entries, network, role) == default:
            entries |= {name: text for name, text in edits.set_subnet(entries, network, {role: []}).items() if text}
    return entries


def follow_gateways(
    instance: Instance, links: Sequence[Link], servers: Sequence[replies.ServerSetup], dialogue: Dialogue
) -> None:
    """Where the other servers name themselves and this one cannot, make it name them. Raises ``CtlError``.

    ``links``: all of this machine's, since the daemon takes some seconds to serve further interfaces.
    """
    daemon = instance.daemon
    theirs = [each for server in servers for each in server.get("gateways", ())]
    if not theirs:
        return
    next_hops = {str(router) for link in links for router in link.routers if router != link.address.ip}
    if any(next_hops.intersection(server["addresses"]) for server in servers):
        links = ()  # a machine that routes through another server cannot replace that server
    policy = first_policy.entries_of(daemon.ask(commands.CONFIG_SHOW, effective=True)["toml"])
    subnets = daemon.ask(commands.SUBNETS)["subnets"]
    local: dict[str, list[str]] = {}
    for subnet in subnets:
        network = subnet["network"]
        for role, given in ((ROUTERS, subnet["routers"]), (DNS_SERVERS, subnet["dns_servers"])):
            addresses = _naming_themselves(theirs, network, role)
            names_gateway = bool(given) and set(given).issubset(addresses)
            names_itself = any(map(IPv4Network(network).overlaps, _own_defaults(links, role)))
            if not addresses or names_gateway or names_itself:
                continue
            if _configured(policy, IPv4Network(network), role) is not None:
                continue
            key = option_key(_CODES[role])
            place = "the shared configuration"
            if len(addresses) > 1:  # a shared value would stop each of these gateways from naming itself
                local.setdefault(key, []).extend(addresses)
                place = str(instance.config)
            elif len(subnets) == 1:  # where ``ddhcpctl config set`` changes it
                daemon.ask(commands.CONFIG_SET, values={key: addresses})
            else:
                daemon.ask(commands.SET_SUBNET, network=network, **{role: addresses})
            dialogue.say(f"This server is no {_WORDS[role]} for {network}, so {place} names {', '.join(addresses)}.")
    if local:
        local_file.set_values(instance, local)
        daemon.ask(commands.RELOAD)


def _naming_themselves(gateways: Sequence[replies.Gateway], network: str, role: str) -> list[str]:
    return sorted({each["address"] for each in gateways if each["network"] == network and role in each["roles"]})
