"""Find the services that the configuration ties to one of the DHCP servers, for ``check``.

Leases survive that server, but a network without its resolver or its boot files is down for its users. A service on a
machine that is no DHCP server is not reported. Each finding's text has the steps that remove the dependence.
"""

from __future__ import annotations

import contextlib
from collections.abc import Callable, Collection, Iterator, Mapping
from ipaddress import ip_address
from typing import Final
from urllib.parse import urlsplit

from ...console.phrases import listed
from ...core import Node
from ...core.policy import Policy
from ...core.pool import dotted
from ...dhcp import constants as c
from ...primitives.identifiers import NodeIdentity
from ...settings import names
from ...settings.options6 import BOOT_URL
from ..cluster.reports import Offered, Report, Trial
from .local_settings import OFF, ON, values_in
from .occurrences import Finding, finding

WHERE_DNS: Final = "in `dns-servers`, for all subnets or in a subnet's own options: ddhcpctl config edit"


class SinglePoints:
    """Judges the results of one check. ``networks``: the subnets that have several DHCP servers."""

    def __init__(
        self,
        node: Node,
        trials: Mapping[NodeIdentity, Trial],
        reports: Mapping[NodeIdentity, Report],
        networks: Collection[str],
        name: Callable[[NodeIdentity], str],
    ) -> None:
        self._has_partners = node.subnets.reach.has_partners
        self._boot_servers = set(_boot_servers(node.config.policy))
        self._trials = trials
        self._reports = reports
        self._networks = networks
        self._name = name
        self._name_writers = [peer for peer, each in reports.items() if values_in(each).get(names.FILE.key) == ON]

    def findings(self) -> Iterator[Finding]:
        """Report each service that would end with one server."""
        for peer, report in self._reports.items():
            # An address that another server has too stays reachable when ``peer`` fails.
            others = (each.identifiers for other, each in self._reports.items() if other != peer)
            only_there = set(report.identifiers).difference(*others)
            yield from self._only_resolver(peer, only_there)
            yield from self._resolver_without_names(peer, only_there)
            yield from self._only_boot_server(peer, only_there)

    def _offered(self, by: Collection[NodeIdentity]) -> list[Offered]:
        return [each for server in by for each in self._trials[server].offered if each.network in self._networks]

    def _only_resolver(self, peer: NodeIdentity, only_there: set[str]) -> Iterator[Finding]:
        # A mesh node or a gateway may be the DNS server of its own clients, which need another router when it is down.
        is_gateway = any("routers" in gateway.roles for gateway in self._reports[peer].gateways)
        has_own_clients = is_gateway or not self._has_partners
        offered = self._offered([server for server in self._trials if server != peer or not has_own_clients])
        dependent = [each for each in offered if each.dns_servers and only_there.issuperset(each.dns_servers)]
        if networks := list(dict.fromkeys(each.network for each in dependent)):
            with_names = " and its own `names.file`" if peer in self._name_writers else ""
            yield finding(
                "dns-not-redundant",
                f"All DNS servers of the clients in {listed(networks)} are on {self._name(peer)}, so they resolve no "
                f"name while it is down. Give another server a resolver with the same hosts{with_names}. Then name "
                f"both {WHERE_DNS}",
                subnets=networks,
            )

    def _resolver_without_names(self, peer: NodeIdentity, only_there: set[str]) -> Iterator[Finding]:
        settings = values_in(self._reports[peer])
        lacks_names = settings.get(names.FILE.key) == OFF and settings.get(names.LISTEN.key) != ON
        is_resolver = any(only_there.intersection(each.dns_servers) for each in self._offered(self._trials))
        if self._name_writers and lacks_names and is_resolver:
            yield finding(
                "names-not-redundant",
                f"Clients use the resolver on {self._name(peer)}, but the file with their names is written only on "
                f"{listed(sorted(map(self._name, self._name_writers)))}. Set `names.file` on {self._name(peer)} too, "
                "restart ddhcp there, and let that resolver read the file.",
            )

    def _only_boot_server(self, peer: NodeIdentity, only_there: set[str]) -> Iterator[Finding]:
        if self._networks and (addresses := sorted(only_there & self._boot_servers)):
            yield finding(
                "boot-not-redundant",
                f"The boot server {listed(addresses)} is on {self._name(peer)}, so network boot fails while that is "
                "down. Serve the same files by TFTP on each server. Then remove `next-server`, `server-name` and "
                "`tftp-server-name` with `ddhcpctl config edit`, so that each server names itself. A URL needs "
                "another machine.",
            )


def _boot_servers(policy: Policy) -> Iterator[str]:
    """Yield the addresses from which the configuration has any client boot. Host names are not resolved."""
    groups = (policy.subnets, policy.subnets6, policy.classes, policy.hosts.special)
    texts = {policy.tftp_server}
    for profile in (policy.everyone, *(each.profile for group in groups for each in group)):
        if profile.next_server:
            yield dotted(profile.next_server)
        texts.update((profile.server_name or b"", profile.boot_file or b"", profile.options6.get(BOOT_URL, b"")))
        texts.update(profile.options.get(code, b"") for code in (c.OPT_TFTP_SERVER, c.OPT_BOOT_FILE))
    for text in (each.strip(b" \0").decode(errors="replace") for each in texts):
        with contextlib.suppress(ValueError):
            yield str(ip_address(urlsplit(text).hostname or text))
