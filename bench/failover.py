"""Measure client delays when one server of a ddhcp or Kea HA pair is killed.

Twenty clients get a lease, then the first server is killed. A new client starts every five seconds until one is served
without delay. All pairs use their default timers.

Usage, as root: python -m bench.failover [--only ddhcp]
"""

import argparse
import json
import os
import random
import sys
import tempfile
import time
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from pathlib import Path
from subprocess import Popen

from rich.console import Console
from rich.table import Table
from tests.support.testbed.lan import Lan, new_clients
from tests.support.testbed.mesh import Mesh

from bench import kea
from ddhcp.testbed import kernel, layout
from ddhcp.testbed.dhcpclient import DhcpClient
from ddhcp.testbed.links import Netlink

CLIENTS = 20
CLIENT_INTERVAL_S = 5.0  # between new clients
MIN_NEW_CLIENTS = 10  # enough for some to be load-balanced to the dead server
MAX_NORMAL_WAIT_S = 1.5  # a client that waits longer counts as affected
PATIENCE_S = 300.0
SETTLED_S = 3.0  # time for lease replication
_LEASE_S = 300
HOSTS = ("10.0.0.1", "10.0.0.2")


class Client(DhcpClient):
    """A client that fills in the ``secs`` field, from which Kea detects its partner's failure."""

    switched_on_at = 0.0

    def start(self, now: float) -> None:
        """Start the client and record the time."""
        self.switched_on_at = now
        super().start(now)

    def waited_s(self, now: float) -> int:
        """Return the seconds since the client started, for the ``secs`` field."""
        return min(int(now - self.switched_on_at), 0xFFFF)


@dataclass(frozen=True, slots=True)
class Pair:
    """A failover pair to benchmark.

    ``lines``: the lines of failover configuration per server. ``start`` returns both processes; the first is killed.
    """

    name: str
    lines: int
    start: Callable[[Lan, Path], Sequence[Popen[bytes]]]


@dataclass(slots=True)
class Outcome:
    """The results of one failover benchmark.

    ``first_s``: startup to first lease. ``longest_s``: the longest wait of a new client after the kill. ``affected``:
    the number of delayed clients. ``over_s``: from the kill until the last of those was served. ``kept``: the number of
    clients that could rebind afterwards.
    """

    first_s: float
    longest_s: float = 0.0
    affected: int = 0
    over_s: float = 0.0
    kept: int = 0


def _start_ddhcp(lan: Lan, directory: Path) -> Sequence[Popen[bytes]]:
    return [lan.start(realm, "--store", str(directory / f"{realm}.sqlite")).process for realm in (0, 1)]


def _start_kea(mode: str) -> Callable[[Lan, Path], Sequence[Popen[bytes]]]:
    def start(lan: Lan, directory: Path) -> Sequence[Popen[bytes]]:
        return [_start_one_kea(lan, directory / f"kea{realm}", mode, realm) for realm in (0, 1)]

    return start


def _start_one_kea(lan: Lan, directory: Path, mode: str, realm: int) -> Popen[bytes]:
    directory.mkdir()
    halves = [
        {"pool": "10.0.1.1 - 10.0.1.250", "client-class": "HA_server1"},
        {"pool": "10.0.2.1 - 10.0.2.250", "client-class": "HA_server2"},
    ]
    pools = halves if mode != "hot-standby" else [{"pool": "10.0.1.1 - 10.0.2.250"}]
    settings = {
        "interfaces-config": {"interfaces": [layout.CLIENT_INTERFACE]},
        "lease-database": {"type": "memfile", "name": str(directory / "leases.csv"), "lfc-interval": 0},
        "valid-lifetime": _LEASE_S,
        "multi-threading": {"enable-multi-threading": True},
        "hooks-libraries": kea.ha_hooks(mode, realm, HOSTS),
        "subnet4": [{"id": 1, "subnet": "10.0.0.0/20", "pools": pools}],
        "loggers": [
            {"name": "kea-dhcp4", "severity": "WARN", "output_options": [{"output": str(directory / "log")}]},
        ],
    }
    path = directory / "kea-dhcp4.conf"
    path.write_text(json.dumps({"Dhcp4": settings}, indent=4))
    return lan.run(realm, [*kea.command("kea-dhcp4"), "-c", str(path)], os.environ | kea.environment(directory))


