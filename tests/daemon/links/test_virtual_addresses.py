"""A virtual address on a device of its own is served by the routes of its parent."""

from dataclasses import replace

from ddhcp.daemon.links.interfaces import Interface
from ddhcp.daemon.links.routes import carrier_of

LAN = Interface("lan0", 2, bytes(6), 1500, True, (0x0A000002, 24), None)
VRRP = Interface("vrrp1", 3, bytes(6), 1500, True, (0x0A000001, 32), None, parent=LAN.index)


def test_the_parent_carries_a_virtual_address_in_its_network():
    assert carrier_of(VRRP, [VRRP, LAN]) is LAN


def test_a_device_stands_alone_in_another_network_or_without_a_served_parent():
    elsewhere = replace(VRRP, ipv4=(0x0A000501, 24))
    assert carrier_of(elsewhere, [elsewhere, LAN]) is elsewhere
    assert carrier_of(VRRP, [VRRP]) is VRRP
