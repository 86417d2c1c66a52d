"""Merging of global, subnet, class and host options."""

from typing import Any

import pytest

from ddhcp.core import events as e
from ddhcp.core.policy import ClientClass, Policy, Profile, Reservation
from support.segment import SERVER, Segment, discover, mac

ROUTER, DNS_SERVER = b"\x0a\0\0\x01", b"\x0a\0\0\x05"
PARAMETER_LIST = bytes((1, 3, 6, 28))


def offered(segment: Segment, client: int) -> dict[int, bytes]:
    return segment.ask(discover(client, o55=PARAMETER_LIST)).message.options


def test_an_empty_value_removes_an_inherited_option():
    policy = Policy(
        classes=(ClientClass("isolated", mac_prefixes=(mac(0)[:5] + b"\x07",), profile=Profile({3: b""})),),
        reservations=(Reservation(hardware_addresses=(mac(8),), profile=Profile({3: ROUTER, 6: b""})),),
    )
    segment = Segment(policy, options={3: ROUTER, 6: DNS_SERVER, 28: b""})
    assert {3, 6, 28} & offered(segment, 1).keys() == {3, 6}
    assert {3, 6} & offered(segment, 7).keys() == {6}
    assert {3, 6} & offered(segment, 8).keys() == {3}
    segment.feed(e.SetOption(3, b""))
    assert {3, 6} & offered(segment, 2).keys() == {6}
    assert {3, 6} & offered(segment, 8).keys() == {3}, "the reservation sets its own router"
    assert 3 not in segment.node.options()


def test_a_client_without_a_parameter_request_list_gets_all_its_options():
    """An IP phone that omits option 55 still needs its provisioning server."""
    phones = ClientClass("phones", vendor_prefixes=(b"phone",), profile=Profile({66: b"tftp.example", 43: b"\1\1\1"}))
    segment = Segment(
        Policy(classes=(phones,)), options={3: ROUTER, 42: DNS_SERVER, 121: b"\x08\x0a\x0a\0\0\2", 108: b"\0\0\1\0"}
    )
    options = segment.ask(discover(1, o60=b"phone")).message.options
    assert {3, 42, 43, 66, 121} <= options.keys()
    assert not {108, 249} & options.keys(), "108 would disable IPv4, and 249 duplicates 121"
    assert not {43, 66} & segment.ask(discover(2)).message.options.keys()
    assert 42 not in segment.ask(discover(3, o60=b"phone", o55=b"\3")).message.options


@pytest.mark.parametrize(
    ("given", "wanted"),
    [
        ({"boot_file": b"pxelinux.0"}, SERVER),
        ({"boot_file": b"pxelinux.0", "next_server": 5}, 5),
        ({"boot_file": b"pxelinux.0", "next_server": 0}, 0),
        ({"boot_file": b"pxelinux.0", "server_name": b"tftp.example"}, 0),
        ({"boot_file": b"pxelinux.0", "options": {66: b"tftp.example"}}, 0),
        ({"boot_file": b"http://boot.example/ipxe.efi"}, 0),
        ({"options": {66: b"10.0.0.9", 67: b"boot.efi"}}, 0x0A000009),
        ({"options": {66: b"10.0.0.9", 67: b"boot.efi"}, "next_server": 0}, 0),
        ({"boot_file": b"pxelinux.0", "server_name": b"10.0.0.9"}, 0x0A000009),
        ({"options": {66: b"10.0.0.9"}}, 0),
        ({"options": {66: b"\xff\0\0\1", 67: b"boot.efi"}}, 0),
        ({}, 0),
    ],
)
def test_siaddr_defaults_to_the_named_server_or_this_one_when_a_boot_file_is_set(given: dict[str, Any], wanted: int):
    """PXE firmware does not boot without a next server."""
    segment = Segment(Policy(classes=(ClientClass("all", mac_prefixes=(b"\2",), profile=Profile(**given)),)))
    assert segment.ask(discover(1)).message.siaddr == wanted
