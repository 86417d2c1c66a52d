"""Client helpers for virtual swarms that wait for replies delayed by lookups and forwarding."""

from ddhcp.core import NodeConfig, Pool
from ddhcp.dhcp import Message
from ddhcp.dhcp import constants as c
from support.virtual_swarm import VirtualSwarm

POOL = Pool(0x0A000000, 20, 32)
CONFIG = NodeConfig(POOL, tentative_timeout_s=3, learning_phase=False)
SERVER_ID = 0x0A000001


def chaddr(number: int) -> bytes:
    return (b"\x02\0\0\0" + number.to_bytes(2, "big")).ljust(16, b"\0")


def message(kind: int, client: int = 1, xid: int = 7, *, ciaddr: int = 0, **options: int) -> Message:
    encoded = {int(name[1:]): value.to_bytes(4, "big") for name, value in options.items()}
    return Message(
        xid=xid, chaddr=chaddr(client), ciaddr=ciaddr, options={c.OPT_MESSAGE_TYPE: bytes((kind,))} | encoded
    )


def claimed(count: int, config: NodeConfig = CONFIG, seed: int = 0) -> VirtualSwarm:
    swarm = VirtualSwarm(count, config, seed=seed)
    swarm.run_for(config.tentative_timeout_s + 1)
    return swarm


def lease(swarm: VirtualSwarm, node: int, client: int = 1) -> int:
    before = len(swarm.answers)
    swarm.client_sends(node, message(c.DISCOVER, client, 1))
    swarm.run_for(0.8)
    offer = swarm.answers[before].message
    (ack,) = swarm.client_sends(node, message(c.REQUEST, client, 2, o50=offer.yiaddr, o54=SERVER_ID))
    assert ack.message_type == c.ACK
    return ack.yiaddr


def replies_to(
    swarm: VirtualSwarm, node: int, request: Message, within_s: float
) -> list[tuple[int | None, int, int | None]]:
    """Send a client message; return (type, address, lease time) of each reply within ``within_s``."""
    before = len(swarm.answers)
    swarm.client_sends(node, request)
    swarm.run_for(within_s)
    return [(a.message.message_type, a.message.yiaddr, a.message.lease_time_s) for a in swarm.answers[before:]]


def sent(swarm: VirtualSwarm, kind: str) -> int:
    return sum(node.statistics().get(kind, 0) for node in swarm.nodes)
