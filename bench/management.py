"""Time an operator's commands on a pair with many leases and reservations, and print JSON."""

import argparse
import json
import os
import socket
import statistics
import subprocess
import sys
import time
from collections.abc import Callable
from http.client import HTTPConnection
from ipaddress import IPv4Network
from itertools import islice
from pathlib import Path
from typing import Any

from bench import browser
from bench.closed_loop import ClosedLoop
from bench.frames import mac
from bench.lan_servers import PATIENCE_S, Servers
from bench.network import RELAYED
from bench.scenarios import DDHCP, UNWRITTEN_PAIR
from bench.servers import ADDRESS, compiled_environment, daemon_python
from bench.throughput import WINDOW, serving
from ddhcp.testbed import kernel

LEASES, RESERVATIONS, SUBNETS = 20_000, 10_000, 500
REPEATS = 3
_FURTHER = IPv4Network("172.16.0.0/12")
_SUBNETS = "".join(f'[[subnet]]\nnetwork = "{network}"\n' for network in (ADDRESS.network, RELAYED))
_SETTINGS = 'http.listen = "unix:{home}/http"\n' + _SUBNETS
_ASSIGNED = f"subnet[{int(ADDRESS.network.network_address) // 4}].assigned-addresses"
_CACHED_S = 0.5  # the daemon repeats an HTTP answer for less than this


def _reserved(number: int) -> list[str]:
    return [(b"\x02\xee" + number.to_bytes(4, "big")).hex(":"), str(RELAYED[256 + number])]


def _ctl(home: Path, *arguments: object) -> None:
    command = [daemon_python(), "-m", "ddhcp.ctl.main", "-C", home / "ctl", *arguments]
    environment = os.environ | compiled_environment()
    subprocess.run(list(map(str, command)), env=environment, stdout=subprocess.DEVNULL, check=True)


def _http(home: Path, path: str, body: object = None) -> Any:
    """Get a path, or post a body to it, and return the answer."""
    with socket.socket(socket.AF_UNIX) as end:
        end.connect(str(home / "http"))
        connection = HTTPConnection("localhost", timeout=PATIENCE_S)
        connection.sock = end
        if body is None:
            connection.request("GET", path)
        else:
            connection.request("POST", path, json.dumps(body), {"Content-Type": "application/json"})
        return json.load(connection.getresponse())


def _devices(home: Path, query: str) -> None:
    if not _http(home, f"/api/v1/devices?{query}")["devices"]:
        raise RuntimeError("the dashboard has no rows")


def _statistic(home: Path, name: str) -> None:
    (answer,) = _http(home, "/kea", {"command": "statistic-get", "arguments": {"name": name}})
    if name not in answer["arguments"]:
        raise RuntimeError(f"there is no statistic {name}")


def _timed(servers: Servers, action: Callable[[int], None], repeats: int = REPEATS) -> dict[str, float]:
    """Return the median duration of an action, and the CPU time of both daemons for it."""
    seconds, cpu_s = [], []
    for number in range(repeats):
        time.sleep(_CACHED_S)
        used_s, began = servers.cpu_s(), time.monotonic()
        action(number)
        seconds.append(time.monotonic() - began)
        cpu_s.append(servers.cpu_s() - used_s)
    return {"seconds": round(statistics.median(seconds), 3), "cpu_s": round(statistics.median(cpu_s), 3)}


def _in_browser(servers: Servers, subnets: int, repeats: int) -> dict[str, dict[str, float]]:
    """Add relayed subnets, and return the median time to each page's first rows; nothing without a browser."""
    if not browser.is_available():
        return {}
    home = servers.home(0)
    networks = islice(_FURTHER.subnets(new_prefix=24), subnets)
    (home / "subnets.toml").write_text("".join(f'[[subnet]]\nnetwork = "{x}"\nrelays = "{x[1]}"\n' for x in networks))
    _ctl(home, "config", "apply", home / "subnets.toml")
    with browser.dashboard(home / "http", mac(0).hex(":")) as visit:

        def timed(name: str) -> dict[str, float]:
            seconds: list[float] = []
            whole = _timed(servers, lambda _: seconds.append(visit(name)), repeats)
            return whole | {"seconds": round(statistics.median(seconds), 3)}

        return {f"browser_{name}": timed(name) for name in browser.PAGES}


def measure(leases: int, reservations: int, subnets: int) -> dict[str, object]:
    """Lease and reserve that many addresses, and time each command. Raises OSError and CalledProcessError."""
    with serving(UNWRITTEN_PAIR, DDHCP, leases, _SETTINGS) as (servers, clients):
        bound = len(ClosedLoop(clients, WINDOW).acquire(range(leases)).whole_ns)
        home = servers.home(0)
        sheet = home / "hosts.csv"
        rows = (",".join([*_reserved(number), f"host{number}"]) for number in range(reservations))
        sheet.write_text("\n".join(["mac,address,name", *rows]))
        return {
            "leases": bound,
            "reservations": reservations,
            "import": _timed(servers, lambda _: _ctl(home, "reserve", "--import", sheet), 1),
            "reserve": _timed(servers, lambda number: _ctl(home, "reserve", *_reserved(reservations + number))),
            "reserve_current": _timed(servers, lambda number: _ctl(home, "reserve", mac(number).hex(":"))),
            "explain": _timed(servers, lambda number: _ctl(home, "explain", mac(leases - 1 - number).hex(":"))),
            "explain_absent": _timed(servers, lambda number: _ctl(home, "explain", f"host{number}")),
            "first_rows": _timed(servers, lambda _: _devices(home, "quick=true&limit=100")),
            "first_page": _timed(servers, lambda _: _devices(home, "limit=50"), 1),
            "next_page": _timed(servers, lambda number: _devices(home, f"limit=50&skip={50 * number}")),
            "packet_counter": _timed(servers, lambda _: _statistic(home, "pkt4-received")),
            "subnet_counter": _timed(servers, lambda _: _statistic(home, _ASSIGNED)),
            **_in_browser(servers, subnets, REPEATS if leases >= LEASES else 1),
        }


def main() -> int:
    """Run the benchmark and return the exit status."""
    parser = argparse.ArgumentParser(prog="python -m bench.management", description=__doc__)
    parser.add_argument("--leases", type=int, default=LEASES, metavar="N")
    parser.add_argument("--reservations", type=int, default=RESERVATIONS, metavar="N")
    parser.add_argument("--subnets", type=int, default=SUBNETS, metavar="N", help="added for the dashboard")
    options = parser.parse_args()
    kernel.isolate()
    print(json.dumps(measure(options.leases, options.reservations, options.subnets)))
    return 0


if __name__ == "__main__":
    sys.exit(main())
