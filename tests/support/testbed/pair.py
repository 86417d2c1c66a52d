"""A failover pair on one test LAN, with injectable power, link and disk failures.

Tests and benchmarks use it. ``Pair`` knows no particular DHCP server, so that ddhcp and other servers can be put
through the same failures. ``DdhcpPair`` runs ddhcp.
"""

import contextlib
import time
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path
from subprocess import Popen
from typing import Any

from ddhcp.control_protocol import commands
from ddhcp.ctl.connection import CtlError
from ddhcp.ctl.daemon_client import Daemon
from ddhcp.testbed import kernel, layout
from ddhcp.testbed.dhcpclient import DhcpClient
from ddhcp.testbed.links import Netlink

from . import audit
from .lan import Lan, new_clients
from .mesh import Mesh

SERVERS = (0, 1)
NETWORK = "10.0.0.128/25"
ROUTER = "10.0.0.100"
DISK_BYTES = 8 << 20
MAX_RETRY_S = 2.0
POLL_S = 0.2
SETTLE_TIMEOUT_S = 180.0


class TimedClient(DhcpClient):
    """A client that fills in the ``secs`` field (RFC 2131 2), which servers use to detect a partner's failure."""

    _began_at = 0.0

    def retry_delay_s(self, now: float) -> float:
        """Cap the retransmission delay, so that client backoff does not inflate the measured outage."""
        return min(super().retry_delay_s(now), MAX_RETRY_S)

    def waited_s(self, now: float) -> int:
        """Return the seconds since the current exchange began."""
        if self.attempts <= 1 and self.state != "REQUESTING":
            self._began_at = now
        return min(int(now - self._began_at), 0xFFFF)


class Pair:
    """Two DHCP servers that lease ``NETWORK``. Subclasses supply the server program.

    Set ``lease_s``, ``reservations`` (addresses by MAC) and ``has_sync_cable`` before starting them. With a sync cable
    the servers talk over a direct link, which has carrier only while both have power. Clients run only within
    :meth:`run_until` and the methods that wait.
    """

    def __init__(self, mesh: Mesh, directory: Path) -> None:
        self.lan = Lan(mesh)
        self.directory = directory
        self.lease_s = 12 * 3600
        self.reservations: dict[bytes, str] = {}
        self.has_sync_cable = False
        self.clients: list[DhcpClient] = []
        self.processes: dict[int, Popen[bytes]] = {}
        self._unpowered: set[int] = set()
        for server in SERVERS:
            self.disk(server).mkdir()
            kernel.mount("tmpfs", str(self.disk(server)), "tmpfs", 0, f"size={DISK_BYTES}")

    def launch(self, server: int) -> Popen[bytes]:
        """Start the DHCP server under test."""
        raise NotImplementedError

    def is_synchronized(self, server: int) -> bool:
        """Return whether the server reports normal operation with its failover partner."""
        raise NotImplementedError

    def can_offer(self, server: int) -> bool:
        """Return whether the server can offer addresses to new clients."""
        return self.is_synchronized(server)

    def close(self) -> None:
        """Kill the servers and discard their disks."""
        self.lan.close()
        for process in self.processes.values():
            process.kill()
            process.wait()
        for server in SERVERS:
            kernel.unmount(str(self.disk(server)))

    # --- servers --------------------------------------------------------------------------------

    def start(self, *servers: int) -> None:
        """Power servers on, without waiting for them."""
        self._unpowered -= set(servers)
        self._update_carriers()
        for server in servers:
            self.processes[server] = self.launch(server)

    def stop(self, server: int) -> None:
        """Shut a server down cleanly. Raises :class:`TimeoutError`."""
        process = self.processes[server]
        process.terminate()
        if not self.run_until(lambda: process.poll() is not None, SETTLE_TIMEOUT_S):
            raise TimeoutError(f"server {server} did not stop")
        del self.processes[server]

    def power_off(self, server: int) -> None:
        """Kill a server and take its links down."""
        self._unpowered.add(server)
        process = self.processes.pop(server)
        process.kill()
        process.wait()
        self._update_carriers()

    def settle(self) -> None:
        """Wait until both servers are synchronized. Raises :class:`TimeoutError`."""
        if not self.run_until(lambda: all(map(self.is_synchronized, SERVERS)), SETTLE_TIMEOUT_S):
            raise TimeoutError(f"the servers did not synchronize within {SETTLE_TIMEOUT_S:g} s")

    def _update_carriers(self) -> None:
        """Take down the LAN link of each unpowered server, and both ends of the sync cable if either is unpowered."""
        with Netlink() as main:
            for server in SERVERS:
                self.lan.unplug(server, is_down=server in self._unpowered)
                cable_end = main.links()[layout.server_port(server)].index
                if self._unpowered:
                    main.set_down(cable_end)
                else:
                    main.set_up(cable_end)

    # --- disks ----------------------------------------------------------------------------------

    def disk(self, server: int) -> Path:
        """Return the mount point of a server's disk."""
        return self.directory / f"disk{server}"

    def snapshot(self, server: int) -> dict[str, bytes]:
        """Return the files on a server's disk."""
        return {path.name: path.read_bytes() for path in self.disk(server).iterdir()}

    def restore(self, server: int, files: Mapping[str, bytes]) -> None:
        """Replace the contents of a stopped server's disk."""
        for path in self.disk(server).iterdir():
            path.unlink()
        for name, data in files.items():
            (self.disk(server) / name).write_bytes(data)

    def fill_disk(self, server: int) -> Path:
        """Fill a server's disk, and return the path of the filler file."""
        filler = self.disk(server) / "filler"
        with filler.open("ab", buffering=0) as file, contextlib.suppress(OSError):  # it may be full already
            file.write(bytes(DISK_BYTES))
        return filler

    # --- clients --------------------------------------------------------------------------------

    def run_until(self, condition: Callable[[], object], timeout_s: float) -> bool:
        """Run the clients until the condition holds; return False on timeout."""
        deadline = time.monotonic() + timeout_s
        while not condition():
            if time.monotonic() >= deadline:
                return False
            self.lan.crowd.run(lambda: False, POLL_S)
        return True

    def join(self, count: int) -> list[DhcpClient]:
        """Start new clients, without waiting for their leases."""
        clients = new_clients(count, len(self.clients), TimedClient)
        self.clients += clients
        self.lan.switch_on(clients)
        return clients

    def bound(self, clients: Sequence[DhcpClient], timeout_s: float) -> list[DhcpClient]:
        """Wait for the clients to reach the BOUND state, and return those that did."""
        self.run_until(lambda: all(client.state == "BOUND" for client in clients), timeout_s)
        return [client for client in clients if client.state == "BOUND"]

    def suspend(self, clients: Sequence[DhcpClient]) -> None:
        """Put clients to sleep: they keep their leases, but neither renew nor answer ARP."""
        for client in clients:
            del self.lan.crowd.clients[client.mac]

    def rebind(self, clients: Sequence[DhcpClient], timeout_s: float) -> list[DhcpClient]:
        """Wake the clients and make them rebind; return those that were renewed and never lost their lease."""
        self.lan.crowd.clients.update({client.mac: client for client in clients})
        self.lan.rebind(clients)
        return [client for client in self.bound(clients, timeout_s) if not has_lost_lease(client)]

    def duplicates(self) -> list[str]:
        """Describe every case of two clients holding one address so far."""
        held = audit.client_holdings(self.lan.mesh.clients)
        for client in self.clients:
            held += audit.holdings(client.mac.hex(":"), audit.builtin_client_records(client.changes))
        return audit.duplicate_assignments(held)


