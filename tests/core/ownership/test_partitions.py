"""Partitions and one-way links under load cause neither duplicate claims nor duplicate addresses."""

import pytest

from ddhcp.core import Node, NodeConfig, Pool
from ddhcp.dhcp import constants as c
from support.swarm_helpers import message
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


def test_an_exhausted_partitioned_swarm_claims_no_block_twice() -> None:
    """M7. Both sides run out of addresses, so some clients wait."""
    config = NodeConfig(
        Pool(0x0A000000, 26, 4), tentative_timeout_s=3, learning_phase=False, block_timeout_s=60, lease_time_s=600
    )
    swarm = VirtualSwarm(4, config, seed=2)
    swarm.run_for(200)
    for number in range(4):  # leases give every node a long claim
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


@pytest.mark.slow
@pytest.mark.first_case_in_ci
@pytest.mark.parametrize(("seed", "delay_s"), [(0, 0.0), (1, 0.0), (2, 1.0), (3, 1.0)])
def test_an_undetected_partition_causes_no_duplicate_claims(seed: int, delay_s: float) -> None:
    """Clients arrive before any peer is overdue."""
    pool = Pool(0x0A000000, 26, 4)
    config = NodeConfig(pool, tentative_timeout_s=2, learning_phase=False, block_timeout_s=4, lease_time_s=120)
    swarm = VirtualSwarm(3, config, seed=seed)
    swarm.run_for(30)
    for client in range(6):
        (offer,) = swarm.client_sends(client % 3, message(c.DISCOVER, client))
        swarm.client_sends(client % 3, message(c.REQUEST, client, o50=offer.yiaddr, o54=0x0A000001))
    swarm.run_for(delay_s)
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


def small_swarm(prefix_len: int, seed: int, settles_s: float) -> VirtualSwarm:
    """Return three nodes with a pool smaller than the demand."""
    config = NodeConfig(
        Pool(0x0A000000, prefix_len, 4), tentative_timeout_s=2, learning_phase=False, block_timeout_s=4,
        lease_time_s=120, spare_leases=1,
    )  # fmt: skip
    swarm = VirtualSwarm(3, config, seed=seed)
    swarm.run_for(settles_s)
    return swarm


def try_lease(swarm: VirtualSwarm, node: int, client: int) -> None:
    """Send a DISCOVER and request any immediate offer."""
    for offer in swarm.client_sends(node, message(c.DISCOVER, client)):
        swarm.client_sends(node, message(c.REQUEST, client, o50=offer.yiaddr, o54=0x0A000001))


@pytest.mark.slow
@pytest.mark.first_case_in_ci
@pytest.mark.parametrize(("seed", "partition_s"), list(enumerate([1.5, 3.0, 4.5, 6.0, 7.5, 9.0, 10.5])))
def test_healing_during_an_inquiry_causes_no_duplicate_claims(seed: int, partition_s: float) -> None:
    """The reconnected peer missed the earlier inquiries."""
    swarm = small_swarm(27, seed, settles_s=8)
    for client in range(6):
        try_lease(swarm, client % 3, client)
    swarm.cut = lambda sender, receiver: (sender < 2) != (receiver < 2)
    for tenth in range(int(10 * partition_s) + 60):
        if tenth == int(10 * partition_s):
            swarm.cut = lambda sender, receiver: False
        for client in range(20 + tenth % 10, 60, 10):
            swarm.client_sends(client % 3, message(c.DISCOVER, client))
        swarm.run_for(0.1)
        owned(swarm)


@pytest.mark.parametrize(("seed", "partition_at_s"), list(enumerate([0.2, 0.5, 0.8, 1.1, 1.7, 2.3])))
@pytest.mark.slow
@pytest.mark.first_case_in_ci
def test_a_partition_during_an_inquiry_causes_no_duplicate_addresses(seed: int, partition_at_s: float) -> None:
    """A node avoids an inquired block of its own share, because the other side may now own it."""
    swarm = small_swarm(26, seed, settles_s=20)
    for tenth in range(400):
        if tenth == int(10 * partition_at_s):
            swarm.cut = lambda sender, receiver: (sender < 2) != (receiver < 2)
        for client in range(tenth % 10, 60, 10):
            node = client % 2 if tenth < 40 else 2
            client += 100 * (tenth >= 40)
            try_lease(swarm, node, client)
        swarm.run_for(0.1)
    assert swarm.duplicates == []
    swarm.cut = lambda sender, receiver: False
    swarm.run_for(300)
    for client in range(180, 250):
        swarm.client_sends(client % 3, message(c.DISCOVER, client))
    swarm.run_for(10)
    assert owned(swarm) >= 15, "healed, the whole pool is used"


@pytest.mark.parametrize(("seed", "loses_multicasts"), [(0, False), (1, False), (2, True), (3, True)])
@pytest.mark.slow
@pytest.mark.first_case_in_ci
def test_a_node_whose_messages_are_lost_causes_no_duplicate_addresses(seed: int, loses_multicasts: bool) -> None:
    """On a one-way link, the node sees no peer as missing."""
    swarm = small_swarm(26, seed, settles_s=20)
    swarm.loses_multicasts = loses_multicasts
    if not loses_multicasts:
        swarm.cut = lambda sender, receiver: sender == 0
    for tenth in range(300):
        for client in range(tenth % 10, 90, 10):
            try_lease(swarm, client % 3, client)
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
