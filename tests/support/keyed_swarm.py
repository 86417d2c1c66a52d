"""Swarms with and without a key, and the messages of a peer that has none."""

import random
from dataclasses import replace

from ddhcp.core import Node, NodeConfig, Pool
from ddhcp.core import events as e
from ddhcp.dhcp import Message
from ddhcp.dhcp import constants as c
from ddhcp.swarm import ExtensionMessage, Hello, Key, KeyRing, SwarmCodec
from ddhcp.swarm.constants import CAPABILITIES
from support.virtual_swarm import VirtualSwarm

POOL = Pool(0x0A000000, 20, 32)
KEY, OTHER = Key.derive(b"0123456789abcdef"), Key.derive(b"another sixteen bytes")
RING = KeyRing(KEY, (KEY,))
STRICT = NodeConfig(POOL, tentative_timeout_s=3, learning_phase=False, keys=RING)
MIXED = replace(STRICT, keys=KeyRing(KEY, (KEY,), is_mixed=True))
PLAIN = replace(STRICT, keys=None)
SERVER_ID = 0x0A000001
KEYLESS_PEER = b"\xfe\x80" + bytes(13) + b"\x99"
KEYLESS_ID = b"\xff" * 8  # greater than any other: it would win a dispute
CODEC = SwarmCodec(KEYLESS_ID, POOL.prefix, POOL.prefix_len, POOL.block_size)


def chaddr(number: int) -> bytes:
    return (b"\x02\0\0\0\x02" + bytes((number,))).ljust(16, b"\0")


def message(kind: int, client: int = 1, xid: int = 7, **options: int) -> Message:
    encoded = {int(name[1:]): value.to_bytes(4, "big") for name, value in options.items()}
    return Message(xid=xid, chaddr=chaddr(client), options={c.OPT_MESSAGE_TYPE: bytes((kind,))} | encoded)


def swarm_of(*configs: NodeConfig, seed: int = 0) -> VirtualSwarm:
    """A swarm whose nodes have different configurations."""
    swarm = VirtualSwarm(len(configs), configs[0], seed=seed)
    for number, config in enumerate(configs):
        if config is not configs[0]:
            begin(swarm, number, config)
    swarm.run_for(STRICT.tentative_timeout_s + 2)
    return swarm


def begin(swarm: VirtualSwarm, number: int, config: NodeConfig) -> None:
    swarm.nodes[number] = Node(config, random.Random(swarm.rng.random()))
    swarm.feed(number, e.ClientLinkUp(e.ClientLink("client0", SERVER_ID, 20, b"\x02\0\0\0\0\x01")))
    swarm.feed(number, e.Start())
    swarm.feed(number, e.ServerLinkUp(b"\x02\0\0\0\x01" + bytes((number,)), swarm.addresses[number]))


def states(swarm: VirtualSwarm, node: int) -> dict[int, int]:
    return {view.index: view.state for view in swarm.nodes[node].block_views(swarm.now)}


def own_block(swarm: VirtualSwarm, node: int) -> int:
    (index,) = [index for index, state in states(swarm, node).items() if state == 4]
    return index


def record_sent(
    swarm: VirtualSwarm, sender: int, *, is_multicast: bool | None = True
) -> list[tuple[float, e.SwarmReceived]]:
    """Record a node's multicasts from now on, or all its datagrams if ``is_multicast`` is None."""
    wanted = is_multicast
    log: list[tuple[float, e.SwarmReceived]] = []
    carry = swarm._carry

    def listen(source: int, receiver: int, data: bytes, *, is_multicast: bool) -> None:
        if source == sender and wanted in (None, is_multicast):
            log.append((swarm.now, e.SwarmReceived(data, swarm.addresses[source], is_multicast)))
        carry(source, receiver, data, is_multicast=is_multicast)

    swarm._carry = listen  # type: ignore[method-assign]
    return log


def intercept_announcement(swarm: VirtualSwarm, sender: int = 0, receiver: int = 1) -> e.SwarmReceived:
    """Intercept and return the sender's next announcement, then stop the sender."""
    log = record_sent(swarm, sender)
    cut = swarm.cut
    swarm.cut = lambda source, destination: (source, destination) == (sender, receiver) or cut(source, destination)
    before = swarm.nodes[sender].statistics()["mcast.send_updateclaim"]
    while swarm.nodes[sender].statistics()["mcast.send_updateclaim"] == before:
        swarm.run_for(1)
    swarm.run_until(swarm.now)
    swarm.stopped.add(sender)
    return log[-1][1]


NEW_CLIENTS = {chaddr(number) for number in (20, 21, 22)}


def lease(swarm: VirtualSwarm, node: int, client: int = 1) -> int:
    """Lease an address at a node, allowing time for peer lookups."""
    for request in (message(c.DISCOVER, client), message(c.REQUEST, client, o54=SERVER_ID)):
        if swarm.answers and request.message_type == c.REQUEST:
            request.options[c.OPT_REQUESTED_ADDRESS] = swarm.answers[-1].message.yiaddr.to_bytes(4, "big")
        before = len(swarm.answers)
        swarm.client_sends(node, request)
        swarm.run_for(0.8)
        (answer,) = swarm.answers[before:]
        assert (answer.node, answer.message.chaddr) == (node, chaddr(client))
    assert answer.message.message_type == c.ACK
    return answer.message.yiaddr


class KeyedPair:
    """Two authenticated nodes with one client each, and an unauthenticated peer that has sent a HELLO."""

    def __init__(self, config: NodeConfig = MIXED) -> None:
        self.swarm = swarm_of(config, config)
        self.swarm.run_for(60)
        self.address, self.others_address = lease(self.swarm, 0, 1), lease(self.swarm, 1, 2)
        self.block, self.others_block = own_block(self.swarm, 0), own_block(self.swarm, 1)
        self.swarm.run_for(5)
        self.receive(Hello(True, CAPABILITIES, b"stranger"), is_multicast=True)

    @property
    def free_address(self) -> int:
        """A free address in node 0's block."""
        return next(
            address
            for address in range(POOL.first_address(self.block), POOL.first_address(self.block + 1))
            if self.swarm.nodes[0]._leases.is_free(address)
        )

    def receive(self, message: ExtensionMessage | bytes, *, is_multicast: bool = False) -> None:
        """Deliver a message from the unauthenticated peer to node 0."""
        data = message if isinstance(message, bytes) else CODEC.write(message)
        self.swarm.feed(0, e.SwarmReceived(data, KEYLESS_PEER, is_multicast))

    def protected_state(self) -> object:
        """Return node 0's leases, excluded addresses and view of both blocks."""
        node = self.swarm.nodes[0]
        leases = {(row.address, row.chaddr, row.state) for row in node.leases() if row.chaddr not in NEW_CLIENTS}
        others = node._components.table.known[self.others_block]
        kept_back = {
            address
            for address in range(POOL.prefix, POOL.prefix + POOL.address_count)
            if node.inspect.is_reserved(address)
        }
        return (
            leases,
            kept_back,
            states(self.swarm, 0)[self.block],
            others.state,
            others.owner_address,
            others.expires_at,
        )


def lease_message(command: int, address: int, client: int, xid: int = 7) -> bytes:
    return CODEC.lease_message(command, address.to_bytes(4, "big"), xid, 300, chaddr(client))
