"""A virtual swarm that records what its nodes do, and fails when two clients get one address."""

import random
from dataclasses import dataclass

from ddhcp.core import Node, NodeConfig
from ddhcp.core import effects as f
from ddhcp.core import events as e
from ddhcp.core.pool import dotted
from ddhcp.dhcp import Message
from ddhcp.dhcp import constants as c
from ddhcp.sim.disk import Disk
from ddhcp.testbed.virtual.swarm import LINK_DELAY_S, Swarm

_CHECK_EVERY = 7  # advances of the time, after which one node checks its invariants


@dataclass(slots=True, frozen=True)
class Answer:
    """A DHCP reply with its time and sending node."""

    at: float
    node: int
    message: Message


class VirtualSwarm(Swarm):
    """Runs ``count`` identically configured nodes on a simulated server link.

    Records: ``answers`` has all DHCP replies, ``hooks`` all hook calls, and ``duplicates`` the (time, address) of each
    double allocation.

    A double allocation fails the test at once, unless the test has set ``expects_duplicates``.
    """

    expects_duplicates = False

    def __init__(
        self, count: int, config: NodeConfig, *, seed: int = 0, loss: float = 0.0, jitter_s: float = 0.0
    ) -> None:
        super().__init__(1000.0, seed=seed, loss=loss, jitter_s=jitter_s)
        self.answers: list[Answer] = []
        self.hooks: list[tuple[int, tuple[str, ...]]] = []
        self.duplicates: list[tuple[float, int]] = []
        self._holders: dict[int, tuple[bytes, float]] = {}
        self._last_xid: dict[bytes, int] = {}
        self._runs = 0
        self.logs: list[tuple[int, f.Log]] = []
        for _ in range(count):
            super().add(Node(config, random.Random(self.rng.random())))
        for number in range(count):
            self._boot(number)

    def restart(self, number: int, disk: Disk | None = None, *, has_carrier: bool = True) -> None:
        """Start a node again as after a crash, from its own disk or another."""
        self.disks[number] = disk or self.disks[number]
        self.install_core(number, Node(self.nodes[number].config, random.Random(self.rng.random())))
        self.start_core(number, has_carrier=has_carrier)

    def storing(self, address: int) -> list[int]:
        """Return the nodes that have ``address`` on disk as a lease that may still run."""
        rows = [(number, disk.leases.get(address)) for number, disk in enumerate(self.disks)]
        return [number for number, row in rows if row and row.state == "leased" and row.latest_end(self.now) > self.now]

    def _perform(self, number: int, effect: f.Effect) -> None:
        if isinstance(effect, f.RunHook):
            self.hooks.append((number, effect.arguments))
        else:
            super()._perform(number, effect)

    def _on_reply(self, number: int, effect: f.SendDhcp) -> None:
        message = Message.decode(effect.payload)
        self.answers.append(Answer(self.now, number, message))
        self._note_ack(message)

    def _on_log(self, number: int, effect: f.Log) -> None:
        self.logs.append((number, effect))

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
        super().run_until(instant)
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
            self.run_for(5 * LINK_DELAY_S)
        return [answer.message for answer in self.answers[before:]]
