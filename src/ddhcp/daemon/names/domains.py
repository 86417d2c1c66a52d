"""Find the DNS domain of an address from the configured values of option 15."""

from __future__ import annotations

import re

from ...core import NodeConfig
from ...core.policy import finder
from ...dhcp.constants import OPT_DOMAIN_NAME

_MAX_DOMAIN = 189  # characters; with a label of 63 and a dot, a name has 253 (RFC 1035 2.3.4)
_DOMAIN = re.compile(r"[a-z0-9_-]{1,63}(\.[a-z0-9_-]{1,63})*", re.ASCII)


class Domains:
    """Maps addresses to domains: the reservation's, else the subnet's, else ``default``, else the global option."""

    def __init__(self, config: NodeConfig, default: str | None) -> None:
        self.default = _parse(default.encode() if default else config.options.get(OPT_DOMAIN_NAME, b""))
        subnets = [subnet for subnet in config.policy.subnets if OPT_DOMAIN_NAME in subnet.profile.options]
        self._find_subnet = finder([subnet.network for subnet in subnets])
        self._of_subnets = [_parse(subnet.profile.options[OPT_DOMAIN_NAME]) for subnet in subnets]
        self._of_hosts = {
            host.address: _parse(host.profile.options[OPT_DOMAIN_NAME])
            for host in config.policy.reservations
            if OPT_DOMAIN_NAME in host.profile.options
        }
        self.all = frozenset({self.default, *self._of_subnets, *self._of_hosts.values()} - {""})

    def of(self, address: int) -> str:
        """Return the domain of ``address``, or "" if it has none."""
        if address in self._of_hosts:
            return self._of_hosts[address]
        index = self._find_subnet(address)
        return self.default if index is None else self._of_subnets[index]


def _parse(option: bytes) -> str:
    # Some sites put a search list into option 15; clients take its first entry as their domain.
    domain = option.decode("ascii", "replace").strip("\0 ").partition(" ")[0].strip(".").lower()
    return domain if len(domain) <= _MAX_DOMAIN and _DOMAIN.fullmatch(domain) else ""
