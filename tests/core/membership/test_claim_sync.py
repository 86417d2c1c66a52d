"""Claim sync: a joining node learns all claims within seconds, and traffic grows linearly with the swarm."""

import pytest

from ddhcp.core import NodeConfig, Pool
from ddhcp.core import events as e
from ddhcp.core.safeguards import Safeguard
from ddhcp.swarm import SwarmCodec
from support.claims import owned
from support.swarm_helpers import lease
from support.virtual_swarm import VirtualSwarm

POOL = Pool(0x0A000000, 20, 32)
CONFIG = NodeConfig(POOL, tentative_timeout_s=3, learning_phase=False)
UNKNOWN_PEER = b"\xfe\x80" + bytes(13) + b"\x99"


def known(swarm: VirtualSwarm, number: int) -> set[int]:
    return {v.index for v in swarm.nodes[number].block_views(swarm.now) if v.state == 2}


def link_down(swarm: VirtualSwarm, number: int) -> None:
    swarm.cut = lambda sender, receiver: number in (sender, receiver)
    swarm.feed(number, e.ServerLinkDown())


def link_up(swarm: VirtualSwarm, number: int) -> None:
    swarm.cut = lambda sender, receiver: False
    swarm.feed(number, e.ServerLinkUp(b"\x02\0\0\0\x01" + bytes((number,)), swarm.addresses[number]))


def packets(swarm: VirtualSwarm) -> int:
    return sum(node.statistics()["mcast.send_pkg"] for node in swarm.nodes)


@pytest.mark.first_case_quick
@pytest.mark.parametrize("loss", [0.0, 0.1])
def test_a_node_whose_link_returns_knows_all_owners_within_seconds(loss: float) -> None:
    swarm = VirtualSwarm(10, CONFIG, seed=3)
    link_down(swarm, 9)
    swarm.run_for(100)
    others = owned(swarm, range(9))
    assert len(others) == 9
    assert known(swarm, 9) == set(), "no claims are known during the outage"
    swarm.loss = loss
    link_up(swarm, 9)
    swarm.run_for(12 if loss else 3)
    assert known(swarm, 9) >= others


def test_without_sync_a_node_waits_for_claim_refreshes() -> None:
    swarm = VirtualSwarm(
        10, NodeConfig(POOL, tentative_timeout_s=3, learning_phase=False, without=frozenset({Safeguard.SYNC}))
    )
    link_down(swarm, 9)
    swarm.run_for(100)
    others = owned(swarm, range(9))
    link_up(swarm, 9)
    swarm.run_for(3)
    assert not known(swarm, 9) >= others


@pytest.mark.slow
def test_many_newcomers_at_once_cost_a_few_packets_each() -> None:
    """Half the swarm reboots; traffic must not grow with joiners times owners."""
    count = 40
    swarm = VirtualSwarm(count, CONFIG, seed=1)
    swarm.run_for(60)
    before = packets(swarm)
    for number in range(20):
        swarm.feed(number, e.ServerLinkUp(b"\x02\0\0\0\x01" + bytes((number,)), swarm.addresses[number]))
    swarm.run_for(15)
    assert packets(swarm) - before < 7 * count
    sync_requests = sum(node.statistics().get("mcast.send_sync", 0) for node in swarm.nodes[:20])
    assert sync_requests < 6 * 20


def test_sync_requests_are_answered_at_a_bounded_rate() -> None:
    swarm = VirtualSwarm(1, CONFIG)
    swarm.run_for(10)
    sync_request = SwarmCodec(b"\xff" * 8, POOL.prefix, POOL.prefix_len, POOL.block_size).inquire(())
    before = swarm.nodes[0].statistics()["mcast.send_updateclaim"]
    for _ in range(1000):
        swarm.feed(0, e.SwarmReceived(sync_request, UNKNOWN_PEER, True))
        swarm.run_for(0.01)
    answers = swarm.nodes[0].statistics()["mcast.send_updateclaim"] - before
    assert 3 <= answers <= 6, "one in two seconds"


@pytest.mark.parametrize("is_newcomer", [False, True])
def test_a_node_without_blocks_answers_sync_with_a_hello_unless_learning(is_newcomer: bool) -> None:
    config = NodeConfig(POOL, tentative_timeout_s=3, serves_clients=False, learning_phase=is_newcomer)
    swarm = VirtualSwarm(1, config)
    sync_request = SwarmCodec(b"\xff" * 8, POOL.prefix, POOL.prefix_len, POOL.block_size).inquire(())
    swarm.run_for(1 if is_newcomer else 15)
    before = swarm.nodes[0].statistics().get("mcast.send_hello", 0)
    for _ in range(3):
        swarm.feed(0, e.SwarmReceived(sync_request, UNKNOWN_PEER, True))
    swarm.run_for(0.9)  # a newcomer then asks who the sender is
    assert swarm.nodes[0].statistics()["mcast.send_hello"] - before == (0 if is_newcomer else 1)


def test_both_sides_sync_after_a_partition_heals() -> None:
    """A refresh of an expired claim suggests that other owners were unreachable too."""
    swarm = VirtualSwarm(6, CONFIG, seed=5)
    swarm.run_for(30)
    swarm.cut = lambda sender, receiver: (sender < 3) != (receiver < 3)
    swarm.run_for(120)
    swarm.cut = lambda sender, receiver: False
    swarm.run_for(25)
    for number in range(6):
        assert known(swarm, number) == owned(swarm, range(6)) - owned(swarm, range(number, number + 1))


OTHER_PEER = UNKNOWN_PEER[:-1] + b"\x98"


