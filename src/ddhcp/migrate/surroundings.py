"""The addresses of the machine that the other server runs on: some servers' settings only make sense with them."""

from __future__ import annotations

import contextlib
import socket
from collections.abc import Iterable, Mapping, Set
from ipaddress import IPv4Address, IPv4Interface, IPv4Network

from ..daemon.links.host_network import look_around
from ..daemon.links.interfaces import look
from .options import DNS_SERVERS, ROUTERS

_LONGEST_NETWORK = 30  # a longer prefix is a single host's


class Surroundings:
    """Interfaces by name ("" if it is not known) with their addresses. What was added last goes before the rest."""

    def __init__(
        self, found: Iterable[tuple[str, IPv4Interface]] = (), is_not: Mapping[IPv4Address, Set[int]] | None = None
    ) -> None:
        """``is_not``: options in which an address is of no use to clients, as it is no router or no name server."""
        self._is_not = dict(is_not or {})
        self._here = list(found)
        self._found = list(self._here)

    def add(self, name: str, address: IPv4Interface) -> None:
        """Learn of another one, which may be anything."""
        self._is_not.pop(address.ip, None)
        self._found.insert(0, (name, address))

    def network_of(self, *addresses: IPv4Address) -> IPv4Network | None:
        """The network that has all of them."""
        for _, each in self._found:
            if each.network.prefixlen <= _LONGEST_NETWORK and all(address in each.network for address in addresses):
                return each.network
        return None

    def address_in(self, network: IPv4Network) -> IPv4Address | None:
        """The server's own address in a network."""
        return next((each.ip for _, each in self._found if each.ip in network), None)

    def is_not(self, address: IPv4Address) -> Set[int]:
        """The options in which clients cannot have been told of an address."""
        return self._is_not.get(address, frozenset())

    def interface_in(self, network: IPv4Network) -> str:
        """The interface that is in a network, before all one of this machine; "" if none is known."""
        return next((name for name, each in (*self._here, *self._found) if name and each.ip in network), "")

    def of_interface(self, name: str) -> IPv4Interface | None:
        """The address of an interface."""
        return next((each for known, each in self._found if known == name), None)


def of_this_machine() -> Surroundings:
    """The interfaces of this machine that have an address."""
    found, is_not = [], {}
    for _, name in socket.if_nameindex():
        with contextlib.suppress(OSError):
            interface = look(name)
            if interface is not None and interface.ipv4 is not None:
                address = IPv4Interface(interface.ipv4)
                if not address.is_loopback:
                    found.append((name, address))
                    around = look_around(interface)
                    roles = {ROUTERS: around.forwards, DNS_SERVERS: int(address.ip) in around.answers_at}
                    is_not[address.ip] = {code for code, is_so in roles.items() if not is_so}
    return Surroundings(found, is_not)
