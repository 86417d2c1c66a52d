"""Peer authentication with the swarm key: strict and mixed mode, key rotation and the replay window."""

from dataclasses import replace

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from ddhcp.core import NodeConfig
from ddhcp.core import effects as f
from ddhcp.core import events as e
from ddhcp.core.state.peer_authentication import WINDOW, _Session
from ddhcp.dhcp import constants as c
from ddhcp.swarm import KeyRing, SwarmCodec, is_sealed
from ddhcp.swarm.identity import is_enveloped, open_envelope
from support.keyed_swarm import (
    KEY,
    KEYLESS_PEER,
    MIXED,
    OTHER,
    PLAIN,
    POOL,
    SERVER_ID,
    STRICT,
    begin,
    message,
    own_block,
    record_sent,
    states,
    swarm_of,
)
from support.virtual_swarm import VirtualSwarm


def lease(swarm: VirtualSwarm, node: int, client: int = 1) -> int:
    (offer,) = swarm.client_sends(node, message(c.DISCOVER, client))
    (ack,) = swarm.client_sends(node, message(c.REQUEST, client, o50=offer.yiaddr, o54=SERVER_ID))
    return ack.yiaddr


@pytest.mark.parametrize("config", [STRICT, MIXED])
def test_a_swarm_with_a_key_agrees_and_lets_clients_roam(config: NodeConfig) -> None:
    swarm = swarm_of(config, config, config)
    assert len({own_block(swarm, number) for number in range(3)}) == 3
    address = lease(swarm, 0)
    swarm.client_sends(1, message(c.REQUEST, xid=20, o50=address))
    swarm.run_for(1)
    assert (swarm.answers[-1].node, swarm.answers[-1].message.message_type) == (1, c.ACK)
    assert states(swarm, 2)[own_block(swarm, 0)] == 2


def test_strict_mode_authenticates_every_datagram() -> None:
    swarm = swarm_of(STRICT, STRICT)
    seen: list[bytes] = []
    carry = swarm._carry

    def listen(source: int, receiver: int, data: bytes, *, is_multicast: bool) -> None:
        seen.append(data)
        carry(source, receiver, data, is_multicast=is_multicast)

    swarm._carry = listen  # type: ignore[method-assign]
    begin(swarm, 1, STRICT)
    lease(swarm, 0)
    swarm.run_for(60)
    assert len(seen) > 10
    assert all(is_sealed(open_envelope(data)[0] if is_enveloped(data) else data) for data in seen)


@pytest.mark.parametrize("outsider", [PLAIN, replace(STRICT, keys=KeyRing(OTHER, (OTHER,)))])
def test_a_peer_without_the_right_key_is_ignored(outsider: NodeConfig) -> None:
    swarm = swarm_of(STRICT, STRICT, outsider)
    theirs = own_block(swarm, 2)
    assert states(swarm, 0).get(theirs, 0) != 2
    statistics = swarm.nodes[0].statistics()
    assert statistics.get("swarm.drop.unsealed", 0) + statistics.get("swarm.drop.unknown-key", 0) > 0
    assert len(swarm.nodes[0]._peers) == 1


@pytest.mark.slow
def test_the_handshake_recovers_from_packet_loss() -> None:
    for seed in range(20):
        swarm = VirtualSwarm(2, STRICT, seed=seed, loss=0.3)
        swarm.run_for(8)
        swarm.loss = 0
        swarm.run_for(140)  # a refresh, if the first two announcements were lost
        assert states(swarm, 0)[own_block(swarm, 1)] == 2
        assert states(swarm, 1)[own_block(swarm, 0)] == 2


def test_a_replayed_message_is_dropped() -> None:
    swarm = swarm_of(STRICT, STRICT)
    log = record_sent(swarm, 0)
    swarm.run_for(130)
    assert log
    for _, event in log:
        assert swarm.feed(1, event) == []
    assert swarm.nodes[1].statistics()["swarm.drop.replayed"] == len(log)


def test_a_replay_is_rejected_after_the_receiver_restarts() -> None:
    """A replayed claim must not restore a block that the sender has released."""
    swarm = swarm_of(STRICT, STRICT)
    log = record_sent(swarm, 0)
    block = own_block(swarm, 0)
    swarm.run_for(130)
    claims = [event for _, event in log]
    assert claims
    swarm.feed(0, e.Stop())
    swarm.run_for(1)
    begin(swarm, 1, STRICT)
    for event in claims:
        swarm.feed(1, event)
    swarm.run_for(5)
    assert states(swarm, 1).get(block, 0) != 2


def test_a_replay_from_the_senders_current_epoch_is_rejected_after_a_restart() -> None:
    swarm = swarm_of(STRICT, STRICT)
    log = record_sent(swarm, 0)
    swarm.run_for(130)
    old = [event for at, event in log if at < swarm.now - 5]
    assert old
    begin(swarm, 1, STRICT)
    before = swarm.nodes[1].statistics()["mcast.recv_updateclaim"]
    for event in old:
        swarm.feed(1, event)
    swarm.run_for(0.02)  # after the handshake, before the next claim
    statistics = swarm.nodes[1].statistics()
    assert statistics["swarm.drop.replayed"] >= 1
    assert statistics["mcast.recv_updateclaim"] == before


