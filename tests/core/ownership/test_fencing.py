"""Fencing: after send failures, link loss or a pause, a node grants only leases that its announced claims cover."""

from dataclasses import replace
from itertools import pairwise

import pytest

from ddhcp.core import NodeConfig, Pool
from ddhcp.core import effects as f
from ddhcp.core import events as e
from ddhcp.core.safeguards import Safeguard
from ddhcp.core.state.blocks import BlockState
from ddhcp.dhcp import constants as c
from ddhcp.swarm import SwarmCodec, UpdateClaim
from support.claims import swarm_pool
from support.swarm_helpers import (
    CONFIG,
    PEER,
    POOL,
    STRONGER,
    claim_of,
    claimed,
    lease,
    message,
    own_block,
    receive_from_peer,
    sent,
)
from support.virtual_swarm import VirtualSwarm


def state(swarm: VirtualSwarm, index: int) -> int:
    return {view.index: view.state for view in swarm.nodes[0].block_views(swarm.now)}.get(index, 0)


def report_send_failure(swarm: VirtualSwarm) -> None:
    """Report to node 0 that its last multicast could not be sent."""
    swarm.feed(0, e.SendFailed())


# A mesh with one block, whose claim is short while it is empty.
WHOLE_POOL = NodeConfig(Pool(0x0A000000, 27, 32), tentative_timeout_s=3, learning_phase=False, expects_mesh=True)


def test_a_failed_announcement_does_not_extend_the_claim() -> None:
    swarm = claimed(1, WHOLE_POOL)
    index = own_block(swarm, 0)
    swarm.run_for(12)  # the first announcement is persisted and sent
    address = lease(swarm, 0)
    report_send_failure(swarm)  # the announcement that extended the claim for this lease
    (view,) = [view for view in swarm.nodes[0].block_views(swarm.now) if view.index == index]
    assert view.timeout_s <= 60, "the extension was rolled back"
    (ack,) = swarm.client_sends(0, message(c.REQUEST, ciaddr=address))
    assert (ack.lease_time_s or 0) < 60, "limited by the last successful announcement"
    swarm.run_for(3)
    (ack,) = swarm.client_sends(0, message(c.REQUEST, xid=9, ciaddr=address))
    assert ack.lease_time_s == 300, "the next announcement succeeded"


def until_claimed(swarm: VirtualSwarm, index: int) -> f.SendMulticast:
    """Advance time until node 0 announces block ``index``, and return that effect."""
    pool = swarm_pool(swarm)
    while True:
        swarm.now = max(swarm.now, swarm.nodes[0].deadline() or swarm.now)
        for effect in swarm.feed(0, e.Wake()):
            if isinstance(effect, f.SendMulticast):
                for told in sent([effect], pool):
                    if isinstance(told, UpdateClaim) and any(claim.index == index for claim in told.claims):
                        return effect


def test_a_send_failure_on_a_busy_node_does_not_roll_back_old_announcements() -> None:
    """Announcements a few seconds apart must not stay unconfirmed indefinitely."""
    swarm = claimed(1, WHOLE_POOL)
    index, pool = own_block(swarm, 0), swarm_pool(swarm)
    question = SwarmCodec(bytes(8), pool.prefix, pool.prefix_len, pool.block_size).inquire([index])
    lease(swarm, 0)
    for _ in range(50):
        swarm.run_for(8)
        assert sent(swarm.feed(0, e.SwarmReceived(question, PEER, True)), pool), "the inquiry is answered"
    report_send_failure(swarm)
    assert state(swarm, index) == BlockState.OURS


def test_announcements_sent_before_a_disk_failure_stay_valid() -> None:
    """Otherwise a disk failure soon after a claim would end the block's leases."""
    swarm = claimed(1, WHOLE_POOL)
    index = own_block(swarm, 0)
    address = lease(swarm, 0)  # queues a claim extension behind the first announcement
    swarm.feed(0, e.SendFailed(left=1))
    assert state(swarm, index) == BlockState.OURS
    (ack,) = swarm.client_sends(0, message(c.REQUEST, ciaddr=address))
    assert 30 < (ack.lease_time_s or 0) < 60
    swarm.feed(0, e.SendFailed())
    assert state(swarm, index) == BlockState.OURS, "the failure concerns another packet"


