"""What a node tells the dashboard about a device: its move to another server, and the options of its next renewal."""

from dataclasses import replace

import pytest

from ddhcp.core import Pool
from ddhcp.core import events as e
from ddhcp.core.policy import Network, Policy, Subnet
from ddhcp.dhcp import constants as c
from support.segment import SERVER, SERVER_MAC, Segment, address, request
from support.virtual_lan import VirtualLan, mac
from support.watched_lan import WatchedLan

HOME = e.ClientLink("client0", SERVER, 24, SERVER_MAC)
GUESTS = replace(HOME, name="guests", address=address("10.0.4.1"))
SUBNETS = (
    Subnet(Network(address("10.0.0.0"), 24), "home"),
    Subnet(Network(address("10.0.4.0"), 24), "guests"),
    Subnet(Network(address("10.0.5.0"), 24), "relayed", routers=(address("10.0.5.1"),),
           relays=(Network(address("10.0.5.1")),)),
    Subnet(Network(address("10.0.6.0"), 24), "elsewhere"),
)  # fmt: skip


@pytest.mark.parametrize("restarts", [False, True])
def test_only_a_device_that_has_brought_its_lease_to_the_survivor_has_moved(restarts):
    lan = VirtualLan()
    (resident,) = lan.arrive(1, at=0)
    mover, _ = lan.arrive(2, at=1)
    if restarts:  # the store does not keep the start of a lease
        lan.start(0)
        lan.reboot([mover], at=1)
    lan.kill(1)
    lan.renew([resident, mover], at=0)
    lan.arrive(1, at=0)
    has_moved = lan.nodes[0].inspect.has_moved
    assert list(filter(has_moved, range(0x0A000080, 0x0A000100))) == [lan.held[mover]]


def test_a_change_of_server_during_the_first_grant_is_no_move():
    lan = VirtualLan()
    (device,) = lan.arrive(1, at=0)
    lan.reboot([device], at=1)
    lan.run_for(10)
    assert lan.nodes[0].inspect.place(lan.held[device]) == lan.addresses[1]
    assert not lan.nodes[0].inspect.has_moved(lan.held[device])


def test_a_renewal_gets_the_settings_of_its_own_link_and_none_in_a_subnet_that_is_not_served():
    segment = Segment(Policy(subnets=SUBNETS), pool=Pool(address("10.0.0.0"), 24, 32), link=HOME)
    segment.feed(e.ClientLinkUp(GUESTS))

    def policy(text):
        return segment.node.subnets.policy_for_renewal(request(7, ciaddr=address(text)), {})

    assert policy("10.0.0.77").server_id == HOME.address
    assert policy("10.0.4.77").server_id == GUESTS.address
    assert policy("10.0.5.77").options.get(c.OPT_ROUTER) == bytes((10, 0, 5, 1))
    assert policy("10.0.6.77") is None
    assert policy("10.0.7.77") is None
    for link in (HOME, GUESTS):
        segment.feed(e.ClientLinkDown(link.name))
    assert policy("10.0.5.77") is None


@pytest.mark.parametrize("order", [(0, 1), (1, 0)])
def test_a_device_that_has_moved_to_another_subnet_is_known_by_its_later_lease(order):
    relays = [0xAC100501, 0xAC100601]
    subnets = tuple(Subnet(Network(relay - 1, 24), relays=(Network(relay),)) for relay in relays)
    lan = WatchedLan(1, policy=Policy(subnets=subnets))
    _, later = (lan.join(1, giaddr=relays[number]) for number in order)
    assert lan.nodes[0].inspect.lease_of(mac(1).ljust(16, b"\0")).address == later


def test_a_mac_address_of_two_clients_is_known_by_a_running_lease_before_an_offer():
    lan = WatchedLan(1)
    lease_of = lan.nodes[0].inspect.lease_of
    chaddr = mac(1).ljust(16, b"\0")
    (offer,) = lan.tell(c.DISCOVER, 1, o61=b"\0host")
    assert lease_of(chaddr).address == offer.yiaddr
    leased = lan.join(1, o61=b"\0host")
    (offer,) = lan.tell(c.DISCOVER, 1, o61=b"\0guest")
    assert lease_of(chaddr).address == leased != offer.yiaddr
