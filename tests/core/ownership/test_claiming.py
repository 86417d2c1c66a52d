"""Learning, inquiries, disputes, and the refresh and expiry of claims."""

import random
from dataclasses import replace

import pytest

from ddhcp.core import Node, NodeConfig, Pool
from ddhcp.core import effects as f
from ddhcp.core import events as e
from ddhcp.dhcp import constants as c
from ddhcp.swarm import Inquire, UpdateClaim
from support.swarm_helpers import (
    CONFIG,
    EMPTY_S,
    FULL_S,
    PEER,
    POOL,
    SERVER_ID,
    STRONGER,
    WEAKER,
    chaddr,
    claim_of,
    claimed,
    lease,
    message,
    own_block,
    receive_from_peer,
    sent,
)
from support.virtual_swarm import VirtualSwarm


def test_three_inquiries_span_the_tentative_timeout_before_the_claim() -> None:
    node = Node(CONFIG, random.Random(1))
    node.handle(e.ClientLinkUp(e.ClientLink("client0", SERVER_ID, 20, bytes(6))), 0)
    node.handle(e.Start(), 0)
    heard = [(0.0, m) for m in sent(node.handle(e.ServerLinkUp(b"\x02" + bytes(5), PEER), 0))]
    while len(heard) < 4:
        now = node.deadline()
        assert now is not None
        heard += [(now, m) for m in sent(node.handle(e.Wake(), now))]
    assert [at for at, _ in heard] == pytest.approx([0, 1, 2, 3])
    assert [type(m) for _, m in heard] == [Inquire, Inquire, Inquire, UpdateClaim]


def test_every_node_owns_a_block_of_its_own() -> None:
    swarm = claimed(5)
    assert len({own_block(swarm, number) for number in range(5)}) == 5


@pytest.mark.parametrize(("hears_classic", "lasts_s"), [(True, 60), (False, 3)])
def test_no_inquiry_is_sent_during_the_learning_phase(hears_classic: bool, lasts_s: int) -> None:
    """The phase lasts one block timeout with classic peers, otherwise three sync requests."""
    swarm = VirtualSwarm(1, NodeConfig(POOL, tentative_timeout_s=3))
    for _ in range(lasts_s - 1):
        if hears_classic:
            receive_from_peer(swarm, WEAKER, claim_of(7))
        swarm.run_for(1)
    assert swarm.nodes[0].statistics()["mcast.send_inquire"] == 0
    swarm.run_for(5)
    assert own_block(swarm, 0) >= 0
    assert swarm.hooks == [(0, ("endlearning",))]


def test_a_short_block_timeout_still_leaves_time_for_claim_sync() -> None:
    swarm = VirtualSwarm(1, NodeConfig(POOL, tentative_timeout_s=2, block_timeout_s=6))
    swarm.run_for(2.9)
    assert swarm.nodes[0].statistics()["mcast.send_inquire"] == 0
    swarm.run_for(0.2)
    assert swarm.nodes[0].statistics()["mcast.send_inquire"] == 1


@pytest.mark.first_case_quick
@pytest.mark.parametrize("count", [1, 2, 30])
def test_the_first_client_of_new_nodes_has_an_address_within_five_seconds(count: int) -> None:
    """Long protocol timers must not delay the first lease."""
    swarm = VirtualSwarm(count, NodeConfig(POOL, tentative_timeout_s=15, block_timeout_s=300))
    swarm.client_sends(0, message(c.DISCOVER, 1))
    swarm.run_for(5)
    assert [answer.message.message_type for answer in swarm.answers] == [c.OFFER]


def test_the_learning_phase_ends_once() -> None:
    swarm = VirtualSwarm(1, NodeConfig(POOL, tentative_timeout_s=2, block_timeout_s=4))
    swarm.run_for(20)
    assert swarm.hooks == [(0, ("endlearning",))]


@pytest.mark.parametrize(("node_id", "yields"), [(STRONGER, True), (WEAKER, False)])
def test_contention_is_settled_by_node_id(node_id: bytes, yields: bool) -> None:
    swarm = VirtualSwarm(1, CONFIG)
    (view,) = swarm.nodes[0].block_views(swarm.now)
    receive_from_peer(swarm, node_id, Inquire((view.index,)))
    states = {v.index: v.state for v in swarm.nodes[0].block_views(swarm.now)}
    assert states[view.index] == (1 if yields else 3)


