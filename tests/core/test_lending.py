"""Free addresses come to where clients wait: a node without any borrows one from another node for each."""

from __future__ import annotations

from dataclasses import replace

from test_roaming import SERVER_ID, asks, message

from ddhcp.core import NodeConfig, Pool
from ddhcp.core import events as e
from ddhcp.core.policy import Limits, Policy, Reservation
from ddhcp.dhcp import constants as c
from support.virtual_swarm import VirtualSwarm

LEASE_S = 120
CONFIG = NodeConfig(
    Pool(0x0A000000, 28, 8), tentative_timeout_s=3, learning_phase=False, lease_time_s=LEASE_S, spare_leases=1
)


def poor_and_rich(count=2, config=CONFIG):
    """Two blocks, one for each of the first two nodes; the clients of the first have all of its addresses."""
    swarm = VirtualSwarm(count, config)
    swarm.run_for(10)
    assert [len(node.own_blocks(swarm.now)) for node in swarm.nodes[:2]] == [1, 1]
    for client in range(1, 20):
        if swarm.nodes[0].statistics()["ddhcp.leases.free"]:
            assert bind(swarm, 0, client) is not None
    return swarm


def bind(swarm, node, client, within_s=3):
    """What a client gets that takes the first address that it is offered."""
    offers = [offer for offer in asks(swarm, node, message(c.DISCOVER, client, client), within_s) if offer[1]]
    if not offers:
        return None
    request = message(c.REQUEST, client, client, o50=offers[0][1], o54=SERVER_ID)
    ((kind, address, _),) = asks(swarm, node, request, 0.5)
    assert (kind, address) == (c.ACK, offers[0][1])
    return address


def test_a_client_at_a_node_without_free_addresses_gets_another_nodes_and_can_renew_it():
    swarm = poor_and_rich()
    address = bind(swarm, 0, 50)
    (lease,) = [lease for lease in swarm.nodes[1].leases() if lease.address == address]
    assert lease.state == "leased"
    for xid in range(3):
        swarm.run_for(LEASE_S / 2)
        ((kind, renewed, seconds),) = asks(swarm, 0, message(c.REQUEST, 50, xid, ciaddr=address), 0.5)
        assert (kind, renewed, seconds) == (c.ACK, address, LEASE_S)
    assert swarm.duplicates == []


def test_all_addresses_of_the_pool_are_leased_at_one_node_if_all_clients_come_there():
    swarm = poor_and_rich()
    had = [address for client in range(50, 60) if (address := bind(swarm, 0, client)) is not None]
    assert len(set(had)) == len(had)
    assert swarm.nodes[1].statistics()["ddhcp.leases.free"] == 0
    assert swarm.duplicates == []


def test_one_address_is_set_aside_for_a_client_whoever_could_lend_it():
    swarm = poor_and_rich(3, replace(CONFIG, pool=Pool(0x0A000000, 27, 8)))
    free = [node.statistics()["ddhcp.leases.free"] for node in swarm.nodes]
    assert free[0] == 0 < min(free[1:])
    ((kind, _, _),) = asks(swarm, 0, message(c.DISCOVER, 50, 50), 3)
    assert kind == c.OFFER
    assert sum(node.statistics()["ddhcp.leases.free"] for node in swarm.nodes) == sum(free) - 1


def test_an_address_that_its_borrower_does_not_take_is_free_again():
    swarm = poor_and_rich()
    free = swarm.nodes[1].statistics()["ddhcp.leases.free"]
    ((kind, _, _),) = asks(swarm, 0, message(c.DISCOVER, 50, 50), 3)
    assert kind == c.OFFER
    assert swarm.nodes[1].statistics()["ddhcp.leases.free"] == free - 1
    swarm.run_for(15)
    assert swarm.nodes[1].statistics()["ddhcp.leases.free"] == free


def test_who_has_none_is_not_asked_on_and_on():
    swarm = poor_and_rich()
    while bind(swarm, 0, 50 + len(swarm.answers)) is not None:
        pass
    before = swarm.nodes[0].statistics()["direct.send_locate"]
    for client in range(20):
        swarm.client_sends(0, message(c.DISCOVER, 200 + client, client))
    swarm.run_for(28)
    asked = swarm.nodes[0].statistics()["direct.send_locate"] - before
    assert asked < 20 * 2 + 10, "about their own addresses, and a few times for one to lend"


def test_nothing_is_lent_while_blocks_can_be_claimed():
    swarm = poor_and_rich(config=replace(CONFIG, pool=Pool(0x0A000000, 24, 8)))
    for client in range(50, 70):
        assert bind(swarm, 0, client, 5) is not None
    assert "dhcp.addresses_lent" not in swarm.nodes[1].statistics()


def test_a_client_that_missed_its_offer_is_lent_the_same_address_again():
    swarm = poor_and_rich()
    while swarm.nodes[1].statistics()["ddhcp.leases.free"] > 1:
        bind(swarm, 0, 50 + len(swarm.answers))
    ((_, missed, _),) = asks(swarm, 0, message(c.DISCOVER, 40, 1), 3)
    ((kind, again, _),) = asks(swarm, 0, message(c.DISCOVER, 40, 2), 3)
    assert (kind, again) == (c.OFFER, missed)


def test_one_hardware_address_borrows_no_more_addresses_than_it_may_have():
    """Under however many client identifiers: the limit of each node holds for what it lends, too."""
    config = replace(CONFIG, pool=Pool(0x0A000000, 27, 16), policy=Policy(limits=Limits(identities_per_mac=3)))
    swarm = poor_and_rich(config=config)
    counts = []
    for number in range(8):
        identifier = 0x7F000000 + number
        offers = [offer for offer in asks(swarm, 0, message(c.DISCOVER, 50, number, o61=identifier), 3) if offer[1]]
        for _, address, _ in offers[:1]:
            asks(swarm, 0, message(c.REQUEST, 50, number, o50=address, o54=SERVER_ID, o61=identifier), 0.5)
        counts.append(sum(lease.state == "leased" for lease in swarm.nodes[1].leases()))
    assert max(counts) == 3


def test_a_host_whose_reserved_address_another_node_is_claiming_is_not_lent_any_other():
    """On a LAN both servers hear the host. One claims the block, the other has nothing to do for it."""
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
