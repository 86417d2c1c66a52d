"""Keep the default router and DNS servers of a server from ``ddhcp init`` or ``join``, once it has found them.

The set-up of version 0.9 stored neither value on a gateway and its partners, and a later subnet may lack a router. The
defaults then come from the host, whose resolver and forwarding may start late after a power cut. So the first router
and the first DNS servers that are found in the clients' own network stay, until the configuration names others.
"""

from __future__ import annotations

import contextlib
import json
from collections import OrderedDict
from collections.abc import Callable, Mapping
from dataclasses import astuple, replace
from ipaddress import IPv4Address, IPv4Interface
from pathlib import Path

from ..core.clients.subnets.network_options import addresses_in
from ..core.events import Surroundings
from ..core.state.limits import remember
from ..dhcp.constants import OPT_DNS, OPT_ROUTER, THIS_SERVER
from ..settings.schema import MAX_CLIENT_INTERFACES
from ..system.durable_files import replacing
from .links.interfaces import Interface


class KeptDefaults:
    """Wraps ``detect``, and keeps its results in ``file``. ``options()`` returns the configured global options."""

    def __init__(
        self, file: Path, detect: Callable[[Interface], Surroundings], options: Callable[[], Mapping[int, bytes]]
    ) -> None:
        self._file = file
        self._detect = detect
        self._options = options
        self._kept = _load(file)  # by this server's address, so that a renumbered link begins anew
        self._is_saved = True

    def __call__(self, interface: Interface) -> Surroundings:
        """Return the facts from which the core derives the default options of an interface."""
        host = self._detect(interface)
        if interface.ipv4 is None:
            return host
        own = IPv4Interface(interface.ipv4)
        before = self._kept.get(str(own), Surroundings())
        kept = Surroundings()
        if not self._configures_router(own):
            first = before if before.forwards or before.gateway else host
            kept = replace(kept, forwards=first.forwards, gateway=first.gateway)
            host = replace(host, forwards=first.forwards, gateway=first.gateway)
        first = before if _has_near_resolver(before, own) else host
        if OPT_DNS not in self._options() and _has_near_resolver(first, own):
            kept = replace(kept, answers_at=first.answers_at, name_servers=first.name_servers)
            host = replace(host, answers_at=first.answers_at, name_servers=first.name_servers)
        if kept != before:
            remember(self._kept, str(own), kept, MAX_CLIENT_INTERFACES)
            self._is_saved = False
        if not self._is_saved:
            self._save()
        return host

    def _configures_router(self, own: IPv4Interface) -> bool:
        routers = addresses_in(self._options().get(OPT_ROUTER, b""))
        return THIS_SERVER in routers or any(IPv4Address(router) in own.network for router in routers)

    def _save(self) -> None:
        with contextlib.suppress(OSError):  # the next call tries again
            with replacing(self._file, is_durable=False) as file:  # the event loop must not wait for a sync
                file.write(json.dumps({own: astuple(kept) for own, kept in self._kept.items()}).encode())
            self._is_saved = True


def _has_near_resolver(host: Surroundings, own: IPv4Interface) -> bool:
    """Return whether a DNS server is in the clients' network. Any other may only stand in for one that starts late."""
    return any(IPv4Address(server) in own.network for server in (*host.answers_at, *host.name_servers))


def _load(file: Path) -> OrderedDict[str, Surroundings]:
    """Read the file. If it is missing or damaged, the defaults are found anew."""
    kept = OrderedDict[str, Surroundings]()
    with contextlib.suppress(OSError, ValueError, TypeError, AttributeError, RecursionError):
        for own, (forwards, gateway, answers_at, name_servers) in json.loads(file.read_bytes()).items():
            kept[own] = Surroundings(
                bool(forwards), _address(gateway), tuple(map(_address, answers_at)), tuple(map(_address, name_servers))
            )
    return kept


def _address(stored: object) -> int:
    return int(IPv4Address(stored))