def test_a_shortened_claim_applies_even_if_sending_may_have_failed() -> None:
    """When free blocks become scarce, spare blocks get shorter claims. Leases must not rely on the earlier claim."""
    swarm = claimed(1, NodeConfig(Pool(0x0A000000, 27, 4), tentative_timeout_s=3, learning_phase=False, spare_leases=1))
    index = own_block(swarm, 0)
    swarm.run_for(12)
    others = [i for i in range(8) if i != index][:5]
    swarm.feed(
        0, e.SwarmReceived(SwarmCodec(bytes(8), 0x0A000000, 27, 4).update_claim([(i, 600) for i in others]), PEER, True)
    )
    until_claimed(swarm, index)
    report_send_failure(swarm)
    (before,) = [view.timeout_s for view in swarm.nodes[0].block_views(swarm.now) if view.index == index]
    until_claimed(swarm, index)
    (promised,) = [view.timeout_s for view in swarm.nodes[0].block_views(swarm.now) if view.index == index]
    assert promised <= 61 < before


def test_a_later_send_failure_does_not_roll_back_a_confirmed_claim() -> None:
    swarm = claimed(1, WHOLE_POOL)
    address = lease(swarm, 0)
    swarm.run_for(12)
    report_send_failure(swarm)
    (ack,) = swarm.client_sends(0, message(c.REQUEST, ciaddr=address))
    assert ack.lease_time_s == 300


def test_a_block_is_not_owned_if_the_link_fails_before_its_first_announcement() -> None:
    """The announcement was waiting for a commit, so no peer knows of the claim."""
    swarm = VirtualSwarm(1, CONFIG, seed=1)
    effects: list[f.Effect] = []
    while not any(isinstance(told, UpdateClaim) for told in sent(effects)):
        swarm.now = swarm.nodes[0].deadline() or swarm.now
        effects = swarm.feed(0, e.Wake())
    assert [effect.durable for effect in effects if isinstance(effect, f.SendMulticast)] == [True]
    index = own_block(swarm, 0)
    swarm.feed(0, e.ServerLinkDown())
    swarm.run_for(3)
    report_send_failure(swarm)
    swarm.feed(0, e.Wake())
    assert state(swarm, index) != BlockState.OURS
    assert not swarm.client_sends(0, message(c.DISCOVER))


def test_a_lease_granted_during_link_loss_ends_before_the_claim_despite_clock_drift() -> None:
    swarm = claimed(1, WHOLE_POOL)
    address = lease(swarm, 0)
    swarm.feed(0, e.ServerLinkDown())
    (view,) = [view for view in swarm.nodes[0].block_views(swarm.now) if view.state == BlockState.OURS]
    promised_s, promised_until = view.timeout_s, swarm.now + view.timeout_s
    swarm.run_for(promised_s - 200)
    (ack,) = swarm.client_sends(0, message(c.REQUEST, ciaddr=address))
    assert 150 < (ack.lease_time_s or 0) < promised_until - swarm.now - 0.02 * promised_s - 4
    swarm.run_for(178)
    assert swarm.client_sends(0, message(c.DISCOVER, xid=9)) == [], "no offer that could not be acknowledged"


def test_a_node_keeps_its_blocks_when_its_address_changes() -> None:
    swarm = claimed(1)
    swarm.feed(0, e.ServerLinkDown())
    swarm.feed(0, e.ServerLinkUp(b"\x02\0\0\0\x07\x07", b"\xfe\x80" + bytes(13) + b"\x77"))
    node = swarm.nodes[0]
    assert {view.owner for view in node.block_views(swarm.now) if view.state == BlockState.OURS} == {
        node.view().node_id
    }


