"""Leases and crashes in a virtual swarm with replicas."""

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


def offered(swarm: VirtualSwarm, node: int, client: int = 1) -> int:
    offers = swarm.client_sends(node, message(c.DISCOVER, client))
    if not offers:  # those that are asked about the client do not answer, or late
        swarm.run_for(0.8)
        offers = [swarm.answers[-1].message]
    return offers[0].yiaddr


def lease(swarm: VirtualSwarm, node: int, client: int = 1) -> int:
    address = offered(swarm, node, client)
    (ack,) = swarm.client_sends(node, message(c.REQUEST, client, o50=address, o54=SERVER_ID))
    assert (ack.message_type, ack.yiaddr) == (c.ACK, address)
    return address


def crash(swarm: VirtualSwarm, number: int) -> None:
    """The node is silent from now on, without having said goodbye."""
    swarm.stopped.add(number)
