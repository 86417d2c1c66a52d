"""Measure how a pair of ddhcp servers and a Kea HA pair serve clients through nine outages.

Both run with their default timers, and no operator intervenes. Each cell shows how many clients were served correctly,
and how long the last of them waited.

Usage, as root: python -m bench.outages [--only ddhcp] [--outage empty-disk] [--jobs 9]
"""

import argparse
import json
import os
import socket
import sys
import tempfile
import time
from collections.abc import Callable, Sequence
from concurrent.futures import ProcessPoolExecutor
from contextlib import closing
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from subprocess import Popen

from rich.console import Console
from rich.table import Table
from tests.support.testbed.lan import new_clients
from tests.support.testbed.mesh import Mesh
from tests.support.testbed.pair import SERVERS, DdhcpPair, Pair

from bench import kea
from ddhcp.core.pool import dotted
from ddhcp.testbed import kernel, layout
from ddhcp.testbed.dhcpclient import DhcpClient
from ddhcp.testbed.links import Netlink

TIMEOUT_S = 180.0  # three times Kea's default max-response-delay
WARM_UP_S = 10.0  # outages hit servers in steady state, not in their first seconds
_SYNC_NET = "10.99.0"


@dataclass(frozen=True, slots=True)
class Result:
    """The result of an outage: ``served`` of ``clients`` were served correctly, the last after ``wait_s``."""

    served: int
    clients: int
    wait_s: float


class KeaPair(Pair):
    """Two Kea servers with the HA hook in ``mode``. Server 0 is the primary."""

    def __init__(self, mesh: Mesh, directory: Path, mode: str) -> None:
        super().__init__(mesh, directory)
        self._mode = mode
        for server in SERVERS:
            with Netlink(mesh.network.require_realm(server)) as inside:
                inside.add_address(inside.links()[layout.SERVER_INTERFACE].index, f"{_SYNC_NET}.{server + 1}", 24)

    def launch(self, server: int) -> Popen[bytes]:
        """Write the configuration and start kea-dhcp4."""
        base = self.directory / f"kea{server}"
        pools = [{"pool": "10.0.0.128/25"}]
        if self._mode == "load-balancing":
            pools = [{"pool": f"10.0.0.{128 + 64 * n}/26", "client-class": f"HA_server{n + 1}"} for n in SERVERS]
        hosts = [{"hw-address": mac.hex(":"), "ip-address": address} for mac, address in self.reservations.items()]
        net = _SYNC_NET if self.has_sync_cable else "10.0.0"
        settings = {
            # The carrier may come up after the process.
            "interfaces-config": {
                "interfaces": [layout.CLIENT_INTERFACE],
                "service-sockets-max-retries": 20,
                "service-sockets-retry-wait-time": 500,
            },
            "control-socket": {"socket-type": "unix", "socket-name": f"{base}.sock"},
            "lease-database": {"type": "memfile", "name": str(self.disk(server) / "leases.csv"), "lfc-interval": 0},
            "valid-lifetime": self.lease_s,
            "multi-threading": {"enable-multi-threading": True},
            "hooks-libraries": kea.ha_hooks(self._mode, server, [f"{net}.{each + 1}" for each in SERVERS]),
            "subnet4": [{"id": 1, "subnet": "10.0.0.0/20", "pools": pools, "reservations": hosts}],
            "loggers": [{"name": "kea-dhcp4", "severity": "WARN", "output_options": [{"output": f"{base}.log"}]}],
        }
        base.with_suffix(".conf").write_text(json.dumps({"Dhcp4": settings}))
        self.directory.chmod(0o750)  # Kea insists on this mode for the directory of its control socket
        environment = os.environ | kea.environment(self.directory)
        environment |= {"KEA_DHCP_DATA_DIR": str(self.disk(server)), "KEA_LOGGER_DESTINATION": f"{base}.log"}
        return self.lan.run(server, [*kea.command("kea-dhcp4"), "-c", f"{base}.conf"], environment)

    def is_synchronized(self, server: int) -> bool:
        """Return whether the HA state machine is in its normal state."""
        try:
            with socket.socket(socket.AF_UNIX) as control:
                control.settimeout(2)
                control.connect(str(self.directory / f"kea{server}.sock"))
                control.sendall(b'{"command": "ha-heartbeat"}')
                return bool(json.loads(control.recv(65536))["arguments"]["state"] == self._mode)
        except OSError, ValueError, KeyError:
            return False