def test_a_claim_extension_does_not_overtake_the_first_announcement() -> None:
    """Peers apply the last announcement received, which would be the shorter claim."""
    swarm = VirtualSwarm(1, replace(CONFIG, lease_time_s=3600), seed=1)
    effects: list[f.Effect] = []
    while not any(isinstance(told, UpdateClaim) for told in sent(effects)):
        swarm.now = swarm.nodes[0].deadline() or swarm.now
        effects = swarm.feed(0, e.Wake())
    swarm.client_sends(0, message(c.DISCOVER))
    swarm._last_xid[message(c.REQUEST).chaddr] = 7
    (offer,) = swarm.answers
    request = message(c.REQUEST, o50=offer.message.yiaddr, o54=0x0A000001).encode()
    effects = swarm.feed(0, e.DhcpReceived("client0", request, 0, 0xFFFFFFFF))
    assert [effect.durable for effect in effects if isinstance(effect, f.SendMulticast)] == [True]


def test_failed_announcements_are_retried_with_backoff() -> None:
    swarm = claimed(1)
    attempts: list[float] = []
    for _ in range(1000):
        before = swarm.nodes[0].statistics()["mcast.send_pkg"]
        swarm.run_for(0.05)
        if swarm.nodes[0].statistics()["mcast.send_pkg"] != before:
            attempts.append(swarm.now)
            report_send_failure(swarm)
    gaps = [later - earlier for earlier, later in pairwise(attempts)]
    assert gaps[0] < 2
    assert 3 < len(attempts) < 15
    assert max(gaps) <= 31


def test_a_block_is_fenced_when_its_claim_expires_after_failed_announcements() -> None:
    swarm = claimed(1, WHOLE_POOL)
    index = own_block(swarm, 0)
    fails_at = swarm.now
    while swarm.now < fails_at + 61:
        before = swarm.nodes[0].statistics()["mcast.send_pkg"]
        swarm.run_for(0.05)
        if swarm.nodes[0].statistics()["mcast.send_pkg"] != before:
            report_send_failure(swarm)
    assert state(swarm, index) == 3
    assert swarm.client_sends(0, message(c.DISCOVER)) == []


def test_the_announcement_of_a_block_that_was_fenced_waits_for_no_commit() -> None:
    """Otherwise a renewal that needs no commit could overtake the announcement."""
    swarm = claimed(1)
    lease(swarm, 0)
    swarm.feed(0, e.ServerLinkDown())
    swarm.run_for(800)
    swarm.feed(0, e.ServerLinkUp(b"\x02\0\0\0\x01\0", swarm.addresses[0]))
    effects: list[f.Effect] = []
    while not any(isinstance(told, UpdateClaim) for told in sent(effects)):
        swarm.now = swarm.nodes[0].deadline() or swarm.now
        effects = swarm.feed(0, e.Wake())
    assert [effect.durable for effect in effects if isinstance(effect, f.SendMulticast)] == [False]


def test_a_renewal_waits_for_the_uncommitted_announcement_that_covers_it() -> None:
    """A retried announcement shares a packet with a new block's, which needs a commit."""
    pool = Pool(0x0A000000, 20, 2)
    swarm = VirtualSwarm(1, replace(CONFIG, pool=pool, spare_leases=0), seed=1)
    swarm.client_sends(0, message(c.DISCOVER))
    while not swarm.answers:
        swarm.now = swarm.nodes[0].deadline() or swarm.now
        swarm.feed(0, e.Wake())
    address = swarm.answers[0].message.yiaddr
    request = message(c.REQUEST, o50=address, o54=0x0A000001).encode()
    swarm.feed(0, e.DhcpReceived("client0", request, 0, 0xFFFFFFFF))
    for client in range(3, 6):
        swarm.client_sends(0, message(c.DISCOVER, client=client))
    report_send_failure(swarm)
    swarm.run_for(1.2)
    swarm.feed(0, e.ServerLinkUp(b"\x02\0\0\0\x01\0", swarm.addresses[0]))  # all inquiries start over
    assert until_claimed(swarm, pool.index_of(address)).durable
    renewal = swarm.feed(0, e.DhcpReceived("client0", request, 0, 0xFFFFFFFF))
    assert [effect.after_claim for effect in renewal if isinstance(effect, f.ProlongLease)] > [1]
    swarm.run_for(60)
    renewal = swarm.feed(0, e.DhcpReceived("client0", request, 0, 0xFFFFFFFF))
    assert [effect.after_claim for effect in renewal if isinstance(effect, f.ProlongLease)] == [0]


