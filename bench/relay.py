"""Put the load generator's clients behind a relay agent."""

import struct
from collections.abc import Sequence

from bench.frames import BOOTP_SIZE, FRAME_SIZE, SLOT_SIZE, ClientFrames, checksum
from bench.network import GIADDR, LAN_END, NEXT_HOP, NEXT_HOP_MAC, server_address, server_mac
from bench.packet_socket import BATCH, BatchLink

SERVER_PORT, CLIENT_PORT = 67, 68
_HEADERS = FRAME_SIZE - BOOTP_SIZE
_HOPS, _GIADDR = _HEADERS + 3, _HEADERS + 24
_BROADCAST = 0xFF  # the first byte of a frame


class RelayLink:
    """A link on which a relay agent sends each broadcast to all ``servers``. Unicast renewals are only routed."""

    def __init__(self, frames: ClientFrames, servers: int) -> None:
        self._frames = frames.buffer
        self._headers = [_headers(number) for number in range(servers)]
        self._giaddr = GIADDR.packed
        self._outgoing = bytearray(BATCH * servers * SLOT_SIZE)
        self._link = BatchLink(LAN_END, range(SERVER_PORT, CLIENT_PORT + 1), FRAME_SIZE, self._outgoing, SLOT_SIZE)
        self.incoming, self.starts = self._link.incoming, self._link.starts
        self.receive, self.length, self.close = self._link.receive, self._link.length, self._link.close

    def send(self, numbers: Sequence[int]) -> None:
        """Send the prepared frames of the clients with these numbers."""
        outgoing = self._outgoing
        for begin in range(0, len(numbers), BATCH):
            at = 0
            for number in numbers[begin : begin + BATCH]:
                for frame in self._relayed(self._frames[number * SLOT_SIZE : number * SLOT_SIZE + FRAME_SIZE]):
                    outgoing[at : at + FRAME_SIZE] = frame
                    at += SLOT_SIZE
            self._link.send(range(at // SLOT_SIZE))

    def _relayed(self, frame: bytearray) -> Sequence[bytes | bytearray]:
        if frame[0] != _BROADCAST:
            return (frame,)
        frame[_HOPS], frame[_GIADDR : _GIADDR + 4] = 1, self._giaddr
        return [headers + frame[_HEADERS:] for headers in self._headers]


def _headers(server: int) -> bytes:
    """Return the Ethernet, IP and UDP headers from the relay to a server. UDP needs no checksum over IPv4."""
    addresses = NEXT_HOP.packed + server_address(server).packed
    start = struct.pack(">BBHHHBB", 0x45, 0, 28 + BOOTP_SIZE, 0, 0, 64, 17)
    macs = bytes.fromhex((server_mac(server) + NEXT_HOP_MAC).replace(":", ""))
    udp = struct.pack(">HHHH", SERVER_PORT, SERVER_PORT, 8 + BOOTP_SIZE, 0)
    return macs + b"\x08\x00" + start + checksum(start + addresses) + addresses + udp
