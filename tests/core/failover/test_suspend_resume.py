"""Suspend and resume, as of a virtual machine: a node's monotonic clock stops while its claims expire on its peers."""

import math
from dataclasses import replace

import pytest

from ddhcp.core import events as e
from ddhcp.core.safeguards import Safeguard
from ddhcp.dhcp import constants as c
from ddhcp.swarm import SwarmCodec
from support.roaming_helpers import claimed, lease, message, replies_to
from support.short_leases import CLAIM_LIFETIME_S, CONFIG, LEASE_S, serve, suspend_and_resume
from support.virtual_swarm import VirtualSwarm


@pytest.mark.slow
@pytest.mark.parametrize("is_notified", [True, False])
def test_a_resumed_node_does_not_allocate_from_blocks_that_peers_took_over(is_notified: bool) -> None:
    swarm = VirtualSwarm(3, replace(CONFIG, peer_down_after_s=CLAIM_LIFETIME_S))
    swarm.expects_duplicates = not is_notified
    swarm.run_for(30)
    serve(swarm, range(0, 12, 3))  # at node 0

    def exhaust_pool() -> None:
        for _ in range(8):
            serve(swarm, [client for client in range(100, 200) if client % 3])

    suspend_and_resume(swarm, 2 * CLAIM_LIFETIME_S, meanwhile=exhaust_pool, is_notified=is_notified)
    swarm.cut = lambda sender, receiver: True  # before the node receives any announcement
    serve(swarm, range(300, 360, 3))
    assert bool(swarm.duplicates) is not is_notified


@pytest.mark.slow
@pytest.mark.parametrize("suspended", [(0,), (0, 1, 2)], ids=["one", "three together"])
def test_nodes_resumed_into_a_partition_cause_no_duplicates(suspended: tuple[int, ...]) -> None:
    """The peers claimed blocks without the suspended nodes' consent."""
    swarm = VirtualSwarm(5, CONFIG)
    swarm.run_for(30)

    def exhaust_pool_then_partition() -> None:
        for _ in range(8):
            serve(swarm, [client for client in range(100, 200) if client % 5 not in suspended])
        swarm.cut = lambda sender, receiver: (sender in suspended) is not (receiver in suspended)

    suspend_and_resume(swarm, 2 * CLAIM_LIFETIME_S, meanwhile=exhaust_pool_then_partition, numbers=suspended)
    for _ in range(5):
        serve(swarm, [client for client in range(300, 400) if client % 5 in suspended])
    assert swarm.duplicates == []


def test_a_replica_resumed_into_a_partition_does_not_renew_a_reassigned_lease() -> None:
    swarm = claimed(2, replace(CONFIG, peer_down_after_s=CLAIM_LIFETIME_S))
    address = lease(swarm, 1)
    swarm.run_for(5)

    def reassign_then_partition() -> None:
        assert address in {x for _ in range(8) for x in serve(swarm, range(101, 181, 2)).values()}
        swarm.cut = lambda sender, receiver: True

    suspend_and_resume(swarm, 2 * CLAIM_LIFETIME_S, meanwhile=reassign_then_partition)
    swarm.run_for(15)
    assert replies_to(swarm, 0, message(c.REQUEST, o50=address), 1) == []


def test_a_node_serves_immediately_after_a_short_suspend() -> None:
    swarm = claimed(2, CONFIG)
    address = lease(swarm, 0)
    suspend_and_resume(swarm, 20)
    assert [kind for kind, *_ in replies_to(swarm, 0, message(c.REQUEST, ciaddr=address), 0.1)] == [c.ACK]


def test_a_resumed_node_reclaims_blocks_that_no_peer_took() -> None:
    swarm = claimed(2, CONFIG)
    address = lease(swarm, 0)
    swarm.stopped.add(1)
    suspend_and_resume(swarm, CLAIM_LIFETIME_S + 10)
    swarm.stopped.discard(1)
    assert replies_to(swarm, 0, message(c.REQUEST, ciaddr=address), 0.1) == [], "a peer may own the block"
    swarm.run_for(10)
    assert [kind for kind, *_ in replies_to(swarm, 0, message(c.REQUEST, ciaddr=address), 1)] == [c.ACK]