@pytest.mark.parametrize("first", ["client", "swarm", "wake"])
def test_a_paused_node_fences_expired_blocks_before_handling_any_event(first: str) -> None:
    swarm = claimed(1)
    address = lease(swarm, 0)
    index = POOL.index_of(address)
    swarm.now += 1000
    if first == "wake":
        swarm.feed(0, e.Wake())
    elif first == "swarm":
        receive_from_peer(swarm, bytes(8), claim_of(3))
    assert swarm.client_sends(0, message(c.REQUEST, ciaddr=address)) == []
    assert state(swarm, index) == 3
    swarm.run_for(4)
    (ack,) = swarm.client_sends(0, message(c.REQUEST, xid=8, ciaddr=address))
    assert ack.message_type == c.ACK, "the block was reclaimed without objection"


def test_without_fencing_a_paused_node_renews_in_an_expired_block() -> None:
    config = NodeConfig(POOL, tentative_timeout_s=3, learning_phase=False, without=frozenset({Safeguard.FENCING}))
    swarm = claimed(1, config)
    address = lease(swarm, 0)
    swarm.now += 1000
    assert swarm.client_sends(0, message(c.REQUEST, ciaddr=address)) != []


def test_a_pause_between_inquiries_restarts_the_inquiry() -> None:
    """An objection may still be unread in the socket."""
    swarm = VirtualSwarm(1, CONFIG)
    swarm.run_for(2.5)
    (view,) = swarm.nodes[0].block_views(swarm.now)
    assert view.claim_count == 3
    swarm.now += 100
    effects = swarm.feed(0, e.Wake())
    assert state(swarm, view.index) == 3, "not ours yet"
    assert any(isinstance(effect, f.SendMulticast) for effect in effects)
    receive_from_peer(swarm, STRONGER, claim_of(view.index))
    swarm.run_for(5)
    assert state(swarm, view.index) == 2


def test_an_inquiry_that_failed_to_send_does_not_count() -> None:
    swarm = VirtualSwarm(1, CONFIG)
    (view,) = swarm.nodes[0].block_views(swarm.now)
    report_send_failure(swarm)
    swarm.run_for(3.5)
    assert state(swarm, view.index) == 3
    swarm.run_for(1)
    assert state(swarm, view.index) == 4


def test_link_loss_between_inquiries_restarts_the_inquiry() -> None:
    swarm = VirtualSwarm(1, CONFIG)
    swarm.run_for(2.5)
    (view,) = swarm.nodes[0].block_views(swarm.now)
    swarm.feed(0, e.ServerLinkDown())
    swarm.run_for(1)
    swarm.feed(0, e.ServerLinkUp(b"\x02\0\0\0\x01\0", swarm.addresses[0]))
    swarm.run_for(2)
    assert state(swarm, view.index) == 3
    swarm.run_for(1.5)
    assert state(swarm, view.index) == 4


def test_a_rival_on_a_one_way_link_gets_objections_with_backoff_and_the_block_is_held() -> None:
    """The rival keeps claiming the block and may allocate from it, so this node only renews there."""
    swarm = claimed(1)
    index = own_block(swarm, 0)
    known = lease(swarm, 0)
    codec = SwarmCodec(bytes(8), POOL.prefix, POOL.prefix_len, POOL.block_size)
    claim = e.SwarmReceived(codec.update_claim([(index, 60)]), PEER, True)
    for _ in range(200):
        swarm.feed(0, claim)
        swarm.run_for(20)
        swarm.client_sends(0, message(c.REQUEST, ciaddr=known))
    objections = swarm.nodes[0].statistics()["swarm.disputes_won"]
    assert 5 < objections < 20, "200 claims of the rival"
    assert state(swarm, index) == 4
    assert swarm.answers[-1].message.message_type == c.ACK, "existing leases are renewed"
    for client in range(2, 12):
        for offer in swarm.client_sends(0, message(c.DISCOVER, client, o50=known + 1)):
            assert POOL.index_of(offer.yiaddr) != index
