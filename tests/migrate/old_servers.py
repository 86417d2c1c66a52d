"""Run dhcpd, dnsmasq or Kea in a network namespace, and compare its offers with those of the imported configuration."""

from __future__ import annotations

import contextlib
import os
import select
import socket
import subprocess
from collections.abc import Iterator
from ipaddress import IPv4Interface
from pathlib import Path

from imported import Imported, Probe, readable

from ddhcp.dhcp import Message, parse_udp_frame, udp_frame
from ddhcp.testbed import kernel
from ddhcp.testbed.waiting import wait_until

PATIENCE_S = 20  # for a reply that is expected
QUIET_S = 0.2  # for one that is not; on a busy machine this can hide a difference, but never invent one
_SERVER_MAC, _CLIENT_MAC = bytes.fromhex("02aa00000001"), bytes.fromhex("02aa00000002")
_ETH_P_IP = 0x0800
_COMMANDS = {
    "dhcpd": ("dhcpd -4 -d --no-pid -lf {0}/leases -cf {1}", "Server starting service"),
    "dnsmasq": ("dnsmasq -d --no-ping --no-resolv --dhcp-leasefile={0}/leases --conf-file={1}", "DHCP, "),
    "kea": ("kea-dhcp4 -c {1}", "DHCP4_STARTED"),
}


class Lab:
    """A namespace with the given interfaces ("eth0 10.0.0.1/24"). Relay agents are behind the first."""

    def __init__(self, *addresses: str) -> None:
        self._links = {name: IPv4Interface(address) for name, address in map(str.split, addresses)}
        outside, inside = ["netns add old"], ["link set lo up"]
        for at, (name, address) in enumerate(self._links.items()):
            outside += [f"link add probe{at} up address {_CLIENT_MAC.hex(':')} type veth peer name {name} netns old"]
            inside += [f"link set {name} address {_SERVER_MAC.hex(':')} up", f"address add {address} brd + dev {name}"]
        first = next(iter(self._links))
        inside += [f"neigh add 192.0.2.9 lladdr {_CLIENT_MAC.hex(':')} dev {first}"]
        inside += [f"route add default via 192.0.2.9 dev {first} onlink"]
        subprocess.run(["ip", "-batch", "-"], input="\n".join(outside), text=True, check=True)
        subprocess.run(["ip", "-n", "old", "-batch", "-"], input="\n".join(inside), text=True, check=True)
        running = ["ip", "-n", "old", "link"]
        wait_until(lambda: subprocess.check_output(running).count(b"state UP") == len(addresses), PATIENCE_S, "links")

    def close(self) -> None:
        commands = [*(f"link delete probe{at}" for at in range(len(self._links))), "netns delete old"]
        subprocess.run(["ip", "-batch", "-"], input="\n".join(commands), text=True, check=True)

    @contextlib.contextmanager
    def running(self, server: str, configuration: Path) -> Iterator[None]:
        directory, (command, ready) = configuration.parent, _COMMANDS[server]
        (directory / "leases").write_text("")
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

    def offers(self, probes: list[Probe], expected: list[bool]) -> list[Message | None]:
        replies: dict[int, Message] = {}
        with contextlib.ExitStack() as stack:
            sockets = {
                name: stack.enter_context(socket.socket(socket.AF_PACKET, socket.SOCK_RAW)) for name in self._links
            }
            for at, each in enumerate(sockets.values()):
                each.bind((f"probe{at}", _ETH_P_IP))

            def receive(timeout_s: float) -> bool:
                ready = select.select(list(sockets.values()), [], [], timeout_s)[0]
                for frame in filter(None, (parse_udp_frame(each.recv(2048)) for each in ready)):
                    if frame.source_port == 67:
                        reply = Message.decode(frame.payload)
                        replies[reply.xid] = reply
                return bool(ready)

            timeout_s: float = PATIENCE_S
            for xid, probe in enumerate(probes, 1):
                sockets[probe.interface].send(self._frame(probe, xid))
                while expected[xid - 1] and xid not in replies:
                    if not receive(timeout_s):
                        timeout_s = QUIET_S  # the comparison has failed already
                        break
            while receive(QUIET_S):
                pass
        return [replies.get(xid) for xid in range(1, len(probes) + 1)]

    def _frame(self, probe: Probe, xid: int) -> bytes:
        request = probe.message(xid)
        if request.giaddr:
            server = int(self._links[probe.interface].ip)
            return udp_frame(_CLIENT_MAC, _SERVER_MAC, request.giaddr, server, 67, 67, request.encode())
        return udp_frame(_CLIENT_MAC, b"\xff" * 6, 0, 0xFFFFFFFF, 68, 67, request.encode())


def differences(probe: Probe, theirs: Message | None, ours: Message | None, result: Imported) -> dict[str, object]:
    """Compare two offers, except for the general differences that the manual lists."""
    old, new = readable(theirs), readable(ours)
    if theirs is None or ours is None:
        return {"address": (old.get("address"), new.get("address"))} if old or new else {}
    ignored = {name for name in ("broadcast-address", "microsoft-routes") if name not in old}
    ignored |= (
        {"next-server"}
        if "boot-file-name" not in old and not ours.siaddr and theirs.siaddr == theirs.server_identifier
        else set()
    )
    ignored |= {
        name
        for name, code in (("host-name", 12), ("vendor-class", 60))
        if name not in new and theirs.options.get(code) == probe.options.get(code)
    }
    lease_s = theirs.lease_time_s or 0
    for name, code, share in (("renewal-time", 58, 0.5), ("rebinding-time", 59, 0.875)):
        was, now = (int.from_bytes(each.options.get(code, b"")) or lease_s * share for each in (theirs, ours))
        is_default = abs(was - lease_s * share) <= 1
        if was == now or (is_default and abs(was - now) <= 0.05 * lease_s + 2) or 51 in probe.options:
            ignored.add(name)
    if _owner(old["address"], result) == _owner(new["address"], result):
        ignored.add("address")
    return {key: (old.get(key), new.get(key)) for key in (old | new).keys() - ignored if old.get(key) != new.get(key)}


def _owner(address: str, result: Imported) -> object:
    """Return the subnet or class whose ranges contain a dynamic address, else the address."""
    document = result.document
    if not any(each.get("address") == address for each in document.get("reservation", ())):
        for table in (*document["subnet"], *document.get("class", ())):
            for first, last in (map(IPv4Interface, span.split("-")) for span in table.get("ranges", ())):
                if first <= IPv4Interface(address) <= last:
                    return table
    return address
