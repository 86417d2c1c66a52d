"""Test one node's DHCP replies in virtual time."""

import random
from collections.abc import Callable
from dataclasses import dataclass

from ddhcp.core import Node, NodeConfig, Pool
from ddhcp.core import effects as f
from ddhcp.core import events as e
from ddhcp.core.membership.failure_detection import BEACON
from ddhcp.core.policy import Policy
from ddhcp.core.records import StoredBlock, StoredLease
from ddhcp.dhcp import Message
from ddhcp.dhcp import constants as c
from ddhcp.swarm import SwarmCodec

POOL = Pool(0x0A000000, 24, 32)
SERVER = 0x0A000001
SERVER_MAC = b"\x02\0\0\0\0\x01"
NODE_MAC, NODE_ADDRESS = b"\x02\0\0\0\x01\0", b"\xfe\x80" + bytes(13) + b"\x01"
EVERYBODY = c.BROADCAST_ADDRESS


def mac(number: int) -> bytes:
    return b"\x02\0\0\x01" + number.to_bytes(2, "big")


def address(text: str) -> int:
    return int.from_bytes(bytes(map(int, text.split("."))), "big")


def keep(effect: f.Effect, blocks: dict[int, StoredBlock], leases: dict[int, StoredLease]) -> None:
    """Apply a store effect to in-memory tables."""
    if isinstance(effect, f.SaveBlock):
        blocks[effect.block.index] = effect.block
    elif isinstance(effect, f.ForgetBlock):
        blocks.pop(effect.index, None)
    elif isinstance(effect, f.SaveLease):
        leases[effect.lease.address] = effect.lease
    elif isinstance(effect, f.ForgetLease):
        leases.pop(effect.address, None)


@dataclass
class Reply:
    """A decoded DHCP reply and the effect that addressed it."""

    message: Message
    effect: f.SendDhcp

    @property
    def kind(self) -> int:
        return self.message.message_type

    @property
    def address(self) -> int:
        return self.message.yiaddr


class InVirtualTime:
    """Runs a node's timers on a clock that the test advances."""

    node: Node
    now: float

    def feed(self, event: e.Event) -> object:
        raise NotImplementedError

    def meet_classic_node(self) -> None:
        """Announce the last block as a classic node until the node identifies the sender as one."""
        pool = self.config.pool
        claim = SwarmCodec(b"c" * 8, pool.prefix, pool.prefix_len, pool.block_size).update_claim(
            [(pool.block_count - 1, 60)]
        )
        for _ in range(3):
            self.feed(e.SwarmReceived(claim, b"\xfe\x80" + b"c" * 14, True))
            self.pass_time(15)

    def pass_time(self, seconds: float) -> None:
        end = self.now + seconds
        while (at := self.node.deadline()) is not None and at <= end:
            self.now = max(self.now, at)
            self.feed(e.Wake())
        self.now = end
        if seconds >= 1:
            self.node.check_invariants()


class Segment(InVirtualTime):
    """A single node with claimed blocks, and helpers to act as its clients."""

    def __init__(self, policy: Policy | None = None, *, pool: Pool = POOL, link: e.ClientLink | None = None, **config):  # type: ignore[no-untyped-def]
        self.config = NodeConfig(pool, tentative_timeout_s=3, learning_phase=False, policy=policy or Policy(), **config)
        self.node = Node(self.config, random.Random(1))
        self.now = 1000.0
        self.replies: list[Reply] = []
        self.effects: list[f.Effect] = []
        self.answers_for: Callable[[int], bytes | None] = lambda asked: None  # address -> MAC that answers ARP
        self.link = link or e.ClientLink("client0", SERVER, pool.prefix_len, SERVER_MAC)
        for event in (e.ClientLinkUp(self.link), e.Start(), e.ServerLinkUp(NODE_MAC, NODE_ADDRESS)):
            self.feed(event)
        self.pass_time(4)

    def feed(self, event: e.Event) -> list[f.Effect]:
        effects = self.node.handle(event, self.now)
        self.effects += effects
        sent = [x for x in effects if isinstance(x, f.SendDhcp) and not x.payload.startswith(BEACON)]
        self.replies += [Reply(Message.decode(x.payload), x) for x in sent]
        for asked in [x for x in effects if isinstance(x, f.ProbeAddress)]:
            user = self.answers_for(asked.address)
            if user is not None:
                self.feed(e.AddressProbed(asked.link, asked.address, True, user))
        return effects

    def send(
        self, message: Message | bytes, *, source: int = 0, to: int = EVERYBODY, wait_s: float = 0.25, link: str = ""
    ) -> list[Reply]:
        """Send a message and return the replies, allowing time for a probe. ``link`` defaults to the first."""
        before = len(self.replies)
        data = message if isinstance(message, bytes) else message.encode(min_size=300)
        self.feed(e.DhcpReceived(link or self.link.name, data, source, to))
        if wait_s and len(self.replies) == before:
            self.pass_time(wait_s)
        return self.replies[before:]

    def ask(self, message: Message | bytes, **arguments: int | str) -> Reply:
        """Send a message and return its only reply."""
        (reply,) = self.send(message, **arguments)
        return reply

    def lease(self, client: int | bytes = 1, **options: bytes | int) -> int:
        """Complete a DISCOVER, OFFER, REQUEST, ACK exchange and return the address."""
        offer = self.ask(discover(client, **options))
        assert offer.kind == c.OFFER
        ack = self.ask(request(client, o50=offer.address, o54=self.link.address, **options))
        assert (ack.kind, ack.address) == (c.ACK, offer.address)
        return ack.address

    def logged(self, event: str) -> list[dict[str, object]]:
        """Return the fields of every logged ``event``."""
        return [x.fields for x in self.effects if isinstance(x, f.Log) and x.event == event]

    def count(self, name: str) -> int:
        return self.node.statistics().get(name, 0)

    def why(self, client: int | bytes) -> tuple[str, str]:
        """Outcome and reason of the latest decision about a client."""
        decision = self.node.decisions.latest(chaddr_of(client))
        return (decision.outcome, decision.reason) if decision is not None else ("", "")


def chaddr_of(client: int | bytes) -> bytes:
    return (mac(client) if isinstance(client, int) else client).ljust(16, b"\0")


def option(code: int, value: bytes) -> bytes:
    """Encode an option or sub-option."""
    return bytes((code, len(value))) + value


def say(kind: int, client: int | bytes = 1, **fields: object) -> Message:
    """Build a client message. Keywords such as ``o50`` are options (integers take 4 bytes); others are fields."""
    options = {c.OPT_MESSAGE_TYPE: bytes((kind,))}
    message = Message(xid=7, chaddr=chaddr_of(client))
    for name, value in fields.items():
        if name[0] == "o" and name[1:].isdecimal():
            options[int(name[1:])] = value if isinstance(value, bytes) else int(str(value)).to_bytes(4, "big")
        else:
            setattr(message, name, value)
    message.options = options
    return message


def discover(client: int | bytes = 1, **fields: object) -> Message:
    return say(c.DISCOVER, client, **fields)


def request(client: int | bytes = 1, **fields: object) -> Message:
    return say(c.REQUEST, client, **fields)
