"""Forwarding of client requests to the block owner, including classic and stopping owners."""

import logging
import random
from dataclasses import replace

import pytest

from ddhcp.core import Node, NodeConfig, Pool
from ddhcp.core import effects as f
from ddhcp.core import events as e
from ddhcp.dhcp import constants as c
from ddhcp.swarm import LEASEACK, LEASENAK, RENEWLEASE, LeaseMessage, SwarmCodec, UpdateClaim
from support.swarm_helpers import (
    CONFIG,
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


def test_a_roaming_client_keeps_its_address_at_every_node() -> None:
    swarm = claimed(3)
    address = lease(swarm, 0)
    for number, xid in ((1, 20), (2, 21), (0, 22)):
        swarm.client_sends(number, message(c.REQUEST, xid=xid, o50=address))
        swarm.run_for(1)
        last = swarm.answers[-1]
        assert (last.node, last.message.message_type, last.message.yiaddr) == (number, c.ACK, address)


def test_a_roaming_client_is_offered_its_requested_address() -> None:
    swarm = claimed(2)
    address = lease(swarm, 0)
    swarm.client_sends(1, message(c.DISCOVER, xid=30, o50=address))
    swarm.run_for(0.3)
    assert [a.message.yiaddr for a in swarm.answers if a.node == 1] == [address]


def test_a_forwarded_request_for_another_clients_address_gets_a_nak() -> None:
    swarm = claimed(2)
    address = lease(swarm, 0, client=1)
    swarm.client_sends(1, message(c.REQUEST, client=2, o50=address))
    swarm.run_for(1)
    assert swarm.answers[-1].message.message_type == c.NAK
    assert swarm.duplicates == []


def test_an_unanswered_renewal_is_retried_a_bounded_number_of_times() -> None:
    swarm = claimed(2, replace(CONFIG, replicas=0))
    address = lease(swarm, 0)
    swarm.cut = lambda sender, receiver: True
    swarm.client_sends(1, message(c.REQUEST, xid=9, o50=address))
    swarm.run_for(30)
    statistics = swarm.nodes[1].statistics()
    assert statistics["direct.send_renewlease"] == 5
    assert statistics["swarm.forwards"] == 0


@pytest.mark.parametrize("kind", [c.DISCOVER, c.REQUEST])
def test_a_client_that_starts_over_with_the_same_xid_gets_no_late_refusal(kind) -> None:
    swarm = claimed(2, replace(CONFIG, replicas=0))
    taken, own = lease(swarm, 0, client=1), lease(swarm, 0, client=2)
    swarm.cut = lambda sender, receiver: True
    swarm.client_sends(1, message(c.REQUEST, client=2, xid=9, o50=taken))
    swarm.run_for(1.5)
    swarm.cut = lambda sender, receiver: False
    swarm.answers.clear()
    swarm.client_sends(1, message(kind, client=2, xid=9, o50=own))
    swarm.run_for(5)
    assert [x.message.yiaddr for x in swarm.answers] == [own]


def renewals_sent(effects: list[f.Effect]) -> list[bytes]:
    return [m.address_field for m in sent(effects) if isinstance(m, LeaseMessage) and m.command == RENEWLEASE]


@pytest.mark.parametrize(
    ("pool", "address", "orders"),
    [(POOL, 0x0A000305, ["little", "big", "little", "big"]), (Pool(0x0A000000, 8, 32), 0x0A00000A, ["little"] * 4)],
    ids=["misread outside the pool", "misread inside the pool"],
)
def test_an_owner_of_unknown_byte_order_is_tried_in_both_unless_ambiguous(
    pool: Pool, address: int, orders: list[str]
) -> None:
    """A big-endian classic node reads a little-endian RENEWLEASE as another address."""
    node = Node(NodeConfig(pool, tentative_timeout_s=3, learning_phase=False), random.Random(1))
    node.handle(e.ClientLinkUp(e.ClientLink("client0", SERVER_ID, pool.prefix_len, bytes(6))), 0)
    node.handle(e.Start(), 0)
    node.handle(e.ServerLinkUp(b"\x02" + bytes(5), bytes(15) + b"\1"), 0)
    codec = SwarmCodec(WEAKER, pool.prefix, pool.prefix_len, pool.block_size)
    claim = codec.update_claim([(pool.index_of(address), 60)])
    node.handle(e.SwarmReceived(claim, PEER, True), 0)
    request = message(c.REQUEST, o50=address).encode()
    asked = node.handle(e.DhcpReceived("client0", request, 0, 0xFFFFFFFF), 0)
    for instant in (0.25, 0.75, 1.75):
        asked += node.handle(e.Wake(), instant)
    fields = [codec.decode(x.data)[1].address_field for x in asked if isinstance(x, f.SendUnicast)]
    assert fields == [address.to_bytes(4, order) for order in orders]


def test_the_byte_order_of_an_owner_is_remembered() -> None:
    swarm = claimed(1)
    index = (own_block(swarm, 0) + 1) % POOL.block_count
    receive_from_peer(swarm, WEAKER, claim_of(index))
    address = POOL.first_address(index) + 3
    swarm.client_sends(0, message(c.REQUEST, o50=address))
    swarm.run_for(0.3)
    codec = SwarmCodec(WEAKER, POOL.prefix, POOL.prefix_len, POOL.block_size)
    ack = codec.lease_message(LEASEACK, address.to_bytes(4, "big"), 7, 0, chaddr(1))
    swarm.feed(0, e.SwarmReceived(ack, PEER, False))
    assert swarm.answers[-1].message.message_type == c.ACK
    again = e.DhcpReceived("client0", message(c.REQUEST, xid=8, o50=address).encode(), 0, 0xFFFFFFFF)
    assert renewals_sent(swarm.feed(0, again)) == [address.to_bytes(4, "big")]


def test_release_in_another_realm_reaches_the_owner() -> None:
    """F1, M2. The address is kept while a replica could still renew it."""
    swarm = claimed(2)
    address = lease(swarm, 0)
    swarm.client_sends(1, message(c.RELEASE, ciaddr=address))
    swarm.run_for(1)
    assert [stored.state for stored in swarm.nodes[0].leases()] == ["kept"]


@pytest.mark.parametrize(("client", "answer"), [(1, LEASEACK), (2, LEASENAK)])
def test_the_owner_verifies_the_client_of_a_forwarded_renewal(client: int, answer: int) -> None:
    """ddhcpd acknowledges any client."""
    swarm = claimed(1)
    address = lease(swarm, 0, client=1)
    codec = SwarmCodec(WEAKER, POOL.prefix, POOL.prefix_len, POOL.block_size)
    ask = codec.lease_message(RENEWLEASE, address.to_bytes(4, "little"), 5, 0, chaddr(client))
    (reply,) = sent(swarm.feed(0, e.SwarmReceived(ask, PEER, False)))
    assert reply == LeaseMessage(answer, address.to_bytes(4, "little"), 5, 0, chaddr(client))


def test_renewals_continue_after_the_owner_stops() -> None:
    swarm = claimed(3)
    address = lease(swarm, 0)
    swarm.run_for(1)
    swarm.feed(0, e.Stop())
    swarm.run_for(1)
    assert 0 in swarm.stopped
    swarm.client_sends(1, message(c.REQUEST, xid=40, o50=address))
    swarm.run_for(1)
    assert (swarm.answers[-1].message.message_type, swarm.answers[-1].message.yiaddr) == (c.ACK, address)


def test_a_successors_claim_before_its_handover_ack_logs_no_warning() -> None:
    """The two messages arrive on different sockets."""
    swarm = claimed(2)
    index = POOL.index_of(lease(swarm, 0))
    swarm.run_for(1)
    swarm.feed(0, e.Stop())
    codec = SwarmCodec(STRONGER, POOL.prefix, POOL.prefix_len, POOL.block_size)
    claim = e.SwarmReceived(codec.update_claim([(index, 700)]), swarm.addresses[1], True)
    logged = [effect for effect in swarm.feed(0, claim) if isinstance(effect, f.Log)]
    swarm.run_for(5)
    assert index in swarm.nodes[1].own_blocks(swarm.now)
    assert all(effect.level < logging.WARNING for effect in logged)


def test_a_single_node_releases_empty_blocks_and_announces_leased_ones_on_stop() -> None:
    swarm = claimed(1)
    index = POOL.index_of(lease(swarm, 0))
    effects = swarm.feed(0, e.Stop())
    (last,) = [m for m in sent(effects) if isinstance(m, UpdateClaim)]
    assert [(claim.index, claim.timeout_s) for claim in last.claims] == [(index, 305)]
    assert isinstance(effects[-1], f.Stopped)
    empty = claimed(1)
    (given_up,) = sent(empty.feed(0, e.Stop()))
    assert isinstance(given_up, UpdateClaim)
    assert [claim.timeout_s for claim in given_up.claims] == [0]
