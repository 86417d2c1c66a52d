"""A starting node does not take silence for an empty network, and survives the loss of any message."""

from dataclasses import replace
from itertools import count

import pytest

from ddhcp.core import Node, NodeConfig, Pool
from ddhcp.core import events as e
from ddhcp.dhcp import constants as c
from ddhcp.sim.disk import Disk
from ddhcp.swarm import SwarmCodec
from support.repetitions import repeated_after
from support.roaming_helpers import SERVER_ID, message, replies_to
from support.virtual_swarm import VirtualSwarm

ROUTER = NodeConfig(
    Pool(0x0A000000, 22, 4), block_timeout_s=300, tentative_timeout_s=15, lone_start_s=15, lease_time_s=3600
)
ON_BATMAN = replace(ROUTER, lone_start_s=300)
XIDS = count(1)


def lease(swarm, node, client=1):
    ((_, address, _),) = replies_to(swarm, node, message(c.DISCOVER, client, next(XIDS)), 15)
    (ack,) = replies_to(swarm, node, message(c.REQUEST, client, next(XIDS), o50=address, o54=SERVER_ID), 5)
    assert ack[:2] == (c.ACK, address)
    return address


def first_offer(swarm, node, patience_s):
    """Ask once a second; returns the seconds until an offer and its address."""
    began = swarm.now
    swarm.answers.clear()
    while swarm.now < began + patience_s:
        swarm.client_sends(node, message(c.DISCOVER, 1000 + node, next(XIDS)))
        swarm.run_for(1)
        if swarm.answers:
            return swarm.answers[0].at - began, swarm.answers[0].message.yiaddr
    return float("inf"), None


def mesh_without_its_last_node(config, nodes, seed=0):
    swarm = VirtualSwarm(nodes - 1, config, seed=seed)
    swarm.add(Node(config, swarm.rng))
    swarm.stopped.add(nodes - 1)
    swarm.cut = lambda sender, receiver: nodes - 1 in (sender, receiver)
    swarm.run_for(config.lone_start_s + 30)
    return swarm


@pytest.mark.first_case_quick
@pytest.mark.parametrize("block_size", [1, 4])
@pytest.mark.parametrize(("config", "silent_s"), [(ROUTER, 10), (ON_BATMAN, 25), (ON_BATMAN, 280)])
def test_a_node_whose_link_carries_nothing_at_first_leases_no_address_in_use(config, silent_s, block_size) -> None:
    config = replace(config, pool=Pool(0x0A000000, 27, block_size))
    swarm = mesh_without_its_last_node(config, 2)
    held = {lease(swarm, 0, client) for client in range(22)}
    swarm.restart(1, Disk())
    assert first_offer(swarm, 1, silent_s)[1] is None
    swarm.cut = lambda sender, receiver: False
    took_s, address = first_offer(swarm, 1, 30)
    assert took_s < 30
    assert address not in held


@pytest.mark.first_case_quick
@pytest.mark.parametrize("nodes", [3, 8])
def test_a_node_that_hears_only_unicasts_at_first_learns_the_mesh_once_multicasts_pass(nodes) -> None:
    """batman-adv's bridge loop avoidance drops multicasts for up to 30 s, but passes a forwarded renewal."""
    swarm = VirtualSwarm(nodes, ON_BATMAN)
    swarm.run_for(60)
    address = lease(swarm, 0)
    swarm.run_for(20)
    swarm.loses_multicasts = True
    swarm.restart(0, Disk())
    swarm.client_sends(1, message(c.REQUEST, 1, next(XIDS), ciaddr=address), source=address, destination=SERVER_ID)
    swarm.run_for(30)
    assert swarm.nodes[0].inspect.peers(swarm.now)
    swarm.loses_multicasts = False
    swarm.hooks.clear()
    swarm.run_for(15)
    assert (0, ("endlearning",)) in swarm.hooks
    assert len(swarm.nodes[0].inspect.peers(swarm.now)) == nodes - 1
    assert lease(swarm, 0, 2) != address


@pytest.mark.parametrize("lone_start_s", [0, 15, 300])
def test_the_first_node_serves_after_its_wait(lone_start_s) -> None:
    swarm = VirtualSwarm(1, replace(ROUTER, block_timeout_s=60, lone_start_s=lone_start_s))
    assert max(3, lone_start_s) <= first_offer(swarm, 0, 400)[0] <= max(3, lone_start_s) + 4


def test_a_node_with_stored_claims_does_not_wait() -> None:
    swarm = VirtualSwarm(1, ON_BATMAN)
    swarm.run_for(330)
    lease(swarm, 0)
    swarm.restart(0)
    assert first_offer(swarm, 0, 10)[0] < 7


@pytest.mark.parametrize("silent_s", [0, 100])
def test_neighbours_that_start_together_wait_for_the_routes_to_the_others(silent_s) -> None:
    swarm = VirtualSwarm(1, ON_BATMAN)
    swarm.add(Node(ON_BATMAN, swarm.rng))
    swarm.cut = lambda sender, receiver: swarm.now < 1000 + silent_s
    swarm.restart(1)
    swarm.run_for(silent_s)
    assert 25 <= first_offer(swarm, 0, 40)[0] < 33


@pytest.mark.first_case_quick
@pytest.mark.parametrize("seed", repeated_after(3, range(8)))
def test_a_client_that_roams_keeps_its_address_at_a_round_trip_of_500_ms(seed) -> None:
    swarm = VirtualSwarm(6, ROUTER, seed=seed)
    swarm.run_for(60)
    address = lease(swarm, 0, 1)
    swarm.delay_s = 0.25
    for node in range(1, 6):
        swarm.run_for(30)
        assert replies_to(swarm, node, message(c.DISCOVER, 1, next(XIDS)), 3)[0][:2] == (c.OFFER, address)


@pytest.mark.slow
@pytest.mark.first_case_in_ci
@pytest.mark.parametrize("nodes", [2, 5])
def test_at_20_percent_loss_99_of_100_joining_nodes_own_a_block_and_serve_within_30_seconds(nodes) -> None:
    slow = 0
    for seed in range(100):
        swarm = mesh_without_its_last_node(ROUTER, nodes, seed)
        swarm.loss = 0.2
        swarm.restart(nodes - 1)
        swarm.run_for(swarm.rng.uniform(0, 10))
        swarm.cut, began = (lambda sender, receiver: False), swarm.now
        offered = first_offer(swarm, nodes - 1, 30)[1]
        swarm.run_until(began + 30)
        slow += offered is None or not swarm.disks[-1].blocks
    assert slow <= 1


@pytest.mark.parametrize("is_inquired", [False, True])
def test_only_unforeseen_claims_prolong_the_learning_and_a_client_does_not_wait_for_its_end(is_inquired) -> None:
    swarm = mesh_without_its_last_node(ROUTER, 2)
    swarm.cut = lambda sender, receiver: False
    swarm.restart(1, Disk())
    swarm.client_sends(1, message(c.DISCOVER, 1, next(XIDS)))
    codec = SwarmCodec(swarm.server_mac(0) + bytes(2), ROUTER.pool.prefix, 22, 4)
    for index in range(100, 116):
        for data in [codec.inquire([index])] * is_inquired + [codec.update_claim([(index, 300)])]:
            swarm.feed(1, e.SwarmReceived(data, swarm.addresses[0], True))
        swarm.run_for(0.5)
    assert ((1, ("endlearning",)) in swarm.hooks) == is_inquired
    assert swarm.answers
