"""No node leases an address that a node has on any interface."""

from dataclasses import replace

import pytest

from ddhcp.core import Pool
from ddhcp.core import events as e
from ddhcp.dhcp import constants as c
from ddhcp.swarm import InterfaceAddress
from support.roaming_helpers import CONFIG, SERVER_ID, chaddr, claimed, lease, message, replies_to, sent

SMALL = replace(CONFIG, pool=Pool(0x0A000000, 28, 8), spare_leases=1)
USABLE = set(range(0x0A000002, 0x0A00000F))
OF_NODE = {0x0A000004, 0x0A00000C}  # one in each node's block


def configure(swarm, node, addresses, mac=b"\2bridg"):
    swarm.feed(node, e.MachineAddresses(tuple(InterfaceAddress(each, mac) for each in addresses)))
    swarm.run_for(1)


def fill(swarm, clients):
    for client in clients:
        for _, address, _ in replies_to(swarm, 0, message(c.DISCOVER, client), 1):
            replies_to(swarm, 0, message(c.REQUEST, client, o50=address, o54=SERVER_ID), 1)
    return {each.message.yiaddr for each in swarm.answers if each.message.message_type == c.ACK}


@pytest.mark.parametrize("history", ["plain", "lost message", "reboot", "ended hold"])
def test_a_full_pool_leaves_out_the_addresses_of_a_node(history):
    swarm = claimed(2, SMALL)
    swarm.loses_multicasts = history == "lost message"
    configure(swarm, 1, OF_NODE)
    swarm.loses_multicasts = False
    if history == "reboot":
        swarm.restart(0)
    if history == "ended hold":
        for event in (e.HoldAddress(address, held) for address in OF_NODE for held in (True, False)):
            swarm.feed(0, event)
    swarm.run_for(30)
    assert fill(swarm, range(15)) == USABLE - OF_NODE


def test_an_address_that_a_node_has_given_up_is_leased_again():
    swarm = claimed(2, SMALL)
    configure(swarm, 1, OF_NODE | {SERVER_ID})
    configure(swarm, 1, ())
    assert fill(swarm, range(15)) == USABLE


@pytest.mark.parametrize("keeper", [0, 1])
def test_an_address_of_two_nodes_stays_excluded_while_one_has_it(keeper):
    swarm = claimed(3, SMALL)
    for node in (keeper, 2):
        configure(swarm, node, OF_NODE)
    configure(swarm, 2, ())
    assert swarm.nodes[0]._context.node_macs.keys() == OF_NODE
    assert fill(swarm, range(15)).isdisjoint(OF_NODE)


@pytest.mark.parametrize("at", [0, 1])
def test_a_device_moves_off_the_address_of_a_new_node(at):
    swarm = claimed(3)
    address = lease(swarm, 0)
    configure(swarm, 2, [address])
    assert replies_to(swarm, at, message(c.REQUEST, ciaddr=address), 1) == [(c.NAK, 0, None)]
    assert lease(swarm, at) != address


def test_a_node_that_is_itself_a_client_keeps_its_lease():
    swarm = claimed(2)
    address = lease(swarm, 0)
    configure(swarm, 1, [address], chaddr(1)[:6])
    assert replies_to(swarm, 0, message(c.REQUEST, ciaddr=address), 1)[0][:2] == (c.ACK, address)
    assert lease(swarm, 0) == address


def test_addresses_outside_the_ranges_are_not_told():
    swarm = claimed(2)
    before = sent(swarm, "mcast.send_hello")
    configure(swarm, 1, [SERVER_ID, 0xC0A80102])
    assert sent(swarm, "mcast.send_hello") == before
