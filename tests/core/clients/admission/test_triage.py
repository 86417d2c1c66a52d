"""Where a DHCPv4 message waits under overload, and which earlier message it replaces."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from ddhcp.core import events as e
from ddhcp.core.priorities import NEW, RENEWING, RETURNING, SELECTING
from ddhcp.dhcp import constants as c
from support.segment import SERVER, Segment, address, discover, request, say

RELAY = address("10.9.0.1")


def place(segment, message):
    data = message if isinstance(message, bytes) else message.encode()
    return segment.node.place_of(e.DhcpReceived(segment.link.name, data, 0, SERVER), segment.now)


def test_a_client_counts_as_known_only_with_its_own_address_and_link():
    segment = Segment()
    bound, other = segment.lease(1), segment.lease(2)
    said = (
        (discover(1), RETURNING), (request(1, o50=bound), RETURNING), (request(1, ciaddr=bound), RENEWING),
        (request(1, o50=bound, o54=SERVER), SELECTING), (say(c.DECLINE, 1, o50=bound), SELECTING),
        (discover(3), NEW), (say(c.DECLINE, 3, o50=bound), NEW), (request(1, ciaddr=other), NEW),
        (request(1, ciaddr=address("192.0.2.1")), NEW), (discover(1, giaddr=RELAY), NEW),
        (discover(1, giaddr=SERVER + 1), RETURNING),
    )  # fmt: skip
    assert [place(segment, message)[0] for message, _ in said] == [priority for _, priority in said]


def test_an_offer_gives_priority_only_to_the_request_that_follows_it():
    segment = Segment()
    offered = segment.ask(discover(1)).address
    said = (request(1, o50=offered, o54=SERVER), request(2, o50=offered, o54=SERVER), discover(1))
    assert [place(segment, message)[0] for message in said] == [SELECTING, NEW, NEW]


def test_a_held_offer_gives_priority_also_when_its_discover_is_forgotten():
    segment = Segment()
    offered = segment.ask(discover(1)).address
    selection = e.DhcpReceived(segment.link.name, request(1, o50=offered, o54=SERVER).encode(), 0, SERVER)
    assert segment.node.place_of(selection, segment.now + 3600)[0] == SELECTING


def test_a_discover_or_request_replaces_only_those_of_its_own_identity_and_relay():
    segment = Segment()
    first = place(segment, discover(1, o61=b"\0a"))[1:]
    assert place(segment, discover(1, o61=b"\0a", xid=8, secs=4))[1:] == first
    assert place(segment, request(1, o12=b"name", o61=b"\0a", o50=SERVER + 1, o54=SERVER))[1:] == first
    others = (discover(1, o61=b"\0b"), discover(1, o61=b"\0a", giaddr=RELAY), say(c.DECLINE, 1, o61=b"\0a"))
    assert first not in [place(segment, message)[1:] for message in others]


def test_a_forged_message_replaces_no_renewal():
    segment = Segment()
    bound = segment.lease(1)
    renewal = place(segment, request(1, ciaddr=bound))
    assert place(segment, request(1, ciaddr=bound, secs=9)) == renewal
    forged = (request(1, ciaddr=bound, xid=8), say(c.RELEASE, 1, ciaddr=bound), discover(1))
    assert renewal[1:] not in [place(segment, message)[1:] for message in forged]


@pytest.fixture(scope="module")
def segment():
    return Segment()


@given(cut=st.integers(0, 240), rest=st.binary(max_size=40))
def test_any_datagram_has_a_place(segment, cut, rest):
    assert place(segment, discover(1).encode()[:cut] + rest)[0] == NEW