def test_a_reflected_message_is_rejected() -> None:
    swarm = swarm_of(STRICT, STRICT)
    log = record_sent(swarm, 0)
    swarm.run_for(130)
    reflected = e.SwarmReceived(log[-1][1].data, swarm.addresses[1], True)
    assert swarm.feed(0, reflected) == []
    assert swarm.nodes[0].statistics()["swarm.drop.bad-seal"] == 1


def test_messages_received_before_the_handshake_are_processed_after_it() -> None:
    swarm = swarm_of(STRICT)
    index = own_block(swarm, 0)
    other = VirtualSwarm(2, STRICT, seed=5)
    other.nodes[0] = swarm.nodes[0]
    other.now = swarm.now
    other.run_for(0.2)
    codec_inquiries = other.nodes[0].statistics()["mcast.recv_inquire"]
    assert codec_inquiries >= 1  # the new peer's first inquiry was kept
    assert own_block(other, 0) == index


def test_keys_are_rotated_without_dropping_messages() -> None:
    swarm = swarm_of(STRICT, STRICT)
    steps = [KeyRing(KEY, (KEY, OTHER)), KeyRing(OTHER, (KEY, OTHER)), KeyRing(OTHER, (OTHER,))]
    for step, ring in enumerate(steps):
        for number in (0, 1):
            swarm.feed(number, e.Reconfigure(replace(STRICT, keys=ring)))
            lease(swarm, 0, 10 + 2 * step + number)
            swarm.run_for(20)
    for number in (0, 1):
        statistics = swarm.nodes[number].statistics()
        assert "swarm.drop.unknown-key" not in statistics
        assert "swarm.drop.bad-seal" not in statistics
    swarm.feed(1, e.Reconfigure(STRICT))
    swarm.feed(1, e.SendMemo(b"old key", swarm.addresses[0]))
    swarm.run_for(1)
    assert swarm.nodes[0].statistics()["swarm.drop.unknown-key"], "the removed key is refused"


# -- mixed mode ----------------------------------------------------------------------------------


def test_mixed_mode_interoperates_with_strict_and_keyless_nodes() -> None:
    swarm = swarm_of(MIXED, PLAIN, STRICT)
    swarm.run_for(60)
    assert states(swarm, 0)[own_block(swarm, 1)] == 2
    assert states(swarm, 1)[own_block(swarm, 0)] == 2
    assert states(swarm, 0)[own_block(swarm, 2)] == 2
    address = lease(swarm, 1)
    swarm.client_sends(0, message(c.REQUEST, xid=20, o50=address))
    swarm.run_for(1)
    assert (swarm.answers[-1].node, swarm.answers[-1].message.message_type) == (0, c.ACK)


def unauthenticated_claim(index: int) -> e.SwarmReceived:
    codec = SwarmCodec(b"\xff" * 8, POOL.prefix, POOL.prefix_len, POOL.block_size)
    return e.SwarmReceived(codec.update_claim([(index, 600)]), KEYLESS_PEER, True)


def test_an_unauthenticated_claim_cannot_take_an_authenticated_block() -> None:
    swarm = swarm_of(MIXED, MIXED)
    ours, theirs = own_block(swarm, 0), own_block(swarm, 1)
    effects = swarm.feed(0, unauthenticated_claim(ours))
    assert states(swarm, 0)[ours] == 4
    assert any(isinstance(effect, f.SendMulticast) for effect in effects)  # the claim is upheld
    swarm.feed(0, unauthenticated_claim(theirs))
    assert swarm.nodes[0]._components.authority.owner_address(theirs) == swarm.addresses[1]
    assert swarm.nodes[0].statistics()["swarm.drop.outweighed-claim"] == 1
    swarm.feed(0, unauthenticated_claim(100))
    assert states(swarm, 0)[100] == 2  # accepted for a free block


def test_an_authenticated_peer_cannot_be_impersonated_in_mixed_mode() -> None:
    swarm = swarm_of(MIXED, MIXED)
    theirs = own_block(swarm, 1)
    codec = SwarmCodec(b"\x02\0\0\0\x01\x01\0\0", POOL.prefix, POOL.prefix_len, POOL.block_size)
    given_up = e.SwarmReceived(codec.update_claim([(theirs, 0)]), swarm.addresses[1], True)
    swarm.feed(0, given_up)
    assert states(swarm, 0)[theirs] == 2


# -- replay window -------------------------------------------------------------------------------


@settings(max_examples=200)
@given(st.lists(st.integers(1, 3 * WINDOW), max_size=60))
def test_the_replay_window_accepts_each_sequence_number_once(numbers: list[int]) -> None:
    session = _Session()
    session.begin(b"epoch", 0, 1)
    accepted: set[int] = set()
    for number in numbers:
        is_new = number not in accepted and number > session.highest - WINDOW - 1
        if number <= session.highest - WINDOW:
            is_new = is_new and number >= session.highest - WINDOW
        assert session.accept(number) == is_new
        if is_new:
            accepted.add(number)


def test_sequence_numbers_below_the_handshake_floor_are_rejected() -> None:
    session = _Session()
    session.begin(b"epoch", 100, 97)
    assert [number for number in range(90, 103) if session.accept(number)] == [97, 98, 99, 101, 102]
