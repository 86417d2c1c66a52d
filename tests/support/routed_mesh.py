"""A virtual mesh whose nodes reach each other by routes, and hear only their radio neighbours on the server link."""

import heapq
import random
from collections import Counter
from dataclasses import replace

from ddhcp.core import Node
from ddhcp.core import effects as f
from ddhcp.core import events as e
from ddhcp.swarm import Key, KeyRing
from support.moving_lan import routed_address
from support.virtual_mesh import MESH, VirtualMesh

_KEY = Key.derive(b"the key of a routed mesh")
_ROUTE_DELAY_S = 0.002


class RoutedMesh(VirtualMesh):
    """All nodes name the first. ``links``: the pairs of neighbours. ``routed``: datagrams by sender and receiver."""

    def __init__(self, nodes: int, links=(), *, seed: int = 0) -> None:
        self.links = set(links)
        self.routed = Counter()  # the receiver is None if no node has the address
        self.moved = {}  # the routed addresses of the nodes that have left their first one
        super().__init__(nodes, replace(MESH, keys=KeyRing(_KEY, (_KEY,))), seed=seed)

    def join(self) -> int:
        """Start a further node, and return its number."""
        number = len(self.nodes)
        self.add(Node(self.nodes[0].config, random.Random(number)))
        self._boot(number)
        return number

    def keeps_address(self, home: int, other: int) -> bool:
        """Return whether a new device of one node can roam to another at once."""
        (device,) = self.arrive(home, gap_s=25)
        address = self.held()[device.number]
        expires_at = device.expires_at
        device.node = other
        device.asks_at = self.now
        self.live(10)
        return device.address == address and device.expires_at > expires_at

    def _boot(self, number: int, *, has_carrier: bool = True) -> None:
        super()._boot(number, has_carrier=has_carrier)
        if number:
            self.feed(number, e.PeersNamed((routed_address(0),)))

    def _carry(self, sender: int, receiver: int, data: bytes, *, is_multicast: bool) -> None:
        if (sender, receiver) in self.links or (receiver, sender) in self.links:
            super()._carry(sender, receiver, data, is_multicast=is_multicast)

    def _perform(self, number: int, effect: f.Effect) -> None:
        if not isinstance(effect, f.SendUnicast) or effect.destination.startswith(b"\xfe\x80"):
            super()._perform(number, effect)
            return
        addresses = [self.moved.get(each, routed_address(each)) for each in range(len(self.nodes))]
        receiver = addresses.index(effect.destination) if effect.destination in addresses else None
        self.routed[number, receiver] += 1
        if receiver is None:
            return
        self._sequence += 1
        event = e.SwarmReceived(effect.data, addresses[number], False)
        heapq.heappush(self._in_flight, (self.now + _ROUTE_DELAY_S, self._sequence, receiver, event))
