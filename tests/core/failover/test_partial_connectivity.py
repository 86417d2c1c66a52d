"""Servers whose links fail one by one, in either direction."""

import random

import pytest

from ddhcp.core import NodeConfig, Pool
from ddhcp.core import effects as f
from ddhcp.core import events as e
from ddhcp.core.config import NEVER
from ddhcp.core.state.blocks import BlockEvent
from support.repetitions import repeated_after
from support.roaming_helpers import lease
from support.virtual_lan import VirtualLan
from support.virtual_swarm import VirtualSwarm

MAX_PACKETS = 20_000  # per server and run; a loop sends that many within a minute


@pytest.mark.parametrize("seed", repeated_after(3, range(8)))
@pytest.mark.parametrize("peer_down_after_s", [None, NEVER], ids=["timer", "never"])
@pytest.mark.slow
def test_replicas_converge_after_random_link_failures_and_restarts(seed, peer_down_after_s):
    rng = random.Random(seed)
    servers = range(rng.choice((2, 3, 3, 4)))
    lan = VirtualLan(len(servers), seed=seed, lease_time_s=300, heartbeat_s=20, peer_down_after_s=peer_down_after_s)
    lan.expects_duplicates = peer_down_after_s is None  # the timer may declare a running server down
    clients = lan.arrive(5)
    for _ in range(3):
        cuts = {(a, b) for a in servers for b in servers if rng.random() < 0.3}
        lan.cut, lan.is_lan_split = lambda a, b, cuts=cuts: (a, b) in cuts, rng.random() < 0.6
        for _ in range(rng.choice((1, 2, 8))):
            if rng.random() < 0.15:
                lan.restart(rng.choice(servers))
            lan.arrive(1, rng.choice(servers))
            lan.renew(clients)
            lan.run_for(110)
            assert all(node.statistics()["direct.send_pkg"] < MAX_PACKETS for node in lan.nodes)
    lan.partition(False)
    lan.run_for(60)
    assert lan.renew(clients) == {300}
    assert not any(node.inspect.redundancy(lan.now).unreplicated for node in lan.nodes)


def test_a_node_that_was_silent_when_replicas_were_chosen_is_added_once_it_is_heard():
    swarm = VirtualSwarm(3, NodeConfig(Pool(0x0A000000, 24, 32), lease_time_s=60))
    swarm.run_for(60)
    swarm.cut = lambda sender, receiver: (sender, receiver) == (1, 0)
    swarm.run_for(110)
    address = lease(swarm, 0, 1)
    swarm.run_for(1)
    assert swarm.storing(address) == [0, 2]
    swarm.cut = lambda sender, receiver: False
    swarm.run_for(55)  # one announcement, and less than the lease
    assert swarm.storing(address) == [0, 1, 2]


def test_a_replica_without_a_claim_does_not_ask_for_it_at_every_review():
    swarm = VirtualSwarm(2, NodeConfig(Pool(0x0A000000, 24, 32), lease_time_s=60))
    swarm.run_for(60)
    index = swarm.nodes[0].config.pool.index_of(lease(swarm, 0, 1))
    swarm.run_for(5)
    components, sent = swarm.nodes[1]._components, []
    components.table.apply(index, BlockEvent.RELEASED)
    for _ in range(4):
        swarm.now += 0.06
        components.replica_sets.to_review[index] = None
        sent += [each for each in swarm.feed(1, e.Wake()) + swarm.feed(1, e.Wake()) if isinstance(each, f.SendUnicast)]
    assert len(sent) == 1
