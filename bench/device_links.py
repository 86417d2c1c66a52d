"""Connect the ``Devices`` to real links, and run them in real time."""

import select
import socket
import time
from collections.abc import Callable, Sequence
from typing import Protocol

from bench.clients6 import MulticastLink
from bench.devices import Device, Devices
from bench.frames import FRAME_SIZE
from bench.network import LAN_END, NEXT_HOP, NEXT_HOP_MAC, server_address, server_mac
from bench.packet_socket import BatchLink
from bench.relay import CLIENT_PORT, SERVER_PORT
from ddhcp.dhcp import udp_frame
from ddhcp.dhcp.constants import BROADCAST_ADDRESS, BROADCAST_MAC

_ETHERNET_HEADER, _UDP_HEADER = 14, 8
_ROUTER_MAC = bytes.fromhex(NEXT_HOP_MAC.replace(":", ""))


class DeviceLink(Protocol):
    """Carries the devices' messages."""

    def fileno(self) -> int:
        """Return the descriptor that is readable when a server has sent something."""

    def send(self, device: Device, payload: bytes, is_renewal: bool) -> None:
        """Send a device's message."""

    def receive(self) -> list[bytes]:
        """Return some of the UDP payloads that have arrived."""

    def close(self) -> None:
        """Close the sockets."""


class Link4:
    """DHCPv4 on an interface. With ``is_relayed``, a router relays each broadcast to all ``servers`` of the LAN."""

    def __init__(self, interface: str = LAN_END, servers: int = 1, *, is_relayed: bool = False) -> None:
        self._incoming = BatchLink(interface, range(SERVER_PORT, CLIENT_PORT + 1), FRAME_SIZE)
        self._outgoing = socket.socket(socket.AF_PACKET, socket.SOCK_RAW, 0)
        self._outgoing.bind((interface, 0))
        self._macs = {int(server_address(x)): bytes.fromhex(server_mac(x).replace(":", "")) for x in range(servers)}
        self._is_relayed = is_relayed

    def fileno(self) -> int:
        """Return the descriptor of the receiving socket."""
        return self._incoming.fileno()

    def send(self, device: Device, payload: bytes, is_renewal: bool) -> None:
        """Send a device's message."""
        own = _ROUTER_MAC if self._is_relayed else device.identity.mac
        if is_renewal:
            assert device.lease is not None
            to = int.from_bytes(device.lease.server)
            frames = [udp_frame(own, self._macs[to], device.lease.address, to, CLIENT_PORT, SERVER_PORT, payload)]
        elif self._is_relayed:
            frames = [
                udp_frame(own, mac, int(NEXT_HOP), to, SERVER_PORT, SERVER_PORT, payload)
                for to, mac in self._macs.items()
            ]
        else:
            frames = [udp_frame(own, BROADCAST_MAC, 0, BROADCAST_ADDRESS, CLIENT_PORT, SERVER_PORT, payload)]
        for frame in frames:
            self._outgoing.send(frame)

    def receive(self) -> list[bytes]:
        """Return some of the UDP payloads that have arrived."""
        link = self._incoming
        payloads = []
        for index in range(link.receive(0)):
            start = link.starts[index]
            ip_header = 4 * (link.incoming[start + _ETHERNET_HEADER] & 15)
            payload_at = start + _ETHERNET_HEADER + ip_header + _UDP_HEADER
            payloads.append(bytes(link.incoming[payload_at : start + link.length(index)]))
        return payloads

    def close(self) -> None:
        """Close the sockets."""
        self._incoming.close()
        self._outgoing.close()


class Link6:
    """DHCPv6 on the LAN. One socket sends for all devices: a client's, or that of a relay agent at ``relay``."""

    def __init__(self, relay: str = "") -> None:
        self._link = MulticastLink(LAN_END, 1, relay)

    def fileno(self) -> int:
        """Return the descriptor of the socket."""
        return self._link.fileno()

    def send(self, device: Device, payload: bytes, is_renewal: bool) -> None:
        """Send a device's message to all servers."""
        self._link.outgoing[0] = payload
        self._link.send([0])

    def receive(self) -> list[bytes]:
        """Return some of the UDP payloads that have arrived."""
        self._link.receive(0)
        return self._link.incoming

    def close(self) -> None:
        """Close the socket."""
        self._link.close()


def run_until(devices: Devices, links: Sequence[DeviceLink], until: float, is_done: Callable[[], bool]) -> bool:
    """Run the devices until ``is_done`` or a time of ``time.monotonic``. Returns ``is_done()``."""
    while not is_done() and (now := time.monotonic()) < until:
        devices.run(now)
        wait_s = max(0.0, min(devices.deadline(), until) - time.monotonic())
        for link in select.select(links, [], [], wait_s)[0]:
            for payload in link.receive():
                devices.hear(payload, time.monotonic())
    return is_done()
