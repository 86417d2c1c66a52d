"""The lived-in network on real daemons, set up by ``ddhcp init`` and ``ddhcp join``. Needs the fixture ``isolated``."""

import contextlib
import json
import random
import select
import socket
from ipaddress import IPv4Address
from pathlib import Path
from typing import Any

from ddhcp.dhcp import Message, udp_frame
from ddhcp.dhcp import constants as c
from ddhcp.testbed.dhcpclient import DhcpClient
from ddhcp.testbed.waiting import wait_until
from support.hosts import TIMEOUT_S, Host, Switch
from support.machine import run

from .network import (
    DOMAIN,
    GATEWAY,
    GUESTS,
    HOME,
    HOME_RANGE,
    PREFIX,
    RELAY,
    SERVERS,
    Device,
    shared_configuration,
)
from .residents import Residents, answers

_REPLY_S = 4.0
_INTERFACES = {HOME: "eth0", GUESTS: "vlan2"}
_PID = "$(cat $(find /run/ddhcp -name ddhcp.pid))"


class _Port(DhcpClient):
    """Stands for a scripted device on a switch while the device waits for a reply."""

    def __init__(self, device: Device, request: Message) -> None:
        super().__init__(device.mac, random.Random(0))
        self._asked, self.address = request, request.ciaddr
        self.reply: Message | None = None
        self.replier = b""

    def handle(self, message: Message, source_mac: bytes, now: float) -> None:
        if answers(message, self._asked) and self.reply is None:
            self.reply, self.replier = message, source_mac


class LivedInSite:
    """A keyed pair, whose devices have not moved in yet. The caller's namespace is the router and the relay agent.

    ``sources``: the directory with the package of another release, for the servers to run.
    """

    def __init__(self, directory: Path, resources: contextlib.ExitStack, sources: Path | None = None) -> None:
        self.home = resources.enter_context(contextlib.closing(Switch(directory, "home", f"{HOME}1")))
        self.guests = resources.enter_context(contextlib.closing(Switch(directory, "guests", f"{GUESTS}1")))
        run("ip", "address", "add", f"{RELAY}/32", "dev", "home")
        self._relays: dict[str, socket.socket] = {}  # by the link on which they reach the servers
        for link, address in ((HOME, RELAY), (GUESTS, GATEWAY)):
            self._relays[link] = resources.enter_context(socket.socket(socket.AF_INET, socket.SOCK_DGRAM))
            self._relays[link].bind((address, c.SERVER_PORT))
        self._server_macs: dict[int, bytes] = {}
        self.residents = Residents(self._send)
        self.servers = [self.home.host(name, f"{HOME}{number}") for number, name in enumerate(SERVERS, 2)]
        for number, host in enumerate(self.servers, 2):
            self.guests.add_interface(host, "vlan2", f"{GUESTS}{number}")
            host.run(f"ip address add {PREFIX}{number}/64 dev eth0")
            if sources is not None:
                host.environment["PYTHONPATH"] = str(sources)
        first, second = self.servers
        self.init = first.json(f"ddhcp init -c eth0 --range {HOME_RANGE} --lease-time 7d --domain {DOMAIN}")
        first.run("ddhcpctl config merge -", given=shared_configuration())
        second.run(f"{self.init['join_command']} -c eth0")
        self.wait_for_partners()

    def wait_for_partners(self, phase: str = "normal") -> None:
        """Wait until both servers serve both links, and store all leases."""

        def is_ready(status: dict[str, Any]) -> bool:
            redundancy = status["redundancy"]
            phases = [peer["phase"] for peer in redundancy["peers"]]
            return "vlan2" in status["client_interfaces"] and phases == [phase] and not redundancy["unreplicated"]

        wait_until(lambda: all(is_ready(x.json("ddhcpctl status")) for x in self.servers), TIMEOUT_S, "partners", 0.5)

    def stop(self, server: Host, signal: str = "TERM") -> None:
        """End a server's daemon; "KILL" makes that a crash."""
        server.run(f"pid={_PID}; kill -{signal} $pid; while kill -0 $pid; do sleep 0.1; done")

    def start(self, server: Host) -> None:
        server.run("ddhcp -d -F /etc/ddhcp/lan.toml")

    def broadcast(self, device: Device, message: Message, heard_by: Host | None = None) -> Message | None:
        """Send a device's message to both servers, or so that only one hears it. Returns the first reply."""
        if heard_by is None:
            return self._send(device, message, c.BROADCAST_ADDRESS)
        if message.giaddr:
            link = GUESTS if device.is_tunnelled else HOME
            return self._send(device, message, int(IPv4Address(f"{link}{self.servers.index(heard_by) + 2}")))
        (interface,) = json.loads(heard_by.run(f"ip -json link show {_INTERFACES[device.link]}").stdout)
        receiver = bytes.fromhex(interface["address"].replace(":", ""))
        return self._send_frame(device, message, c.BROADCAST_ADDRESS, receiver)

    def _send(self, device: Device, message: Message, to: int) -> Message | None:
        if message.giaddr:
            return self._send_by_relay(GUESTS if device.is_tunnelled else HOME, message, to)
        return self._send_frame(device, message, to, self._server_macs.get(to, c.BROADCAST_MAC))

    def _send_frame(self, device: Device, message: Message, to: int, receiver: bytes) -> Message | None:
        port = _Port(device, message)
        sender, payload = device.repeater or device.mac, message.encode()
        port.outbox.append(udp_frame(sender, receiver, message.ciaddr, to, c.CLIENT_PORT, c.SERVER_PORT, payload))
        crowd = (self.guests if device.link == GUESTS else self.home).crowd
        crowd.clients[device.mac] = port
        crowd.run(lambda: port.reply is not None or message.message_type == c.RELEASE, _REPLY_S)
        del crowd.clients[device.mac]
        if port.reply is not None:
            self._server_macs[port.reply.server_identifier] = port.replier
        return port.reply

    def _send_by_relay(self, link: str, message: Message, to: int) -> Message | None:
        relay = self._relays[link]
        for server in (f"{link}2", f"{link}3"):
            if to in (c.BROADCAST_ADDRESS, int(IPv4Address(server))):
                relay.sendto(message.encode(), (server, c.SERVER_PORT))
        while select.select([relay], [], [], _REPLY_S)[0]:
            reply = Message.decode(relay.recv(1500))
            if answers(reply, message):
                return reply
        return None
