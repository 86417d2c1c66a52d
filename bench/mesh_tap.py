"""Count what real nodes send on their server link, as the simulator's evaluation does."""

import socket
import struct
from collections import Counter

from ddhcp.sim.evaluation.traffic import FRAME_OVERHEAD, Traffic
from ddhcp.testbed import layout

_ETH_P_ALL = 3  # only such a socket sees frames before the bridge consumes them
_SOL_PACKET = 263
_PACKET_STATISTICS = 6
_PACKET_IGNORE_OUTGOING = 23  # the bridge's copies of each multicast would fill the buffer
_SO_RCVBUFFORCE = 33
_BUFFER_BYTES = 64 << 20
_IPV6 = b"\x86\xdd"
_NEXT_HEADER_AT = 20
_SOURCE = slice(22, 38)
_ICMP_TYPE_AT = 54
_TARGET = slice(62, 78)
_NEIGHBOUR_SOLICITATION = 135


class MeshTap:
    """Sees each frame once, at its sender's bridge port. Needs root."""

    def __init__(self, nodes: int) -> None:
        self._ports = {layout.server_port(node): node for node in range(nodes)}
        self._nodes: dict[bytes, int] = {}  # by link-local address
        self._socket = socket.socket(socket.AF_PACKET, socket.SOCK_RAW, socket.htons(_ETH_P_ALL))
        self._socket.setsockopt(_SOL_PACKET, _PACKET_IGNORE_OUTGOING, 1)
        self._socket.setsockopt(socket.SOL_SOCKET, _SO_RCVBUFFORCE, _BUFFER_BYTES)
        self._socket.setblocking(False)
        self._traffic = Traffic()
        self._solicited = Counter[int]()

    def read(self) -> None:
        """Count the frames that have arrived."""
        while True:
            try:
                frame, (interface, *_) = self._socket.recvfrom(2048)
            except BlockingIOError:
                return
            if interface in self._ports and frame[12:14] == _IPV6:
                self._count(frame, self._ports[interface])

    def _count(self, frame: bytes, sender: int) -> None:
        protocol = frame[_NEXT_HEADER_AT]
        is_solicitation = protocol == socket.IPPROTO_ICMPV6 and frame[_ICMP_TYPE_AT] == _NEIGHBOUR_SOLICITATION
        if protocol == socket.IPPROTO_UDP:
            self._nodes[frame[_SOURCE]] = sender
            self._traffic.count(frame[FRAME_OVERHEAD:], is_multicast=bool(frame[0] & 1))
        elif is_solicitation and frame[_TARGET] in self._nodes:
            self._solicited[self._nodes[frame[_TARGET]]] += 1

    def take(self) -> tuple[Traffic, Counter[int]]:
        """Return the traffic since the last call, and the neighbour solicitations for each node.

        Raises RuntimeError if frames were missed.
        """
        self.read()
        _, dropped = struct.unpack("II", self._socket.getsockopt(_SOL_PACKET, _PACKET_STATISTICS, 8))
        if dropped:
            raise RuntimeError(f"the capture missed {dropped} frames; use fewer nodes or an idle machine")
        counts = (self._traffic, self._solicited)
        self._traffic = Traffic()
        self._solicited = Counter()
        return counts
