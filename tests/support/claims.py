"""Virtual swarms that hear the claims of a classic node."""

from ddhcp.core import NodeConfig, Pool
from ddhcp.core import events as e
from ddhcp.core.safeguards import Safeguard
from ddhcp.swarm import SwarmCodec
from support.swarm_helpers import PEER
from support.virtual_swarm import VirtualSwarm

POOL = Pool(0x0A000000, 20, 32)
CLASSIC_ID = b"\x01" * 8
BLOCK = 77
ADDRESS = POOL.first_address(BLOCK) + 9
LEASE_S = 300


def owned(swarm: VirtualSwarm, numbers: range) -> set[int]:
    return {v.index for number in numbers for v in swarm.nodes[number].block_views(swarm.now) if v.state == 4}


def swarm_of(count: int, *without: Safeguard, pool: Pool = POOL, **settings) -> VirtualSwarm:
    config = NodeConfig(pool, tentative_timeout_s=3, learning_phase=False, without=frozenset(without), **settings)
    swarm = VirtualSwarm(count, config, seed=4)
    swarm.run_for(100)
    return swarm


def multicast_to_all(swarm: VirtualSwarm, data: bytes, source: bytes = PEER) -> None:
    for number in range(len(swarm.nodes)):
        if number not in swarm.stopped:
            swarm.feed(number, e.SwarmReceived(data, source, True))


def receive_classic_claim(swarm: VirtualSwarm, timeout_s: int = 60, index: int = BLOCK) -> None:
    codec = SwarmCodec(CLASSIC_ID, swarm_pool(swarm).prefix, swarm_pool(swarm).prefix_len, swarm_pool(swarm).block_size)
    multicast_to_all(swarm, codec.update_claim([(index, timeout_s)]))


def swarm_pool(swarm: VirtualSwarm) -> Pool:
    view = swarm.nodes[0].view()
    return Pool(view.prefix, view.prefix_len, view.block_size)


def states(swarm: VirtualSwarm, index: int = BLOCK) -> list[int]:
    """The state of a block at each node, 0 if it is free."""
    return [
        next((v.state for v in node.block_views(swarm.now) if v.index == index), 0)
        for number, node in enumerate(swarm.nodes)
        if number not in swarm.stopped
    ]
