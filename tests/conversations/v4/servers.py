"""The servers of a conversation behind one interface: the real ones in a namespace, ddhcp in virtual time."""

import contextlib
import socket
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from itertools import count
from pathlib import Path
from random import Random
from typing import Protocol

from conversations.v4 import site as spellings
from conversations.v4.site import INTERFACES, Site, address, sentinel
from ddhcp.core import Node, NodeConfig
from ddhcp.core import effects as f
from ddhcp.core import events as e
from ddhcp.core.membership.failure_detection import BEACON
from ddhcp.core.state.lease import UNIDENTIFIED
from ddhcp.daemon.core_config import node_config, pool_network
from ddhcp.daemon.links.interfaces import Interface
from ddhcp.dhcp import Message, parse_udp_frame, udp_frame
from ddhcp.dhcp import constants as c
from ddhcp.settings import parse
from support.server_lab import CLIENT_MAC, PATIENCE_S, SERVER_MAC, ServerLab
from support.virtual_swarm import VirtualSwarm

REFERENCES = ("dnsmasq", "kea", "dhcpd")
LAB_ADDRESSES = tuple(f"{name} {spellings.dotted(address(number, 1))}/24" for name, number in INTERFACES.items())
EVERYBODY = 0xFFFFFFFF


@dataclass(frozen=True)
class Packet:
    """A datagram as it reaches the servers' ``interface``. A relay agent forwards to all of them."""

    interface: str
    payload: bytes
    source: int
    destination: int
    is_relayed: bool = False


@dataclass(frozen=True)
class Reply:
    message: Message
    destination: int
    port: int


class Server(Protocol):
    # Who answers a conflict probe. The references run without, as each of theirs takes a second or more.
    user_of: Callable[[int], bytes | None]

    def start(self, site: Site, how: str) -> None:
        """Start, or apply ``site``. ``how``: "empty" (without leases), "clean", "crash" or "reload"."""

    def send(self, packet: Packet, *, is_answered: bool) -> list[Reply]:
        """Return all replies. ``is_answered``: the client would retransmit if there were none."""

    def pause(self, seconds: float) -> None:
        """Let time pass, if that costs nothing."""


class RealServer:
    """Never waits for silence: the server handles messages in order, so a sentinel's OFFER ends the replies."""

    def __init__(self, lab: ServerLab, name: str, directory: Path, sockets: dict[str, socket.socket]) -> None:
        self._lab, self._name, self._directory, self._sockets = lab, name, directory, sockets
        self._xids = count(0xF0000000)
        self.process = contextlib.ExitStack()

    def start(self, site: Site, how: str) -> None:
        self.process.close()  # the last sentinel has shown that all leases are written
        if how == "empty":
            for path in self._directory.glob("leases*"):
                path.unlink()
        path = self._directory / "configuration"
        path.write_text(getattr(spellings, self._name)(site, self._directory))
        self.process.enter_context(self._lab.running(self._name, path))

    def send(self, packet: Packet, *, is_answered: bool) -> list[Reply]:
        link, xid = self._sockets[packet.interface], next(self._xids)
        chaddr = bytes.fromhex(sentinel(INTERFACES[packet.interface]).replace(":", "")).ljust(16, b"\0")
        last = Message(xid=xid, flags=c.FLAG_BROADCAST, chaddr=chaddr, options={53: bytes((c.DISCOVER,))})
        for each in (packet, Packet(packet.interface, last.encode(), 0, EVERYBODY)):
            mac, port = b"\xff" * 6 if each.destination == EVERYBODY else SERVER_MAC, 67 if each.is_relayed else 68
            link.send(udp_frame(CLIENT_MAC, mac, each.source, each.destination, port, 67, each.payload))
        link.settimeout(PATIENCE_S)
        replies = []
        while (reply := self._receive(link)) is None or reply.message.xid != xid:
            replies += [reply] if reply else []
        for other in self._sockets.values():  # a reply may be routed out of another interface
            other.setblocking(False)
            with contextlib.suppress(BlockingIOError):
                while True:
                    replies += filter(None, [self._receive(other)])
        return replies

    def pause(self, seconds: float) -> None:
        """Nothing that a conversation compares depends on a few minutes here."""

    @staticmethod
    def _receive(link: socket.socket) -> Reply | None:
        frame = parse_udp_frame(link.recv(2048))
        if frame is None or frame.source_port != 67:
            return None
        return Reply(Message.decode(frame.payload), frame.destination, frame.destination_port)


