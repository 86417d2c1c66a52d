"""The source and destination of replies (RFC 2131 4.1)."""

from dataclasses import replace

import pytest

from ddhcp.core import events as e
from ddhcp.core.policy import Broadcast, Network, Policy, Profile, Reservation, Subnet
from ddhcp.dhcp import Message
from ddhcp.dhcp import constants as c
from support.segment import EVERYBODY, SERVER, SERVER_MAC, Segment, address, discover, mac, request

BROADCAST = (SERVER, SERVER, EVERYBODY, c.BROADCAST_MAC)
RELAY = address("10.7.0.1")
FAR = Subnet(Network(address("10.7.0.0"), 24), "far", relays=(Network(RELAY),))


def naks(segment: Segment, message: Message, source: int, to: int = SERVER, repeater: bytes = b"") -> list[tuple]:
    """Return option 54, the source, the destination and the destination's MAC address of each reply."""
    event = e.DhcpReceived("client0", message.encode(), source, to)
    event.repeater = repeater
    segment.replies.clear()
    segment.feed(event)
    segment.pass_time(0.5)
    assert {reply.kind for reply in segment.replies} == {c.NAK}
    return [(x.message.server_identifier, x.effect.source, x.effect.address, x.effect.mac) for x in segment.replies]


def test_e2_e7_a_nak_is_broadcast_and_has_only_permitted_fields() -> None:
    """RFC 2131 4.1, RFC 2131 4.3.2, and RFC 2131 4.3.1, Table 3."""
    segment = Segment(options={3: b"\x0a\0\0\1", 15: b"x"})
    taken = segment.lease(2)
    nak = segment.ask(request(1, o50=taken, o54=SERVER, o55=bytes((1, 3, 15)), o61=b"\0id"))
    assert (nak.effect.address, nak.effect.mac) == (EVERYBODY, b"\xff" * 6)
    assert sorted(nak.message.options) == [53, 54, 56, 61]
    assert (nak.message.yiaddr, nak.message.siaddr, nak.message.ciaddr) == (0, 0, 0)


@pytest.mark.parametrize("prefix_len", [24, 32])
@pytest.mark.parametrize("repeater", [b"", mac(9)])
def test_e11_the_nak_for_a_renewal_goes_to_its_sender_and_not_to_the_holder(prefix_len: int, repeater: bytes) -> None:
    segment = Segment(link=e.ClientLink("client0", SERVER, prefix_len, SERVER_MAC))
    taken = segment.lease(2)
    sent = naks(segment, request(1, ciaddr=taken), taken, repeater=repeater)
    assert sent == [BROADCAST, (SERVER, SERVER, taken, repeater or mac(1))]


@pytest.mark.parametrize("as_selection", [False, True])
def test_e11_the_nak_reaches_a_renewing_client_after_an_edit_and_a_probe(as_selection: bool) -> None:
    segment = Segment()
    bound = segment.lease(o61=b"\0id")
    policy = Policy(reservations=(Reservation(client_ids=(b"\0id",), address=bound + 9),))
    segment.feed(e.Reconfigure(replace(segment.config, policy=policy)))
    fields = {"o50": bound, "o54": SERVER} if as_selection else {"ciaddr": bound}
    assert segment.send(request(o61=b"\0id", **fields), source=bound, to=SERVER, wait_s=0) == []
    segment.feed(e.Reconfigure(replace(segment.config, policy=policy, lease_time_s=600)))
    segment.pass_time(0.5)
    assert (segment.replies[-1].kind, segment.replies[-1].effect.mac) == (c.NAK, mac(1))


def test_e11_after_a_renumbering_the_nak_names_the_address_that_was_asked() -> None:
    former, used = address("192.168.1.2"), address("192.168.1.100")
    segment = Segment(link=e.ClientLink("client0", SERVER, 24, SERVER_MAC, more=((former, 24),)))
    assert naks(segment, request(ciaddr=used), used, former) == [BROADCAST, (former, former, used, mac(1))]


def test_e11_the_nak_is_routed_to_a_client_behind_a_relay_unless_another_has_the_address() -> None:
    segment = Segment(Policy(subnets=(FAR,)))
    segment.send(discover(2, giaddr=RELAY), wait_s=4)
    taken = segment.lease(2, giaddr=RELAY)
    unused = address("10.8.0.100")
    assert naks(segment, request(1, ciaddr=unused), unused) == [BROADCAST, (SERVER, SERVER, unused, None)]
    assert naks(segment, request(1, ciaddr=taken), taken) == [BROADCAST]
    policy = Policy(subnets=(FAR,), reservations=(Reservation((mac(3),), address=taken),))
    segment.feed(e.Reconfigure(replace(segment.config, policy=policy)))
    assert naks(segment, request(2, ciaddr=taken), taken) == [BROADCAST, (SERVER, SERVER, taken, None)]
    segment.pass_time(1000)  # the lease ends
    assert naks(segment, request(1, ciaddr=taken), taken) == [BROADCAST, (SERVER, SERVER, taken, None)]


def test_e11_no_other_request_gets_a_second_nak() -> None:
    segment = Segment(Policy(relays=(Network(RELAY),)))
    taken = segment.lease(2)
    assert naks(segment, request(3, ciaddr=taken), taken, EVERYBODY) == [BROADCAST]
    assert naks(segment, request(4, ciaddr=taken), taken, address("10.0.0.255")) == [BROADCAST]
    assert naks(segment, request(5, ciaddr=taken), taken, address("224.0.0.1")) == [BROADCAST]
    assert naks(segment, request(6, ciaddr=taken), taken + 1) == [BROADCAST]
    assert naks(segment, request(7, o50=taken), 0) == [BROADCAST]
    assert naks(segment, request(8, ciaddr=taken, giaddr=RELAY), taken) == [(SERVER, SERVER, RELAY, None)]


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
