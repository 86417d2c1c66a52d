"""A link that parts, heals, or carries one direction only while clients come: no block gets two owners, and no address
two clients."""

from __future__ import annotations

import pytest
from test_node import message

from ddhcp.core import Node, NodeConfig, Pool
from ddhcp.dhcp import constants as c
from support.virtual_swarm import VirtualSwarm


def owned(swarm: VirtualSwarm) -> int:
    """Count the announced blocks. Several nodes may announce one only as members of the same replica set."""
    claims = {
        (index, disk.replica_sets[index].epoch)
        for node, disk in zip(swarm.nodes, swarm.disks, strict=True)
        for index in node.own_blocks(swarm.now)
    }
    assert len(dict(claims)) == len(claims), f"a block was claimed twice at {swarm.now}"
    return len(claims)


def test_a_parted_swarm_under_pressure_claims_nothing_twice() -> None:
    """M7. Both sides run out of addresses; then some clients wait, and none gets another's."""
    config = NodeConfig(
        Pool(0x0A000000, 26, 4), tentative_timeout_s=3, learning_phase=False, block_timeout_s=60, lease_time_s=600
    )
    swarm = VirtualSwarm(4, config, seed=2)
    swarm.run_for(200)
    for number in range(4):  # so that what each promises runs for long
        (offer,) = swarm.client_sends(number, message(c.DISCOVER, number))
        swarm.client_sends(number, message(c.REQUEST, number, o50=offer.yiaddr, o54=0x0A000001))
    swarm.run_for(300)
    swarm.cut = lambda sender, receiver: (sender < 2) != (receiver < 2)
    swarm.run_for(500)
    for client in range(20, 80):
        swarm.client_sends(client % 4, message(c.DISCOVER, client))
    swarm.run_for(60)
    owned(swarm)
    assert sum(node.statistics()["dhcp.no_address"] for node in swarm.nodes) > 0, "the pool is too small for all"


@pytest.mark.parametrize(("seed", "heard_s"), [(0, 0.0), (1, 0.0), (2, 1.0), (3, 1.0)])
def test_a_link_that_parts_as_clients_come_has_nothing_claimed_twice(seed: int, heard_s: float) -> None:
    """Everybody was heard a moment ago, so nobody seems to be missing."""
    pool = Pool(0x0A000000, 26, 4)
    config = NodeConfig(pool, tentative_timeout_s=2, learning_phase=False, block_timeout_s=4, lease_time_s=120)
    swarm = VirtualSwarm(3, config, seed=seed)
    swarm.run_for(30)
    for client in range(6):
        (offer,) = swarm.client_sends(client % 3, message(c.DISCOVER, client))
        swarm.client_sends(client % 3, message(c.REQUEST, client, o50=offer.yiaddr, o54=0x0A000001))
    swarm.run_for(heard_s)
    swarm.cut = lambda sender, receiver: (sender < 2) != (receiver < 2)
    for client in range(20, 100):
        swarm.client_sends(client % 3, message(c.DISCOVER, client))
    swarm.run_for(40)
    owned(swarm)
    swarm.cut = lambda sender, receiver: False
    for client in range(100, 180):
        swarm.client_sends(client % 3, message(c.DISCOVER, client))
    swarm.run_for(60)
    assert owned(swarm) >= pool.block_count - 1, "healed, the whole pool is used"


def small_town(prefix_len: int, seed: int, settles_s: float) -> VirtualSwarm:
    """Three nodes with a pool that is too small for all who may come."""
    config = NodeConfig(
        Pool(0x0A000000, prefix_len, 4), tentative_timeout_s=2, learning_phase=False, block_timeout_s=4,
        lease_time_s=120, spare_leases=1,
    )  # fmt: skip
    swarm = VirtualSwarm(3, config, seed=seed)
    swarm.run_for(settles_s)
    return swarm


def ask_for_addresses(swarm: VirtualSwarm, node: int, client: int) -> None:
    """A client takes what it is offered."""
    for offer in swarm.client_sends(node, message(c.DISCOVER, client)):
        swarm.client_sends(node, message(c.REQUEST, client, o50=offer.yiaddr, o54=0x0A000001))


@pytest.mark.parametrize(("seed", "parted_s"), list(enumerate([1.5, 3.0, 4.5, 6.0, 7.5, 9.0, 10.5])))
def test_a_link_that_heals_while_a_claim_is_in_doubt_has_nothing_claimed_twice(seed: int, parted_s: float) -> None:
    """Who is heard again did not hear the inquiries that were sent meanwhile."""
    swarm = small_town(27, seed, settles_s=8)
    for client in range(6):
        ask_for_addresses(swarm, client % 3, client)
    swarm.cut = lambda sender, receiver: (sender < 2) != (receiver < 2)
    for tenth in range(int(10 * parted_s) + 60):
        if tenth == int(10 * parted_s):
            swarm.cut = lambda sender, receiver: False
        for client in range(20 + tenth % 10, 60, 10):
            swarm.client_sends(client % 3, message(c.DISCOVER, client))
        swarm.run_for(0.1)
        owned(swarm)


@pytest.mark.parametrize(("seed", "parts_s"), list(enumerate([0.2, 0.5, 0.8, 1.1, 1.7, 2.3])))
def test_a_link_that_parts_while_blocks_are_inquired_has_no_address_leased_twice(seed: int, parts_s: float) -> None:
    """Who heard a block of its own share inquired, and nothing since, keeps off it: it may be owned beyond the cut."""
    swarm = small_town(26, seed, settles_s=20)
    for tenth in range(400):
        if tenth == int(10 * parts_s):
            swarm.cut = lambda sender, receiver: (sender < 2) != (receiver < 2)
        for client in range(tenth % 10, 60, 10):
            node = client % 2 if tenth < 40 else 2
            client += 100 * (tenth >= 40)
            ask_for_addresses(swarm, node, client)
        swarm.run_for(0.1)
    assert swarm.duplicates == []
    swarm.cut = lambda sender, receiver: False
    swarm.run_for(300)
    for client in range(180, 250):
        swarm.client_sends(client % 3, message(c.DISCOVER, client))
    swarm.run_for(10)
    assert owned(swarm) >= 15, "healed, the whole pool is used"


@pytest.mark.parametrize(("seed", "loses_multicasts"), [(0, False), (1, False), (2, True), (3, True)])
def test_a_node_that_is_not_heard_claims_nothing_that_others_may_claim(seed: int, loses_multicasts: bool) -> None:
    """It hears everybody, so nobody seems to be missing."""
    swarm = small_town(26, seed, settles_s=20)
    swarm.loses_multicasts = loses_multicasts
    if not loses_multicasts:
        swarm.cut = lambda sender, receiver: sender == 0
    for tenth in range(300):
        for client in range(tenth % 10, 90, 10):
            ask_for_addresses(swarm, client % 3, client)
        swarm.run_for(0.1)
    assert swarm.duplicates == []


def test_nodes_that_start_in_quick_succession_identify_each_other_before_they_claim() -> None:
    """A node that is not identified is not asked for consent, so a partition could give a block two owners."""
    config = NodeConfig(Pool(0x0A000000, 27, 4), tentative_timeout_s=2, learning_phase=False)
    swarm = VirtualSwarm(0, config)
    for number in range(4):
        swarm.add(Node(config, swarm.rng))
        swarm.restart(number)
        swarm.run_for(0.5)
    assert [[peer.is_ours for peer in node.inspect.peers(swarm.now)] for node in swarm.nodes] == [[True] * 3] * 4