def test_an_objection_after_the_last_inquiry_still_cancels_the_claim() -> None:
    swarm = VirtualSwarm(1, CONFIG)
    swarm.run_for(2.9)
    (view,) = swarm.nodes[0].block_views(swarm.now)
    assert view.claim_count == 3
    receive_from_peer(swarm, WEAKER, claim_of(view.index))
    swarm.run_for(0.2)
    assert {v.index: v.state for v in swarm.nodes[0].block_views(swarm.now)}[view.index] == 2


def test_inquiries_for_an_own_block_are_answered_immediately_but_rate_limited() -> None:
    swarm = claimed(1)
    index = own_block(swarm, 0)
    assert receive_from_peer(swarm, STRONGER, Inquire((index,))) == [claim_of(index, EMPTY_S)]
    answers = sum(len(receive_from_peer(swarm, STRONGER, Inquire((index,)))) for _ in range(100))
    assert answers < 5


def test_the_higher_node_id_wins_a_claim_dispute() -> None:
    swarm = claimed(1)
    index = own_block(swarm, 0)
    assert receive_from_peer(swarm, WEAKER, claim_of(index))[0] == claim_of(index, EMPTY_S)
    assert own_block(swarm, 0) == index
    receive_from_peer(swarm, STRONGER, claim_of(index))
    assert {v.index: (v.state, v.owner) for v in swarm.nodes[0].block_views(swarm.now)}[index] == (2, STRONGER)


def test_the_source_address_breaks_a_tie_between_equal_node_ids() -> None:
    swarm = claimed(1)
    index = own_block(swarm, 0)
    same_id = swarm.nodes[0].view().node_id
    receive_from_peer(swarm, same_id, claim_of(index))  # PEER's address is the higher one
    assert {v.index: v.state for v in swarm.nodes[0].block_views(swarm.now)}[index] == 2


def test_a_claim_lapses_unless_refreshed_and_timeout_0_ends_it_at_once() -> None:
    swarm = claimed(1)
    index = (own_block(swarm, 0) + 1) % POOL.block_count
    receive_from_peer(swarm, WEAKER, claim_of(index, 20))
    receive_from_peer(swarm, STRONGER, Inquire((index,)))
    swarm.run_for(19)
    assert index in {v.index for v in swarm.nodes[0].block_views(swarm.now) if v.state == 2}
    swarm.run_for(2)
    assert index not in {v.index for v in swarm.nodes[0].block_views(swarm.now) if v.state == 2}
    receive_from_peer(swarm, WEAKER, claim_of(index, 20))
    receive_from_peer(swarm, WEAKER, claim_of(index, 0))
    assert index not in {v.index for v in swarm.nodes[0].block_views(swarm.now)}


def refreshes(swarm: VirtualSwarm, seconds: float) -> int:
    """Advance time and count the announcements that node 1 receives."""
    before = swarm.nodes[1].statistics()["mcast.recv_updateclaim"]
    swarm.run_for(seconds)
    return swarm.nodes[1].statistics()["mcast.recv_updateclaim"] - before


@pytest.mark.parametrize(
    ("prefix_len", "timeout_s"),
    [pytest.param(25, 60, id="most blocks are taken"), pytest.param(20, EMPTY_S, id="most blocks are free")],
)
def test_claims_of_empty_blocks_survive_two_lost_refreshes(prefix_len: int, timeout_s: int) -> None:
    """While most blocks are free, empty blocks get long claims too."""
    pool = Pool(POOL.prefix, prefix_len, 32)
    swarm = claimed(2, replace(CONFIG, pool=pool, spare_leases=40))
    swarm.run_for(120)  # the first ones come in quick succession
    assert all(view.timeout_s <= timeout_s for view in swarm.nodes[0].block_views(swarm.now))
    assert 3 * 1800 / timeout_s <= refreshes(swarm, 1800) <= 6 * 1800 / timeout_s


