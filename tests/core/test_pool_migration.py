"""A rolling change of the pool causes no duplicate addresses."""

import random
from dataclasses import replace

import pytest

from ddhcp.core import Node, NodeConfig, Pool
from ddhcp.core import events as e
from ddhcp.core.records import StoredBlock
from ddhcp.dhcp import constants as c
from support.segment import address, discover, request
from support.virtual_swarm import VirtualSwarm

BEFORE = Pool(address("10.0.1.0"), 24, 16)
POOLS = [Pool(address("10.0.0.0"), 22, 16), Pool(address("10.0.1.128"), 25, 16), Pool(address("10.0.1.0"), 25, 16)]


def restart(swarm: VirtualSwarm, number: int, pool: Pool) -> None:
    """Restart a node with another pool, renumbering its blocks as the store does."""
    node, before = swarm.nodes[number], swarm.nodes[number].config.pool
    blocks = [
        StoredBlock(pool.index_of(first), swarm.now + view.timeout_s)
        for view in node.block_views(swarm.now)
        if view.state == 4 and (first := before.first_address(view.index)) in pool
    ]
    again = swarm.nodes[number] = Node(replace(node.config, pool=pool), random.Random(number))
    again.handle(e.ClientLinkUp(e.ClientLink("client0", 0x0A000001, 20, b"\x02\0\0\0\0\x01")), swarm.now)
    swarm.feed(number, e.Start(tuple(blocks), tuple(node.leases())))
    swarm.feed(number, e.ServerLinkUp(b"\x02\0\0\0\x01" + bytes((number,)), swarm.addresses[number]))


def lease(swarm: VirtualSwarm, number: int, client: int) -> int | None:
    """Lease an address with retransmissions; return None on failure."""
    for _ in range(10):
        swarm.client_sends(number, discover(client, xid=client))
        swarm.run_for(2)
        offers = [x.message for x in swarm.answers if x.message.xid == client and x.message.message_type == c.OFFER]
        if offers:
            taken = request(client, xid=client, o50=offers[-1].yiaddr, o54=0x0A000001)
            answers = swarm.client_sends(number, taken)
            if answers and answers[0].message_type == c.ACK:
                return answers[0].yiaddr
    return None


@pytest.mark.slow
@pytest.mark.first_case_in_ci
@pytest.mark.parametrize("pool", POOLS)
@pytest.mark.parametrize("seed", range(4))
def test_a_rolling_pool_change_causes_no_duplicates(pool: Pool, seed: int) -> None:
    swarm = VirtualSwarm(3, NodeConfig(BEFORE, tentative_timeout_s=3, spare_leases=4), seed=seed)
    swarm.run_for(10)
    client, addresses = 0, dict[int, int]()
    for changed in range(4):
        for number in range(3):
            for _ in range(6):
                client += 1
                got = lease(swarm, number, client)
                if got is not None:
                    assert got in swarm.nodes[number].config.pool
                    addresses[client] = got
        assert not swarm.duplicates
        if changed < 3:
            restart(swarm, changed, pool)
            swarm.run_for(5)
    assert len(addresses) > 50