def has_lost_lease(client: DhcpClient) -> bool:
    """Return whether the client has ever lost a lease by expiry or NAK."""
    return any(change.reason in ("NAK", "EXPIRE") and change.address for change in client.changes)


class DdhcpPair(Pair):
    """A pair of ddhcp daemons.

    ``settings``: additional lines of TOML. ``sources``: by server, the ``src`` directory of another version to run.
    """

    def __init__(self, mesh: Mesh, directory: Path, settings: str = "") -> None:
        super().__init__(mesh, directory)
        self.settings = settings
        self.sources: dict[int, Path] = {}

    def launch(self, server: int) -> Popen[bytes]:
        """Write the configuration and start the daemon."""
        path = self.directory / f"server{server}.toml"
        hosts = (
            f'[[reservation]]\nmac = "{mac.hex(":")}"\naddress = "{ip}"\n' for mac, ip in self.reservations.items()
        )
        path.write_text(
            f'network = "{NETWORK}"\ndhcp.lease-time = {self.lease_s}\noptions.routers = ["{ROUTER}"]\n'
            f"{self.settings}\n{''.join(hosts)}"
        )
        interface = layout.SERVER_INTERFACE if self.has_sync_cable else layout.CLIENT_INTERFACE
        arguments = ["-F", str(path), "-i", interface, "-c", layout.CLIENT_INTERFACE]
        arguments += ["--store", str(self.disk(server) / "leases.sqlite")]
        environment = {"PYTHONPATH": str(self.sources[server])} if server in self.sources else None
        return self.lan.mesh.start(server, *arguments, environment=environment).process

    def status(self, server: int) -> dict[str, Any]:
        """Return the daemon's status, which is empty while it does not respond."""
        try:
            return dict(Daemon(self.lan.mesh.nodes[server].socket).ask(commands.STATUS))
        except CtlError:
            return {}

    def is_synchronized(self, server: int) -> bool:
        """Return whether the failover partner is up and has acknowledged every lease."""
        status = self.status(server)
        if not status or status["waits"] or status["statistics"]["swarm.replication_lag"]:
            return False
        redundancy = status["redundancy"]
        return [peer["state"] for peer in redundancy["peers"]] == ["up"] and not redundancy["unreplicated"]

    def can_offer(self, server: int) -> bool:
        """Return whether the server has free addresses of its own."""
        return bool(self.status(server).get("leases", {}).get("free"))

    def declare_down(self, server: int) -> bool:
        """Send ``peer-down`` for a server to its failover partner; return whether that was accepted."""
        try:
            Daemon(self.lan.mesh.nodes[1 - server].socket).ask(commands.PEER_DOWN, node=self.lan.addresses[server])
        except CtlError:
            return False
        return True
