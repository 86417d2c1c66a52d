"""A deterministic swarm in virtual time, with one client network per node."""

from __future__ import annotations

import heapq
import random
from collections.abc import Callable
from dataclasses import dataclass

from ddhcp.core import Node, NodeConfig
from ddhcp.core import effects as f
from ddhcp.core import events as e
from ddhcp.core.membership.failure_detection import BEACON
from ddhcp.core.pool import dotted
from ddhcp.dhcp import Message
from ddhcp.dhcp import constants as c
from ddhcp.sim.disk import Disk

_LINK_DELAY_S = 0.001
_CHECK_EVERY = 7  # advances of the time, after which one node checks its invariants


@dataclass(slots=True, frozen=True)
class Answer:
    """A DHCP reply with its time and sending node."""

    at: float
    node: int
    message: Message


class VirtualSwarm:
    """Runs ``count`` identically configured nodes on a simulated server link.

    Faults: ``loss`` is the drop probability per receiver, ``delay_s`` and ``jitter_s`` the least and the added delay,
    ``cut(sender, receiver)`` a partition, and ``loses_multicasts`` drops all multicasts.

    Records: ``answers`` has all DHCP replies, ``hooks`` all hook calls, and ``duplicates`` the (time, address) of each
    double allocation. ``on_memo(node, effect)`` receives management messages.

    A double allocation fails the test at once, unless the test has set ``expects_duplicates``.
    """

    expects_duplicates = False

    def __init__(
        self, count: int, config: NodeConfig, *, seed: int = 0, loss: float = 0.0, jitter_s: float = 0.0
    ) -> None:
        self.now = 1000.0
        self.rng = random.Random(seed)
        self.loss = loss
        self.jitter_s = jitter_s
        self.delay_s = _LINK_DELAY_S
        self.answers: list[Answer] = []
        self.hooks: list[tuple[int, tuple[str, ...]]] = []
        self.duplicates: list[tuple[float, int]] = []
        self.stopped: set[int] = set()
        self.cut: Callable[[int, int], bool] = lambda sender, receiver: False
        self.loses_multicasts = False
        self.link = "client0"  # where the clients are
        self.on_memo: Callable[[int, f.HeardMemo], None] = lambda node, effect: None
        self._holders: dict[int, tuple[bytes, float]] = {}
        self._last_xid: dict[bytes, int] = {}
        self._in_flight: list[tuple[float, int, int, e.Event]] = []
        self._sequence = self._runs = 0
        self.addresses = [b"\xfe\x80" + bytes(13) + bytes((number + 1,)) for number in range(count)]
        self.nodes = [Node(config, random.Random(self.rng.random())) for _ in range(count)]
        self.disks = [Disk() for _ in range(count)]
        self.logs: list[tuple[int, f.Log]] = []
        for number in range(count):
            self._boot(number)

    def client_link(self, number: int) -> e.ClientLink:
        """Return a node's client link; in a mesh all have the same address."""
        return e.ClientLink("client0", 0x0A000001, 20, b"\x02\0\0\0\0\x01")

    def server_mac(self, number: int) -> bytes:
        """Return a node's MAC on the server link."""
        return b"\x02\0\0\0\x01" + bytes((number,))

    def add(self, node: Node) -> None:
        """Connect another node, with an empty disk, without starting it."""
        self.nodes.append(node)
        self.disks.append(Disk())
        self.addresses.append(b"\xfe\x80" + bytes(13) + bytes((len(self.nodes),)))

    def _boot(self, number: int, *, has_carrier: bool = True) -> None:
        self.feed(number, e.ClientLinkUp(self.client_link(number)))
        self.feed(number, self.disks[number].start_event())
        if has_carrier:
            self.feed(number, e.ServerLinkUp(self.server_mac(number), self.addresses[number]))

    def restart(self, number: int, disk: Disk | None = None, *, has_carrier: bool = True) -> None:
        """Start a node again as after a crash, from its own disk or another."""
        self.disks[number] = disk or self.disks[number]
        self.nodes[number] = Node(self.nodes[number].config, random.Random(self.rng.random()))
        self.stopped.discard(number)
        self._boot(number, has_carrier=has_carrier)

    def storing(self, address: int) -> list[int]:
        """Return the nodes that have ``address`` on disk as leased."""
        rows = [disk.leases.get(address) for disk in self.disks]
        return [number for number, row in enumerate(rows) if row is not None and row.state == "leased"]

    def feed(self, number: int, event: e.Event) -> list[f.Effect]:
        """Pass an event to one node, then execute and return its effects."""
        effects = self.nodes[number].handle(event, self.now)
        for effect in effects:
            self._perform(number, effect)
        return effects

    def _perform(self, number: int, effect: f.Effect) -> None:
        if isinstance(effect, f.SendMulticast):
            for receiver in range(len(self.nodes)):
                if receiver != number and not self.loses_multicasts:
                    self._carry(number, receiver, effect.data, is_multicast=True)
        elif isinstance(effect, f.SendUnicast):
            if effect.destination in self.addresses:
                self._carry(number, self.addresses.index(effect.destination), effect.data, is_multicast=False)
        elif isinstance(effect, f.SendDhcp) and effect.payload.startswith(BEACON):
            self._on_beacon(effect)
        elif isinstance(effect, f.SendDhcp):
            message = Message.decode(effect.payload)
            self.answers.append(Answer(self.now, number, message))
            self._note_ack(message)
        elif isinstance(effect, f.ProbeAddress):  # no host answers probes here
            self.feed(number, e.AddressProbed(effect.link, effect.address, False))
        elif isinstance(effect, f.RunHook):
            self.hooks.append((number, effect.arguments))
        elif isinstance(effect, f.HeardMemo):
            self.on_memo(number, effect)
        elif isinstance(effect, f.Stopped):
            self.stopped.add(number)
        elif isinstance(effect, f.Log):
            self.logs.append((number, effect))
        elif isinstance(effect, f.StoreEffect):
            self.disks[number].apply(effect)

    def _on_beacon(self, effect: f.SendDhcp) -> None:
        """Drop the beacon: the realms of a mesh are separate links."""

    def _carry(self, sender: int, receiver: int, data: bytes, *, is_multicast: bool) -> None:
        if self.cut(sender, receiver) or self.rng.random() < self.loss:
            return
        self._sequence += 1
        at = self.now + self.delay_s + self.rng.random() * self.jitter_s
        event = e.SwarmReceived(data, self.addresses[sender], is_multicast)
        heapq.heappush(self._in_flight, (at, self._sequence, receiver, event))

    def _note_ack(self, message: Message) -> None:
        if message.message_type != c.ACK or not message.yiaddr or message.lease_time_s is None:
            return
        if not self.is_awaited(message):
            return
        holder = self._holders.get(message.yiaddr)
        if holder is not None and holder[0] != message.chaddr and holder[1] > self.now:
            self.duplicates.append((self.now, message.yiaddr))
            assert self.expects_duplicates, (
                f"{dotted(message.yiaddr)} goes to {message.chaddr[:6].hex(':')} at {self.now:.1f}, "
                f"but {holder[0][:6].hex(':')} has it until {holder[1]:.1f}"
            )
        self._holders[message.yiaddr] = (message.chaddr, self.now + message.lease_time_s)

    def is_awaited(self, message: Message) -> bool:
        """Whether a reply has the client's latest xid; clients ignore other replies (RFC 2131 4.4.1)."""
        return self._last_xid.get(message.chaddr) == message.xid

    def release(self, address: int) -> None:
        """Record that the client of ``address`` released it."""
        self._holders.pop(address, None)

    def run_until(self, instant: float) -> None:
        """Advance virtual time to ``instant``."""
        while True:
            due = [
                (at, 0, number)
                for number, node in enumerate(self.nodes)
                if number not in self.stopped and (at := node.deadline()) is not None
            ]
            if self._in_flight:
                due.append((self._in_flight[0][0], 1, 0))
            at, is_datagram, number = min(due, default=(instant + 1, 0, 0))
            if at > instant:
                break
            self.now = max(self.now, at)
            if is_datagram:
                _, _, receiver, event = heapq.heappop(self._in_flight)
                if receiver not in self.stopped:
                    self.feed(receiver, event)
            else:
                self.feed(number, e.Wake())
        self.now = instant
        self._runs += 1
        if self._runs % _CHECK_EVERY == 0:
            self.nodes[self._runs // _CHECK_EVERY % len(self.nodes)].check_invariants()

    def run_for(self, seconds: float) -> None:
        """Advance virtual time by ``seconds``."""
        self.run_until(self.now + seconds)

    def client_sends(
        self, number: int, message: Message, *, source: int = 0, destination: int = 0xFFFFFFFF
    ) -> list[Message]:
        """Deliver a client message to node ``number`` and return its replies.

        For a DISCOVER, wait for the node to look the client up on its peers.
        """
        before = len(self.answers)
        self._last_xid[message.chaddr] = message.xid
        self.feed(number, e.DhcpReceived(self.link, message.encode(), source, destination))
        if len(self.answers) == before and message.message_type == c.DISCOVER and len(self.nodes) > 1:
            self.run_for(5 * _LINK_DELAY_S)
        return [answer.message for answer in self.answers[before:]]
