"""A device has its name, whichever node grants its lease."""

from dataclasses import replace

import pytest

from ddhcp.core import Pool
from ddhcp.dhcp import constants as c
from ddhcp.swarm import NamedRenewal
from support import keyed_swarm
from support.roaming_helpers import CONFIG, SERVER_ID, claimed, lease, message, replies_to


def say(swarm, node, request, options):
    request.options.update(options)
    ((kind, address, _),) = replies_to(swarm, node, request, 3)
    assert kind in (c.OFFER, c.ACK)
    return address


def stored(swarm, address):
    return {(disk.leases[address].hostname, disk.leases[address].fqdn_flags) for disk in swarm.disks}


@pytest.mark.parametrize("in_request", [{c.OPT_HOSTNAME: b"phone"}, {}])
def test_a_borrowed_address_has_the_name_of_its_device(in_request):
    swarm = claimed(2, replace(CONFIG, pool=Pool(0x0A000000, 28, 8), spare_leases=1))
    swarm.run_for(10)
    for client in range(swarm.nodes[0].statistics()["ddhcp.leases.free"]):
        lease(swarm, 0, client)
    address = say(swarm, 0, message(c.DISCOVER, 50), {c.OPT_HOSTNAME: b"phone"})
    say(swarm, 0, message(c.REQUEST, 50, o50=address, o54=SERVER_ID), in_request)
    assert swarm.nodes[1].inspect.lease(address) is not None
    assert stored(swarm, address) == {(b"phone", -1)}


def test_a_device_is_renamed_after_roaming():
    swarm = claimed(2)
    address = lease(swarm, 0)
    for options in ({c.OPT_HOSTNAME: b"old"}, {81: b"\1\0\0new"}, {}):
        say(swarm, 1, message(c.REQUEST, ciaddr=address), options)
    assert stored(swarm, address) == {(b"new", 1)}


def test_a_node_without_the_key_renews_but_does_not_rename():
    pair = keyed_swarm.KeyedPair()
    before = pair.swarm.nodes[0].lease_at(pair.address)
    pair.receive(NamedRenewal(pair.address, 7, before.chaddr, 300, 1, b"printer", b"\0other", b"\1\1p"))
    after = pair.swarm.nodes[0].lease_at(pair.address)
    assert after.expires_at > before.expires_at
    assert (after.hostname, after.identity, after.relay_info) == (b"", before.identity, b"")
