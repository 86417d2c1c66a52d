"""A client whose RELEASE was forged keeps its address."""

import pytest

from ddhcp.core import events as e
from ddhcp.dhcp import constants as c
from support.segment import SERVER, Segment, discover, mac, request, say

VICTIM, FORGER = 1, 2


def released():
    segment = Segment()
    address = segment.lease(VICTIM)
    segment.send(say(c.RELEASE, VICTIM, ciaddr=address, o54=SERVER))
    return segment, address


def renews(segment, address):
    return segment.ask(request(VICTIM, ciaddr=address), source=address).kind == c.ACK


def test_an_expired_offer_does_not_lift_the_need_for_a_probe():
    segment, address = released()
    segment.answers_for = {address: mac(VICTIM)}.get
    assert segment.ask(discover(VICTIM)).address == address
    segment.pass_time(20)
    assert segment.ask(request(FORGER, o50=address)).kind == c.NAK
    assert renews(segment, address)


def test_a_request_cannot_overtake_the_probe():
    segment, address = released()
    segment.send(discover(FORGER, o50=address), wait_s=0)
    assert segment.send(request(FORGER, o50=address, o54=SERVER), wait_s=0) == []
    assert renews(segment, address)


@pytest.mark.parametrize("kind", [c.RELEASE, c.DECLINE])
@pytest.mark.parametrize("is_overloaded", [True, False])
def test_a_lease_does_not_end_under_overload(kind, is_overloaded):
    segment = Segment()
    address = segment.lease(VICTIM)
    message = say(kind, VICTIM, ciaddr=address * (kind == c.RELEASE), o50=address, o54=SERVER)
    event = e.DhcpReceived("client0", message.encode(), 0, SERVER)
    event.is_overloaded = is_overloaded
    segment.feed(event)
    assert (segment.node.inspect.lease(address).state == "leased") == is_overloaded
