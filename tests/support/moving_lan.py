"""A virtual LAN whose servers change their addresses, are cloned, or meet by a route instead of a link."""

import heapq
import random

from ddhcp.core import Node
from ddhcp.core import effects as f
from ddhcp.core import events as e
from support.virtual_lan import VirtualLan

ROUTE_DELAY_S = 0.05
RELAY = 0x0A000001


def link_local(host):
    return b"\xfe\x80" + host.to_bytes(14, "big")


def routed_address(number):
    return bytes(10) + b"\xff\xff" + bytes((192, 0, 2, number + 1))


class MovingLan(VirtualLan):
    """``macs``: those that differ from the first."""

    def __init__(self, servers=2, **settings):
        self.macs = {}
        super().__init__(servers, **settings)

    def server_mac(self, number):
        return self.macs.get(number) or super().server_mac(number)

    def replace_interface(self, number):
        """Give a server another MAC and link-local address from its next start."""
        self.macs[number] = b"\x02" + self.rng.randbytes(5)
        self.addresses[number] = link_local(int.from_bytes(self.macs[number], "big"))

    def move(self, number, address):
        """Change a running server's link-local address."""
        self.addresses[number] = address
        self.feed(number, e.ServerLinkUp(self.server_mac(number), address))

    def clone(self, original, onto=None):
        """Start a copy of a server's disk on a new machine, which has the client address of ``onto`` or a new one."""
        if onto is None:
            onto = len(self.nodes)
            self.add(Node(self.nodes[original].config, random.Random(0)))
        self.replace_interface(onto)
        self.restart(onto, self.disks[original].copy())
        return onto


class RoutedLan(MovingLan):
    """Servers without a common link. ``names``: for each server, those that its configuration names."""

    def __init__(self, names, **settings):
        self.names = names
        super().__init__(len(names), **settings)

    def client_link(self, number):
        return e.ClientLink("client0", 0xC0A80002 + (number << 8), 24, b"\x02\0\0\0\x01" + bytes((number,)))

    def _boot(self, number, *, has_carrier=True):
        super()._boot(number, has_carrier=has_carrier)
        self.feed(number, e.PeersNamed(tuple(map(routed_address, self.names[number]))))

    def client_sends(self, number, message, *, source=0, destination=0xFFFFFFFF):
        """Deliver a client's message through a relay."""
        message.giaddr = RELAY
        return super().client_sends(
            number, message, source=message.giaddr, destination=self.client_link(number).address
        )

    def _perform(self, number, effect):
        if isinstance(effect, f.SendUnicast):
            for receiver in range(len(self.nodes)):
                if effect.destination == routed_address(receiver) and not self.cut(number, receiver):
                    self._sequence += 1
                    event = e.SwarmReceived(effect.data, routed_address(number), False)
                    heapq.heappush(self._in_flight, (self.now + ROUTE_DELAY_S, self._sequence, receiver, event))
        elif not isinstance(effect, f.SendMulticast):
            super()._perform(number, effect)
