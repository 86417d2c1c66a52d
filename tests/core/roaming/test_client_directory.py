"""The client directory: two nodes per client, its registrars, record its address so that any node can find it."""

import random
from dataclasses import replace

import pytest

from ddhcp.core import Node, NodeConfig
from ddhcp.core import effects as f
from ddhcp.core import events as e
from ddhcp.core.membership.discovery import CAPABILITIES
from ddhcp.core.roaming.lease_lookup import MULTICAST_BURST
from ddhcp.core.safeguards import Safeguard
from ddhcp.dhcp import constants as c
from ddhcp.swarm import LOCATE, Found, Hello, SwarmCodec
from ddhcp.swarm.constants import CAN_SYNC
from support.roaming_helpers import POOL, SERVER_ID, chaddr, message, sent
from support.virtual_swarm import VirtualSwarm

# Without replicas, only the directory can locate a client.
CONFIG = NodeConfig(POOL, tentative_timeout_s=3, learning_phase=False, replicas=0)
LEASE_S = CONFIG.lease_time_s


def settled(count, config=CONFIG):
    """Nodes that have known each other for longer than a lease."""
    swarm = VirtualSwarm(count, config)
    swarm.run_for(LEASE_S)
    return swarm


def registrars(swarm, client):
    """The numbers of a client's registrars, as every node finds them."""
    (found,) = {node._components.directory.of(chaddr(client), swarm.now) for node in swarm.nodes}
    return [swarm.addresses.index(address) for address in found]


def client_of(swarm, *not_known_to):
    """A client none of whose registrars is one of these nodes."""
    return next(client for client in range(1, 1000) if not {*not_known_to} & {*registrars(swarm, client)})


def lease(swarm, node, client):
    address = offered(swarm, node, client, within_s=0.8)
    (ack,) = swarm.client_sends(node, message(c.REQUEST, client, 1, o50=address, o54=SERVER_ID))
    assert (ack.message_type, ack.yiaddr) == (c.ACK, address)
    return address


def renew(swarm, node, client, address):
    (ack,) = swarm.client_sends(node, message(c.REQUEST, client, 2, ciaddr=address), source=address)
    assert ack.message_type == c.ACK


def offered(swarm, node, client, within_s=0.25):
    """Return the address offered for a DISCOVER without option 50."""
    before = len(swarm.answers)
    swarm.client_sends(node, message(c.DISCOVER, client, 1))
    swarm.run_for(within_s)
    (offer,) = [answer.message for answer in swarm.answers[before:] if answer.message.chaddr == chaddr(client)]
    return offer.yiaddr


# -- roaming -------------------------------------------------------------------------------------


@pytest.mark.slow
@pytest.mark.parametrize("without", [(), (Safeguard.REGISTRARS,)], ids=["registrars", "none"])
def test_clients_that_all_move_at_once_keep_their_addresses_among_thirty_nodes(without):
    """A known client keeps its address at every node (M4)."""
    swarm = settled(30, replace(CONFIG, without=frozenset(without)))
    had = {client: lease(swarm, client % 30, client) for client in range(90)}
    before = len(swarm.answers)
    for client in had:
        swarm.feed((client + 7) % 30, e.DhcpReceived("client0", message(c.DISCOVER, client, 5).encode(), 0, 0xFFFFFFFF))
    swarm.run_for(0.25)
    offers = {answer.message.chaddr: answer.message.yiaddr for answer in swarm.answers[before:]}
    kept = [client for client, address in had.items() if offers[chaddr(client)] == address]
    assert (len(kept) == 90) is not bool(without)
    assert sent(swarm, "mcast.send_locate") == 0


@pytest.mark.slow
def test_a_new_client_is_offered_an_address_at_once_for_two_peer_packets():
    swarm = settled(8, replace(CONFIG, spare_leases=64))
    before = sent(swarm, "direct.send_pkg")
    for client in range(50):
        (offer,) = swarm.client_sends(3, message(c.DISCOVER, client))  # waits for a few milliseconds
        assert offer.message_type == c.OFFER
    assert sent(swarm, "direct.send_pkg") - before <= 100


# -- registration --------------------------------------------------------------------------------


@pytest.mark.parametrize(("lost", "expected"), [(0, [2, 2, 2, 2]), (10, [2, 4, 4, 4])])
def test_registrars_are_notified_at_the_grant_and_on_a_lossy_link_at_the_first_renewal(lost, expected):
    swarm = settled(6)
    for peer in swarm.nodes[0]._peers:
        peer.refreshes, peer.refreshes_lost = 40, lost
    client = client_of(swarm, 0)
    address = lease(swarm, 0, client)
    told = [sent(swarm, "direct.send_lookup")]
    for _ in range(3):
        swarm.run_for(LEASE_S / 2)
        renew(swarm, 0, client, address)
        told.append(sent(swarm, "direct.send_lookup"))
    assert told == expected
    for number in registrars(swarm, client):
        assert swarm.nodes[number]._components.directory.address_of(0, chaddr(client)) == address


def restart(swarm, number):
    swarm.nodes[number] = Node(CONFIG, random.Random(77))
    swarm.feed(number, e.ClientLinkUp(e.ClientLink("client0", 0x0A000001, 20, b"\x02\0\0\0\0\x01")))
    swarm.feed(number, e.Start())
    swarm.feed(number, e.ServerLinkUp(b"\x02\0\0\0\x01" + bytes((number,)), swarm.addresses[number]))


