"""Running the daemon under another Python."""

import os
import random
import subprocess
import time
from collections.abc import Iterator
from contextlib import closing, contextmanager
from pathlib import Path

import pytest

from ddhcp.testbed.dhcpclient import ClientGroup, DhcpClient
from ddhcp.testbed.waiting import wait_until
from support.machine import run
from support.seeds import new_mac

ROOT = Path(__file__).resolve().parents[2]
TIMEOUT_S = 240  # emulated, and byte-compiled at its first start
START = "import sys; sys.path.insert(0, {!r}); from ddhcp.daemon.main import main; sys.exit(main())"
FROM_SOURCE = START.format(str(ROOT / "src"))
MAC = "02:00:00:00:00:77"


@pytest.fixture
def links(isolated: None) -> Iterator[None]:
    """The daemon's two interfaces and a further LAN, each a veth pair."""
    pairs = {"client0": "clt0", "server0": "far0", "lan0": "clt1"}
    for ours, theirs in pairs.items():
        run("ip", "link", "add", ours, "address", new_mac(), "type", "veth", "peer", "name", theirs)
        for name in (ours, theirs):
            run("ip", "link", "set", name, "up")
    run("ip", "address", "add", "10.0.0.1/16", "dev", "client0")  # large enough for a writer process
    run("ip", "address", "add", "192.168.1.1/24", "dev", "lan0")
    yield
    for name in pairs:
        run("ip", "link", "delete", name)


@contextmanager
def running(
    command: list[str], log: Path, ready: str = "blocks-claimed", *, allows_errors: bool = False
) -> Iterator[subprocess.Popen[bytes]]:
    """Run a server from the moment it logs ``ready``, and expect a clean exit."""
    environment = {**os.environ, "PYTHONPYCACHEPREFIX": str(ROOT / "build" / "bytecode")}
    environment.pop("PYTHONDONTWRITEBYTECODE", None)
    with log.open("wb") as output:
        server = subprocess.Popen(command, env=environment, stdin=subprocess.DEVNULL, stdout=output, stderr=output)
    try:
        wait_until(lambda: ready in log.read_text() or server.poll() is not None, TIMEOUT_S, ready)
        assert server.poll() is None, log.read_text()
        yield server
    finally:
        server.terminate()
        assert server.wait(TIMEOUT_S) == 0, log.read_text()
    assert allows_errors or "Traceback" not in log.read_text()


def flags(directory: Path) -> list[str]:
    files = ["-C", str(directory / "ctl"), "--store", str(directory / "leases.sqlite")]
    return ["-L", "-t", "2", "-i", "server0", "-c", "client0", *files]


def lease(interface: str = "clt0") -> int:
    """Return the address that a client on the interface gets."""
    client = DhcpClient(bytes.fromhex(MAC.replace(":", "")), random.Random(1))
    with closing(ClientGroup(interface, [client])) as crowd:
        client.start(time.monotonic())
        crowd.run(lambda: bool(client.address), TIMEOUT_S)
    assert client.address
    return client.address
