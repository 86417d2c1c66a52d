"""An announcement that is heard again and again, as nearly all are in a swarm at rest."""

from __future__ import annotations

from test_node import PEER, POOL, STRONGER, WEAKER, hears

from ddhcp.core import NodeConfig
from ddhcp.core import effects as f
from ddhcp.core import events as e
from ddhcp.core.views import BlockView
from ddhcp.swarm import Inquire, SwarmCodec
from support.virtual_swarm import VirtualSwarm

CONFIG = NodeConfig(POOL, tentative_timeout_s=3, learning_phase=False, lease_time_s=60)
CODEC = SwarmCodec(WEAKER, POOL.prefix, POOL.prefix_len, POOL.block_size)
BLOCK = 99


def hear(swarm: VirtualSwarm, data: bytes = CODEC.update_claim([(BLOCK, 60)]), source: bytes = PEER) -> list[f.Effect]:
    return swarm.feed(0, e.SwarmReceived(data, source, True))


def used_to_it() -> VirtualSwarm:
    """A node that has heard a peer announce :data:`BLOCK` for 60 s often enough to know what it hears."""
    swarm = VirtualSwarm(1, CONFIG)
    for _ in range(40):
        swarm.run_for(10)
        hear(swarm)
    return swarm


def claim(swarm: VirtualSwarm, index: int = BLOCK) -> BlockView:
    (view,) = [view for view in swarm.nodes[0].block_views(swarm.now) if view.index == index]
    assert view.state == 2
    return view


def test_an_announcement_heard_again_prolongs_the_claim_and_is_counted() -> None:
    swarm = used_to_it()
    before = swarm.nodes[0].statistics()
    for _ in range(5):
        swarm.run_for(10)
        assert claim(swarm).timeout_s == 50
        assert hear(swarm) == []
        assert claim(swarm).timeout_s == 60
    after = swarm.nodes[0].statistics()
    for name, each in (("recv_pkg", 1), ("recv_updateclaim", 1), ("recv_byte", 23)):
        assert after[f"mcast.{name}"] - before[f"mcast.{name}"] == 5 * each
    swarm.run_for(59)
    assert claim(swarm).timeout_s == 1
    swarm.run_for(1.5)
    assert swarm.nodes[0].block_views(swarm.now)[-1].state != 2


def test_a_node_wakes_when_a_claim_ends_however_often_it_was_refreshed() -> None:
    swarm = VirtualSwarm(1, CONFIG)
    for _ in range(300):
        swarm.run_for(1)
        hear(swarm)
    swarm.run_for(59.9)
    assert claim(swarm).timeout_s == 1  # rounded up
    swarm.run_for(0.2)
    assert BLOCK not in [view.index for view in swarm.nodes[0].block_views(swarm.now) if view.state == 2]


def test_another_timeout_is_read() -> None:
    swarm = used_to_it()
    hear(swarm, CODEC.update_claim([(BLOCK, 30)]))
    assert claim(swarm).timeout_s == 30


def test_another_block_is_read() -> None:
    swarm = used_to_it()
    hear(swarm, CODEC.update_claim([(BLOCK, 60), (98, 60)]))
    assert claim(swarm, 98).timeout_s == 60


def test_a_block_that_is_given_up_is_free() -> None:
    swarm = used_to_it()
    hear(swarm, CODEC.update_claim([(BLOCK, 0)]))
    assert BLOCK not in [view.index for view in swarm.nodes[0].block_views(swarm.now)]
    hear(swarm)
    assert claim(swarm).timeout_s == 60


def test_a_block_that_changed_hands_meanwhile_changes_hands_again() -> None:
    swarm = used_to_it()
    theirs = SwarmCodec(STRONGER, POOL.prefix, POOL.prefix_len, POOL.block_size).update_claim([(BLOCK, 60)])
    hear(swarm, theirs, source=b"\xfe\x80" + bytes(13) + b"\x77")
    assert claim(swarm).owner == STRONGER
    hear(swarm)
    assert claim(swarm).owner == WEAKER


def test_an_inquiry_between_two_announcements_changes_nothing() -> None:
    swarm = used_to_it()
    swarm.run_for(10)
    hears(swarm, STRONGER, Inquire((BLOCK,)))
    assert claim(swarm).timeout_s == 50
    hear(swarm)
    assert claim(swarm).timeout_s == 60
