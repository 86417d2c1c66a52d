"""The hardware around the recipe: nodes, their cables, devices, and a host outside.

The namespace "cables" has the bridge ``air`` between the nodes' mesh ports, and a bridge ``roomN`` at node N's lan0.
It also stands for the homes' router on the bridge ``provider``, and for the Internet behind that router.
"""

import re
import select
import shlex
import signal
import socket
import subprocess
import time
from abc import ABC, abstractmethod
from collections.abc import Callable
from contextlib import AbstractContextManager, ExitStack
from pathlib import Path

from ddhcp.testbed import kernel
from ddhcp.testbed.waiting import wait_until
from support.machine import ROOT, Machine, run

from . import debian

PATIENCE_S = 240
COMMON_ADDRESS = "10.0.128.1"
OUTSIDE = "198.51.100.1"  # it has no route to the mesh, so only masqueraded packets get an answer
TEST_HOST = "198.51.100.2"
HOME_ROUTER = "192.168.1.1"
_FAULTS = """table ip faults {
    set silent { type ipv4_addr; }
    chain input { type filter hook input priority 0; ip saddr @silent drop; ip daddr @silent drop; }
}"""
_COUNTERS = """table bridge seen {
    counter server_messages {}
    counter foreign_requests {}
    counter flooded {}
    chain from_nodes {
        type filter hook prerouting priority 0
        iifname "lan*" udp dport 1234-1236 counter name server_messages
        iifname "lan*" ip protocol vrrp counter name server_messages
        iifname "lan*" ether saddr 02:00:5e:00:00:00/24 udp dport 67 counter name foreign_requests
        iifname "mesh*" ether daddr 02:00:0a:cc:e5:50 counter name flooded
    }
}"""
_CLIENT_SCRIPT = """#!/bin/sh
case $1 in
bound | renew) ip address replace "$ip/$mask" dev eth0
    ip route replace default via "$router"
    echo "$ip ${dns%% *}" >>"$0.leases" ;;
deconfig) ip -4 address flush dev eth0 ;;
esac
"""


def eventually[T](condition: Callable[[], T], what: str) -> T:
    return wait_until(condition, PATIENCE_S, what, 0.5)


def step(what: str) -> None:
    print(f"{time.monotonic():.1f} s: {what}", flush=True)


class Namespace:
    """A network namespace, which ends with ``stack``."""

    def __init__(self, stack: ExitStack, name: str) -> None:
        self.name = name
        self.path = Path("/run/netns", name)
        self._stack = stack
        run("ip", "netns", "add", name)
        stack.callback(run, "ip", "netns", "delete", name)

    def entered(self) -> AbstractContextManager[None]:
        return kernel.entered(self.path)

    def run(self, script: str) -> str:
        with self.entered():
            return run("sh", "-ec", script)

    def spawn(self, command: str) -> subprocess.Popen[bytes]:
        with self.entered():
            process = self._stack.enter_context(subprocess.Popen(command.split(), stdin=subprocess.DEVNULL))
        self._stack.callback(process.kill)
        return process

    def resolves_a_name(self, resolver: str = COMMON_ADDRESS) -> bool:
        """Look up a name that no cache has."""
        return OUTSIDE in self.run(f"busybox nslookup -type=a w{time.monotonic_ns()}.example.org. {resolver} || true")

    def reaches(self, address: str) -> bool:
        """Return whether a packet of 1500 bytes gets there and back."""
        return " 1 received" in self.run(f"ping -n -c 1 -W 2 -M do -s 1472 {address} || true")


class Village:
    """The cables and the outside. All parts end with ``stack``, and have their files in ``directory``."""

    def __init__(self, stack: ExitStack, directory: Path) -> None:
        self.stack = stack
        self.directory = directory
        self.cables = Namespace(stack, "cables")
        self.cables.run(f"""
            echo 1 >/proc/sys/net/ipv6/conf/default/disable_ipv6
            ip link add air up type bridge mcast_snooping 0
            ip link add provider address 06:00:00:00:00:01 up type bridge
            ip address add {HOME_ROUTER}/24 dev provider
            ip address add {OUTSIDE}/32 dev provider
            ip address add {TEST_HOST}/32 dev provider
            nft '{_COUNTERS}; {_FAULTS}'
        """)
        self.cables.spawn(f"dnsmasq -k --conf-file=/dev/null --pid-file --no-resolv --no-hosts --address=/#/{OUTSIDE}")

    def set_silent(self, address: str, is_silent: bool) -> None:
        """Drop all packets of a host outside, or of a node's line, which keeps its carrier."""
        self.cables.run(f"nft {'add' if is_silent else 'delete'} element ip faults silent {{ {address} }}")

    def stray_frames(self) -> dict[str, int]:
        """Count the frames that have left a node by a wrong port, by their kind."""
        counters = re.findall(r"counter (\w+) {\s+packets (\d+)", self.cables.run("nft list counters"))
        return {name: int(count) for name, count in counters}

    def connect(self, device: Device) -> tuple[socket.socket, socket.socket]:
        """Return both ends of a TCP connection from a device to the outside."""
        with self.cables.entered(), socket.create_server((OUTSIDE, 0)) as server, device.entered():
            near = socket.create_connection(server.getsockname(), PATIENCE_S)
            server.settimeout(PATIENCE_S)
            far, _ = server.accept()
        far.settimeout(PATIENCE_S)
        return self.stack.enter_context(near), self.stack.enter_context(far)


