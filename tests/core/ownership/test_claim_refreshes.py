"""The fast path for repeated, identical claim announcements."""

from ddhcp.core import NodeConfig
from ddhcp.core import effects as f
from ddhcp.core import events as e
from ddhcp.core.views import BlockView
from ddhcp.swarm import Inquire, SwarmCodec
from support.swarm_helpers import PEER, POOL, STRONGER, WEAKER, receive_from_peer
from support.virtual_swarm import VirtualSwarm

CONFIG = NodeConfig(POOL, tentative_timeout_s=3, learning_phase=False, lease_time_s=60)
CODEC = SwarmCodec(WEAKER, POOL.prefix, POOL.prefix_len, POOL.block_size)
BLOCK = 99


def receive(
    swarm: VirtualSwarm, data: bytes = CODEC.update_claim([(BLOCK, 60)]), source: bytes = PEER
) -> list[f.Effect]:
    return swarm.feed(0, e.SwarmReceived(data, source, True))


def after_many_refreshes() -> VirtualSwarm:
    """Return a node that has received the same 60 s claim of :data:`BLOCK` many times."""
    swarm = VirtualSwarm(1, CONFIG)
    for _ in range(40):
        swarm.run_for(10)
        receive(swarm)
    return swarm


def claim(swarm: VirtualSwarm, index: int = BLOCK) -> BlockView:
    (view,) = [view for view in swarm.nodes[0].block_views(swarm.now) if view.index == index]
    assert view.state == 2
    return view


def test_a_repeated_announcement_extends_the_claim_and_is_counted() -> None:
    swarm = after_many_refreshes()
    before = swarm.nodes[0].statistics()
    for _ in range(5):
        swarm.run_for(10)
        assert claim(swarm).timeout_s == 50
        assert receive(swarm) == []
        assert claim(swarm).timeout_s == 60
    after = swarm.nodes[0].statistics()
    for name, each in (("recv_pkg", 1), ("recv_updateclaim", 1), ("recv_byte", 23)):
        assert after[f"mcast.{name}"] - before[f"mcast.{name}"] == 5 * each
    swarm.run_for(59)
    assert claim(swarm).timeout_s == 1
    swarm.run_for(1.5)
    assert swarm.nodes[0].block_views(swarm.now)[-1].state != 2


def test_a_frequently_refreshed_claim_expires_on_time() -> None:
    swarm = VirtualSwarm(1, CONFIG)
    for _ in range(300):
        swarm.run_for(1)
        receive(swarm)
    swarm.run_for(59.9)
    assert claim(swarm).timeout_s == 1  # rounded up
    swarm.run_for(0.2)
    assert BLOCK not in [view.index for view in swarm.nodes[0].block_views(swarm.now) if view.state == 2]


def test_a_changed_timeout_is_applied() -> None:
    swarm = after_many_refreshes()
    receive(swarm, CODEC.update_claim([(BLOCK, 30)]))
    assert claim(swarm).timeout_s == 30


def test_an_added_block_is_applied() -> None:
    swarm = after_many_refreshes()
    receive(swarm, CODEC.update_claim([(BLOCK, 60), (98, 60)]))
    assert claim(swarm, 98).timeout_s == 60


def test_a_released_block_is_freed_and_can_be_claimed_again() -> None:
    swarm = after_many_refreshes()
    receive(swarm, CODEC.update_claim([(BLOCK, 0)]))
    assert BLOCK not in [view.index for view in swarm.nodes[0].block_views(swarm.now)]
    receive(swarm)
    assert claim(swarm).timeout_s == 60


def test_a_repeated_announcement_restores_its_sender_as_owner() -> None:
    swarm = after_many_refreshes()
    theirs = SwarmCodec(STRONGER, POOL.prefix, POOL.prefix_len, POOL.block_size).update_claim([(BLOCK, 60)])
    receive(swarm, theirs, source=b"\xfe\x80" + bytes(13) + b"\x77")
    assert claim(swarm).owner == STRONGER
    receive(swarm)
    assert claim(swarm).owner == WEAKER


def test_an_inquiry_between_two_announcements_changes_nothing() -> None:
    swarm = after_many_refreshes()
    swarm.run_for(10)
    receive_from_peer(swarm, STRONGER, Inquire((BLOCK,)))
    assert claim(swarm).timeout_s == 50
    receive(swarm)
    assert claim(swarm).timeout_s == 60
