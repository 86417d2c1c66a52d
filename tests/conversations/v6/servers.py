"""The servers of a DHCPv6 conversation behind one interface: Kea in a namespace, ddhcp in virtual time."""

import contextlib
import socket
import struct
import subprocess
from collections.abc import Iterator
from dataclasses import dataclass
from itertools import count
from pathlib import Path
from random import Random
from typing import Protocol

from conversations.v6 import site as spellings
from conversations.v6.client import LINK_LOCAL
from conversations.v6.site import INTERFACE, LOCAL, Site, address, text
from ddhcp.core import Node, NodeConfig
from ddhcp.core import effects as f
from ddhcp.core import events as e
from ddhcp.core.membership.failure_detection import BEACON
from ddhcp.daemon.core_config import node_config, pool_network
from ddhcp.dhcp import checksum
from ddhcp.dhcp6 import Message
from ddhcp.dhcp6 import constants as c
from ddhcp.settings import parse
from ddhcp.testbed.waiting import wait_until
from support.server_lab import CLIENT_MAC, PATIENCE_S, ServerLab
from support.virtual_swarm import VirtualSwarm

_ETH_P_IPV6 = 0x86DD
_FRAME = struct.Struct("!6s6sHIHBB16s16sHHHH")  # the headers of Ethernet, IPv6 and UDP
_ALL_SERVERS_MAC = bytes.fromhex("333300010002")


@dataclass(frozen=True)
class Packet:
    """A multicast datagram on the servers' link."""

    payload: bytes
    source: int
    port: int

    def frame(self) -> bytes:
        size = 8 + len(self.payload)
        addresses = self.source.to_bytes(16), c.ALL_SERVERS.to_bytes(16)
        covered = struct.pack("!16s16sIIHHH", *addresses, size, socket.IPPROTO_UDP, self.port, c.SERVER_PORT, size)
        ip = (6 << 28, size, socket.IPPROTO_UDP, 1, *addresses)
        udp = (self.port, c.SERVER_PORT, size, checksum(covered + self.payload) or 0xFFFF)
        return _FRAME.pack(_ALL_SERVERS_MAC, CLIENT_MAC, _ETH_P_IPV6, *ip, *udp) + self.payload


@dataclass(frozen=True)
class Reply:
    message: Message
    destination: int
    port: int


class Server(Protocol):
    count: int  # of the servers that answer

    def start(self, site: Site, how: str) -> None:
        """Start, or apply ``site``. ``how``: "empty" (without leases), "clean", "crash" or "reload"."""

    def send(self, packet: Packet) -> list[Reply]:
        """Return all replies."""

    def pause(self, seconds: float) -> None:
        """Let time pass, if that costs nothing."""


def make_lab() -> ServerLab:
    """Return a lab whose interface is ready for DHCPv6."""
    lab = ServerLab(f"{INTERFACE} 192.0.2.1/24")
    ip = ["ip", "-n", "old", "-6", "address"]
    subprocess.run([*ip, "add", f"{text(address(LOCAL, 1))}/64", "dev", INTERFACE, "nodad"], check=True)
    usable = [*ip, "show", INTERFACE, "-tentative"]
    wait_until(lambda: subprocess.check_output(usable).count(b"inet6") == 2, PATIENCE_S, "a link-local address")
    return lab


