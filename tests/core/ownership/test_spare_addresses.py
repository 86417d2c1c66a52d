"""Blocks are claimed ahead of demand at a limited rate, and released when no longer needed."""

import random

import pytest

from ddhcp.core import NodeConfig, Pool
from ddhcp.core.ownership.spare_addresses import BACKOFF_RESET_S, SpareAddresses
from ddhcp.core.state.component import State
from ddhcp.dhcp import Message
from ddhcp.dhcp import constants as c
from support.virtual_swarm import VirtualSwarm


def chaddr(number: int) -> bytes:
    return (b"\x02\0\x01" + number.to_bytes(3, "big")).ljust(16, b"\0")


def message(kind: int, client: int, address: int = 0) -> Message:
    options = {c.OPT_MESSAGE_TYPE: bytes((kind,))}
    if address:
        options[c.OPT_REQUESTED_ADDRESS] = address.to_bytes(4, "big")
        options[c.OPT_SERVER_ID] = (0x0A000001).to_bytes(4, "big")
    return Message(xid=client, chaddr=chaddr(client), options=options)


def own_blocks(swarm: VirtualSwarm, number: int = 0) -> int:
    return swarm.nodes[number].statistics()["ddhcp.blocks.ours"]


@pytest.mark.slow
def test_a_burst_at_an_empty_node_is_served_in_one_round_of_claiming() -> None:
    """5,000 clients get offers within the tentative timeout plus 1 s, without retransmitting."""
    config = NodeConfig(
        Pool(0x0A000000, 16, 128), tentative_timeout_s=2, spare_leases=200, learning_phase=False, lease_time_s=3600
    )
    swarm = VirtualSwarm(1, config)
    swarm.run_for(10)
    began_at = swarm.now
    for client in range(5000):
        swarm.client_sends(0, message(c.DISCOVER, client))
        if client % 50 == 49:
            swarm.run_for(0.005)
    swarm.run_until(began_at + 3)
    offers = {answer.message.xid: answer.message for answer in swarm.answers if answer.message.message_type == c.OFFER}
    assert len(offers) == 5000
    for client, offer in offers.items():
        (ack,) = swarm.client_sends(0, message(c.REQUEST, client, offer.yiaddr))
        assert ack.message_type == c.ACK
    assert len({offer.yiaddr for offer in offers.values()}) == 5000
    assert own_blocks(swarm) <= 5000 / 128 * 2 + 3, "at most twice the demand"
    assert swarm.nodes[0].statistics()["mcast.send_inquire"] < 60


def test_blocks_claimed_for_a_burst_are_released_afterwards() -> None:
    config = NodeConfig(
        Pool(0x0A000000, 16, 16), tentative_timeout_s=2, learning_phase=False, lease_time_s=60, needless_timeout_s=60
    )
    swarm = VirtualSwarm(1, config)
    swarm.run_for(10)
    before = own_blocks(swarm)
    for client in range(300):
        swarm.client_sends(0, message(c.DISCOVER, client))
    swarm.run_for(5)
    assert own_blocks(swarm) >= 300 / 16
    swarm.run_for(400)
    assert own_blocks(swarm) == before


@pytest.mark.slow
def test_one_nodes_demand_does_not_empty_the_pool_at_once() -> None:
    """One node's demand does not empty the pool (M9)."""
    config = NodeConfig(Pool(0x0A000000, 16, 4), tentative_timeout_s=2, learning_phase=False, max_new_blocks_per_min=60)
    swarm = VirtualSwarm(1, config)
    swarm.run_for(10)
    for client in range(3000):
        swarm.client_sends(0, message(c.DISCOVER, client))
    swarm.run_for(20)
    assert 60 <= own_blocks(swarm) <= 90
    assert swarm.nodes[0].statistics()["swarm.claims_rationed"] > 0
    for client in range(3000):
        swarm.client_sends(0, message(c.DISCOVER, client))
    swarm.run_for(30)
    assert own_blocks(swarm) > 90, "claiming continues at the limited rate"


@pytest.mark.slow
def test_blocks_are_claimed_ahead_of_steady_demand() -> None:
    """Clients use more than one block per tentative timeout, yet few wait after the first rounds."""
    config = NodeConfig(Pool(0x0A000000, 16, 16), tentative_timeout_s=3, learning_phase=False, lease_time_s=3600)
    swarm = VirtualSwarm(1, config)
    swarm.run_for(10)
    waited = 0
    for client in range(600):
        if not swarm.client_sends(0, message(c.DISCOVER, client)) and client > 200:
            waited += 1
        swarm.run_for(0.05)
    assert waited < 20


def test_failed_spare_claims_back_off_unless_a_client_waits() -> None:
    supply = SpareAddresses(State(NodeConfig(Pool(0x0A000000, 20, 32), tentative_timeout_s=6), random.Random(1)))
    now, waits = 1000.0, []
    for _ in range(12):
        supply.note_failed_claim(now)
        assert supply.missing_blocks(0, now) == 0
        assert supply.missing_blocks(1, now) == 1
        supply.missing_blocks(0, now)
        waits.append(supply.retry_at - now)
        now = supply.retry_at
        assert supply.missing_blocks(0, now) == 1
    assert waits[0] < 2
    assert sum(waits) > 300
    now += BACKOFF_RESET_S
    supply.note_failed_claim(now)
    supply.missing_blocks(0, now)
    assert supply.retry_at - now < 2


@pytest.mark.slow
def test_spares_outside_the_own_share_are_claimed_despite_a_missing_node() -> None:
    """Only the block's arbiters need to consent."""
    count, without_share = 36, 4  # node 4's share of this small pool is empty
    config = NodeConfig(
        Pool(0x0A000000, 24, 4), tentative_timeout_s=2, spare_leases=1, learning_phase=False, lease_time_s=60
    )
    swarm = VirtualSwarm(count, config)
    swarm.run_for(20)
    assert own_blocks(swarm, without_share) == 1
    swarm.stopped.add(count - 1)  # crash
    swarm.run_for(50)
    for client in range(4):
        (offer,) = swarm.client_sends(without_share, message(c.DISCOVER, client))
        (ack,) = swarm.client_sends(without_share, message(c.REQUEST, client, offer.yiaddr))
        assert ack.message_type == c.ACK
    swarm.run_for(10)
    assert own_blocks(swarm, without_share) == 2
    swarm.run_for(300)
    assert 0 < swarm.nodes[without_share].statistics()["direct.send_hello"] <= 10
