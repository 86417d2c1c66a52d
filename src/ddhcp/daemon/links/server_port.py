"""Bind UDP port 67 on one interface, beside a DHCP server for other interfaces.

dnsmasq binds the port on all interfaces, whichever it serves, and with ``bind-dynamic`` or ``bind-interfaces`` allows
sharing it. The kernel then delivers unicasts to the socket that is bound to the receiving interface.
"""

from __future__ import annotations

import errno
import socket

from ...dhcp.constants import SERVER_PORT


def bind_server_port(sock: socket.socket) -> bool:
    """Bind a socket that has SO_BINDTODEVICE set. Return whether another program holds the port on all interfaces.

    Raises OSError if that program does not share the port, or if one holds it on this very interface.
    """
    is_shared = False
    try:
        sock.bind(("", SERVER_PORT))
    except OSError as error:
        if error.errno != errno.EADDRINUSE or not _is_held_on_all_interfaces():
            raise
        is_shared = True
    sock.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)  # also after the bind: dnsmasq may start later
    if is_shared:
        sock.bind(("", SERVER_PORT))
    return is_shared


def _is_held_on_all_interfaces() -> bool:
    """Test whether UDP port 67 is taken on the loopback interface, which no server binds on its own."""
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as probe:
        probe.setsockopt(socket.SOL_SOCKET, socket.SO_BINDTODEVICE, b"lo")
        try:
            probe.bind(("", SERVER_PORT))
        except OSError as error:
            return error.errno == errno.EADDRINUSE
    return False
