"""The UDP port for peers that are reached by address, over IPv4 or IPv6.

The core sees IPv4 peers as mapped addresses (RFC 4291 2.5.5.2).
"""

from __future__ import annotations

import errno
import socket
from typing import Final

from ...core.effects import SendUnicast
from ...core.events import SwarmReceived
from .server_link import IPV4_MAPPED, PeerReceiver, open_socket, prepare_socket

_IP_MTU_DISCOVER: Final = 10  # <linux/in.h>
_IP_PMTUDISC_DONT: Final = 0


class RoutedPort:
    """A socket on all addresses. Raises OSError if it cannot be opened."""

    def __init__(self, port: int) -> None:
        self._port = port
        try:
            self.socket = open_socket(None)
        except OSError as error:
            if error.errno != errno.EAFNOSUPPORT:  # the kernel has no IPv6
                raise
            self.socket = prepare_socket(socket.socket(socket.AF_INET, socket.SOCK_DGRAM | socket.SOCK_NONBLOCK))
        self._has_ipv6 = self.socket.family == socket.AF_INET6
        try:
            # Routers may fragment: tunnels between sites often lose the ICMP errors of path MTU discovery.
            self.socket.setsockopt(socket.IPPROTO_IP, _IP_MTU_DISCOVER, _IP_PMTUDISC_DONT)
            self.socket.bind(("", port))
        except OSError:
            self.socket.close()
            raise
        self._incoming = PeerReceiver(is_ipv4=not self._has_ipv6)

    def receive(self) -> list[SwarmReceived]:
        """Read a batch of pending datagrams. Raises OSError."""
        return self._incoming.receive_from(self.socket, is_multicast=False)

    def send(self, effect: SendUnicast) -> None:
        """Send a datagram to the same port of a peer. Raises OSError."""
        if self._has_ipv6:
            host = socket.inet_ntop(socket.AF_INET6, effect.destination)
        elif effect.destination.startswith(IPV4_MAPPED):
            host = socket.inet_ntoa(effect.destination[len(IPV4_MAPPED) :])
        else:
            raise OSError(errno.ENETUNREACH, "the kernel has no IPv6")
        self.socket.sendto(effect.data, (host, self._port))

    def close(self) -> None:
        """Close the socket."""
        self.socket.close()


def describe_port_error(port: int, error: OSError) -> str:
    """Explain why the port cannot be opened, and what helps."""
    if error.errno == errno.EADDRINUSE:
        return f"UDP port {port} is taken; stop the program that uses it, or set another swarm.routed-port on all nodes"
    return f"UDP port {port} (swarm.routed-port) cannot be opened: {error.strerror or error}"
