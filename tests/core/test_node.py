"""Property tests of whole nodes: arbitrary peer datagrams, and address uniqueness under packet loss."""

import random

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from ddhcp.core import NodeConfig, Pool
from ddhcp.core import events as e
from ddhcp.dhcp import constants as c
from support.swarm_helpers import (
    PEER,
    POOL,
    SERVER_ID,
    claimed,
    message,
    own_block,
)
from support.virtual_swarm import VirtualSwarm


@pytest.mark.slow
@settings(max_examples=300)
@given(st.binary(max_size=400), st.booleans())
def test_arbitrary_peer_datagrams_raise_no_exception(data: bytes, is_multicast: bool) -> None:
    """Each datagram is tried with and without a valid header."""
    swarm = claimed(1)
    head = bytes(8) + POOL.prefix.to_bytes(4, "big") + bytes((POOL.prefix_len, POOL.block_size))
    for packet in (data, head + data):
        swarm.feed(0, e.SwarmReceived(packet, PEER, is_multicast))
    assert own_block(swarm, 0) >= 0 or swarm.nodes[0].block_views(swarm.now)


@settings(max_examples=40, deadline=None)
@given(st.integers(0, 2**32), st.sampled_from((0.0, 0.1, 0.3)), st.sampled_from((0.0, 0.5)))
@pytest.mark.repetition
def test_packet_loss_causes_no_duplicate_addresses(seed: int, loss: float, jitter_s: float) -> None:
    """Clients join, roam, renew and release at random."""
    config = NodeConfig(Pool(0x0A000000, 24, 4), tentative_timeout_s=2, learning_phase=False, lease_time_s=60)
    swarm = VirtualSwarm(4, config, seed=seed, loss=loss, jitter_s=jitter_s)
    rng = random.Random(seed)
    held: dict[int, int] = {}
    for xid in range(120):
        client, node = rng.randrange(20), rng.randrange(4)
        address = held.get(client)
        if address is None:
            swarm.client_sends(node, message(c.DISCOVER, client, xid))
        elif rng.random() < 0.15:
            swarm.client_sends(node, message(c.RELEASE, client, xid, ciaddr=address))
            swarm.release(address)
            del held[client]
        else:
            swarm.client_sends(node, message(c.REQUEST, client, xid, o50=address))
        seen = len(swarm.answers)
        swarm.run_for(rng.random() * 6)
        for answer in swarm.answers[max(0, seen - 1) :]:
            number = answer.message.chaddr[5]
            if answer.message.message_type == c.OFFER and number not in held and swarm.is_awaited(answer.message):
                request = message(c.REQUEST, number, answer.message.xid, o50=answer.message.yiaddr, o54=SERVER_ID)
                swarm.client_sends(answer.node, request)
        for answer in swarm.answers[max(0, seen - 1) :]:
            if not swarm.is_awaited(answer.message):
                continue
            if answer.message.message_type == c.ACK:
                held[answer.message.chaddr[5]] = answer.message.yiaddr
            elif answer.message.message_type == c.NAK:
                held.pop(answer.message.chaddr[5], None)
    assert swarm.duplicates == []