@contextlib.contextmanager
def real_server(lab: ServerLab, name: str, directory: Path) -> Iterator[RealServer]:
    directory.mkdir()
    with lab.sockets() as sockets:
        server = RealServer(lab, name, directory, sockets)
        with server.process:
            yield server


def _config(site: Site) -> NodeConfig:
    settings = parse(spellings.ddhcp(site).encode(), "ddhcp.toml")
    links = [Interface(name, n, SERVER_MAC, 1500, True, (address(n, 1), 24), None) for name, n in INTERFACES.items()]
    return node_config(settings, pool_network(settings, links), links)


class _Swarm(VirtualSwarm):
    """Nodes that share both client links; node N has host number N + 1 on each."""

    def __init__(self, count: int, config: NodeConfig, seed: int, user_of: Callable[[int], bytes | None]) -> None:
        self.replies: list[Reply] = []
        self._user_of = user_of
        super().__init__(count, config, seed=seed)

    def client_link(self, number: int, name: str = "eth0") -> e.ClientLink:
        return e.ClientLink(name, address(INTERFACES[name], number + 1), 24, bytes((2, 0xAA, 0, 0, 1, number)))

    def _boot(self, number: int, **how: bool) -> None:
        self.feed(number, e.ClientLinkUp(self.client_link(number, "eth1")))
        super()._boot(number, **how)

    def _perform(self, number: int, effect: f.Effect) -> None:
        if isinstance(effect, f.SendDhcp) and not effect.payload.startswith(BEACON):
            self.replies.append(Reply(Message.decode(effect.payload), effect.address, effect.port))
        elif not isinstance(effect, f.ProbeAddress):
            super()._perform(number, effect)

    def feed(self, number: int, event: e.Event) -> list[f.Effect]:
        effects = super().feed(number, event)
        for probe in effects:
            if isinstance(probe, f.ProbeAddress) and (user := self._user_of(probe.address)):
                self.feed(
                    number, e.AddressProbed(probe.link, probe.address, True, user if probe.link else UNIDENTIFIED)
                )
        return effects

    def _on_beacon(self, effect: f.SendDhcp) -> None:
        self.deliver(Packet(effect.link, effect.payload, effect.source, effect.address))

    def deliver(self, packet: Packet) -> None:
        for number in set(range(len(self.nodes))) - self.stopped:
            destination = (
                self.client_link(number, packet.interface).address if packet.is_relayed else packet.destination
            )
            if destination == EVERYBODY or destination & 0xFF == number + 1:
                self.feed(number, e.DhcpReceived(packet.interface, packet.payload, packet.source, destination))


class Ddhcp:
    """One server or a pair, with default settings. A pair is restarted or reloaded one server after the other."""

    def __init__(self, count: int, seed: int) -> None:
        self._count, self._rng = count, Random(seed)

    def start(self, site: Site, how: str) -> None:
        config = _config(site)
        if how == "empty":
            self.swarm = _Swarm(self._count, config, self._rng.getrandbits(32), self.user_of)
            self.swarm.run_for(30)
            return
        for number in range(self._count):
            if how == "reload":
                self.swarm.feed(number, e.Reconfigure(config))
            else:
                if how == "clean":
                    self.swarm.feed(number, e.Stop())
                    self.swarm.run_for(3)
                self.swarm.nodes[number] = Node(config, self._rng)  # which the restart takes the configuration from
                self.swarm.restart(number)
            self.swarm.run_for(10)

    def send(self, packet: Packet, *, is_answered: bool) -> list[Reply]:
        replies = self.swarm.replies = []
        for _ in range(2 if is_answered else 1):  # RFC 2131 4.1: the first retransmission comes after 4 s
            self.swarm.deliver(packet)
            for wait_s in (0.25, 0.75, 3):
                self.swarm.run_for(wait_s)
                if replies or not is_answered:
                    return replies
        return replies

    def pause(self, seconds: float) -> None:
        self.swarm.run_for(seconds)
