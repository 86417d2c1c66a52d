"""Time the longest pause of DHCP while an operator manages a large configuration in pure Python, and print JSON."""

import argparse
import json
import os
import subprocess
import sys
import time
from collections.abc import Callable, Sequence
from ipaddress import IPv4Address
from pathlib import Path

from bench.closed_loop import ClosedLoop
from bench.scenarios import PURE, UNWRITTEN
from bench.servers import ADDRESS, daemon_python, source_environment
from bench.throughput import serving
from ddhcp.testbed import kernel

SUBNETS, RESERVATIONS = 1_000, 10_000
RENEW_EVERY_S = 0.005
AFTERMATH_S = 0.3  # a server may finish its work after it has answered a command
_FIRST_NETWORK = IPv4Address("172.16.0.0")


def _subnet(number: int, has_ipv6: bool) -> str:
    network = _FIRST_NETWORK + 256 * number
    text = f'[[subnet]]\nnetwork = "{network}/24"\nrelays = "{network + 1}"\nrouters = "{network + 1}"\n'
    if has_ipv6:
        text += f'[[subnet]]\nnetwork = "2001:db8:1:{number:x}::/64"\nrelays = "2001:db8:1:{number:x}::1"\n'
    return text


def _reservation(number: int, subnets: int, has_ipv6: bool) -> str:
    position, subnet = divmod(number, subnets)
    mac, address = b"\x02\xee" + number.to_bytes(4, "big"), _FIRST_NETWORK + 256 * subnet + 10 + position
    addresses = f'["{address}", "2001:db8:1:{subnet:x}::{10 + position:x}"]' if has_ipv6 else f'"{address}"'
    return f'[[reservation]]\nmac = "{mac.hex(":")}"\naddress = {addresses}\nhostname = "host{number}"\n'


def _commands(home: Path, subnets: int, reservations: int, has_ipv6: bool) -> dict[str, list[object]]:
    """Write the operator's files, and return the arguments of ddhcpctl for each step."""
    entries = [f'[[subnet]]\nnetwork = "{ADDRESS.network}"\n']
    entries += [_subnet(number, has_ipv6) for number in range(subnets)]
    entries += [_reservation(number, subnets, has_ipv6) for number in range(reservations)]
    (home / "all.toml").write_text("".join(entries))
    (home / "subnet.toml").write_text(_subnet(subnets, has_ipv6))
    return {
        "apply": ["config", "apply", home / "all.toml"],
        "reserve": ["reserve", "02:ef:00:00:00:01", _FIRST_NETWORK + 5],
        "option": ["config", "set", "ntp-servers=10.77.0.123"],
        "subnet": ["config", "merge", home / "subnet.toml"],
        "status": ["status"],
        "subnets": ["subnets"],
    }


def _longest_pause_s(home: Path, arguments: Sequence[object], renew: Callable[[], float]) -> float:
    """Run ddhcpctl, and return the time of the slowest renewal meanwhile. Raises CalledProcessError."""
    command = [daemon_python(), "-m", "ddhcp.ctl.main", "-C", str(home / "ctl"), *map(str, arguments)]
    environment, longest_s = os.environ | source_environment(), 0.0
    with subprocess.Popen(command, env=environment, stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL) as process:
        while process.poll() is None:
            longest_s = max(longest_s, renew())
    if process.returncode:
        raise subprocess.CalledProcessError(process.returncode, command)
    ends_at = time.monotonic() + AFTERMATH_S
    while time.monotonic() < ends_at:
        longest_s = max(longest_s, renew())
    return longest_s


def measure(subnets: int, reservations: int, *, has_ipv6: bool) -> dict[str, float]:
    """Return the longest pause during each command. Raises OSError and CalledProcessError."""
    with serving(UNWRITTEN, PURE, 1) as (servers, clients):
        loop, home = ClosedLoop(clients, 1), servers.home(0)
        loop.acquire([0])

        def renew() -> float:
            time.sleep(RENEW_EVERY_S)
            outcome = loop.renew([0])
            if not outcome.whole_ns:
                raise TimeoutError("a renewal got no ACK")
            return outcome.seconds

        commands = _commands(home, subnets, reservations, has_ipv6)
        return {name: _longest_pause_s(home, arguments, renew) for name, arguments in commands.items()}


def main() -> int:
    """Run the benchmark and return the exit status."""
    parser = argparse.ArgumentParser(prog="python -m bench.pauses", description=__doc__)
    parser.add_argument("--subnets", type=int, default=SUBNETS, metavar="N", help="of each family")
    parser.add_argument("--reservations", type=int, default=RESERVATIONS, metavar="N")
    options = parser.parse_args()
    kernel.isolate()
    found = {"subnets": options.subnets, "reservations": options.reservations}
    found["ipv4"] = measure(options.subnets, options.reservations, has_ipv6=False)
    found["ipv6"] = measure(options.subnets, options.reservations, has_ipv6=True)
    print(json.dumps(found))
    return 0


if __name__ == "__main__":
    sys.exit(main())
