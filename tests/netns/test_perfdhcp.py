"""Relayed load from perfdhcp, Kea's load generator."""

import re
import shutil
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest
from bench.kills import daemon
from bench.network import CLIENTS_END, realms
from bench.servers import INTERFACE

from ddhcp.control_protocol.classic_responses import parse_statistics
from ddhcp.control_protocol.protocol import Command, Request
from ddhcp.ctl.connection import CtlError, ask
from ddhcp.testbed.layout import node_namespace
from ddhcp.testbed.waiting import wait_until

pytestmark = [pytest.mark.netns, pytest.mark.slow]

SERVER, RELAY = "192.0.2.1", "192.0.2.2"
SUBNET = "10.77.128.0/17"
CLIENTS = 150
REPEATS = 2  # of the first clients; perfdhcp adds more when it has fallen behind its rate
RATE_PER_S = 50
LOST_AFTER_S = 20  # perfdhcp's drop time; allows for a busy machine
LINGER_S = 4  # for the answers to the last requests
PATIENCE_S = 40.0
_FIGURE = re.compile(
    r"^(sent packets|received packets|drops|orphans|non unique addresses|rejected leases): (\d+)", re.M
)


@pytest.fixture
def behind_a_router(isolated: None) -> Iterator[None]:
    """Connect this process to the server over a transfer network, as a relay."""
    with realms():
        _ip("-n", node_namespace(0), "address", "flush", "dev", INTERFACE, "scope", "global")
        _ip("-n", node_namespace(0), "address", "add", f"{SERVER}/30", "dev", INTERFACE)
        _ip("address", "add", f"{RELAY}/30", "dev", CLIENTS_END)
        yield


def _ip(*arguments: str) -> None:
    subprocess.run(["ip", *arguments], check=True, capture_output=True, text=True)


def statistics(directory: Path) -> dict[str, int]:
    """Return the daemon's counters, or nothing while it is starting."""
    try:
        found = parse_statistics(b"".join(ask(directory / "ctl", Request(Command.STATISTICS))).decode())
    except CtlError:
        return {}
    return {name: value for name, value in found.items() if isinstance(value, int)}


def perfdhcp(clients: int, exchanges: int) -> tuple[int, list[dict[str, int]]]:
    """Run perfdhcp; return its exit status and the DISCOVER-OFFER and REQUEST-ACK statistics."""
    program = shutil.which("perfdhcp") or "/usr/sbin/perfdhcp"
    command = [program, "-4", "-l", RELAY, "-r", str(RATE_PER_S), "-R", str(clients), "-n", str(exchanges), "-u"]
    command += ["-d", str(LOST_AFTER_S), "-W", str(LINGER_S * 1_000_000), "-g", "single", SERVER]
    finished = subprocess.run(command, capture_output=True, text=True, timeout=PATIENCE_S * 3, check=False)
    _, *parts = finished.stdout.split("***Statistics for: ")
    return finished.returncode, [{name: int(value) for name, value in _FIGURE.findall(part)} for part in parts]


def test_every_relayed_client_gets_a_unique_address(behind_a_router: None, tmp_path: Path) -> None:
    """Replies to relayed messages go to giaddr, as a real load generator expects (E1, M11)."""
    file = tmp_path / "ddhcp.toml"
    file.write_text(f'[[subnet]]\nnetwork = "{SUBNET}"\nrelays = ["{RELAY}"]\n')
    with daemon(tmp_path, "-L", "-s", str(CLIENTS * 2), "-F", str(file)):
        wait_until(lambda: "ddhcp.leases.free" in statistics(tmp_path), PATIENCE_S, "the daemon")
        _, (warm_up, _) = perfdhcp(1, 1)  # the first client behind a relay waits for its subnet's blocks to be claimed
        status, figures = perfdhcp(CLIENTS, CLIENTS + REPEATS)
        found = statistics(tmp_path)
    assert len(figures) == 2
    for exchange in figures:
        assert exchange["sent packets"] == exchange["received packets"] >= CLIENTS + REPEATS
        assert exchange["received packets"] - exchange["non unique addresses"] == CLIENTS
        assert exchange["drops"] == 0
        assert exchange["orphans"] <= warm_up["sent packets"], "the warm-up client's late answers"
    assert status == 0
    assert 0 <= found["dhcp.send_ack"] - figures[1]["received packets"] <= warm_up["sent packets"]
    assert not [name for name in found if name.startswith("dhcp.drop.") and found[name]]