def test_a_single_node_serves_immediately_after_any_suspend() -> None:
    swarm = claimed(1, CONFIG)
    address = lease(swarm, 0)
    suspend_and_resume(swarm, 10 * CLAIM_LIFETIME_S)
    assert [kind for kind, *_ in replies_to(swarm, 0, message(c.REQUEST, ciaddr=address), 0.1)] == [c.ACK]


def test_a_resumed_node_waits_for_a_silent_peer_without_repeating_inquiries() -> None:
    """The silent peer may own the block until its claims expire."""
    swarm = claimed(2, CONFIG)
    address = lease(swarm, 0)
    suspend_and_resume(swarm, CLAIM_LIFETIME_S + 10, meanwhile=lambda: swarm.stopped.add(1))
    before = swarm.nodes[0].statistics()["mcast.send_inquire"]
    swarm.run_for(CLAIM_LIFETIME_S / 2)
    assert replies_to(swarm, 0, message(c.REQUEST, ciaddr=address), 0.1) == []
    assert swarm.nodes[0].statistics()["mcast.send_inquire"] - before <= 3


def test_a_resumed_node_does_not_wait_for_a_peer_that_stopped_gracefully() -> None:
    """Without handover, the stopping peer announces its blocks a final time."""
    swarm = claimed(2, replace(CONFIG, without=frozenset((Safeguard.HANDOVER,))))
    address = lease(swarm, 0)
    lease(swarm, 1, client=2)
    swarm.feed(1, e.Stop())
    swarm.run_for(1)
    suspend_and_resume(swarm, 10)
    swarm.feed(0, e.ClockStoodStill(2 * CLAIM_LIFETIME_S))
    swarm.run_for(10)
    assert [kind for kind, *_ in replies_to(swarm, 0, message(c.REQUEST, ciaddr=address), 1)] == [c.ACK]


def test_a_resumed_node_claims_another_block_for_new_clients_while_a_peer_is_silent() -> None:
    """The silent peer may own the resumed node's former block."""
    swarm = claimed(4, CONFIG)
    suspend_and_resume(swarm, CLAIM_LIFETIME_S + 10, meanwhile=lambda: swarm.stopped.add(1))
    swarm.run_for(5)
    swarm.client_sends(0, message(c.DISCOVER))
    swarm.run_for(5)
    assert [kind for kind, *_ in replies_to(swarm, 0, message(c.DISCOVER), 1)] == [c.OFFER]


def test_a_returning_client_gets_another_address_while_a_peer_is_silent() -> None:
    swarm = claimed(4, replace(CONFIG, replicas=0))
    address = lease(swarm, 0)
    swarm.run_for(LEASE_S + 40)  # the lease expires, so no peer takes the block over
    suspend_and_resume(swarm, CLAIM_LIFETIME_S + 10, meanwhile=lambda: swarm.stopped.add(1))
    swarm.run_for(5)
    swarm.client_sends(0, message(c.DISCOVER))
    swarm.run_for(5)
    ((kind, offered, _),) = replies_to(swarm, 0, message(c.DISCOVER), 1)
    assert kind == c.OFFER
    assert offered != address


def test_leases_that_expired_during_a_suspend_do_not_pin_an_inquired_block() -> None:
    swarm = claimed(4, CONFIG)
    address = lease(swarm, 0)
    swarm.run_for(LEASE_S + 40)
    suspend_and_resume(swarm, CLAIM_LIFETIME_S + 10, meanwhile=lambda: swarm.stopped.add(1))
    pool, index = CONFIG.pool, CONFIG.pool.index_of(address)
    stronger = SwarmCodec(b"\xff" * 8, pool.prefix, pool.prefix_len, pool.block_size)
    swarm.feed(0, e.SwarmReceived(stronger.inquire((index,)), b"\xfe\x80" + b"\xff" * 14, True))
    swarm.run_for(8)
    is_free = swarm.nodes[0].inspect.block(index, swarm.now) is None
    assert is_free or any(index in swarm.nodes[number].own_blocks(-math.inf) for number in (0, 2, 3))