def announced(effects: list[f.Effect], pool: Pool = POOL) -> list[int]:
    """Return the claim lifetimes announced in ``effects``."""
    return [claim.timeout_s for told in sent(effects, pool) if isinstance(told, UpdateClaim) for claim in told.claims]


def test_a_first_lease_within_the_claim_lifetime_is_announced_within_a_second() -> None:
    """Peers need to know which nodes have leases; the delay lets announcements be batched."""
    swarm = claimed(2)
    (offer,) = swarm.client_sends(0, message(c.DISCOVER))
    request = message(c.REQUEST, o50=offer.yiaddr, o54=SERVER_ID)
    effects = swarm.feed(0, e.DhcpReceived("client0", request.encode(), 0, 0xFFFFFFFF))
    assert any(isinstance(effect, f.SendDhcp) for effect in effects)
    assert announced(effects) == []
    swarm.run_for(1.1)
    (view,) = [view for view in swarm.nodes[1].block_views(swarm.now) if view.index == own_block(swarm, 0)]
    assert FULL_S - 2 <= view.timeout_s <= FULL_S


def test_a_new_lease_extends_a_claim_that_was_shortened() -> None:
    """Otherwise the lease could outlast the claim that peers know."""
    pool = Pool(POOL.prefix, 27, 32)
    swarm = claimed(1, replace(CONFIG, pool=pool, is_mesh_node=True))  # a LAN would keep the long claim
    address = lease(swarm, 0)
    swarm.run_for(1)
    swarm.client_sends(0, message(c.RELEASE, ciaddr=address))
    swarm.run_for(140)
    (view,) = swarm.nodes[0].block_views(swarm.now)
    assert view.timeout_s <= 60
    (offer,) = swarm.client_sends(0, message(c.DISCOVER, 2))
    request = message(c.REQUEST, 2, o50=offer.yiaddr, o54=SERVER_ID)
    effects = swarm.feed(0, e.DhcpReceived("client0", request.encode(), 0, 0xFFFFFFFF))
    assert announced(effects, pool) == [FULL_S]


def test_spare_blocks_are_kept_beyond_the_needless_timeout() -> None:
    config = NodeConfig(POOL, tentative_timeout_s=3, learning_phase=False, spare_leases=40, needless_timeout_s=30)
    swarm = claimed(1, config)
    assert [v.state for v in swarm.nodes[0].block_views(swarm.now)] == [4, 4]
    address = lease(swarm, 0)
    swarm.run_for(10)
    swarm.client_sends(0, message(c.RELEASE, ciaddr=address))
    swarm.run_for(120)
    assert [v.state for v in swarm.nodes[0].block_views(swarm.now)] == [4, 4], "the spares are kept"


def test_link_loss_stops_service_at_claim_expiry_but_keeps_leases() -> None:
    """A peer may have taken the block, so the node inquires again before granting."""
    swarm = claimed(1)
    address = lease(swarm, 0)
    swarm.feed(0, e.ServerLinkDown())
    swarm.run_for(800)
    assert swarm.client_sends(0, message(c.REQUEST, ciaddr=address)) == []
    swarm.feed(0, e.ServerLinkUp(b"\x02\0\0\0\x01\0", swarm.addresses[0]))
    swarm.run_for(4)
    (ack,) = swarm.client_sends(0, message(c.REQUEST, ciaddr=address))
    assert ack.message_type == c.ACK


def test_nothing_is_offered_that_could_not_be_acknowledged() -> None:
    """Without the server link a claim cannot be extended, and its last seconds fit no lease."""
    swarm = claimed(1)
    lease(swarm, 0)
    swarm.feed(0, e.ServerLinkDown())
    left_s = swarm.nodes[0].block_views(swarm.now)[0].timeout_s
    swarm.run_for(left_s - 34)
    assert swarm.client_sends(0, message(c.DISCOVER, 2))[0].message_type == c.OFFER
    swarm.run_for(12)
    assert swarm.client_sends(0, message(c.DISCOVER, 3)) == []
    assert swarm.client_sends(0, message(c.DISCOVER, 1)) == []
    swarm.feed(0, e.ServerLinkUp(b"\x02\0\0\0\x01\0", swarm.addresses[0]))
    assert {a.message.chaddr for a in swarm.answers if a.at == swarm.now} == {chaddr(1), chaddr(3)}