def test_clients_are_found_after_a_rolling_restart_of_their_registrars():
    """The directory is kept in memory only."""
    swarm = settled(6)
    client = client_of(swarm, 0, 1)
    address = lease(swarm, 0, client)
    for number in registrars(swarm, client):
        swarm.run_for(LEASE_S / 2)
        renew(swarm, 0, client, address)
        restart(swarm, number)
        swarm.run_for(20)
        assert offered(swarm, 1, client) == address


@pytest.mark.slow
def test_clients_are_found_after_a_new_node_becomes_their_first_registrar():
    all_seven = settled(7)
    first = next(client for client in range(1, 1000) if registrars(all_seven, client)[0] == 6)
    swarm = VirtualSwarm(7, CONFIG)
    swarm.stopped.add(6)
    swarm.cut = lambda sender, receiver: 6 in (sender, receiver)
    swarm.run_for(LEASE_S)
    address = lease(swarm, 0, first)
    swarm.run_for(10)
    swarm.stopped.discard(6)
    swarm.cut = lambda sender, receiver: False
    restart(swarm, 6)
    swarm.run_for(20)
    assert registrars(swarm, first)[0] == 6
    assert offered(swarm, 1, first) == address


# -- lookups -------------------------------------------------------------------------------------


@pytest.mark.parametrize(("loses_much", "asked"), [(False, 1), (True, 2)])
def test_the_second_registrar_is_queried_only_on_a_lossy_link(loses_much, asked):
    swarm = settled(6)
    client = client_of(swarm, 0)
    for peer in swarm.nodes[0]._peers:
        peer.refreshes, peer.refreshes_lost = 40, 10 if loses_much else 1
    before = swarm.nodes[0].statistics().get("direct.send_locate", 0)
    assert offered(swarm, 0, client)
    assert swarm.nodes[0].statistics()["direct.send_locate"] - before == asked


@pytest.mark.parametrize("died_ago_s", [1, 200])
def test_a_client_is_found_although_its_first_registrar_has_died(died_ago_s):
    swarm = settled(6)
    client = client_of(swarm, 0, 1)
    address = lease(swarm, 0, client)
    swarm.stopped.add(registrars(swarm, client)[0])
    swarm.run_for(died_ago_s)
    assert offered(swarm, 1, client) == address


def test_offers_do_not_wait_for_a_long_silent_registrar():
    """This also holds after the registrar's claims have expired."""
    swarm = settled(3)
    swarm.stopped |= {1, 2}
    swarm.run_for(100)
    for _ in range(5):
        swarm.run_for(100)
        for client in range(10):
            (offer,) = swarm.client_sends(0, message(c.DISCOVER, client))
            assert offer.message_type == c.OFFER


# -- keyless nodes -------------------------------------------------------------------------------


def test_beside_a_node_that_replicates_nothing_lookups_are_multicast_and_rate_limited():
    """This is how a node with a swarm key sees one without, which does not register its clients."""
    swarm = settled(1)
    node, keyless = swarm.nodes[0], b"\xfe\x80" + bytes(13) + b"\x55"
    codec = SwarmCodec(b"\x02\0\0\0\0\x55\0\0", POOL.prefix, POOL.prefix_len, POOL.block_size)

    def receive_from_peer(data, *, multicast=False):
        return swarm.feed(0, e.SwarmReceived(data, keyless, multicast))

    receive_from_peer(codec.write(Hello(False, CAPABILITIES & ~CAN_SYNC, bytes(8))))
    address = POOL.first_address(99) + 4
    receive_from_peer(codec.update_claim([(99, 700)]), multicast=True)
    (asked,) = [
        effect
        for effect in swarm.feed(0, e.DhcpReceived("client0", message(c.DISCOVER, 1, 8).encode(), 0, 0xFFFFFFFF))
        if isinstance(effect, f.SendMulticast) and effect.data[14] == LOCATE
    ]
    assert asked.for_ddhcp
    receive_from_peer(codec.write(Found(True, address, 8, chaddr(1), 200)))
    assert swarm.answers[-1].message.yiaddr == address
    for client in range(2, 102):
        swarm.client_sends(0, message(c.DISCOVER, client))
    assert node.statistics()["mcast.send_locate"] <= MULTICAST_BURST < 100


def test_a_large_directory_forgets_the_clients_in_free_blocks_only():
    swarm = settled(4)
    client = client_of(swarm, 0, 1)
    address = lease(swarm, 0, client)
    swarm.run_for(1)
    visitors = {
        chaddr(1000 + number): POOL.prefix + number for number in range(4000) if POOL.prefix + number != address
    }
    for number in registrars(swarm, client):
        directory = swarm.nodes[number]._components.directory
        for visitor, former in visitors.items():
            directory.register(visitor, former)
        assert sum(directory.address_of(0, visitor) is not None for visitor in visitors) < 2200
    assert offered(swarm, 1, client, within_s=0.8) == address


def test_an_address_that_goes_to_another_client_is_listed_for_that_client_alone():
    directory = settled(1).nodes[0]._components.directory
    address = POOL.first_address(3)
    directory.register(chaddr(1), address)
    directory.register(chaddr(2), address)
    assert directory.address_of(0, chaddr(1)) is None
    directory.register(chaddr(1), address + 1)
    directory.register(chaddr(2), address)
    assert [directory.address_of(0, chaddr(client)) for client in (1, 2)] == [address + 1, address]
