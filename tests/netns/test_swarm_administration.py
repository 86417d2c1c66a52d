"""An operator's routine tasks on three real nodes that are configured with nothing but a key."""

import shutil
import signal
import subprocess
import sys
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest

from ddhcp.ctl.connection import CtlError
from ddhcp.ctl.daemon_client import Daemon
from ddhcp.testbed.programs import UDHCPC
from ddhcp.testbed.waiting import wait_until
from support.testbed.mesh import Mesh

pytestmark = [pytest.mark.netns, pytest.mark.slow]

TIMEOUT_S = 60.0
PRINTER, CAMERA = "02:00:5e:10:00:01", "02:00:5e:10:00:02"
POLICY = """
dhcp.lease-time = "20m"
options.dns-servers = ["10.0.0.53"]
subnet = [{ network = "10.0.0.0/20", ranges = ["10.0.8.0-10.0.8.255"] }, { network = "172.16.5.0/24", name = "lab" }]
"""


class Swarm:
    """The nodes a, b and c."""

    def __init__(self, mesh: Mesh, directory: Path) -> None:
        self.mesh, self.directory = mesh, directory
        self.file = directory / "node.toml"
        self.file.write_text(f'swarm.key-file = "{directory}/key"\n')
        self.ctl(0, "key", "generate", str(directory / "key"))

    def start(self, *numbers: int, environment: dict[str, str] | None = None) -> None:
        for n in numbers:
            store = self.directory / "state" / f"{n}.sqlite"
            arguments = ("-F", str(self.file), "-t", "2", "--name", "abc"[n], "--store", str(store))
            self.mesh.start(n, *arguments, environment=environment)
        running = [n for n, node in self.mesh.nodes.items() if node.running]
        for n in running:
            self.wait(
                n,
                "peers",
                lambda x: sum(p["state"] == "up" and bool(p["name"]) for p in x["peers"]) >= len(running) - 1,
            )

    def kill(self, *numbers: int) -> None:
        for n in numbers:
            self.mesh.nodes[n].stop(signal.SIGKILL)
            assert "internal-error" not in self.mesh.nodes[n].read_log()

    def wait(self, number: int, command: str, condition: Callable[[Any], object], **arguments: object) -> None:
        def holds() -> object:
            try:
                return condition(Daemon(self.mesh.nodes[number].socket).ask(command, **arguments))
            except CtlError:
                return False

        wait_until(holds, TIMEOUT_S, f"the expected reply to {command} on node {number}")

    def ctl(self, number: int, *arguments: str, stdin: str = "", status: int = 0) -> str:
        done = subprocess.run(
            [sys.executable, "-m", "ddhcp.ctl.main", *arguments], input=stdin, capture_output=True, text=True,
            env=self.mesh.network.node_environment(number), check=False,
        )  # fmt: skip
        print(f"$ ddhcpctl {' '.join(arguments)}\n{done.stdout[-1500:]}{done.stderr}")
        assert done.returncode == status
        return done.stderr if status else done.stdout


@pytest.fixture
def swarm(make_mesh: Callable[[int], Mesh], tmp_path: Path) -> Swarm:
    return Swarm(make_mesh(3), tmp_path)


@pytest.mark.repetition
def test_routine_tasks_work_while_a_node_is_down(swarm: Swarm) -> None:
    mesh, ctl = swarm.mesh, swarm.ctl
    swarm.start(0, 1, 2)
    swarm.kill(2)
    assert "input:1" in ctl(0, "config", "apply", "-", stdin="dhcp.lease-tim = 1\nx = 2", status=2)
    output = ctl(0, "config", "apply", "-", stdin=POLICY)
    assert '+ dhcp.lease-time = "20m"' in output
    assert "Confirmed by 2 of 3 servers: a, b\nNot confirmed: c (missing" in output
    ctl(1, "config", "set", "dns-servers=9.9.9.9,1.1.1.1")
    ctl(1, "reserve", "--import", "-", stdin=f"\ufeffDevices\nName;MAC;IP\ncamera;{CAMERA};10.0.1.2\n")
    ctl(0, "deny", "camera")
    ctl(0, "config", "set", "history=1d")

    swarm.start(2)
    backup = ctl(0, "config", "show")
    swarm.wait(2, "config-show", lambda reply: reply["toml"] and reply["toml"] in backup)
    assert "9.9.9.9" in ctl(2, "options")
    assert CAMERA.upper() in ctl(2, "deny")
    assert "172.16.5.0/24 lab" in ctl(2, "subnets")
    assert "root on b (import-hosts)" in ctl(2, "config", "log")
    assert "strict mode" in ctl(2, "status")
    client = mesh.join(2, UDHCPC)
    address = mesh.wait_for_lease(client, TIMEOUT_S)
    assert address.startswith("10.0.8.")
    assert f"{address} is still leased" in ctl(0, "reserve", PRINTER, address)
    ctl(1, "config", "rollback")
    ctl(0, "reserve", address, "--name", "laptop")
    assert ",laptop," in ctl(1, "leases", "--csv")
    assert " now" in ctl(1, "history", "laptop", "--at", "today")
    assert address in ctl(0, "release", "laptop")
    swarm.wait(1, "history", lambda reply: all(row["ended_at"] for row in reply["history"]), subject=address)
    ctl(1, "reload")
    assert "local and temporary" in ctl(1, "options", "set", "domain-name=test")

    backup = ctl(1, "config", "show")
    swarm.kill(0, 1, 2)
    swarm.start(2)
    assert ctl(2, "config", "show", "--effective").count("[[reservation]]") == 2
    swarm.kill(2)
    shutil.rmtree(swarm.directory / "state")
    swarm.start(0, 1, 2)
    assert "Confirmed by 3 of 3" in ctl(1, "config", "apply", "--prune", "-", stdin=backup)
    assert ctl(0, "config", "show") == backup
    mesh.clients.stop(client)
    mesh.clients.roam(client, 0)
    since = len(mesh.clients.events(client))
    mesh.clients.start(client, UDHCPC, tied=True)
    assert mesh.wait_for_lease(client, TIMEOUT_S, since) == address
    swarm.kill(0, 1, 2)


@pytest.mark.repetition
def test_ten_thousand_reservations_reach_every_node(swarm: Swarm) -> None:
    swarm.start(0, 1)
    swarm.ctl(1, "config", "set", "network=10.0.0.0/16")
    rows = [f"02:00:00:01:{n >> 8:02X}:{n & 255:02X},10.0.{100 + n // 250}.{1 + n % 250},h{n}" for n in range(10_000)]
    assert "10000 added.\nConfirmed by 2 of 2" in swarm.ctl(0, "reserve", "--import", "-", stdin="\n".join(rows))
    swarm.start(2)
    swarm.wait(2, "status", lambda reply: reply["config"]["entries"] == len(rows) + 1)
    assert swarm.ctl(2, "reserve", "--csv").splitlines() == ["mac,address,name", *rows]
    assert "No changes" in swarm.ctl(1, "config", "apply", "-", stdin=swarm.ctl(2, "config", "show"))
    swarm.ctl(1, "reserve", "--remove", "h9999")
    swarm.kill(0, 1, 2)
