"""Client classification and the precedence of class options."""

import pytest

from ddhcp.core.policy import ClientClass, Network, Policy, Profile, Reservation
from support.segment import Segment, address, discover, mac, option

RELAY = address("10.9.0.1")


@pytest.mark.parametrize(
    ("each", "fields", "is_member"),
    [
        (ClientClass("x", vendor_prefixes=(b"PXE", b"udhcp")), {"o60": b"udhcp 1.36"}, True),
        (ClientClass("x", vendor_prefixes=(b"PXE",)), {"o60": b"xPXE"}, False),
        (ClientClass("x", vendor_prefixes=(b"PXE",)), {}, False),
        (ClientClass("x", user_classes=(b"iPXE",)), {"o77": b"iPXE"}, True),
        (ClientClass("x", user_classes=(b"iPXE",)), {"o77": b"\3abc\4iPXE"}, True),
        (ClientClass("x", mac_prefixes=(b"\x02\0\0\1",)), {}, True),
        (ClientClass("x", mac_prefixes=(b"\x02\1",)), {}, False),
        (ClientClass("x", circuit_ids=(b"7",)), {"giaddr": RELAY, "o82": option(1, b"7")}, True),
        (ClientClass("x", circuit_ids=(b"7",)), {"o82": option(1, b"7")}, False),
        (ClientClass("x", remote_ids=(b"sw1",), circuit_ids=(b"7",)), {"giaddr": RELAY, "o82": option(1, b"7")}, False),
    ],
)  # fmt: skip
def test_classes_match_vendor_class_user_class_mac_and_option_82(
    each: ClientClass, fields: dict[str, object], is_member: bool
) -> None:
    each = ClientClass(
        "x", each.vendor_prefixes, each.user_classes, each.mac_prefixes, each.circuit_ids, each.remote_ids,
        Profile({15: b"class"}),
    )  # fmt: skip
    segment = Segment(Policy(classes=(each,), relays=(Network(RELAY),)), options={15: b"everyone"})
    offer = segment.ask(discover(1, o55=b"\x0f", **fields))
    assert offer.message.options[15] == (b"class" if is_member else b"everyone")


def test_host_options_override_class_options_which_override_global_options() -> None:
    policy = Policy(
        classes=(ClientClass("x", mac_prefixes=(b"\x02",), profile=Profile({15: b"class", 6: b"\6\6\6\6"})),),
        reservations=(Reservation((mac(1),), profile=Profile({15: b"host"})),),
    )
    segment = Segment(policy, options={15: b"all", 6: b"\1\1\1\1", 42: b"\2\2\2\2"})
    options = segment.ask(discover(1, o55=bytes((15, 6, 42)))).message.options
    assert (options[15], options[6], options[42]) == (b"host", b"\6\6\6\6", b"\2\2\2\2")
