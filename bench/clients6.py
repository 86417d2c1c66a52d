"""The load generator's DHCPv6 clients (RFC 8415). They share one link-local address, and differ by their DUIDs."""

import contextlib
import select
import socket
import struct
import time
from collections.abc import Sequence

from bench.clients import Crowd
from bench.frames import ACK, NAK, OFFER, mac
from bench.packet_socket import BATCH, enlarge_buffers

CLIENT_PORT, SERVER_PORT = 546, 547
ALL_SERVERS = "ff02::1:2"
SOLICIT, ADVERTISE, REQUEST, RENEW, REPLY = 1, 2, 3, 5, 7
_CLIENT_ID, _SERVER_ID, _IA_NA, _IA_ADDRESS, _OPTION_REQUEST, _ELAPSED_TIME = 1, 2, 3, 5, 6, 8
_DUID_LL = b"\0\3\0\1"  # of Ethernet
_IA_HEAD = struct.pack(">III", 1, 0, 0)  # IAID, T1, T2
_OPTION = struct.Struct(">HH")
_XIDS = 1 << 24


def _option(code: int, value: bytes) -> bytes:
    return _OPTION.pack(code, len(value)) + value


_COMMON = _option(_ELAPSED_TIME, bytes(2)) + _option(_OPTION_REQUEST, struct.pack(">HH", 23, 82))  # DNS, SOL_MAX_RT


def options_of(data: bytes, at: int) -> dict[int, bytes]:
    """Return the options that begin at offset ``at``, by code."""
    found = {}
    while at + 4 <= len(data):
        code, length = _OPTION.unpack_from(data, at)
        found[code] = data[at + 4 : at + 4 + length]
        at += 4 + length
    return found


class MulticastLink:
    """Sends ``outgoing`` messages to all servers on a link, and receives replies into ``incoming``.

    ``relay``: the address from which to send as a relay agent.
    """

    def __init__(self, interface: str, count: int, relay: str = "") -> None:
        self._socket = socket.socket(socket.AF_INET6, socket.SOCK_DGRAM)
        enlarge_buffers(self._socket)
        self._socket.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_MULTICAST_LOOP, 0)
        self._socket.bind((relay, SERVER_PORT) if relay else ("::", CLIENT_PORT))
        self._servers = (ALL_SERVERS, SERVER_PORT, 0, socket.if_nametoindex(interface))
        self.outgoing = [b""] * count
        self.incoming: list[bytes] = []

    def close(self) -> None:
        """Close the socket."""
        self._socket.close()

    def fileno(self) -> int:
        """Return the socket's file descriptor."""
        return self._socket.fileno()

    def send(self, numbers: Sequence[int]) -> None:
        """Send the prepared messages of the clients with these numbers."""
        for number in numbers:
            self._socket.sendto(self.outgoing[number], self._servers)

    def receive(self, wait_s: float) -> int:
        """Wait up to ``wait_s`` for replies, and return the number received."""
        self.incoming = []
        if select.select([self._socket], [], [], wait_s)[0]:
            with contextlib.suppress(BlockingIOError):
                while len(self.incoming) < BATCH:
                    self.incoming.append(self._socket.recv(1500, socket.MSG_DONTWAIT))
        return len(self.incoming)


class Clients6(Crowd):
    """Clients that ask for one address each. An Advertise counts as an OFFER, a Reply without an address as a NAK."""

    link: MulticastLink

    def __init__(self, link: MulticastLink) -> None:
        super().__init__(len(link.outgoing), time.perf_counter_ns)
        self.link = link
        self._server_ids: dict[int, bytes] = {}  # by advertised address
        self._xid = 0

    def discover(self, client: int) -> None:
        """Prepare a Solicit as the client's next message."""
        self.requesting[client] = 0
        self._prepare(client, SOLICIT, _option(_IA_NA, _IA_HEAD))

    def choose(self, client: int, address: int) -> None:
        """Prepare a Request for the advertised ``address`` as the client's next message."""
        self.requesting[client] = 1
        self._prepare(client, REQUEST, self._binding(address))

    def renew(self, client: int) -> None:
        """Prepare a Renew as a bound client's next message."""
        self._prepare(client, RENEW, self._binding(self.addresses[client]))

    def _binding(self, address: int) -> bytes:
        lease = _option(_IA_ADDRESS, address.to_bytes(16, "big") + bytes(8))
        return _option(_SERVER_ID, self._server_ids[address]) + _option(_IA_NA, _IA_HEAD + lease)

    def _prepare(self, client: int, kind: int, options: bytes) -> None:
        self.link.outgoing[client] = bytes((kind, 0, 0, 0)) + _option(_CLIENT_ID, _DUID_LL + mac(client)) + options
        self.link.outgoing[client] += _COMMON
        self.begin_exchange(client)

    def begin_exchange(self, client: int) -> None:
        """Give the client's next message a new transaction ID."""
        self._xid = (self._xid + 1) % _XIDS
        message = self.link.outgoing[client]
        self.link.outgoing[client] = message[:1] + self._xid.to_bytes(3, "big") + message[4:]

    def replies(self, count: int) -> list[tuple[int, int, int]]:
        """Parse ``count`` received messages; return (client, type, address) for those that match a transaction."""
        found = []
        for message in self.link.incoming[:count]:
            options = options_of(message, 4)
            client = int.from_bytes(options.get(_CLIENT_ID, b"")[-4:], "big")
            if client >= self.count or self.link.outgoing[client][1:4] != message[1:4]:
                self.foreign += 1
                continue
            lease = options_of(options.get(_IA_NA, b""), len(_IA_HEAD)).get(_IA_ADDRESS, b"")
            address = int.from_bytes(lease[:16], "big") if any(lease[20:24]) else 0  # if it has a valid lifetime
            if message[0] == ADVERTISE and address:
                self._server_ids[address] = options.get(_SERVER_ID, b"")
                found.append((client, OFFER, address))
            elif message[0] == REPLY:
                found.append((client, ACK if address else NAK, address))
        return found
