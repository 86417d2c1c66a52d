"""Replay protection: an authenticated message is valid for a few seconds only, even if the receiver missed it."""

import random

import pytest

from ddhcp.core import Node
from support.keyed_swarm import STRICT, begin, intercept_announcement, own_block, record_sent, states, swarm_of
from support.virtual_swarm import VirtualSwarm

RECENT_S = 2.0  # a plausible delay on a busy link
OLD_S = 8.0


def heard_at(swarm: VirtualSwarm, sender: int = 0, receiver: int = 1) -> float:
    """Return when ``receiver`` last accepted a message from ``sender``."""
    peer = swarm.nodes[receiver]._peers.get(swarm.addresses[sender])
    assert peer is not None
    return peer.heard_at


@pytest.mark.slow
@pytest.mark.parametrize("age_s", [OLD_S, 60.0, 3600.0, 100_000.0])
@pytest.mark.parametrize("others", [0, 2])
def test_a_delayed_message_from_a_stopped_sender_is_rejected(age_s: float, others: int) -> None:
    swarm = swarm_of(*[STRICT] * (2 + others))
    swarm.run_for(60)
    recording = intercept_announcement(swarm)
    swarm.run_for(age_s)
    before = heard_at(swarm)
    swarm.feed(1, recording)
    swarm.run_for(5)
    assert heard_at(swarm) == before


@pytest.mark.parametrize("age_s", [0.5, RECENT_S])
def test_a_briefly_delayed_message_is_accepted_once(age_s: float) -> None:
    swarm = swarm_of(STRICT, STRICT)
    swarm.run_for(60)
    recording = intercept_announcement(swarm)
    swarm.run_for(age_s)
    swarm.feed(1, recording)
    assert heard_at(swarm) == swarm.now
    swarm.run_for(0.1)
    swarm.feed(1, recording)
    assert heard_at(swarm) < swarm.now


def test_a_delayed_message_from_a_running_sender_is_rejected() -> None:
    swarm = swarm_of(STRICT, STRICT)
    log = record_sent(swarm, 0)
    whole = swarm.cut
    swarm.cut = lambda source, destination: (source, destination) == (0, 1)
    swarm.run_for(200)
    swarm.cut = whole
    assert log
    before = heard_at(swarm)
    for _, event in log:
        if swarm.now - _ > OLD_S:
            swarm.feed(1, event)
    swarm.run_for(0.1)  # time for a challenge and response
    assert heard_at(swarm) == before


def test_gradually_increasing_the_delay_does_not_widen_the_window() -> None:
    swarm = swarm_of(STRICT, STRICT)
    swarm.run_for(60)
    log = record_sent(swarm, 0)
    held_s = 0.0
    swarm.cut = lambda source, destination: (source, destination) == (0, 1)
    while held_s < 2 * OLD_S:
        while not log:
            swarm.run_for(1)
        at, event = log.pop(0)
        swarm.run_until(max(swarm.now, at + held_s))
        swarm.feed(1, event)
        held_s += 1
    assert heard_at(swarm) < swarm.now


def test_a_delayed_challenge_response_is_rejected() -> None:
    """The response reaches the restarted receiver after the sender has stopped."""
    swarm = swarm_of(STRICT, STRICT)
    swarm.run_for(60)
    begin(swarm, 1, STRICT)
    log = record_sent(swarm, 0, is_multicast=None)
    swarm.cut = lambda source, destination: (source, destination) == (0, 1)
    while not log:
        swarm.run_for(1)
    swarm.feed(1, log[0][1])
    while sum(event.multicast for _, event in log) < 2:
        swarm.run_for(1)
    assert not log[1][1].multicast
    swarm.stopped.add(0)
    swarm.run_for(OLD_S)
    for _, event in log[1:] + log[:1]:
        swarm.feed(1, event)
    assert swarm.nodes[1]._peers.get(swarm.addresses[0]) is None


def test_a_message_from_before_the_senders_restart_is_rejected() -> None:
    swarm = swarm_of(STRICT, STRICT)
    swarm.run_for(60)
    recording = intercept_announcement(swarm)
    swarm.stopped.clear()
    swarm.cut = lambda source, destination: False
    begin(swarm, 0, STRICT)
    swarm.run_for(OLD_S)
    before = heard_at(swarm)
    swarm.feed(1, recording)
    swarm.run_for(0.01)
    assert heard_at(swarm) == before


def test_nodes_with_different_uptimes_need_no_repeated_challenges() -> None:
    swarm = VirtualSwarm(1, STRICT)
    swarm.run_for(5000)
    for number in (1, 2):
        swarm.add(Node(STRICT, random.Random(number)))
        begin(swarm, number, STRICT)
        swarm.run_for(2000)
    for number in range(3):
        assert states(swarm, number)[own_block(swarm, (number + 1) % 3)] == 2
    before = [node.statistics()["direct.send_pkg"] for node in swarm.nodes]
    swarm.run_for(3600)
    assert [node.statistics()["direct.send_pkg"] for node in swarm.nodes] == before
