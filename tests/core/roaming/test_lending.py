"""Lending: a node without free addresses borrows one from a peer for each waiting client."""

from dataclasses import replace

import pytest

from ddhcp.core import NodeConfig, Pool
from ddhcp.core import events as e
from ddhcp.core.policy import Limits, Policy, Reservation
from ddhcp.dhcp import constants as c
from support.roaming_helpers import SERVER_ID, chaddr, message, replies_to
from support.virtual_swarm import VirtualSwarm

LEASE_S = 120
CONFIG = NodeConfig(
    Pool(0x0A000000, 28, 8), tentative_timeout_s=3, learning_phase=False, lease_time_s=LEASE_S, spare_leases=1
)


def swarm_with_exhausted_node(count=2, config=CONFIG):
    """Return a swarm in which nodes 0 and 1 own one block each, and node 0 has no free address."""
    swarm = VirtualSwarm(count, config)
    swarm.run_for(10)
    assert [len(node.own_blocks(swarm.now)) for node in swarm.nodes[:2]] == [1, 1]
    for client in range(1, 20):
        if swarm.nodes[0].statistics()["ddhcp.leases.free"]:
            assert bind(swarm, 0, client) is not None
    return swarm


def bind(swarm, node, client, within_s=3):
    """Request the first offered address and return it, or None without an offer."""
    offers = [offer for offer in replies_to(swarm, node, message(c.DISCOVER, client, client), within_s) if offer[1]]
    if not offers:
        return None
    request = message(c.REQUEST, client, client, o50=offers[0][1], o54=SERVER_ID)
    ((kind, address, _),) = replies_to(swarm, node, request, 0.5)
    assert (kind, address) == (c.ACK, offers[0][1])
    return address


def test_a_borrowed_address_is_leased_and_renewed():
    swarm = swarm_with_exhausted_node()
    address = bind(swarm, 0, 50)
    (lease,) = [lease for lease in swarm.nodes[1].leases() if lease.address == address]
    assert lease.state == "leased"
    for xid in range(3):
        swarm.run_for(LEASE_S / 2)
        ((kind, renewed, seconds),) = replies_to(swarm, 0, message(c.REQUEST, 50, xid, ciaddr=address), 0.5)
        assert (kind, renewed, seconds) == (c.ACK, address, LEASE_S)
    assert swarm.duplicates == []


def test_one_node_can_lease_the_whole_pool_by_borrowing():
    swarm = swarm_with_exhausted_node()
    had = [address for client in range(50, 60) if (address := bind(swarm, 0, client)) is not None]
    assert len(set(had)) == len(had)
    assert swarm.nodes[1].statistics()["ddhcp.leases.free"] == 0
    assert swarm.duplicates == []


def test_only_one_peer_sets_an_address_aside_for_a_client():
    swarm = swarm_with_exhausted_node(3, replace(CONFIG, pool=Pool(0x0A000000, 27, 8)))
    free = [node.statistics()["ddhcp.leases.free"] for node in swarm.nodes]
    assert free[0] == 0 < min(free[1:])
    ((kind, _, _),) = replies_to(swarm, 0, message(c.DISCOVER, 50, 50), 3)
    assert kind == c.OFFER
    assert sum(node.statistics()["ddhcp.leases.free"] for node in swarm.nodes) == sum(free) - 1


def test_a_lent_address_is_freed_if_the_offer_expires():
    swarm = swarm_with_exhausted_node()
    free = swarm.nodes[1].statistics()["ddhcp.leases.free"]
    ((kind, _, _),) = replies_to(swarm, 0, message(c.DISCOVER, 50, 50), 3)
    assert kind == c.OFFER
    assert swarm.nodes[1].statistics()["ddhcp.leases.free"] == free - 1
    swarm.run_for(15)
    assert swarm.nodes[1].statistics()["ddhcp.leases.free"] == free


