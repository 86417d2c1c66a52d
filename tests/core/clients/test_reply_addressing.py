"""The source and destination of replies (RFC 2131 4.1)."""

from __future__ import annotations

import pytest

from ddhcp.core.policy import Broadcast, Policy, Profile
from support.segment import EVERYBODY, SERVER, Segment, address, discover, mac, request


def test_e2_e7_a_nak_is_broadcast_and_has_only_permitted_fields() -> None:
    """RFC 2131 4.1, RFC 2131 4.3.2, and RFC 2131 4.3.1, Table 3."""
    segment = Segment(options={3: b"\x0a\0\0\1", 15: b"x"})
    taken = segment.lease(2)
    nak = segment.ask(request(1, o50=taken, o54=SERVER, o55=bytes((1, 3, 15)), o61=b"\0id"))
    assert (nak.effect.address, nak.effect.mac) == (EVERYBODY, b"\xff" * 6)
    assert sorted(nak.message.options) == [53, 54, 56, 61]
    assert (nak.message.yiaddr, nak.message.siaddr, nak.message.ciaddr) == (0, 0, 0)


def test_e4_e5_the_broadcast_flag_selects_broadcast_or_unicast_to_chaddr() -> None:
    """RFC 2131 4.1."""
    segment = Segment()
    asked = segment.ask(discover(1, flags=0x8000))
    assert (asked.effect.address, asked.effect.mac, asked.message.flags) == (EVERYBODY, b"\xff" * 6, 0x8000)
    plain = segment.ask(discover(2))
    assert (plain.effect.address, plain.effect.mac) == (plain.address, mac(2))


@pytest.mark.parametrize(
    ("mode", "flags", "is_broadcast"), [(Broadcast.ALWAYS, 0, True), (Broadcast.NEVER, 0x8000, False)]
)
def test_e10_the_broadcast_setting_overrides_the_flag(mode: Broadcast, flags: int, is_broadcast: bool) -> None:
    segment = Segment(Policy(everyone=Profile(broadcast=mode)))
    assert (segment.ask(discover(flags=flags)).effect.mac == b"\xff" * 6) is is_broadcast


def test_e8_the_reply_source_is_the_interface_address() -> None:
    segment = Segment(options={54: address("10.0.0.3").to_bytes(4, "big")})
    offer = segment.ask(discover())
    assert (offer.effect.source, offer.message.server_identifier) == (SERVER, address("10.0.0.3"))