def populate(pair: Pair, count: int) -> list[DhcpClient]:
    """Start both servers and return clients with full-length, replicated leases."""
    pair.start(*SERVERS)
    pair.settle()
    pair.run_until(lambda: all(map(pair.can_offer, SERVERS)), TIMEOUT_S)
    clients = _add_clients(pair, count)
    pair.run_until(lambda: False, WARM_UP_S)
    return clients


def _add_clients(pair: Pair, count: int) -> list[DhcpClient]:
    clients = pair.join(count)
    pair.lan.wait(clients, TIMEOUT_S)
    pair.settle()
    pair.rebind(clients, TIMEOUT_S)
    return clients


def _timed(serve: Callable[[Sequence[DhcpClient], float], list[DhcpClient]], clients: Sequence[DhcpClient]) -> Result:
    began = time.monotonic()
    served = serve(clients, TIMEOUT_S)
    waits = [
        min((x.at - began for x in client.changes if x.lease_s and x.at >= began), default=0.0) for client in served
    ]
    return Result(len(served), len(clients), max(waits, default=0.0))


def _restart_then_lose_partner(pair: Pair) -> None:
    pair.stop(1)
    pair.start(1)
    pair.settle()
    pair.power_off(0)


def stays_dead(pair: Pair) -> Result:
    """One server stays dead for three lease times; no lease may expire."""
    pair.lease_s = 300
    clients = populate(pair, 30)
    pair.power_off(0)
    pair.run_until(lambda: False, 3 * pair.lease_s)
    return _timed(pair.rebind, clients)


def survivor_restarts(pair: Pair) -> Result:
    """One server is dead, the other is power-cycled; clients rebind."""
    clients = populate(pair, 30)
    pair.power_off(0)
    pair.power_off(1)
    pair.start(1)
    return _timed(pair.rebind, clients)


def restart_then_death(pair: Pair) -> Result:
    """One server is restarted, then the other dies; clients rebind."""
    clients = populate(pair, 50)
    _restart_then_lose_partner(pair)
    return _timed(pair.rebind, clients)


def empty_disk(pair: Pair) -> Result:
    """One server returns with an empty disk; clients rebind."""
    clients = populate(pair, 30)
    pair.power_off(0)
    pair.restore(0, {})
    pair.start(0)
    pair.settle()
    return _timed(pair.rebind, clients)


def old_snapshot(pair: Pair) -> Result:
    """Roll one server back to a disk snapshot, add clients, then rebind the clients missing from the snapshot."""
    populate(pair, 10)
    snapshot = pair.snapshot(0)
    sleepers = _add_clients(pair, 20)
    pair.suspend(sleepers)
    pair.power_off(0)
    pair.restore(0, snapshot)
    pair.start(0)
    pair.settle()
    pair.bound(pair.join(30), TIMEOUT_S)
    return _timed(pair.rebind, sleepers)


def reserved_hosts(pair: Pair) -> Result:
    """One server is dead; hosts with reservations boot."""
    pair.reservations = {host.mac: f"10.0.0.{150 + 32 * n}" for n, host in enumerate(new_clients(4, first=10))}
    populate(pair, 10)
    pair.power_off(0)

    def served(hosts: Sequence[DhcpClient], timeout_s: float) -> list[DhcpClient]:
        return [host for host in pair.bound(hosts, timeout_s) if dotted(host.address) == pair.reservations[host.mac]]

    return _timed(served, pair.join(4))


