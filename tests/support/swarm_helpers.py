"""A default virtual swarm, and helpers to act as its clients and as an external peer."""

from ddhcp.core import NodeConfig, Pool
from ddhcp.core import effects as f
from ddhcp.core import events as e
from ddhcp.dhcp import Message
from ddhcp.dhcp import constants as c
from ddhcp.swarm import Claim, Inquire, LeaseMessage, SwarmCodec, UpdateClaim
from support.virtual_swarm import VirtualSwarm

POOL = Pool(0x0A000000, 20, 32)
CONFIG = NodeConfig(POOL, tentative_timeout_s=3, learning_phase=False)
SERVER_ID = 0x0A000001
EMPTY_S, FULL_S = 399, 700  # claim lifetimes without and with leases, while most blocks are free
STRONGER, WEAKER = b"\xff" * 8, bytes(8)
PEER = b"\xfe\x80" + bytes(13) + b"\x99"


def chaddr(number: int) -> bytes:
    return (b"\x02\0\0\0\x02" + bytes((number,))).ljust(16, b"\0")


def message(kind: int, client: int = 1, xid: int = 7, *, ciaddr: int = 0, **options: int | bytes) -> Message:
    """Build a client message. Keywords such as ``o50`` are options; integers take 4 bytes."""
    encoded = {
        int(name[1:]): value if isinstance(value, bytes) else value.to_bytes(4, "big")
        for name, value in options.items()
    }
    return Message(
        xid=xid, chaddr=chaddr(client), ciaddr=ciaddr, options={c.OPT_MESSAGE_TYPE: bytes((kind,))} | encoded
    )


def lease(swarm: VirtualSwarm, node: int, client: int = 1) -> int:
    """Have a client in the realm of ``node`` lease an address."""
    (offer,) = swarm.client_sends(node, message(c.DISCOVER, client))
    (ack,) = swarm.client_sends(node, message(c.REQUEST, client, o50=offer.yiaddr, o54=SERVER_ID))
    assert (ack.message_type, ack.yiaddr) == (c.ACK, offer.yiaddr)
    return ack.yiaddr


def claimed(count: int = 3, config: NodeConfig = CONFIG) -> VirtualSwarm:
    """A swarm in which every node owns a block."""
    swarm = VirtualSwarm(count, config)
    swarm.run_for(config.tentative_timeout_s + 1)
    return swarm


def sent(effects: list[f.Effect], pool: Pool = POOL) -> list[UpdateClaim | Inquire | LeaseMessage]:
    """Decode the classic peer messages in ``effects``, skipping sync requests (empty INQUIREs)."""
    codec = SwarmCodec(bytes(8), pool.prefix, pool.prefix_len, pool.block_size)
    messages = [codec.decode(x.data)[1] for x in effects if isinstance(x, f.SendMulticast | f.SendUnicast)]
    return [m for m in messages if isinstance(m, UpdateClaim | Inquire | LeaseMessage) and m != Inquire(())]


def own_block(swarm: VirtualSwarm, node: int) -> int:
    (index,) = [view.index for view in swarm.nodes[node].block_views(swarm.now) if view.state == 4]
    return index


def receive_from_peer(
    swarm: VirtualSwarm, node_id: bytes, data: UpdateClaim | Inquire
) -> list[UpdateClaim | Inquire | LeaseMessage]:
    """Deliver a multicast from PEER to node 0, and return the messages sent in response."""
    codec = SwarmCodec(node_id, POOL.prefix, POOL.prefix_len, POOL.block_size)
    if isinstance(data, Inquire):
        packet = codec.inquire(data.indices)
    else:
        packet = codec.update_claim([(claim.index, claim.timeout_s) for claim in data.claims])
    return sent(swarm.feed(0, e.SwarmReceived(packet, PEER, True)))


def claim_of(index: int, timeout_s: int = 60) -> UpdateClaim:
    return UpdateClaim((Claim(index, timeout_s),))
