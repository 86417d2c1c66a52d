"""Node names and peer states in status views and logs."""

from dataclasses import replace

from ddhcp.core import NodeConfig, Pool
from ddhcp.core import effects as f
from ddhcp.core import events as e
from support.virtual_swarm import VirtualSwarm

CONFIG = NodeConfig(Pool(0x0A000000, 24, 8), learning_phase=False, tentative_timeout_s=3, lease_time_s=60)


def named_swarm() -> VirtualSwarm:
    swarm = VirtualSwarm(2, CONFIG)
    for number, name in enumerate(("roof-west", "cellar")):
        swarm.feed(number, e.Reconfigure(replace(CONFIG, name=name)))
    swarm.run_for(30)
    return swarm


def test_views_show_peer_names() -> None:
    swarm = named_swarm()
    inspect = swarm.nodes[0].inspect
    assert [(peer.name, peer.state) for peer in inspect.peers(swarm.now)] == [("cellar", "up")]
    assert inspect.name_of(swarm.addresses[0]) == "roof-west"
    blocks, _ = inspect.blocks(0, 100, swarm.now)
    assert {block.owner_name for block in blocks} == {"roof-west", "cellar"}


def test_duplicate_node_names_get_a_suffix() -> None:
    swarm = named_swarm()
    swarm.feed(1, e.Reconfigure(replace(CONFIG, name="roof-west")))
    swarm.run_for(1)
    for node in swarm.nodes:
        names = [node.inspect.name_of(address) for address in swarm.addresses]
        assert names == ["roof-west-0100", "roof-west-0101"]
    swarm.feed(1, e.Reconfigure(replace(CONFIG, name="cellar")))
    swarm.run_for(1)
    assert swarm.nodes[1].inspect.name_of(swarm.addresses[0]) == "roof-west"


def test_a_peer_is_silent_after_a_missed_refresh_and_up_after_the_next() -> None:
    swarm = named_swarm()
    inspect = swarm.nodes[0].inspect
    swarm.cut = lambda sender, receiver: True
    peer = next(iter(swarm.nodes[0]._peers))
    due_at = max(peer.claims_at, peer.heard_at) + peer.expected_s
    swarm.run_until(due_at)
    assert inspect.peers(swarm.now)[0].state == "up"
    swarm.run_for(2)
    assert inspect.peers(swarm.now)[0].state == "silent"
    swarm.cut = lambda sender, receiver: False
    swarm.run_for(peer.expected_s)
    assert inspect.peers(swarm.now)[0].state == "up"


def test_a_graceful_stop_is_shown_as_stopped() -> None:
    swarm = named_swarm()
    swarm.feed(1, e.Stop())
    swarm.run_for(5)
    assert [peer.state for peer in swarm.nodes[0].inspect.peers(swarm.now)] == ["stopped"]


def test_peer_down_is_logged_with_the_name() -> None:
    swarm = named_swarm()
    swarm.cut = lambda sender, receiver: True
    told: list[f.Log] = []
    perform = swarm._perform

    def note(number: int, effect: f.Effect) -> None:
        told.extend([effect] if isinstance(effect, f.Log) and effect.event == "peer-down" else [])
        perform(number, effect)

    swarm._perform = note  # type: ignore[method-assign]
    swarm.run_for(600)
    assert {log.fields["name"] for log in told} == {"roof-west", "cellar"}
