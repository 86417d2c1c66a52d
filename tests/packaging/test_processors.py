"""The daemon on processors of other kinds, emulated: 32 bits with 64-bit time, and big-endian. And the compiled package
with Debian 13's Python."""

from __future__ import annotations

import os
import random
import subprocess
import sys
import time
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path

import pytest

from ddhcp.testbed.dhcpclient import Crowd, DhcpClient
from ddhcp.testbed.waiting import wait_until
from support.machine import run

pytestmark = [pytest.mark.netns, pytest.mark.slow]

ROOT = Path(__file__).resolve().parents[2]
PATIENCE_S = 120  # emulated, and compiled at its first start
START = "import sys; sys.path.insert(0, {!r}); from ddhcp.daemon.main import main; sys.exit(main())"
# What Python has functions for from 3.13 on, it is asked for through ctypes before.
OLDER = "import sys; sys.version_info = (3, 12); "


@pytest.fixture
def links(isolated: None) -> Iterator[None]:
    """The daemon's two interfaces, each with its other end."""
    for ours, theirs in (("client0", "clt0"), ("server0", "far0")):
        run("ip", "link", "add", ours, "type", "veth", "peer", "name", theirs)
        for name in (ours, theirs):
            run("ip", "link", "set", name, "up")
    run("ip", "address", "add", "10.0.0.1/20", "dev", "client0")
    yield
    for name in ("client0", "server0"):
        run("ip", "link", "delete", name)


@pytest.mark.parametrize(
    ("processor", "emulator", "before"),
    [("armhf", "qemu-arm-static", ""), ("armhf", "qemu-arm-static", OLDER), ("s390x", "qemu-s390x-static", "")],
    ids=["armhf", "armhf-ctypes", "s390x"],
)
def test_it_claims_a_block_and_leases_an_address(
    processor: str, emulator: str, before: str, links: None, tmp_path: Path
) -> None:
    system = ROOT / "build" / "roots" / processor
    assert system.is_dir(), f"no Python for {processor}; make build/roots.stamp unpacks it (make test does)"
    python = [emulator, "-L", str(system), str(system / "usr/bin/python3")]
    lease_an_address([*python, "-s", "-c", before + START.format(str(ROOT / "src"))], tmp_path)


def test_the_package_is_compiled_for_debian_13(links: None, tmp_path: Path) -> None:
    python = ROOT / "build" / "pythons" / "python3.13"
    compiled = ROOT / "build" / "compiled"
    assert compiled.is_dir(), "no compiled package; make compiled unpacks it (make test does)"
    command = [str(python), "-s", "-c", START.format(str(compiled))]
    assert run(*command, "--version").endswith("(compiled)\n")
    lease_an_address(command, tmp_path)


def lease_an_address(daemon_command: list[str], tmp_path: Path) -> None:
    socket, store = tmp_path / "ctl", tmp_path / "leases.sqlite"
    command = [
        *daemon_command, "-L", "-t", "2", "-i", "server0", "-c", "client0", "-C", str(socket), "--store", str(store),
    ]  # fmt: skip
    environment = {**os.environ, "PYTHONPYCACHEPREFIX": str(ROOT / "build" / "roots" / "bytecode")}
    environment.pop("PYTHONDONTWRITEBYTECODE", None)
    log = tmp_path / "log"
    with log.open("wb") as output:
        daemon = subprocess.Popen(command, env=environment, stdin=subprocess.DEVNULL, stdout=output, stderr=output)
    client = DhcpClient(bytes.fromhex("020000000077"), random.Random(1))
    try:
        wait_until(lambda: "blocks-claimed" in log.read_text() or daemon.poll() is not None, PATIENCE_S, "a block")
        assert daemon.poll() is None, log.read_text()
        with closing(Crowd("clt0", [client])) as crowd:
            client.start(time.monotonic())
            crowd.run(lambda: bool(client.address), PATIENCE_S)
        leases = run(sys.executable, "-m", "ddhcp.ctl.main", "-C", str(socket), "leases")
        assert "02:00:00:00:00:77" in leases
    finally:
        daemon.terminate()
        assert daemon.wait(PATIENCE_S) == 0, log.read_text()
    assert store.stat().st_size > 0