def test_an_exhausted_peer_gets_few_borrow_requests():
    swarm = swarm_with_exhausted_node()
    while bind(swarm, 0, 50 + len(swarm.answers)) is not None:
        pass
    before = swarm.nodes[0].statistics()["direct.send_locate"]
    for client in range(20):
        swarm.client_sends(0, message(c.DISCOVER, 200 + client, client))
    swarm.run_for(28)
    asked = swarm.nodes[0].statistics()["direct.send_locate"] - before
    assert asked < 20 * 2 + 10, "client lookups and a few borrow requests"


@pytest.mark.slow
def test_nothing_is_lent_while_blocks_can_be_claimed():
    swarm = swarm_with_exhausted_node(config=replace(CONFIG, pool=Pool(0x0A000000, 24, 8)))
    for client in range(50, 70):
        assert bind(swarm, 0, client, 5) is not None
    assert "dhcp.addresses_lent" not in swarm.nodes[1].statistics()


def test_a_client_that_missed_its_offer_is_lent_the_same_address_again():
    swarm = swarm_with_exhausted_node()
    while swarm.nodes[1].statistics()["ddhcp.leases.free"] > 1:
        bind(swarm, 0, 50 + len(swarm.answers))
    ((_, missed, _),) = replies_to(swarm, 0, message(c.DISCOVER, 40, 1), 3)
    ((kind, again, _),) = replies_to(swarm, 0, message(c.DISCOVER, 40, 2), 3)
    assert (kind, again) == (c.OFFER, missed)


def test_the_per_mac_limit_applies_to_lent_addresses():
    config = replace(CONFIG, pool=Pool(0x0A000000, 27, 16), policy=Policy(limits=Limits(identities_per_mac=3)))
    swarm = swarm_with_exhausted_node(config=config)
    counts = []
    for number in range(8):
        identifier = 0x7F000000 + number
        offers = [
            offer for offer in replies_to(swarm, 0, message(c.DISCOVER, 50, number, o61=identifier), 3) if offer[1]
        ]
        for _, address, _ in offers[:1]:
            replies_to(swarm, 0, message(c.REQUEST, 50, number, o50=address, o54=SERVER_ID, o61=identifier), 0.5)
        counts.append(sum(lease.state == "leased" for lease in swarm.nodes[1].leases()))
    assert max(counts) == 3


def test_a_host_whose_reserved_address_another_node_is_claiming_is_not_lent_any_other():
    """Both servers receive the DISCOVER; only one claims the reserved address's block."""
    config = replace(CONFIG, pool=Pool(0x0A000000, 26, 8))
    swarm = VirtualSwarm(2, config)
    swarm.run_for(10)
    assert bind(swarm, 1, 50) is not None
    reserved = 0x0A00003D
    host = Reservation((message(c.DISCOVER, 50, 50).chaddr[:6],), address=reserved)
    for number in range(2):
        swarm.feed(number, e.Reconfigure(replace(config, policy=Policy(reservations=(host,)))))
    before = len(swarm.answers)
    for number in (1, 0):
        swarm.feed(number, e.DhcpReceived("client0", message(c.DISCOVER, 50, 51).encode(), 0, 0xFFFFFFFF))
    swarm.run_for(8)
    assert swarm.answers[before].message.yiaddr == reserved


def test_a_waiting_client_that_starts_over_is_answered_with_its_new_xid():
    swarm = swarm_with_exhausted_node(config=replace(CONFIG, replicas=0))
    swarm.cut = lambda sender, receiver: True
    assert replies_to(swarm, 0, message(c.DISCOVER, 50, 1), 1) == []
    (held,) = [lease.address for lease in swarm.nodes[0].leases() if lease.chaddr == chaddr(1)]
    (elsewhere,) = swarm.nodes[1].own_blocks(swarm.now)
    swarm.answers.clear()
    again = message(c.DISCOVER, 50, 2, o50=CONFIG.pool.first_address(elsewhere) + 3)  # which begins a lookup
    for each in (again, message(c.RELEASE, 1, ciaddr=held, o54=SERVER_ID)):
        swarm.feed(0, e.DhcpReceived("client0", each.encode(), 0, c.BROADCAST_ADDRESS))
    swarm.run_for(2)
    assert {(answer.message.xid, answer.message.yiaddr) for answer in swarm.answers} == {(2, held)}
