"""The five nodes of ``network-test play``, and the failures that the user can cause."""

from __future__ import annotations

import secrets
import signal
import socket
import subprocess
from collections.abc import Callable, Sequence
from pathlib import Path

from .. import kernel, layout
from ..forwarder import Forwarder
from ..links import Netlink
from ..network import Network, TestbedError
from ..nodes import Node, ctl_command
from ..waiting import wait_until

NODES = ("town-hall", "bakery", "church", "school", "harbour")  # by realm
ISLAND = (3, 4)  # the realms that a split cuts off
FIRST_PORT = 8670  # of the dashboards; with fixed ports, an SSH tunnel serves the next visit too

# The links lose no packets, so the nodes need not wait long for each other.
_ARGUMENTS = ("-N", "10.0.0.0/24", "-b", "2", "-t", "2")
# Flags would override the user's edits in the dashboard.
_SHARED_SETTINGS = ("lease-time=1m", f"options.routers={layout.GATEWAY}", f"options.dns-servers={layout.GATEWAY}")
_START_TIMEOUT_S = 120.0  # in a fresh clone, each node first compiles its modules
_POLL_S = 0.2


def _listen(preferred_port: int) -> socket.socket:
    try:
        return socket.create_server(("127.0.0.1", preferred_port))
    except OSError:
        return socket.create_server(("127.0.0.1", 0))


class Village:
    """A mesh with a key, and each node's dashboard on a port of the machine's 127.0.0.1.

    Construction moves the process into private namespaces, or raises :class:`TestbedError`.
    """

    def __init__(self) -> None:
        # A socket stays in the namespace in which it was made. Threads must wait, since they forbid a user namespace.
        listeners = [_listen(FIRST_PORT + realm) for realm in range(len(NODES))]
        try:
            kernel.isolate()
        except OSError as error:
            for listener in listeners:
                listener.close()
            raise TestbedError(
                f"this system refuses network namespaces ({kernel.refusal_cause(error)}); {kernel.namespace_remedy()}. "
                "`make demo` works without them."
            ) from None
        self._network = Network()
        self._network.ensure(len(NODES))
        with Netlink() as main:
            main.add_bridge(layout.ISLAND_BRIDGE, layout.ISLAND_BRIDGE_MAC)
            main.set_up(main.links()[layout.ISLAND_BRIDGE].index)
        self._token = secrets.token_hex(16)
        self._token_file = self._write_secret("token", f"player {self._token}")  # named, so forms ask for no name
        self._key_file = self._write_secret("key", secrets.token_hex(32))
        self.ports = [
            Forwarder(self._network.require_realm(realm), each, FIRST_PORT).port for realm, each in enumerate(listeners)
        ]
        self._nodes: dict[int, Node] = {}
        self._cut_off: Sequence[int] = ()

    def _write_secret(self, name: str, secret: str) -> Path:
        path = self._network.state / name
        path.touch(mode=0o600)
        path.write_text(secret)
        return path

    def link(self, realm: int) -> str:
        """Return the link that signs in to a node's dashboard."""
        return f"http://127.0.0.1:{self.ports[realm]}/#token={self._token}"

    def open(self) -> None:
        """Start all nodes, share their settings, and wait until each has addresses. Raises :class:`TestbedError`."""
        for realm in range(len(NODES)):
            self._launch(realm)
        for realm, node in self._nodes.items():
            self._wait(realm, node.is_responding)
        done = self.ctl(0, ["config", "set", *_SHARED_SETTINGS], capture=True)
        if done.returncode:
            raise TestbedError(f"{NODES[0]} refused the mesh's settings: {done.stderr.strip()}")
        for realm, node in self._nodes.items():
            self._wait(realm, node.blocks)

    def close(self) -> None:
        """Kill all nodes."""
        for node in self._nodes.values():
            node.stop(signal.SIGKILL)

    def _launch(self, realm: int) -> None:
        identity = ("--name", NODES[realm], "--key-file", str(self._key_file))
        # On a UNIX socket the daemon would accept any Host header, so a foreign web page could read the dashboard.
        http = ("--http", f"127.0.0.1:{FIRST_PORT}", "--http-token-file", str(self._token_file))
        self._nodes[realm] = Node(self._network, realm, (*_ARGUMENTS, *identity, *http))

    def _wait(self, realm: int, condition: Callable[[], object]) -> None:
        node = self._nodes[realm]
        wait_until(lambda: not node.running or condition(), _START_TIMEOUT_S, f"the start of {NODES[realm]}", _POLL_S)
        if not node.running:
            last_line = node.read_log().strip().rpartition("\n")[2]
            raise TestbedError(f"{NODES[realm]} did not start: {last_line}")

    def is_running(self, realm: int) -> bool:
        """Return whether a node's daemon runs."""
        return self._nodes[realm].running

    def start(self, realm: int) -> None:
        """Start a node again with its store, unless it runs. Raises :class:`TestbedError`."""
        if not self.is_running(realm):
            self._launch(realm)
            self._wait(realm, self._nodes[realm].is_responding)

    def stop(self, realm: int) -> None:
        """Kill a node, so that it cannot tell its peers."""
        self._nodes[realm].stop(signal.SIGKILL)

    def cut_off(self, realms: Sequence[int]) -> None:
        """Let these nodes hear only each other, and join all others. As on a radio, no node loses its carrier."""
        self._cut_off = realms
        with Netlink() as main:
            links = main.links()
            for realm in self._nodes:
                bridge = layout.ISLAND_BRIDGE if realm in realms else layout.SWARM_BRIDGE
                main.set_master(links[layout.server_port(realm)].index, links[bridge].index)

    def destinations(self, origin: int | None) -> list[int]:
        """Return the other running nodes on the same side of any split as ``origin``; for None, on both sides."""
        running = [realm for realm in self._nodes if realm != origin and self.is_running(realm)]
        if origin is None:
            return running
        return [realm for realm in running if (realm in self._cut_off) == (origin in self._cut_off)]

    def ctl(self, realm: int, words: Sequence[str], *, capture: bool = False) -> subprocess.CompletedProcess[str]:
        """Run ``ddhcpctl`` on a node."""
        command, environment = ctl_command(self._network, realm, words)
        return subprocess.run(
            command, env=environment, capture_output=capture, text=True, check=False, preexec_fn=kernel.die_with_parent
        )
