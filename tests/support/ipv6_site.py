"""Machines on IPv6 links, in network namespaces."""

import contextlib
import json
import os
import signal
import socket
import subprocess
from collections.abc import Iterator
from pathlib import Path

from ddhcp.testbed import kernel, layout
from ddhcp.testbed.nodes import enter_realm
from ddhcp.testbed.waiting import wait_until
from support.testbed.mesh import Mesh


def mac(machine: int, link: int = 0) -> str:
    return f"02:00:00:00:{link:02x}:{machine:02x}"


def link_local(machine: int, link: int = 0) -> str:
    return f"fe80::ff:fe00:{link << 8 | machine:x}"


class Site:
    """Each realm of ``mesh`` is a machine. Its interface on link N is ``lanN``."""

    def __init__(self, mesh: Mesh, directory: Path) -> None:
        self.mesh = mesh
        self.directory = directory
        self._programs: dict[Path, subprocess.Popen[bytes]] = {}

    def namespace(self, machine: int) -> Path:
        return self.mesh.network.require_realm(machine)

    def run(self, machine: int, script: str) -> str:
        enter = enter_realm(self.namespace(machine))
        return subprocess.run(
            ["sh", "-ec", script], preexec_fn=enter, check=True, stdout=subprocess.PIPE
        ).stdout.decode()

    def plug(self, machine: int, link: int = 0, address: str = "") -> None:
        port, name, namespace = f"port{machine}-{link}", f"lan{link}", layout.node_namespace(machine)
        script = f"ip link add {port} type veth peer name {name} address {mac(machine, link)} netns {namespace}\n"
        script += f"ip link set {port} master {layout.realm_bridge(link)} up"
        subprocess.run(["sh", "-ec", script], check=True)
        script = f"ip link set {layout.CLIENT_INTERFACE} down; cd /proc/sys/net/ipv6/conf/{name}\n"
        script += f"echo 0 > accept_dad; echo 1 > keep_addr_on_down; ip link set {name} up\n"
        self.run(machine, script + (f"ip address add {address} dev {name}" if address else ""))

    def wait_for_link(self, machine: int, link: int = 0) -> None:
        """Wait until an interface has usable addresses and its bridge port forwards."""

        def is_ready() -> bool:
            port = subprocess.check_output(["ip", "-details", "link", "show", f"port{machine}-{link}"], text=True)
            addresses = self.run(machine, f"ip -6 address show lan{link}")
            return "state forwarding" in port and "fe80::" in addresses and "tentative" not in addresses

        wait_until(is_ready, 60, f"link {link} of machine {machine}")

    def start(self, machine: int, script: str) -> Path:
        """Run a program until the test ends, in a directory of its own. Returns that; it has the file ``output``."""
        home = self.directory / f"machine{machine}-{len(self._programs)}"
        home.mkdir()
        with (home / "output").open("wb") as output:
            self._programs[home] = subprocess.Popen(
                ["unshare", "--mount", "sh", "-ec", script], preexec_fn=enter_realm(self.namespace(machine)), cwd=home,
                stdin=subprocess.DEVNULL, stdout=output, stderr=output,
            )  # fmt: skip
        return home

    def advertise(self, machine: int, link: int, settings: str = "AdvManagedFlag on;") -> Path:
        text = f"interface lan{link} {{ AdvSendAdvert on; {settings} }};"
        return self.start(machine, f"umask 22; echo '{text}' > conf; exec radvd -n -m stderr -C $PWD/conf -p $PWD/pid")

    def stop(self, home: Path) -> None:
        with contextlib.suppress(ProcessLookupError):
            os.killpg(self._programs[home].pid, signal.SIGKILL)

    def udp(self, machine: int, address: str = "::", port: int = 0) -> socket.socket:
        with kernel.entered(self.namespace(machine)):
            sock = socket.socket(socket.AF_INET6, socket.SOCK_DGRAM)
        sock.bind((address, port))
        return sock

    def index(self, machine: int, link: int = 0) -> int:
        with kernel.entered(self.namespace(machine)):
            return socket.if_nametoindex(f"lan{link}")

    def routes(self, machine: int, protocol: object) -> dict[str, tuple[str, str]]:
        """Return gateway and interface by prefix."""
        found = json.loads(self.run(machine, f"ip -6 -json route show proto {protocol}"))
        return {route["dst"]: (route.get("gateway", ""), route["dev"]) for route in found}

    def close(self) -> None:
        for home, program in self._programs.items():
            self.stop(home)
            program.wait()
            print(f"--- {home}\n{(home / 'output').read_text(errors='replace')[-6000:]}")  # shown if the test failed


@contextlib.contextmanager
def open_site(mesh: Mesh, directory: Path) -> Iterator[Site]:
    with contextlib.closing(Site(mesh, directory)) as site:
        yield site
