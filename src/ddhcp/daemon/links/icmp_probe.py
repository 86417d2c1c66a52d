"""Probe addresses behind relays with ICMP echo requests (RFC 2131 3.1, RFC 792)."""

from __future__ import annotations

import os
import socket
import struct
from collections import OrderedDict

from ...core.effects import ProbeAddress
from ...core.events import AddressProbed
from ...core.state.lease import UNIDENTIFIED
from ...primitives.identifiers import Address

_ECHO_REPLY, _ECHO_REQUEST = 0, 8
_SOL_RAW, _ICMP_FILTER = 255, 1  # raw(7)
_TOKEN_SIZE = 12  # identifier, sequence number and data
_MAX_PACKET = 128
_BATCH = 64


class IcmpProber:
    """A raw ICMP socket. Raises OSError if it cannot be opened."""

    def __init__(self) -> None:
        self._pending: OrderedDict[int, tuple[float, bytes]] = OrderedDict()  # deadline and token, by address
        self._socket = socket.socket(socket.AF_INET, socket.SOCK_RAW | socket.SOCK_NONBLOCK, socket.IPPROTO_ICMP)
        self._socket.setsockopt(_SOL_RAW, _ICMP_FILTER, struct.pack("=I", 0xFFFFFFFF ^ 1 << _ECHO_REPLY))

    def fileno(self) -> int:
        """The descriptor to watch for ICMP echo replies."""
        return self._socket.fileno()

    def probe(self, effect: ProbeAddress, now: float) -> None:
        """Send an ICMP echo request to detect an address conflict. Raises OSError."""
        while self._pending and next(iter(self._pending.values()))[0] < now:
            self._pending.popitem(last=False)
        token = os.urandom(_TOKEN_SIZE)  # so that only a host that saw the request can take the address out of service
        self._pending.pop(effect.address, None)
        self._pending[effect.address] = now + effect.timeout_s, token
        head = bytes((_ECHO_REQUEST, 0))
        checksum = -int.from_bytes(head + token, "big") % 0xFFFF  # RFC 1071
        destination = socket.inet_ntoa(effect.address.to_bytes(4, "big"))
        self._socket.sendto(head + checksum.to_bytes(2, "big") + token, (destination, 0))

    def receive(self) -> list[AddressProbed]:
        """Read the pending replies to this node's ICMP echo requests. Raises OSError."""
        found = []
        for _ in range(_BATCH):
            try:
                packet = self._socket.recv(_MAX_PACKET)
            except BlockingIOError:
                break
            address, icmp = int.from_bytes(packet[12:16], "big"), packet[(packet[0] & 0xF) * 4 :]
            if address in self._pending and icmp[4:] == self._pending[address][1]:
                del self._pending[address]
                found.append(AddressProbed("", Address(address), True, UNIDENTIFIED))
        return found

    def close(self) -> None:
        """Close the ICMP socket."""
        self._socket.close()