def syncs_when_owners_return(swarm: VirtualSwarm, *sources: bytes, sync_request: bytes = b"") -> bool:
    """Whether node 0 starts a sync when ``sources`` refresh expired claims, optionally after a peer's request."""
    claims = [
        (SwarmCodec(source[-8:], POOL.prefix, POOL.prefix_len, POOL.block_size).update_claim([(70 + n, 60)]), source)
        for n, source in enumerate((UNKNOWN_PEER, OTHER_PEER))
    ]
    for claim, source in claims:
        swarm.feed(0, e.SwarmReceived(claim, source, True))
    swarm.run_for(100)
    before = swarm.nodes[0].statistics().get("mcast.send_sync", 0)
    if sync_request:
        swarm.feed(0, e.SwarmReceived(sync_request, UNKNOWN_PEER, True))
        swarm.run_for(5)
    for claim, source in claims:
        if source in sources:
            swarm.feed(0, e.SwarmReceived(claim, source, True))
    swarm.run_for(5)
    return swarm.nodes[0].statistics().get("mcast.send_sync", 0) > before


def test_one_returning_owner_does_not_trigger_a_sync() -> None:
    """Single claims expire all the time in a large, lossy swarm."""
    swarm = VirtualSwarm(3, CONFIG)
    swarm.run_for(60)
    assert not syncs_when_owners_return(swarm, UNKNOWN_PEER)
    assert syncs_when_owners_return(swarm, UNKNOWN_PEER, OTHER_PEER), "two suggest a partition"


@pytest.mark.first_case_quick
@pytest.mark.parametrize(("returning", "starts_sync"), [(3, False), (4, True)])
def test_the_sync_threshold_grows_with_the_number_of_owners(returning: int, starts_sync: bool) -> None:
    """Under heavy loss, a few of hundreds of owners return every minute."""
    pool = Pool(0x0A000000, 16, 32)
    swarm = VirtualSwarm(1, NodeConfig(pool, tentative_timeout_s=3, learning_phase=False))
    swarm.run_for(60)
    heard = []
    for owner in range(150):
        node_id = owner.to_bytes(8, "big")
        claim = SwarmCodec(node_id, pool.prefix, pool.prefix_len, pool.block_size).update_claim([(1000 + owner, 60)])
        heard.append(e.SwarmReceived(claim, b"\xfe\x80" + bytes(6) + node_id, True))
    for event in heard:
        swarm.feed(0, event)
    swarm.run_for(100)
    before = swarm.nodes[0].statistics().get("mcast.send_sync", 0)
    for event in heard[:returning]:
        swarm.feed(0, event)
    swarm.run_for(5)
    assert (swarm.nodes[0].statistics().get("mcast.send_sync", 0) > before) is starts_sync


def test_a_peers_sync_request_suppresses_the_own() -> None:
    """The replies are multicast, so every node receives them."""
    swarm = VirtualSwarm(3, CONFIG)
    swarm.run_for(60)
    sync_request = SwarmCodec(b"\x77" * 8, POOL.prefix, POOL.prefix_len, POOL.block_size).inquire(())
    assert not syncs_when_owners_return(swarm, UNKNOWN_PEER, OTHER_PEER, sync_request=sync_request)


def test_claims_are_refreshed_more_often_with_classic_peers() -> None:
    """A classic node cannot request a sync and learns for only one block timeout."""
    swarm = VirtualSwarm(1, NodeConfig(POOL, tentative_timeout_s=3, learning_phase=False))
    swarm.run_for(65)
    lease(swarm, 0)
    node = swarm.nodes[0]
    claim = SwarmCodec(bytes(8), POOL.prefix, POOL.prefix_len, POOL.block_size).update_claim([(90, 60)])
    gaps: list[float] = []
    last, sent = swarm.now, node.statistics()["mcast.send_updateclaim"]
    for step in range(600):
        if step % 15 == 0:
            swarm.feed(0, e.SwarmReceived(claim, UNKNOWN_PEER, True))
        swarm.run_for(1)
        now_sent = node.statistics()["mcast.send_updateclaim"]
        if now_sent != sent:
            gaps.append(swarm.now - last)
            last, sent = swarm.now, now_sent
    assert max(gaps) <= 60 / 2.4 + 1


@pytest.mark.parametrize("silent_s", [10.0, 500.0])
def test_a_bystander_asks_for_no_claims_when_a_block_changes_its_owner(silent_s: float) -> None:
    """Otherwise each adoption would make every node announce three times."""
    swarm = VirtualSwarm(1, CONFIG)
    swarm.run_for(60)
    heard = []
    for sender, wait_s in ((b"\x98", silent_s), (b"\x99", 10.0)):
        codec = SwarmCodec(sender * 8, POOL.prefix, POOL.prefix_len, POOL.block_size)
        data = codec.update_claim([(3, 700)])
        swarm.feed(0, e.SwarmReceived(data, b"\xfe\x80" + bytes(13) + sender, True))
        before = swarm.nodes[0].statistics().get("mcast.send_sync", 0)
        swarm.run_for(wait_s)
        heard.append(swarm.nodes[0].statistics().get("mcast.send_sync", 0) - before)
    assert not heard[1]


def test_a_slow_node_asks_again_only_when_it_has_read_its_queue() -> None:
    swarm = VirtualSwarm(1, CONFIG)
    swarm.run_for(0.6)
    claim = SwarmCodec(b"\xff" * 8, POOL.prefix, POOL.prefix_len, POOL.block_size).update_claim([(7, 60)])
    swarm.feed(0, e.SwarmReceived(claim, UNKNOWN_PEER, True, waited_s=5))
    swarm.run_for(5)
    assert swarm.nodes[0].statistics()["mcast.send_sync"] == 1
    swarm.run_for(10)
    assert swarm.nodes[0].statistics()["mcast.send_sync"] > 1
