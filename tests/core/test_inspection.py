"""Status reported by a node: startup progress, and peers with mismatched pool parameters."""

import random

from ddhcp.core import Node, NodeConfig, Pool
from ddhcp.core import effects as f
from ddhcp.core import events as e
from ddhcp.swarm import SwarmCodec
from support.virtual_swarm import VirtualSwarm

POOL = Pool(0x0A000000, 20, 32)
CONFIG = NodeConfig(POOL, tentative_timeout_s=12, block_timeout_s=60)
OWN, OTHER = b"\xfe\x80" + bytes(13) + b"\1", b"\xfe\x80" + bytes(13) + b"\2"


def test_a_starting_node_reports_its_phase_and_remaining_time() -> None:
    swarm = VirtualSwarm(1, CONFIG)
    node = swarm.nodes[0]
    told, began_at = [], swarm.now
    while (wait := node.inspect.wait(swarm.now)) is not None:
        told.append((wait.reason, round(swarm.now + wait.seconds - began_at, 3)))
        swarm.run_for(0.5)
    ends = dict(told)
    assert list(ends) == ["learning", "claiming"]
    assert len(set(told)) == len(ends), "the estimates did not change"
    assert node.own_blocks(swarm.now)


def test_a_classic_peer_lengthens_the_learning_phase() -> None:
    swarm = VirtualSwarm(1, CONFIG)
    codec = SwarmCodec(bytes(8), POOL.prefix, POOL.prefix_len, POOL.block_size)
    swarm.feed(0, e.SwarmReceived(codec.update_claim([(0, 60)]), OTHER, True))
    swarm.run_for(4.0)
    wait = swarm.nodes[0].inspect.wait(swarm.now)
    assert wait is not None
    assert (wait.reason, wait.seconds > 50) == ("learning", True)


def test_a_peer_with_other_pool_parameters_is_reported() -> None:
    """ddhcpd defaults to 10.0.0.0/24."""
    node = Node(CONFIG, random.Random(1))
    for event in (e.Start(), e.ServerLinkUp(b"\2\0\0\0\0\1", OWN)):
        node.handle(event, 0.0)
    codec = SwarmCodec(bytes(8), 0x0A000000, 24, 32)
    heard = e.SwarmReceived(codec.update_claim([(0, 60)]), OTHER, True)
    effects = [*node.handle(heard, 1.0), *node.handle(heard, 2.0)]
    (told,) = (x for x in effects if isinstance(x, f.Log) and x.event == "other-swarm")
    assert told.fields == {"theirs": "10.0.0.0/24 in blocks of 32", "ours": "10.0.0.0/20 in blocks of 32"}
    assert node.inspect.other_swarms(3.0) == ["10.0.0.0/24 in blocks of 32"]
    assert node.inspect.other_swarms(1000.0) == []
