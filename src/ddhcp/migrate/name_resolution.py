"""Explain how a dnsmasq that stays as the DNS resolver gets the names of clients from ddhcp."""

from __future__ import annotations

from collections.abc import Sequence

from ..settings.forwarding_rules import forwarding_rule
from ..settings.names import SUGGESTED_PORT, check_domain
from ..settings.value_types import BadValue, toml
from .host_network import HostNetwork
from .model import ImportModel, Subnet

_DEFAULT_DOMAIN = "lan"  # as on OpenWrt and Pi-hole


def add_steps(model: ImportModel, host_network: HostNetwork, subnets: Sequence[Subnet]) -> None:
    """Add the ``[names]`` settings and the resolver's forwarding rule to the next steps of an import."""
    if model.dns_domains is None:
        return
    domains = list(filter(_is_domain, model.dns_domains)) or [_DEFAULT_DOMAIN]
    networks = [subnet.network for subnet in subnets]
    address = next(filter(None, map(host_network.address_in, networks)), "127.0.0.1")
    listen = f"{address}:{SUGGESTED_PORT}"
    step = "The old server resolves the names of its DHCP clients. To keep that, add to ddhcp's configuration:"
    model.next_steps[step] = ["[names]", f"domain = {toml(domains[0])}", f"listen = {toml(listen)}"]
    resolver = "Pi-hole" if "Pi-hole" in model.servers else "dnsmasq"
    where = "/etc/dnsmasq.conf" if "OpenWrt" in model.servers else resolver
    step = f"Then add this forwarding rule to {where}, repeating the lines with {address} for each node:"
    model.next_steps[step] = forwarding_rule(resolver, domains, networks, [listen]).splitlines()


def _is_domain(text: str) -> bool:
    try:
        check_domain(text)
    except BadValue:
        return False
    return True
