"""A running test network with its nodes and clients, for tests and for long runs with random faults.

Each node is a real daemon in its own namespace, and serves its own client network, its *realm*.
"""

import contextlib
import socket
from collections.abc import Collection, Mapping
from pathlib import Path
from types import TracebackType
from typing import Self

from ddhcp.testbed import kernel, layout
from ddhcp.testbed.clients import Clients, LeaseEvent
from ddhcp.testbed.network import Network, TestbedError
from ddhcp.testbed.nodes import Node
from ddhcp.testbed.programs import Program
from ddhcp.testbed.waiting import wait_until

GRANTED = ("BOUND", "RENEW", "REBIND", "REBOOT")  # dhclient's names for the events that follow an ACK

_FRAME_SIZE = 65536
_ETH_P_ALL = 3
_CAPTURE_BUFFER = 8 << 20


class Mesh:
    """A test network with nodes and clients, removed when the context exits. Call :func:`kernel.isolate` first."""

    def __init__(self, realms: int) -> None:
        self.network = Network()
        self.network.ensure(realms)
        self.clients = Clients(self.network)
        self.nodes: dict[int, Node] = {}

    def __enter__(self) -> Self:
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        self.close()

    def close(self) -> None:
        """Stop all processes and remove the test network."""
        self.network.stop()
        for node in self.nodes.values():
            node.process.wait()

    def start(self, realm: int, *arguments: str, environment: Mapping[str, str] | None = None, setup: str = "") -> Node:
        """Start a node in the realm (one node's client network) with these arguments (see :class:`Node`)."""
        self.nodes[realm] = Node(self.network, realm, arguments, environment, setup)
        return self.nodes[realm]

    def wait_for_blocks(self, timeout_s: float) -> None:
        """Wait until every running node owns an address block. Raises :class:`TestbedError` if a node exits."""
        nodes = [node for node in self.nodes.values() if node.running]

        def all_own_one() -> bool:
            for node in nodes:
                if not node.running:
                    raise TestbedError(f"the node of realm {node.realm} exited with status {node.process.returncode}")
            return all(node.blocks() for node in nodes)

        wait_until(all_own_one, timeout_s, "a block for every node")

    def join(self, realm: int, program: Program) -> int:
        """Add a client that runs ``program`` to the realm (one node's client network), and return its number."""
        client = self.clients.add(realm)
        self.clients.start(client, program, tied=True)
        return client

    def event(self, client: int, reasons: Collection[str] = GRANTED, since: int = 0) -> LeaseEvent | None:
        """Return a test client's first lease event with one of ``reasons``, skipping ``since`` events."""
        return next((e for e in self.clients.events(client)[since:] if e.reason in reasons), None)

    def wait_for_lease(self, client: int, timeout_s: float, since: int = 0) -> str:
        """Wait until the client has configured and persisted a lease, and return the address."""

        def leased() -> str | None:
            event = self.event(client, since=since)
            return event.address if event and self.clients.is_settled(client, event) else None

        return wait_until(leased, timeout_s, f"a lease for client {client}") or ""

    def wait_for_event(self, client: int, reasons: Collection[str], timeout_s: float, since: int = 0) -> LeaseEvent:
        """Wait for a test client's first lease event with one of ``reasons``, skipping ``since`` events."""
        found = wait_until(
            lambda: self.event(client, reasons, since), timeout_s, f"{' or '.join(reasons)} at client {client}"
        )
        assert found is not None
        return found

    def capture_at_client(self, client: int) -> Capture:
        """Start a packet capture on a test client's interface."""
        return Capture(self.clients.namespace(client), layout.HOST_INTERFACE)

    def capture_at_node(self, realm: int, interface: str) -> Capture:
        """Start a packet capture on a test node's ``server0`` or ``client0``."""
        return Capture(self.network.require_realm(realm), interface)


class Capture:
    """Captures the Ethernet frames of an interface."""

    def __init__(self, namespace: Path, interface: str) -> None:
        with kernel.entered(namespace):
            self._socket = socket.socket(socket.AF_PACKET, socket.SOCK_RAW, 0)
            self._socket.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, _CAPTURE_BUFFER)
            self._socket.bind((interface, _ETH_P_ALL))
        self._socket.setblocking(False)
        self._frames: list[bytes] = []

    def frames(self) -> list[bytes]:
        """All captured Ethernet frames so far, in both directions."""
        with contextlib.suppress(BlockingIOError):
            while True:
                self._frames.append(self._socket.recv(_FRAME_SIZE))
        return self._frames

    def close(self) -> None:
        """Stop capturing Ethernet frames."""
        self._socket.close()