def _lines(mode: str) -> int:
    return len(json.dumps(kea.ha_hooks(mode, 0, HOSTS), indent=4).splitlines())


PAIRS = {
    pair.name: pair
    for pair in (
        Pair("ddhcp", 0, _start_ddhcp),
        Pair("kea-hot-standby", _lines("hot-standby"), _start_kea("hot-standby")),
        Pair("kea-load-balancing", _lines("load-balancing") + 4, _start_kea("load-balancing")),  # 4 to split the pool
    )
}


def measure(pair: Pair) -> Outcome:
    """Kill one server of a pair, and measure the effect on new and bound clients."""
    with Mesh(2) as mesh, tempfile.TemporaryDirectory() as directory:
        lan = Lan(mesh)
        processes = pair.start(lan, Path(directory))
        try:
            began = time.monotonic()
            lan.lease(new_clients(1, first=900, kind=Client), PATIENCE_S)
            outcome = Outcome(time.monotonic() - began)
            old = new_clients(CLIENTS, kind=Client)
            lan.lease(old, PATIENCE_S)
            lan.crowd.run(lambda: False, SETTLED_S)
            before = {client.mac: client.address for client in old}
            processes[0].kill()
            processes[0].wait()
            _measure_new_clients(lan, outcome)
            lan.rebind(old)
            lan.crowd.run(lambda: all(client.state == "BOUND" for client in old), SETTLED_S)
            outcome.kept = sum(client.state == "BOUND" and client.address == before[client.mac] for client in old)
            return outcome
        finally:
            lan.close()
            for process in processes:
                process.kill()
                process.wait()


def _measure_new_clients(lan: Lan, outcome: Outcome) -> None:
    killed_at = time.monotonic()
    clients: list[Client] = []
    while time.monotonic() < killed_at + PATIENCE_S:
        client = Client(bytes((2, 0, 0, 8, *divmod(len(clients), 256))), random.Random(len(clients)))
        clients.append(client)
        lan.switch_on([client])
        lan.crowd.run(lambda: False, CLIENT_INTERVAL_S)
        if (
            len(clients) > MIN_NEW_CLIENTS
            and all(each.address for each in clients)
            and _waited_s(client) < MAX_NORMAL_WAIT_S
        ):
            break
    affected = [each for each in clients if _waited_s(each) > MAX_NORMAL_WAIT_S]
    outcome.longest_s, outcome.affected = max(map(_waited_s, clients)), len(affected)
    outcome.over_s = max((each.switched_on_at + _waited_s(each) - killed_at for each in affected), default=0.0)


def _waited_s(client: Client) -> float:
    return (client.changes[0].at if client.changes else time.monotonic()) - client.switched_on_at


def main() -> int:
    """Run the failover benchmark, print its table and return the exit status."""
    parser = argparse.ArgumentParser(prog="python -m bench.failover", description=(__doc__ or "").partition("\n")[0])
    parser.add_argument("--only", choices=PAIRS, action="append", help="measure this pair; repeatable")
    wanted = parser.parse_args().only or list(PAIRS)
    kernel.isolate()
    with Netlink() as netlink:
        netlink.set_up(netlink.links()["lo"].index)
    table = Table(box=None, pad_edge=False)
    for heading in ("pair", "lines", "first lease", "longest wait", "delayed", "outage", "kept"):
        table.add_column(heading, justify="left" if heading == "pair" else "right", no_wrap=True)
    for name in wanted:
        print(f"measuring {name}, which takes minutes", file=sys.stderr)
        outcome = measure(PAIRS[name])
        table.add_row(
            name, str(PAIRS[name].lines), f"{outcome.first_s:.0f} s", f"{outcome.longest_s:.1f} s",
            str(outcome.affected), f"{outcome.over_s:.0f} s", f"{outcome.kept}/{CLIENTS}",
        )  # fmt: skip
    Console(width=80, highlight=False).print(table)
    return 0


if __name__ == "__main__":
    sys.exit(main())
