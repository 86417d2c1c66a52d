"""Private hosts on one bridge, each with its own network, processes, /etc, /run and /var/lib, but no init system."""

import json
import os
import select
import shlex
import subprocess
import sys
import time
from collections.abc import Iterable
from pathlib import Path
from typing import Any

from ddhcp.system.syscalls import pidfd_open
from ddhcp.testbed.dhcpclient import ClientGroup, DhcpClient
from support import seeds
from support.machine import run

TIMEOUT_S = 120
ROUTER, NAME_SERVER = "192.168.1.1", "192.168.1.53"
_BOOT = """
set -eu
mount -t tmpfs tmpfs "$0"
for directory in /etc /var/lib; do
    mkdir -p "$0$directory/upper" "$0$directory/work"
    mount -t overlay overlay -o "lowerdir=$directory,upperdir=$0$directory/upper,workdir=$0$directory/work" "$directory"
done
rm -rf /etc/ddhcp /var/lib/ddhcp /etc/resolv.conf
echo "nameserver $2" >/etc/resolv.conf
mount -t tmpfs tmpfs /run
hostname "$1"
ip link set lo up
echo booted
while :; do sleep 3600 & wait; done
"""


class Host:
    """A host called ``name``. All its processes end with :meth:`close`."""

    def __init__(self, name: str, directory: Path) -> None:
        self.name = name
        directory.mkdir()
        self._unshare = subprocess.Popen(
            ["unshare", "--net", "--mount", "--uts", "--pid", "--fork", "--kill-child", "--mount-proc",
             "bash", "-c", _BOOT, str(directory), name, NAME_SERVER],
            stdout=subprocess.PIPE, text=True,
        )  # fmt: skip
        assert self._unshare.stdout is not None
        with self._unshare.stdout as output:
            assert output.readline() == "booted\n"
        self.pid = int(Path(f"/proc/{self._unshare.pid}/task/{self._unshare.pid}/children").read_text())
        self.environment = {"PATH": f"{Path(sys.executable).parent}:{os.environ['PATH']}", "COLUMNS": "80"}

    def command(self, script: str) -> list[str]:
        """Wrap a shell script so that it runs on the host."""
        variables = [f"{name}={value}" for name, value in (seeds.variables(self.name) | self.environment).items()]
        enter = ["nsenter", f"--target={self.pid}", "--net", "--mount", "--uts", "--pid"]
        return [*enter, "env", "-i", *variables, "bash", "-ec", script]

    def run(self, script: str, *, status: int = 0, given: str = "") -> subprocess.CompletedProcess[str]:
        """Run a shell script with ``given`` as its input, and expect this exit status."""
        result = subprocess.run(
            self.command(script), input=given, capture_output=True, text=True, timeout=TIMEOUT_S, check=False
        )
        assert result.returncode == status, f"{script}: {result.stdout}\n{result.stderr}"
        return result

    def json(self, script: str) -> Any:
        """Run a command with ``--json``, and return what it prints."""
        return json.loads(self.run(f"{script} --json").stdout)

    def write(self, path: str, text: str) -> None:
        """Create a file on the host."""
        self.run(f"mkdir -p {shlex.quote(str(Path(path).parent))}; cat >{shlex.quote(path)}", given=text)

    def close(self) -> None:
        """Switch the host off, as in a power cut."""
        if self._unshare.poll() is None:
            init = pidfd_open(self.pid)
            self._unshare.kill()
            self._unshare.wait()
            select.select([init], [], [], TIMEOUT_S)
            os.close(init)


class Switch:
    """A bridge in the caller's network namespace, which has the address ``router`` there and runs the clients."""

    def __init__(self, directory: Path, name: str = "switch0", router: str = ROUTER) -> None:
        self._directory, self._name, self._router = directory, name, router
        self._hosts: list[Host] = []
        self._ports = 0
        run("ip", "link", "add", name, "type", "bridge")
        run("ip", "address", "add", f"{router}/24", "dev", name)
        run("ip", "link", "set", name, "address", f"02:00:00:00:ff:{int(router.split('.')[2]):02x}", "up")
        self.crowd = ClientGroup(name, [])

    def host(self, name: str, address: str) -> Host:
        """Create a host whose eth0 has this address, with the switch as its router."""
        host = Host(name, self._directory / name)
        self._hosts.append(host)
        self.plug_in(host, address)
        return host

    def plug_in(self, host: Host, address: str) -> None:
        """Give the host an eth0 with a new MAC address."""
        self.add_interface(host, "eth0", address)
        host.run(f"ip route add default via {self._router}")

    def add_interface(self, host: Host, name: str, address: str) -> None:
        """Connect a new interface of the host to this switch."""
        self._ports += 1
        port = f"{self._name}p{self._ports}"
        far_end = ("name", name, "address", seeds.new_mac(), "netns", str(host.pid))
        run("ip", "link", "add", port, "type", "veth", "peer", *far_end)
        # Chromium fails its waiting requests when an address of its namespace goes, as a port's would with the host.
        run("ip", "link", "set", port, "addrgenmode", "none")
        run("ip", "link", "set", port, "master", self._name, "up")
        host.run(
            f"echo 0 >/proc/sys/net/ipv6/conf/{name}/accept_dad; ip address add {address}/24 dev {name};"
            f"ip link set {name} up"
        )

    def lease(self, clients: Iterable[DhcpClient], timeout_s: float = TIMEOUT_S) -> bool:
        """Boot clients, or make those with a lease rebind. Returns whether all are bound in time."""
        clients = list(clients)
        for client in clients:
            self.crowd.clients[client.mac] = client
            (client.rebind if client.address else client.start)(time.monotonic())
        return self.crowd.run(lambda: all(client.state == "BOUND" for client in clients), timeout_s)

    def close(self) -> None:
        """Switch all hosts off, and remove the bridge."""
        self.crowd.close()
        for host in self._hosts:
            host.close()
        for link in json.loads(run("ip", "-json", "link", "show", "master", self._name)):
            subprocess.run(["ip", "link", "delete", link["ifname"]], capture_output=True, check=False)  # or it is gone
        run("ip", "link", "delete", self._name)
