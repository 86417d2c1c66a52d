"""Find out with an ICMP echo request whether some host already uses an address (RFC 2131 3.1, RFC 792).

This is for clients behind relay agents, whose links ARP probes cannot reach.
"""

from __future__ import annotations

import os
import socket
import struct
from typing import Final

from ...core.effects import ProbeAddress
from ...core.events import AddressProbed
from ...core.state.lease import UNIDENTIFIED
from ...primitives.identifiers import Address
from .datagrams import SendQueue
from .pending_probes import PendingProbes

_ECHO_REPLY: Final = 0
_ECHO_REQUEST: Final = 8
# raw(7)
_SOL_RAW = 255
_ICMP_FILTER = 1
_TOKEN_SIZE: Final = 12  # identifier, sequence number and data
_REQUEST: Final = struct.Struct(f"!BxH{_TOKEN_SIZE}s")  # type, code 0, checksum, token
_AF_INET: Final = socket.htons(socket.AF_INET)  # only the family of a sockaddr is in host byte order
_SOCKADDR: Final = struct.Struct("!H2xI8x")  # struct sockaddr_in: family, address
_MAX_PACKET: Final = 128
_BATCH: Final = 64


class IcmpProber:
    """A raw ICMP socket. Raises OSError if it cannot be opened."""

    def __init__(self) -> None:
        self._pending = PendingProbes()
        self._random = b""  # for the next tokens
        self._socket = socket.socket(socket.AF_INET, socket.SOCK_RAW | socket.SOCK_NONBLOCK, socket.IPPROTO_ICMP)
        # Each set bit blocks one ICMP type, so only echo replies are received.
        self._socket.setsockopt(_SOL_RAW, _ICMP_FILTER, struct.pack("=I", 0xFFFFFFFF ^ 1 << _ECHO_REPLY))
        self._requests = SendQueue(self._socket, _BATCH, _REQUEST.size, _SOCKADDR.size)

    def fileno(self) -> int:
        """The descriptor to watch for ICMP echo replies."""
        return self._socket.fileno()

    def probe(self, effect: ProbeAddress, now: float) -> None:
        """Queue an ICMP echo request for :meth:`flush`."""
        # A random token, so that only a host that saw the request can take the address out of service.
        random = self._random or os.urandom(_BATCH * _TOKEN_SIZE)
        token = random[:_TOKEN_SIZE]
        self._random = random[_TOKEN_SIZE:]
        self._pending.add(effect.address, effect.timeout_s, now, token)
        checksum = -(int.from_bytes(token, "big") % 0xFFFF + (_ECHO_REQUEST << 8)) % 0xFFFF  # RFC 1071
        self._requests.add(_REQUEST.pack(_ECHO_REQUEST, checksum, token), _SOCKADDR.pack(_AF_INET, effect.address))

    def flush(self) -> list[OSError]:
        """Send the queued echo requests and return the errors."""
        return self._requests.flush()

    def receive(self, now: float) -> list[AddressProbed]:
        """Read the pending replies to this node's ICMP echo requests. Raises OSError."""
        answered = []
        for _ in range(_BATCH):
            try:
                packet = self._socket.recv(_MAX_PACKET)
            except BlockingIOError:
                break
            address = int.from_bytes(packet[12:16], "big")  # the source in the IP header
            icmp = packet[(packet[0] & 0xF) * 4 :]  # after that header
            if self._pending.accept(address, now, token=icmp[4:]):
                answered.append(AddressProbed("", Address(address), True, UNIDENTIFIED))
        return answered

    def close(self) -> None:
        """Close the ICMP socket."""
        self._socket.close()