class Kea:
    """Never waits for silence: Kea handles messages in order, so the Reply to a sentinel ends the replies."""

    count = 1

    def __init__(self, lab: ServerLab, directory: Path, link: socket.socket) -> None:
        self._lab, self._directory, self._link = lab, directory, link
        self._xids = count(0xF00000)
        self.process = contextlib.ExitStack()

    def start(self, site: Site, how: str) -> None:
        self.process.close()  # the last sentinel has shown that all leases are written
        if how == "empty":
            (self._directory / "leases").unlink(missing_ok=True)
        path = self._directory / "configuration"
        path.write_text(spellings.kea(site, self._directory))
        self.process.enter_context(self._lab.running("kea6", path))

    def send(self, packet: Packet) -> list[Reply]:
        last = Message(c.INFORMATION_REQUEST, next(self._xids))
        for each in (packet, Packet(last.encode(), LINK_LOCAL + 1, c.CLIENT_PORT)):
            self._link.send(each.frame())
        replies = []
        while (reply := self._receive()).message.xid != last.xid:
            replies.append(reply)
        return replies

    def pause(self, seconds: float) -> None:
        """Nothing that a conversation compares depends on a few minutes here."""

    def _receive(self) -> Reply:
        while True:
            frame = self._link.recv(2048)
            *_, protocol, _, _, destination, source_port, port, _, _ = _FRAME.unpack_from(frame.ljust(_FRAME.size))
            if protocol == socket.IPPROTO_UDP and source_port == c.SERVER_PORT:
                return Reply(Message.decode(frame[_FRAME.size :]), int.from_bytes(destination), port)


@contextlib.contextmanager
def real_kea(lab: ServerLab, directory: Path) -> Iterator[Kea]:
    with lab.sockets(_ETH_P_IPV6) as sockets:
        sockets[INTERFACE].settimeout(PATIENCE_S)
        server = Kea(lab, directory, sockets[INTERFACE])
        with server.process:
            yield server


def _config(site: Site) -> NodeConfig:
    settings = parse(spellings.ddhcp(site).encode(), "ddhcp.toml")
    return node_config(settings, pool_network(settings, []), [])


class _Swarm(VirtualSwarm):
    """Nodes that share a client link without IPv4; node N has host number N + 1."""

    def __init__(self, count: int, config: NodeConfig, seed: int) -> None:
        self.replies: list[Reply] = []
        super().__init__(count, config, seed=seed)

    def client_link6(self, number: int) -> e.ClientLink6:
        own = ((address(LOCAL, number + 1), 64),)
        return e.ClientLink6(INTERFACE, bytes((2, 0xAA, 0, 0, 1, number)), LINK_LOCAL + number + 2, own)

    def _boot(self, number: int, *, has_carrier: bool = True) -> None:
        self.feed(number, e.ClientLink6Up(self.client_link6(number)))
        self.feed(number, self.disks[number].start_event())
        self.feed(number, e.ServerLinkUp(self.server_mac(number), self.addresses[number]))

    def _perform(self, number: int, effect: f.Effect) -> None:
        if not isinstance(effect, f.SendDhcp6):
            super()._perform(number, effect)
        elif effect.payload.startswith(BEACON):
            self.deliver(Packet(effect.payload, self.client_link6(number).link_local, c.SERVER_PORT), number)
        else:
            self.replies.append(Reply(Message.decode(effect.payload), effect.address, effect.port))

    def deliver(self, packet: Packet, sender: int | None = None) -> None:
        for number in set(range(len(self.nodes))) - self.stopped - {sender}:
            self.feed(number, e.Dhcp6Received(INTERFACE, packet.payload, packet.source, packet.port, True))


class Ddhcp:
    """One server or a pair, with default settings. A pair is restarted or reloaded one server after the other."""

    def __init__(self, count: int, seed: int) -> None:
        self.count, self._seed = count, seed

    def start(self, site: Site, how: str) -> None:
        config = _config(site)
        if how == "empty":
            self.swarm = _Swarm(self.count, config, self._seed)
            self.swarm.run_for(30)
            return
        for number in range(self.count):
            if how == "reload":
                self.swarm.feed(number, e.Reconfigure(config))
            else:
                if how == "clean":
                    self.swarm.feed(number, e.Stop())
                    self.swarm.run_for(3)
                self.swarm.nodes[number] = Node(config, Random(0))  # which the restart takes the configuration from
                self.swarm.restart(number)
            self.swarm.run_for(10)

    def send(self, packet: Packet) -> list[Reply]:
        replies = self.swarm.replies = []
        for wait_s in (1, 2, 4):  # RFC 8415 15: the client retransmits
            self.swarm.deliver(packet)
            self.swarm.run_for(wait_s)
            if replies:
                break
        return replies

    def pause(self, seconds: float) -> None:
        self.swarm.run_for(seconds)
