"""Run dhcpd, dnsmasq or Kea in a network namespace, and exchange frames with it."""

import contextlib
import os
import socket
import subprocess
from collections.abc import Iterator
from ipaddress import IPv4Interface
from pathlib import Path

from ddhcp.testbed import kernel
from ddhcp.testbed.waiting import wait_until

PATIENCE_S = 20  # for a reply that is expected
SERVER_MAC, CLIENT_MAC = bytes.fromhex("02aa00000001"), bytes.fromhex("02aa00000002")
_ETH_P_IP = 0x0800
_COMMANDS = {
    "dhcpd": ("dhcpd -4 -d --no-pid -lf {0}/leases -cf {1}", "Server starting service"),
    "dhcpd6": ("dhcpd -6 -d --no-pid -lf {0}/leases -cf {1}", "Server starting service"),
    "dnsmasq": ("dnsmasq -d --no-ping --no-resolv --dhcp-leasefile={0}/leases --conf-file={1}", "DHCP, "),
    "kea": ("kea-dhcp4 -c {1}", "DHCP4_STARTED"),
    "kea6": ("kea-dhcp6 -c {1}", "DHCP6_STARTED"),
}


class ServerLab:
    """A namespace with the given interfaces ("eth0 10.0.0.1/24"). Relay agents are behind the first."""

    def __init__(self, *addresses: str) -> None:
        self.links = {name: IPv4Interface(address) for name, address in map(str.split, addresses)}
        outside, inside = ["netns add old"], ["link set lo up"]
        for at, (name, address) in enumerate(self.links.items()):
            outside += [f"link add probe{at} up address {CLIENT_MAC.hex(':')} type veth peer name {name} netns old"]
            inside += [f"link set {name} address {SERVER_MAC.hex(':')} arp off up"]  # no host would answer
            inside += [f"address add {address} brd + dev {name}"]
        first = next(iter(self.links))
        inside += [f"route add default via 192.0.2.9 dev {first} onlink"]
        subprocess.run(["ip", "-batch", "-"], input="\n".join(outside), text=True, check=True)
        subprocess.run(["ip", "-n", "old", "-batch", "-"], input="\n".join(inside), text=True, check=True)
        running = ["ip", "-n", "old", "link"]
        wait_until(lambda: subprocess.check_output(running).count(b"state UP") == len(addresses), PATIENCE_S, "links")

    def close(self) -> None:
        commands = [*(f"link delete probe{at}" for at in range(len(self.links))), "netns delete old"]
        subprocess.run(["ip", "-batch", "-"], input="\n".join(commands), text=True, check=True)

    @contextlib.contextmanager
    def running(self, server: str, configuration: Path) -> Iterator[None]:
        """Run a server, with the leases that an earlier run left beside ``configuration``."""
        directory, (command, ready) = configuration.parent, _COMMANDS[server]
        (directory / "leases").touch()
        environment = os.environ | dict.fromkeys(("KEA_PIDFILE_DIR", "KEA_LOCKFILE_DIR"), str(directory))
        arguments = ["ip", "netns", "exec", "old", *command.format(directory, configuration).split()]
        log = directory / "log"
        with log.open("w") as file:
            process = subprocess.Popen(
                arguments, stdout=file, stderr=file, env=environment, preexec_fn=kernel.die_with_parent
            )
        try:
            wait_until(lambda: process.poll() is not None or ready in log.read_text(), 3 * PATIENCE_S, server)
            assert process.poll() is None, log.read_text()
            yield
        finally:
            process.kill()
            process.wait()

    @contextlib.contextmanager
    def sockets(self, ethertype: int = _ETH_P_IP) -> Iterator[dict[str, socket.socket]]:
        """Open a packet socket at the far end of each of the server's interfaces."""
        with contextlib.ExitStack() as stack:
            found = {name: stack.enter_context(socket.socket(socket.AF_PACKET, socket.SOCK_RAW)) for name in self.links}
            for at, each in enumerate(found.values()):
                each.bind((f"probe{at}", ethertype))
            yield found
