"""Basic DHCP exchanges with a swarm node, and their relation to claims and the store."""

import random
from dataclasses import replace

import pytest

from ddhcp.core import Node, NodeConfig, Pool
from ddhcp.core import effects as f
from ddhcp.core import events as e
from ddhcp.core.records import StoredBlock
from ddhcp.dhcp import Message
from ddhcp.dhcp import constants as c
from ddhcp.swarm import UpdateClaim
from support.swarm_helpers import (
    CONFIG,
    PEER,
    POOL,
    SERVER_ID,
    claimed,
    lease,
    message,
    own_block,
    sent,
)
from support.virtual_swarm import VirtualSwarm


def test_a_bound_client_is_always_offered_its_current_address() -> None:
    swarm = claimed(1)
    address = lease(swarm, 0)
    for xid in range(5):
        (offer,) = swarm.client_sends(0, message(c.DISCOVER, xid=xid))
        assert offer.yiaddr == address


def test_a_waiting_client_is_offered_an_address_as_soon_as_there_is_one() -> None:
    swarm = VirtualSwarm(1, CONFIG)
    assert swarm.client_sends(0, message(c.DISCOVER)) == []
    swarm.run_for(3.1)
    assert [a.message.message_type for a in swarm.answers] == [c.OFFER]


@pytest.mark.parametrize("address", [POOL.prefix, POOL.broadcast, SERVER_ID], ids=["network", "broadcast", "server"])
def test_network_broadcast_and_server_addresses_are_never_offered(address: int) -> None:
    config = NodeConfig(Pool(0x0A000000, 20, 128), tentative_timeout_s=3, learning_phase=False, spare_leases=4000)
    swarm = claimed(1, config)
    assert all(offer.yiaddr != address for offer in swarm.client_sends(0, message(c.DISCOVER, o50=address)))


def test_a_request_for_a_leased_address_gets_a_nak_and_the_holder_keeps_it() -> None:
    swarm = claimed(1)
    address = lease(swarm, 0, client=1)
    (nak,) = swarm.client_sends(0, message(c.REQUEST, client=2, o50=address))
    assert nak.message_type == c.NAK
    (ack,) = swarm.client_sends(0, message(c.REQUEST, client=1, o50=address))
    assert ack.message_type == c.ACK


def test_a_request_for_another_server_is_ignored_and_frees_the_offer() -> None:
    """A REQUEST that selects another server gets no reply (RFC 2131 4.3.2, D2)."""
    swarm = claimed(1)
    (offer,) = swarm.client_sends(0, message(c.DISCOVER))
    assert swarm.client_sends(0, message(c.REQUEST, o50=offer.yiaddr, o54=0x0A0000FE)) == []
    (other,) = swarm.client_sends(0, message(c.DISCOVER, client=2, o50=offer.yiaddr))
    assert other.yiaddr == offer.yiaddr


def test_init_reboot_from_another_network_gets_a_nak() -> None:
    """INIT-REBOOT on the wrong network gets a NAK (RFC 2131 3.2 step 2, D5)."""
    swarm = claimed(1)
    (nak,) = swarm.client_sends(0, message(c.REQUEST, o50=0xC0A80105))
    assert (nak.message_type, nak.yiaddr, nak.lease_time_s) == (c.NAK, 0, None)


def test_a_learning_node_ignores_a_request_for_an_address_of_unknown_owner() -> None:
    """D5: another node may hold the binding."""
    swarm = VirtualSwarm(1, replace(CONFIG, learning_phase=True))
    assert swarm.client_sends(0, message(c.REQUEST, o50=POOL.first_address(9) + 3)) == []


def test_an_address_unknown_to_all_nodes_gets_a_nak_within_a_second() -> None:
    swarm = claimed(3)
    index = min(set(range(1, POOL.block_count)) - {own_block(swarm, node) for node in range(3)})
    swarm.client_sends(0, message(c.REQUEST, o50=POOL.first_address(index) + 3))
    swarm.run_for(0.9)
    assert [answer.message.message_type for answer in swarm.answers] == [c.NAK]


def test_only_the_holder_can_release_and_it_gets_the_same_address_later() -> None:
    swarm = claimed(1)
    address = lease(swarm, 0)
    swarm.client_sends(0, message(c.RELEASE, client=2, ciaddr=address))
    assert swarm.client_sends(0, message(c.REQUEST, client=3, o50=address))[0].message_type == c.NAK
    swarm.client_sends(0, message(c.RELEASE, client=1, ciaddr=address))
    assert lease(swarm, 0, client=2) != address, "least recently used first"
    assert lease(swarm, 0, client=1) == address


