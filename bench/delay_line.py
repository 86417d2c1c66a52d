"""Forward Ethernet frames between two interfaces after a fixed delay, which needs no netem in the kernel.

Usage: python -m bench.delay_line INTERFACE INTERFACE SECONDS
"""

import contextlib
import select
import socket
import sys
import time
from collections import deque

_ETH_P_ALL = 3
_SOL_PACKET = 263
_PACKET_VNET_HDR = 15  # keeps the offload state: a veth hands over frames without checksums, and unsegmented
_PACKET_IGNORE_OUTGOING = 23
_BUFFER_BYTES = 4 << 20
_MAX_FRAME = 1 << 17


def _open(interface: str) -> socket.socket:
    end = socket.socket(socket.AF_PACKET, socket.SOCK_RAW, 0)
    end.setsockopt(_SOL_PACKET, _PACKET_VNET_HDR, 1)
    end.setsockopt(_SOL_PACKET, _PACKET_IGNORE_OUTGOING, 1)
    end.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, _BUFFER_BYTES)
    end.bind((interface, _ETH_P_ALL))
    return end


def forward(first: socket.socket, second: socket.socket, delay_s: float) -> None:
    """Send what arrives on each socket through the other, ``delay_s`` later. Never returns."""
    opposite = {first: second, second: first}
    queue: deque[tuple[float, socket.socket, bytes]] = deque()
    while True:
        wait_s = max(0.0, queue[0][0] - time.monotonic()) if queue else None
        for end in select.select(opposite, [], [], wait_s)[0]:
            with contextlib.suppress(BlockingIOError):
                while frame := end.recv(_MAX_FRAME, socket.MSG_DONTWAIT):
                    queue.append((time.monotonic() + delay_s, opposite[end], frame))
        while queue and queue[0][0] <= time.monotonic():
            _, end, frame = queue.popleft()
            end.send(frame)


if __name__ == "__main__":
    forward(_open(sys.argv[1]), _open(sys.argv[2]), float(sys.argv[3]))
