"""Connect the DHCPv6 clients of the tests to a real server in the lab."""

import contextlib
import socket
from collections.abc import Iterator
from random import Random

from ddhcp.dhcp6 import Message
from ddhcp.dhcp6 import constants as c
from support.server_lab import PATIENCE_S


class Wire6:
    """Carries the messages of clients to the server in the lab."""

    def __init__(self, sockets: dict[int, socket.socket]) -> None:
        self.rng, self._sockets = Random(0), sockets

    def send6(self, request: Message, at: None, *, source: str, sender_mac: bytes) -> list[Message]:
        link = self._sockets[c.SERVER_PORT if request.relays else c.CLIENT_PORT]
        link.sendto(request.encode(), ("ff02::1:2", c.SERVER_PORT, 0, socket.if_nametoindex("probe0")))
        while (answer := Message.decode(link.recv(2048))).xid != request.xid:
            pass
        return [answer]


@contextlib.contextmanager
def connected() -> Iterator[Wire6]:
    with contextlib.ExitStack() as stack:
        ports = (c.CLIENT_PORT, c.SERVER_PORT)
        sockets = {port: stack.enter_context(socket.socket(socket.AF_INET6, socket.SOCK_DGRAM)) for port in ports}
        for port, each in sockets.items():
            each.settimeout(PATIENCE_S)
            each.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_MULTICAST_LOOP, 0)
            each.bind(("::", port))
        yield Wire6(sockets)
