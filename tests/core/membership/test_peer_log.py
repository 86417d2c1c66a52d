"""The peer-up and peer-down log events."""

from ddhcp.core import NodeConfig, Pool
from ddhcp.core import effects as f
from ddhcp.core import events as e
from ddhcp.swarm import SwarmCodec
from support.virtual_swarm import VirtualSwarm

POOL = Pool(0x0A000000, 20, 32)
CONFIG = NodeConfig(POOL, tentative_timeout_s=3, learning_phase=False)
PEER = b"\xfe\x80" + bytes(13) + b"\x99"


def peer_events(effects: list[f.Effect]) -> list[tuple[str, object]]:
    logged = [effect for effect in effects if isinstance(effect, f.Log)]
    return [(each.event, each.fields["address"]) for each in logged if each.event.startswith("peer-")]


def test_each_peer_state_change_is_logged_once() -> None:
    swarm = VirtualSwarm(1, CONFIG)
    swarm.run_for(5)
    packet = SwarmCodec(b"\x09" * 8, POOL.prefix, POOL.prefix_len, POOL.block_size).update_claim([(99, 60)])
    heard = e.SwarmReceived(packet, PEER, True)
    assert peer_events(swarm.feed(0, heard)) == [("peer-up", "fe80::99")]
    assert peer_events(swarm.feed(0, heard)) == []
    swarm.now += 2 * CONFIG.block_timeout_s
    assert peer_events(swarm.feed(0, e.Wake())) == []
    swarm.now += 2 * CONFIG.block_timeout_s
    assert peer_events(swarm.feed(0, e.Wake())) == [("peer-down", "fe80::99")]
    assert peer_events(swarm.feed(0, e.Wake())) == []
    assert peer_events(swarm.feed(0, heard)) == [("peer-up", "fe80::99")]
