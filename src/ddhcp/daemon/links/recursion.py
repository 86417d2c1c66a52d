"""Ask a name server whether it resolves names for its clients."""

from __future__ import annotations

import os
import socket
import struct
from ipaddress import IPv4Address, IPv6Address

DOMAIN_PORT = 53
_HEADER = struct.Struct("!2s5H")  # id, flags, and the sizes of the four sections
_QR, _RD, _RA = 0x8000, 0x0100, 0x0080
_QUESTION = b"\x09localhost\0\0\1\0\1"  # a resolver answers that at once, without asking others (RFC 6761 6.3)


def offers_recursion(server: IPv4Address | IPv6Address, timeout_s: float) -> bool | None:
    """Return the RA bit of the server's answer (RFC 1035 4.1.1), or None if there is no answer in time."""
    number = os.urandom(2)
    try:
        with socket.socket(socket.AF_INET if server.version == 4 else socket.AF_INET6, socket.SOCK_DGRAM) as sock:
            sock.settimeout(timeout_s)
            sock.connect((str(server), DOMAIN_PORT))
            sock.send(_HEADER.pack(number, _RD, 1, 0, 0, 0) + _QUESTION)
            answered, flags, *_ = _HEADER.unpack(sock.recv(_HEADER.size))
    except (OSError, struct.error):
        return None
    return bool(flags & _RA) if answered == number and flags & _QR else None