class Call:
    """A flow of UDP to the outside that never changes its ports, as with a VPN or a telephone."""

    def __init__(self, village: Village, caller: Namespace) -> None:
        with village.cables.entered():
            self._far = village.stack.enter_context(socket.socket(type=socket.SOCK_DGRAM))
        with caller.entered():
            self._near = village.stack.enter_context(socket.socket(type=socket.SOCK_DGRAM))
        self._far.bind((OUTSIDE, 0))

    def comes_from(self, address: str) -> bool:
        self._near.sendto(b"?", self._far.getsockname())
        senders = []
        while select.select([self._far], [], [], 0.5)[0]:
            senders.append(self._far.recvfrom(1)[1][0])
        return senders == [address]


class Node(ABC):
    """A Debian machine with the recipe's packages and ddhcp. Its ports eth1 and lan0 are down at each boot."""

    network: Namespace

    def __init__(self, village: Village, number: int, *, has_line: bool = False) -> None:
        self.number = number
        self.address = f"10.0.128.{number}"
        self.line_address = f"192.168.1.{number}"
        self._has_line = has_line
        self._village = village
        directory = village.directory / f"node{number}"
        directory.mkdir()
        self.machine = Machine(directory, services=("mesh-node", "dnsmasq", "nftables"))
        village.stack.callback(self.machine.close)
        self._power = village.stack.enter_context(ExitStack())
        debian.install(self.machine)
        self._install()
        resolver = f"nameserver {HOME_ROUTER}"  # without a line, it is left from the installation
        self.machine.run(
            "sh", "-ec", f"cd /etc; rm -f resolv.conf; echo {resolver} >resolv.conf; echo node{number} >hostname"
        )
        village.cables.run(f"ip link add room{number} up type bridge mcast_snooping 0")

    def switch_on(self) -> None:
        self.network = Namespace(self._power, f"node{self.number}")
        self.network.run("ip link set lo up; cd /proc/sys/net/ipv4; echo 0 >ip_forward; echo 1 >conf/all/rp_filter")
        self._plug_in("eth1", "mesh", "air", 1)
        self._plug_in("lan0", "lan", f"room{self.number}", 2)
        if self._has_line:
            self._plug_in("eth0", "wan", "provider", 0)
            self.network.run(f"""
                ip link set eth0 up
                ip address add {self.line_address}/24 dev eth0
                ip route add default via {HOME_ROUTER}
            """)
        self._power.callback(self._halt)
        self._boot()
        self._power.push(self._print_log_after_failure)

    @abstractmethod
    def _install(self) -> None: ...

    @abstractmethod
    def _boot(self) -> None: ...

    @abstractmethod
    def _halt(self) -> None: ...

    @abstractmethod
    def operate(self, command: str) -> str:
        """Run ``ddhcp`` or ``ddhcpctl``, and return all that it prints."""

    def _plug_in(self, port: str, kind: str, bridge: str, index: int) -> None:
        cables = self._village.cables
        cable = f"{kind}{self.number}"
        far_end = f"name {port} address 06:00:00:00:0{index}:0{self.number} netns {self.network.name}"
        cables.run(f"ip link add {cable} up master {bridge} type veth peer {far_end}")
        self._power.callback(cables.run, f"ip link delete {cable}")

    def _print_log_after_failure(self, failure: object, *_: object) -> None:
        if failure:
            print(self.run("journalctl -n 60 -o short-monotonic -u 'mesh-*' -u hostapd -u ddhcp@lan; ip route"))

    def cut_power(self) -> None:
        self._power.close()

    def run(self, script: str) -> str:
        """Run commands as root in the clone, and return all that they print."""
        script = f"exec 2>&1; cd {shlex.quote(str(ROOT))}\n{script}"
        return self._execute("env", "-i", "PATH=/usr/local/sbin:/usr/sbin:/usr/bin", "sh", "-ec", script)

    def _execute(self, *command: str) -> str:
        return self.machine.run(*command)

    def change_setting(self, line: str) -> str:
        return self.run(f"echo '{line}' >>/etc/default/mesh-node; mesh-node")


class Device(Namespace):
    """A host with udhcpc. It has no IPv6, whose multicasts would tell the mesh where the device is."""

    def __init__(self, village: Village, number: int, at: Node) -> None:
        super().__init__(village.stack, f"device{number}")
        self._cables = village.cables
        script = village.directory / self.name
        script.write_text(_CLIENT_SCRIPT)
        script.chmod(0o755)
        self._leases = script.with_suffix(".leases")
        self._leases.touch()
        self.run("echo 1 >/proc/sys/net/ipv6/conf/default/disable_ipv6")
        self._attach(f"02:00:5e:00:00:{number:02}", at)
        self._udhcpc = self.spawn(f"udhcpc -f -t 0 -T 2 -i eth0 -s {script}")
        self.address, _ = eventually(self.leases, f"a lease at node {at.number}")[0]

    def _attach(self, mac: str, at: Node) -> None:
        self.run(f"ip link add eth0 address {mac} up type veth peer name {self.name} netns cables")
        self.roam(at)

    def leases(self) -> list[list[str]]:
        """Return the address and the first DNS server of each ACK so far."""
        return [line.split() for line in self._leases.read_text().splitlines()]

    def roam(self, to: Node) -> None:
        """Move the cable. The device forgets its ARP entries, as at any loss of carrier."""
        self._cables.run(f"ip link set {self.name} master room{to.number} up")
        self.run("ip neighbour flush dev eth0")

    def renew(self) -> None:
        before = self.leases()
        self._udhcpc.send_signal(signal.SIGUSR1)
        eventually(lambda: self.leases() != before, f"the renewal of {self.name}")
