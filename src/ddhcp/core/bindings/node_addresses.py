"""Keep the IPv4 addresses that nodes have on any interface from being leased.

Example: each node of LibreMesh has an address of its own inside the clients' range. No ARP probe finds that address:
a machine does not answer its own probe, and the probe may not reach other nodes. So each node lists such addresses in
its HELLO. An interface may have its address from this very swarm, and is recognised by its MAC address.
"""

from __future__ import annotations

import math
from typing import Final

from ...primitives.identifiers import Address, NodeIdentity
from ...swarm import Hello, InterfaceAddress
from ..identity.peer import Peer
from ..membership.discovery import PeerDiscovery
from ..state.component import Component, State
from .address_space import AddressSpace

# A HELLO can be lost, so a changed list is repeated after these pauses. The last recurs unless the list is empty.
REPEATS_S: Final[tuple[float, ...]] = (5.0, 60.0, 600.0, 3600.0)


class NodeAddresses(Component):
    """Writes ``own_addresses`` and ``node_macs`` of the context. ``of_machine``: all of this machine's addresses."""

    def __init__(self, state: State, discovery: PeerDiscovery, address_space: AddressSpace) -> None:
        super().__init__(state)
        self._discovery = discovery
        self._address_space = address_space
        self.of_machine: tuple[InterfaceAddress, ...] = ()
        self._of_peers: dict[NodeIdentity, tuple[InterfaceAddress, ...]] = {}  # only of those in the peer table
        self._advertise_at = math.inf
        self._repeats = 0

    def refresh(self, now: float) -> None:
        """Apply a change of this machine's addresses or of the ranges."""
        context = self._context
        served = {link.address for link in context.served}  # HELLO has these already
        own = [each for each in self._in_ranges(self.of_machine) if each.address not in served]
        if own != context.own_addresses:
            context.own_addresses = own
            self._advertise_at = now
            self._repeats = 0
        self._exclude()

    def on_hello(self, peer: Peer, hello: Hello) -> None:
        """Replace a peer's addresses. They stay excluded while the peer is silent, since it may be running."""
        if not hello.addresses and (hello.blocks or hello.wanted):
            return  # the message may have had no room for them
        if hello.addresses != self._of_peers.get(peer.address, ()):
            self._of_peers[peer.address] = hello.addresses
            self._exclude()

    def _in_ranges(self, addresses: tuple[InterfaceAddress, ...]) -> list[InterfaceAddress]:
        plan = self._leases.plan
        return [each for each in addresses if each.address in plan.pool and plan.is_dynamic(each.address)]

    def _exclude(self) -> None:
        self._of_peers = {node: each for node, each in self._of_peers.items() if self._peers.get(node) is not None}
        of_peers = [each for addresses in self._of_peers.values() for each in self._in_ranges(addresses)]
        macs: dict[Address, bytes] = {each.address: each.mac for each in of_peers + self._context.own_addresses}
        for address in [*self._context.node_macs, *macs]:
            self._address_space.set_in_use(address, address in macs)
        self._context.node_macs = macs

    def deadline(self) -> float:
        """Return when to tell the peers this node's addresses, infinity if never."""
        return self._advertise_at

    def run(self, now: float) -> None:
        """Tell the peers this node's addresses, if that is due."""
        if now < self._advertise_at:
            return
        self._discovery.advertise(now)
        self._advertise_at = now + REPEATS_S[self._repeats]
        if self._repeats < len(REPEATS_S) - 1:
            self._repeats += 1
        elif not self._context.own_addresses:
            self._advertise_at = math.inf