def half_full_pool(pair: Pair) -> Result:
    """With 44 % of the pool leased, one server is restarted and the other dies; new clients arrive."""
    populate(pair, 56)
    _restart_then_lose_partner(pair)
    return _timed(pair.bound, pair.join(25))


def sync_cable(pair: Pair) -> Result:
    """The peer on a direct cable loses power; clients rebind and new ones arrive."""
    pair.has_sync_cable = True
    clients = populate(pair, 25)
    pair.power_off(0)
    return _timed(pair.rebind, clients + pair.join(5))


def full_disk(pair: Pair) -> Result:
    """One server's disk is full; new clients arrive."""
    clients = populate(pair, 10)
    for turn in range(8):  # use up the last page of an append-only lease file
        pair.fill_disk(0)
        for number, client in enumerate(clients):
            client.hostname = b"host-%d-%d" % (number, turn)  # or Kea would answer from its cache, and not write
        pair.rebind(clients, 1)

    def served(new: Sequence[DhcpClient], timeout_s: float) -> list[DhcpClient]:
        pair.run_until(lambda: pair.fill_disk(0) and all(client.address for client in new), timeout_s)
        return pair.bound(new, 0)

    return _timed(served, pair.join(20))


OUTAGES = {
    outage.__name__.replace("_", "-"): outage
    for outage in (
        stays_dead,
        survivor_restarts,
        restart_then_death,
        empty_disk,
        old_snapshot,
        reserved_hosts,
        half_full_pool,
        sync_cable,
        full_disk,
    )
}
PAIRS: dict[str, Callable[[Mesh, Path], Pair]] = {
    "ddhcp": DdhcpPair,
    "kea-hot-standby": partial(KeaPair, mode="hot-standby"),
    "kea-load-balancing": partial(KeaPair, mode="load-balancing"),
}


def measure(name: str, outage: str) -> str:
    """Move this process into private namespaces, run one outage, and return its table cell."""
    kernel.isolate()
    with Mesh(2) as mesh, tempfile.TemporaryDirectory() as place, closing(PAIRS[name](mesh, Path(place))) as pair:
        try:
            result = OUTAGES[outage](pair)
        except TimeoutError as error:
            cell = str(error)
        else:
            cell = f"{result.served}/{result.clients}" + (f", {result.wait_s:.0f} s" if result.served else "")
        if duplicates := pair.duplicates():
            cell += f", {len(duplicates)} duplicates"
    print(f"{name}, {outage}: {cell}", file=sys.stderr)
    return cell


def main() -> int:
    """Run the outage benchmarks, print their table and return the exit status."""
    parser = argparse.ArgumentParser(prog="python -m bench.outages", description=(__doc__ or "").partition("\n")[0])
    parser.add_argument("--only", choices=PAIRS, action="append", help="measure this pair; repeatable")
    parser.add_argument("--outage", choices=OUTAGES, action="append", help="measure this outage; repeatable")
    parser.add_argument("--jobs", type=int, choices=range(1, 28), default=9, metavar="N", help="parallel runs (9)")
    options = parser.parse_args()
    names, outages = options.only or list(PAIRS), options.outage or list(OUTAGES)
    if names != ["ddhcp"] and not kea.version():
        parser.error("Kea is not unpacked; run `make bench-setup`, or use --only ddhcp")
    table = Table("outage", *names, box=None, pad_edge=False)
    with ProcessPoolExecutor(options.jobs, max_tasks_per_child=1) as workers:
        rows = {outage: [workers.submit(measure, name, outage) for name in names] for outage in outages}
        for outage, cells in rows.items():
            table.add_row(outage, *(cell.result() for cell in cells))
    Console(width=80, highlight=False).print(table)
    return 0


if __name__ == "__main__":
    sys.exit(main())
