"""Turn the test network into a LAN, on which several DHCP servers use one Ethernet for clients and peers.

Normally each node has its own client network, its *realm*. Here all nodes are plugged into that of realm 0, and the
argument ``realm`` only says which server is meant.
"""

import random
import time
from collections.abc import Callable, Iterable, Mapping, Sequence
from ipaddress import IPv4Address
from subprocess import Popen

from ddhcp.dhcp_client import ClientState
from ddhcp.testbed import kernel, layout
from ddhcp.testbed.dhcpclient import ClientGroup, DhcpClient
from ddhcp.testbed.nodes import Node

from .mesh import Mesh
from .rewiring import Rewiring


class Lan:
    """A test network in which all nodes share one client network.

    ``addresses``: the nodes' addresses, from 10.0.0.1. ``crowd``: the built-in DHCP clients, which run in this process.
    """

    def __init__(self, mesh: Mesh) -> None:
        self.mesh = mesh
        self.addresses: list[str] = []
        for realm in mesh.network.realm_numbers():
            self.addresses.append(str(IPv4Address(layout.GATEWAY) + realm))
            self._plug_in(realm)
        self.crowd = ClientGroup(layout.realm_bridge(0), [])

    def _plug_in(self, realm: int) -> None:
        """Move a node's client interface to the common bridge, and give it a MAC and an IP address of its own."""
        with Rewiring() as main, Rewiring(self.mesh.network.require_realm(realm)) as inside:
            port = main.links()[layout.realm_uplink(realm)]
            bridge = main.links()[layout.realm_bridge(0)]
            interface = inside.links()[layout.CLIENT_INTERFACE].index
            main.set_master(port.index, bridge.index)
            inside.remove_addresses(interface)  # the link-local address derives from the old MAC address
            inside.set_down(interface)
            inside.set_mac(interface, f"02:dd:c0:06:00:{realm:02x}")
            inside.set_up(interface)
            inside.add_address(interface, self.addresses[realm], layout.PREFIX_LEN)

    def start(self, realm: int, *arguments: str, setup: str = "") -> Node:
        """Start ddhcp with one interface for both clients and peers."""
        links = ("-c", layout.CLIENT_INTERFACE, "-i", layout.CLIENT_INTERFACE)
        return self.mesh.start(realm, *links, *arguments, setup=setup)

    def run(self, realm: int, command: Sequence[str], environment: Mapping[str, str]) -> Popen[bytes]:
        """Start a program in a server's namespace; it dies with the calling process."""
        namespace = self.mesh.network.require_realm(realm)

        def enter() -> None:
            kernel.die_with_parent()
            kernel.join(namespace)

        return Popen(command, env=environment, preexec_fn=enter)

    def unplug(self, realm: int, *, is_down: bool = True) -> None:
        """Take a server's LAN link down, or bring it up again if ``is_down`` is false."""
        with Rewiring() as main:
            port = main.links()[layout.realm_uplink(realm)].index
            (main.set_down if is_down else main.set_up)(port)

    def switch_on(self, clients: Iterable[DhcpClient]) -> None:
        """Attach and start DHCP clients on the test LAN."""
        for client in clients:
            self.crowd.clients[client.mac] = client
            client.start(time.monotonic())

    def lease(self, clients: Iterable[DhcpClient], timeout_s: float = 30) -> None:
        """Start DHCP clients and wait until each has a lease. Raises :class:`TimeoutError`."""
        clients = list(clients)
        self.switch_on(clients)
        self.wait(clients, timeout_s)

    def wait(self, clients: Iterable[DhcpClient], timeout_s: float = 30) -> None:
        """Wait until all clients are BOUND. Raises :class:`TimeoutError`."""
        clients = list(clients)
        if not self.crowd.run(lambda: all(client.state == "BOUND" for client in clients), timeout_s):
            states = sorted({client.state for client in clients})
            raise TimeoutError(f"a lease for each client: not within {timeout_s:g} s; some are {', '.join(states)}")

    def rebind(self, clients: Iterable[DhcpClient]) -> None:
        """Make the clients rebind now."""
        for client in clients:
            if client.address:
                client.begin(ClientState.REBINDING, time.monotonic())

    def close(self) -> None:
        """Close the clients' socket."""
        self.crowd.close()


def new_clients(
    count: int, first: int = 0, kind: Callable[[bytes, random.Random], DhcpClient] = DhcpClient
) -> list[DhcpClient]:
    """Create clients with distinct MAC addresses, numbered from ``first``."""
    return [kind(bytes((2, 0, 0, 9, *divmod(n, 256))), random.Random(n)) for n in range(first, first + count)]
