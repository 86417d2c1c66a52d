"""Ignored message fields, the client FQDN option, and invalid runtime options. Brackets name Kea's equivalent tests."""

import pytest

from ddhcp.core import events as e
from ddhcp.dhcp import constants as c
from support.segment import SERVER, Segment, address, discover

OTHER = address("192.0.2.7")


def test_a14_a_server_identifier_in_a_discover_is_ignored() -> None:
    """RFC 2131 Table 5 forbids the option there."""
    assert Segment().ask(discover(o54=OTHER)).kind == c.OFFER


@pytest.mark.parametrize("secs", [0, 1, 256, 65535])
def test_a16_secs_and_hops_are_ignored(secs: int) -> None:
    assert Segment().ask(discover(secs=secs, hops=16)).message.secs == 0


def test_c18_a_name_is_completed_with_the_domain() -> None:
    """RFC 4702 4 [fqdn]: no DNS updates (N), the client's encoding, response codes 255."""
    segment = Segment(options={15: b"mesh.example"})
    assert segment.ask(discover(o81=b"\4\0\0\3foo")).message.options[81] == b"\x0c\xff\xff\3foo\4mesh\7example\0"
    assert segment.ask(discover(2, o81=b"\1\0\0foo")).message.options[81] == b"\x0a\xff\xfffoo.mesh.example."
    assert 81 not in segment.ask(discover(3)).message.options


@pytest.mark.parametrize("value", [b"", b"\x0a", b"\x0a\0\0\3\4", bytes(255)])
@pytest.mark.parametrize("code", [51, 54])
def test_a_runtime_option_51_or_54_of_invalid_length_is_ignored(code: int, value: bytes) -> None:
    segment = Segment()
    segment.feed(e.SetOption(code, value))
    offer = segment.ask(discover()).message
    assert (offer.server_identifier, offer.lease_time_s) == (SERVER, 300)
    segment.feed(e.SetOption(54, address("10.0.0.3").to_bytes(4, "big")))
    assert segment.ask(discover()).message.server_identifier == address("10.0.0.3")
