"""A machine with a node on it, whatever the node is: its clock, its link, and what befalls it."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from typing import Protocol

from ..core import events as e
from ..core.effects import SendDhcp
from ..dhcp import Message
from .clock import HostClock
from .engine import Engine
from .network import Network
from .setup import Setup
from .watch import Watch

SOCKET_QUEUE = 256  # datagrams that a stopped process finds waiting; the kernel drops what comes after


class Realm(Protocol):
    """Where a host's clients are."""

    def answer(self, host: Host, message: Message, granter: int) -> None:
        """A reply goes out on the host's client link."""

    def send_to_server(self, host: Host, datagram: SendDhcp) -> bool:
        """Deliver a datagram on a client network if it is addressed to another server; return whether it is."""

    def who_has(self, host: Host, address: int) -> bytes | None:
        """The hardware address of who answers for an IPv4 address in the host's realm, if anybody does."""

    def is_classic(self, number: int) -> bool:
        """Whether node ``number`` is a classic one."""


class Host:
    """``number``: in the simulation. ``mac``, ``address``: of the server link. ``is_up``: the process runs (it may be
    paused); ``is_on_link``: it can be heard on the server link."""

    is_classic = False

    def __init__(self, number: int, engine: Engine, network: Network, watch: Watch, realm: Realm, setup: Setup) -> None:
        self.number = number
        self.engine = engine
        self.network = network
        self.watch = watch
        self.realm = realm
        self.setup = setup
        self.mac = b"\x02\x01" + number.to_bytes(4, "big")
        self.address = b"\xfe\x80" + bytes(10) + (number + 1).to_bytes(4, "big")
        self.clock = HostClock()
        self.hears_ddhcp_group = False
        self.is_up = False
        self.is_paused = False
        self.link_is_up = True
        self.is_on_link = False
        self.sends_fail = False
        self.disk_fails = False
        self.incarnation = 0
        self._queue: list[Callable[[], None]] = []

    # --- what the world does to it --------------------------------------------------------------

    def start(self) -> None:
        """Boot, or boot again."""
        raise NotImplementedError

    def crash(self) -> None:
        """End without a word. ``wipe``: the disk is lost as well."""
        self.is_up = self.is_paused = False
        self.is_on_link = False
        self.incarnation += 1
        self._queue.clear()

    def stop(self) -> None:
        """End in good order, as far as the node knows how."""
        self.crash()

    def pause(self, *, hears: bool) -> None:
        """Stop running; datagrams wait in the sockets, or (``hears`` false: the machine sleeps) are lost."""
        if self.is_up:
            self.is_paused = True
            self.is_on_link = hears and self.link_is_up

    def resume(self) -> None:
        """Run on, with what waited in the sockets first."""
        if not self.is_up or not self.is_paused:
            return
        self.is_paused = False
        self.is_on_link = self.link_is_up
        queue, self._queue = self._queue, []
        for action in queue:
            action()
        self.after_resume()

    def thaw(self, seconds: float) -> None:
        """Run on after ``seconds`` in which the whole machine was frozen, its boot-time clock as well."""
        if self.is_paused:
            self.clock.stand_still(seconds)
            self.resume()

    def after_resume(self) -> None:
        """What a process does when it runs again."""

    def set_link(self, up: bool) -> None:
        """The server link's carrier comes or goes."""
        self.link_is_up = up
        self.is_on_link = self.is_up and up

    def set_disk_failing(self, fails: bool) -> None:
        """Make commits fail, or succeed again."""
        self.disk_fails = fails

    def step_wall_clock(self, seconds: float) -> None:
        """Somebody sets the clock."""
        self.clock.step(seconds)

    def receive_swarm(self, event: e.SwarmReceived) -> None:
        """A datagram on the server link."""
        raise NotImplementedError

    def receive_dhcp(self, data: bytes, source: int, destination: int) -> None:
        """A datagram from a client."""
        raise NotImplementedError

    def owned_blocks(self) -> set[int]:
        """The blocks that the node takes for its own now; none while it is down."""
        raise NotImplementedError

    # --- what it does to the world --------------------------------------------------------------

    def later(self, action: Callable[[], None]) -> None:
        """Keep what arrives while the process is paused."""
        if len(self._queue) < SOCKET_QUEUE:
            self._queue.append(action)

    def can_send(self) -> bool:
        """Whether the server link takes datagrams."""
        return self.link_is_up and not self.sends_fail

    def multicast(self, data: bytes, *, for_ddhcp: bool = False) -> None:
        """Send to the swarm, or only to the ddhcp nodes of this version."""
        self.watch.swarm_sent(self.number, data, None, self.clock.rate)
        self.network.multicast(self.number, data, self.address, for_ddhcp=for_ddhcp)

    def tell_each(self, data: bytes, destinations: Iterable[bytes]) -> None:
        """Send to the swarm where no multicast gets through."""
        self.watch.swarm_sent(self.number, data, None, self.clock.rate)
        for destination in sorted(destinations):
            self.network.unicast(self.number, data, self.address, destination, is_to_all=True)

    def unicast(self, data: bytes, destination: bytes) -> None:
        """Send to one peer."""
        self.watch.swarm_sent(self.number, data, destination, self.clock.rate)
        self.network.unicast(self.number, data, self.address, destination)

    def reply(self, payload: bytes) -> None:
        """Send to a client."""
        message = Message.decode(payload)
        granter = self.watch.dhcp_sent(self.number, message)
        self.realm.answer(self, message, granter)
