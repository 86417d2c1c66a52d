"""Write the rule that makes a resolver forward queries for client names to the nodes that answer DNS."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass
from ipaddress import IPv4Network, IPv6Network, collapse_addresses

from .names import join_address, parse_listen


@dataclass(frozen=True, slots=True)
class _Rule:
    domains: list[str]
    networks: list[IPv4Network]
    servers: list[tuple[str, int]]

    @property
    def zones(self) -> list[str]:
        return [*self.domains, *reverse_zones(self.networks)]


def reverse_zones(networks: Iterable[IPv4Network | IPv6Network]) -> list[str]:
    """Return the reverse DNS zones of networks.

    Zones end on an octet: a /22 has four, and a /25 lies in one. In IPv6 they end on a hexadecimal digit.
    """
    zones: dict[str, None] = {}
    for network in networks:
        if isinstance(network, IPv6Network):
            digits = -(-network.prefixlen // 4)
            for each in network.subnets(new_prefix=4 * digits):
                zones[each.network_address.reverse_pointer[2 * (32 - digits) :]] = None
            continue
        octets = min(3, max(1, -(-network.prefixlen // 8)))
        for part in network.subnets(new_prefix=max(8 * octets, network.prefixlen)):
            zones[".".join([*reversed(str(part.network_address).split(".")[:octets]), "in-addr.arpa"])] = None
    return list(zones)


def _dnsmasq(rule: _Rule) -> list[str]:
    return [
        *(f"server=/{zone}/{host}#{port}" for zone in rule.zones for host, port in rule.servers),
        *(f"rebind-domain-ok=/{domain}/" for domain in rule.domains),
        "all-servers",  # without it, a query to a failed server is lost until the client repeats it
    ]


def _pihole(rule: _Rule) -> list[str]:
    return [
        "# Settings, DNS, Conditional forwarding (dns.revServers):",
        *(
            f"true,{network},{host}#{port},{domain}"
            for domain in rule.domains
            for network in rule.networks
            for host, port in rule.servers
        ),
        "# All settings, Miscellaneous (misc.dnsmasq_lines):",
        "all-servers",
    ]


def _adguard(rule: _Rule) -> list[str]:
    servers = [join_address(*server) for server in rule.servers]
    return [
        "# Settings, DNS settings, Upstream DNS servers:",
        *(f"[/{domain}/]{server}" for domain in rule.domains for server in servers),
        "# Private reverse DNS servers:",
        *servers,
    ]


def _unbound(rule: _Rule) -> list[str]:
    lines = ["server:", *(f'  private-domain: "{domain}."' for domain in rule.domains)]
    if any(host == "::1" or host.startswith("127.") for host, _ in rule.servers):
        lines.append("  do-not-query-localhost: no")
    for zone in rule.zones:  # "transparent" overrides the built-in empty zones, such as 10.in-addr.arpa
        lines += [f'  local-zone: "{zone}." transparent', f'  domain-insecure: "{zone}."']
    for zone in rule.zones:
        lines += ["forward-zone:", f'  name: "{zone}."']
        lines += [f"  forward-addr: {host}@{port}" for host, port in rule.servers]
    return lines


def _bind(rule: _Rule) -> list[str]:
    forwarders = " ".join(f"{host} port {port};" for host, port in rule.servers)
    lines = ["// inside options { }:", "validate-except { " + " ".join(f'"{zone}";' for zone in rule.zones) + " };"]
    lines.append("// beside the other zones:")
    for zone in rule.zones:
        lines += [f'zone "{zone}" {{', "    type forward; forward only;", f"    forwarders {{ {forwarders} }};", "};"]
    return lines


_WRITERS: dict[str, Callable[[_Rule], list[str]]] = {
    "dnsmasq": _dnsmasq, "Pi-hole": _pihole, "AdGuard Home": _adguard, "unbound": _unbound, "BIND": _bind,
}  # fmt: skip
RESOLVERS = tuple(_WRITERS)


def forwarding_rule(
    resolver: str, domains: Iterable[str], networks: Iterable[IPv4Network], servers: Sequence[str]
) -> str:
    """Return the configuration lines for one of ``RESOLVERS``.

    ``servers``: each node's value of ``names.listen``. Raises BadValue if one is malformed.
    """
    names = dict.fromkeys(domain.lower().removesuffix(".") for domain in domains)
    rule = _Rule(list(names), list(collapse_addresses(networks)), [parse_listen(server) for server in servers])
    return "".join(f"{line}\n" for line in _WRITERS[resolver](rule))
