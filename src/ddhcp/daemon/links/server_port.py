"""Bind a server's UDP port on one interface, beside a DHCP server for other interfaces.

dnsmasq binds the port on all interfaces, whichever it serves, and with ``bind-dynamic`` or ``bind-interfaces`` allows
sharing it. The kernel then delivers unicasts to the socket that is bound to the receiving interface.
"""

from __future__ import annotations

import errno
import socket


def bind_server_port(sock: socket.socket, port: int) -> bool:
    """Bind a socket that has SO_BINDTODEVICE set. Return whether another program holds the port on all interfaces.

    Raises OSError if that program does not share the port, or if one holds it on this very interface.
    """
    is_shared = False
    try:
        sock.bind(("", port))
    except OSError as error:
        if error.errno != errno.EADDRINUSE or not _is_held_on_all_interfaces(sock.family, port):
            raise
        is_shared = True
    sock.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)  # also after the bind: dnsmasq may start later
    if is_shared:
        sock.bind(("", port))
    return is_shared


def _is_held_on_all_interfaces(family: int, port: int) -> bool:
    """Test whether a UDP port is taken on the loopback interface, which no server binds on its own."""
    with socket.socket(family, socket.SOCK_DGRAM) as probe:
        probe.setsockopt(socket.SOL_SOCKET, socket.SO_BINDTODEVICE, b"lo")
        try:
            probe.bind(("", port))
        except OSError as error:
            return error.errno == errno.EADDRINUSE
    return False