def test_a_declined_address_is_not_offered_to_anybody_for_a_while() -> None:
    swarm = claimed(1)
    address = lease(swarm, 0)
    swarm.client_sends(0, message(c.DECLINE, client=2, o50=address, o54=SERVER_ID))
    assert swarm.client_sends(0, message(c.DISCOVER))[0].yiaddr == address, "only the holder can decline"
    swarm.client_sends(0, message(c.DECLINE, o50=address, o54=SERVER_ID))
    (offer,) = swarm.client_sends(0, message(c.DISCOVER, o50=address))
    assert offer.yiaddr != address


def test_inform_is_answered_without_a_lease() -> None:
    """RFC 2131 4.3.5."""
    swarm = claimed(1)
    (ack,) = swarm.client_sends(0, message(c.INFORM, ciaddr=0x0A000205))
    assert ack.message_type == c.ACK
    assert ack.yiaddr == 0
    assert not {c.OPT_LEASE_TIME, c.OPT_T1, c.OPT_T2} & set(ack.options)


def test_the_lease_is_saved_before_the_ack_is_sent() -> None:
    """A lease is on disk before the ACK (H1, RFC 2131 2.1)."""
    swarm = claimed(1)
    (offer,) = swarm.client_sends(0, message(c.DISCOVER))
    request = message(c.REQUEST, o50=offer.yiaddr, o54=SERVER_ID)
    effects = swarm.feed(0, e.DhcpReceived("client0", request.encode(), 0, 0xFFFFFFFF))
    kinds = [type(effect) for effect in effects]
    assert kinds.index(f.SaveLease) < kinds.index(f.SendDhcp)
    assert all(effect.durable for effect in effects if isinstance(effect, f.SendDhcp))


def test_no_lease_outlasts_the_claim_of_its_block() -> None:
    swarm = claimed(2)
    address = lease(swarm, 0)
    swarm.run_for(0.1)
    seen = {v.index: v.timeout_s for v in swarm.nodes[1].block_views(swarm.now)}
    assert seen[POOL.index_of(address)] > 300


def test_blocks_and_leases_are_served_immediately_after_a_restart() -> None:
    """Leases survive a restart (H2)."""
    swarm = claimed(1)
    address = lease(swarm, 0)
    index = POOL.index_of(address)
    node = Node(NodeConfig(POOL, tentative_timeout_s=3), random.Random(5))
    node.handle(e.ClientLinkUp(e.ClientLink("client0", SERVER_ID, 20, bytes(6))), swarm.now)
    blocks = (StoredBlock(index, swarm.now + 50),)
    node.handle(e.Start(blocks, tuple(swarm.nodes[0].leases())), swarm.now)
    announced = sent(node.handle(e.ServerLinkUp(b"\x02" + bytes(5), PEER), swarm.now))
    assert [claim.index for m in announced if isinstance(m, UpdateClaim) for claim in m.claims] == [index]
    request = message(c.REQUEST, ciaddr=address)
    effects = node.handle(e.DhcpReceived("client0", request.encode(), 0, 0xFFFFFFFF), swarm.now)
    (reply,) = [Message.decode(effect.payload) for effect in effects if isinstance(effect, f.SendDhcp)]
    assert (reply.message_type, reply.ciaddr) == (c.ACK, address)


def test_a_restored_declined_address_is_not_offered_and_extends_no_claim() -> None:
    swarm = claimed(1)
    declined = lease(swarm, 0)
    swarm.client_sends(0, message(c.DECLINE, o50=declined, o54=SERVER_ID))
    address = lease(swarm, 0)
    node = Node(NodeConfig(POOL, tentative_timeout_s=3), random.Random(5))
    node.handle(e.ClientLinkUp(e.ClientLink("client0", SERVER_ID, 20, bytes(6))), swarm.now)
    blocks = (StoredBlock(POOL.index_of(address), swarm.now + 50),)
    node.handle(e.Start(blocks, tuple(swarm.nodes[0].leases())), swarm.now)
    request = message(c.DISCOVER).encode()
    effects = node.handle(e.DhcpReceived("client0", request, 0, 0xFFFFFFFF), swarm.now)
    (offer,) = [Message.decode(effect.payload) for effect in effects if isinstance(effect, f.SendDhcp)]
    assert offer.yiaddr == address
    assert node.block_views(swarm.now)[0].timeout_s == CONFIG.lease_time_s + 5, "the lease's end and the margin"
