"""Read this host's forwarding state, gateway and DNS servers, to derive default DHCP options."""

from __future__ import annotations

import contextlib
import ipaddress
import sys
from collections.abc import Iterable, Iterator
from pathlib import Path

from ...core.events import Surroundings
from .interfaces import Interface
from .routes import route_to

_ANYWHERE = 0xCB007101  # a documentation address (RFC 5737), matched only by a default route
_DOMAIN_PORT = 53
_LISTENING = "07"  # how /proc/net/udp shows a socket that is not connected
# With systemd-resolved, the first file names only the local stub and the second its upstream servers.
RESOLVER_FILES = (Path("/etc/resolv.conf"), Path("/run/systemd/resolve/resolv.conf"))
SOCKET_TABLES = (Path("/proc/net/udp"), Path("/proc/net/udp6"))
FORWARDING = "/proc/sys/net/ipv4/conf/{}/forwarding"
MAX_NAME_SERVERS = 3  # the resolver's MAXNS
MAX_RESOLVER_BYTES = 65536


def detect_network_defaults(interface: Interface) -> Surroundings:
    """Detect the router and DNS servers that clients on ``interface`` can use."""
    own = [address for address, _ in ((interface.ipv4,) if interface.ipv4 else ()) + interface.more_ipv4]
    return Surroundings(
        forwards=_text(Path(FORWARDING.format(interface.name))).strip() == "1",
        gateway=default_gateway(interface.index),
        answers_at=tuple(address for address in own if is_name_server(address)),
        name_servers=tuple(name_servers()),
    )


def default_gateway(index: int) -> int:
    """Return the default gateway if it is on the interface with this index, else 0."""
    route = route_to(_ANYWHERE)
    return route.gateway if route is not None and route.index == index else 0


def is_name_server(address: int, tables: tuple[Path, ...] = SOCKET_TABLES) -> bool:
    """Return whether a local DNS server listens on ``address``."""
    here = _in_host_order(address, 4)
    return any(bound in (here, "0" * 8, "0" * 32) for table in tables for bound in _bound_to(table, _DOMAIN_PORT))


def name_server_addresses6(own: Iterable[int], table: Path = SOCKET_TABLES[1]) -> tuple[int, ...]:
    """Return those of this host's IPv6 addresses on which a DNS server listens."""
    bound = set(_bound_to(table, _DOMAIN_PORT))
    return tuple(address for address in own if "0" * 32 in bound or _in_host_order(address, 16) in bound)


def _in_host_order(address: int, size: int) -> str:
    """Format an address as /proc/net does: in words of four bytes."""
    packed = address.to_bytes(size, "big")
    return "".join(f"{int.from_bytes(packed[at : at + 4], sys.byteorder):08X}" for at in range(0, size, 4))


def _bound_to(table: Path, port: int) -> Iterator[str]:
    """Yield the local addresses, in /proc format, of the sockets bound to ``port``."""
    for line in _text(table).splitlines()[1:]:
        fields = line.split()
        if len(fields) > 3 and fields[3] == _LISTENING:
            address, _, number = fields[1].partition(":")
            if int(number, 16) == port:
                yield address


def name_servers(files: tuple[Path, ...] = RESOLVER_FILES) -> list[int]:
    """Return this host's DNS resolvers, except those that only it can reach."""
    for path in files:
        found = []
        for line in _text(path, MAX_RESOLVER_BYTES).splitlines():
            words = line.split()
            if len(words) > 1 and words[0] == "nameserver":
                with contextlib.suppress(ValueError):
                    address = ipaddress.IPv4Address(words[1])
                    if not (address.is_loopback or address.is_unspecified or address.is_link_local):
                        found.append(int(address))
        if found:
            return found[:MAX_NAME_SERVERS]
    return []


def _text(path: Path, max_size: int = -1) -> str:
    try:
        with path.open(encoding="utf-8", errors="replace") as file:
            return file.read(max_size)
    except OSError:
        return ""
