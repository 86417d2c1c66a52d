"""Relay agents, option 82 and the server identifier."""

from dataclasses import replace

import pytest

from ddhcp.core import events as e
from ddhcp.core.policy import ClientClass, Network, Policy
from ddhcp.dhcp import constants as c
from support.segment import SERVER, SERVER_MAC, Segment, address, discover, mac, option, request, say

RELAY = address("10.9.0.1")
RELAYED = Policy(relays=(Network(RELAY),))


def test_i27_only_configured_relays_are_answered() -> None:
    """A18: the drop has a reason."""
    segment = Segment(RELAYED)
    assert segment.send(discover(giaddr=address("10.9.0.2"))) == []
    assert segment.why(1) == ("ignored", "relay-not-allowed")
    assert segment.ask(discover(giaddr=RELAY)).kind == c.OFFER


def test_a_relay_that_was_served_is_ignored_once_a_reload_removes_it() -> None:
    segment = Segment(RELAYED)
    assert segment.ask(discover(giaddr=RELAY)).kind == c.OFFER
    segment.feed(e.Reconfigure(replace(segment.node.config, policy=Policy())))
    assert segment.send(discover(2, giaddr=RELAY)) == []
    assert segment.why(2) == ("ignored", "relay-not-allowed")


def test_a17_a_giaddr_equal_to_the_server_address_is_ignored() -> None:
    segment = Segment(Policy(relays=(Network(0, 0),)))
    assert segment.send(discover(giaddr=SERVER)) == []
    assert segment.why(1) == ("ignored", "own-giaddr")


def test_e1_c14_replies_go_to_the_relay_and_echo_option_82() -> None:
    """RFC 2131 4.1, RFC 3046 2.2 [relayAgentInfoEcho]: to the relay's port 67, option 82 last and unaltered."""
    segment = Segment(RELAYED)
    information = option(1, b"port 7") + option(2, b"")
    offer = segment.ask(discover(giaddr=RELAY, o82=information, o61=b"\0id"))
    assert (offer.effect.address, offer.effect.port, offer.effect.mac) == (RELAY, 67, None)
    assert (offer.message.giaddr, offer.message.options[82]) == (RELAY, information)
    assert list(offer.message.options)[-1] == 82
    ack = segment.ask(request(giaddr=RELAY, o50=offer.address, o54=SERVER, o82=information, o61=b"\0id"))
    assert ack.message.options[82] == information
    nak = segment.ask(request(giaddr=RELAY, o50=address("192.168.0.1"), o82=information, o61=b"\0id"))
    assert (nak.effect.address, nak.effect.port, nak.message.flags, nak.message.options[82]) == (
        RELAY, 67, 0x8000, information,
    )  # fmt: skip


def test_c14_giaddr_and_option_82_are_logged() -> None:
    """RFC 3046 3.1: an operator finds the port of a client that was served, and of one that was not."""
    segment = Segment(Policy(relays=(Network(RELAY),), denied=frozenset({mac(3)})))
    added = {"giaddr": RELAY, "o82": option(1, b"port 7") + option(2, b"")}
    offer = segment.ask(discover(**added))
    segment.ask(request(o50=offer.address, o54=SERVER, **added))
    segment.ask(request(o50=address("192.168.0.1"), **added))
    segment.send(discover(3, **added))
    segment.lease(4)
    told = [segment.logged(event)[0] for event in ("lease-granted", "lease-refused", "client-ignored")]
    assert [(x["relay"], x["relay_info"]) for x in told] == [("10.9.0.1", "1=706f72742037, 2=")] * 3
    assert "relay" not in segment.logged("lease-granted")[-1]


def test_c3_the_address_of_any_client_link_is_accepted_as_server_identifier() -> None:
    """All nodes may have one server identifier (RFC 2131 4.1, M1)."""
    segment = Segment()
    elsewhere = address("172.16.0.1")
    segment.feed(e.ClientLinkUp(e.ClientLink("client1", elsewhere, 24, SERVER_MAC)))
    offer = segment.ask(discover())
    assert segment.ask(request(o50=offer.address, o54=elsewhere)).kind == c.ACK
    assert segment.send(request(o50=offer.address, o54=elsewhere + 1)) == []


def test_c3_a_secondary_address_is_accepted_as_server_identifier() -> None:
    """RFC 2131 4.1: in a REQUEST, and in a RELEASE."""
    other = address("10.9.0.1")
    segment = Segment(link=e.ClientLink("client0", SERVER, 24, SERVER_MAC, more=((other, 16),)))
    offer = segment.ask(discover())
    assert segment.ask(request(o50=offer.address, o54=other)).kind == c.ACK
    segment.send(say(c.RELEASE, ciaddr=offer.address, o54=other))
    assert [lease.state for lease in segment.node.leases()] == ["released"]


def test_c3_a_configured_server_identifier_is_sent_and_accepted() -> None:
    """M1: with an anycast identifier, a roaming client renews at its local node."""
    anycast = address("172.16.0.1")
    segment = Segment(options={c.OPT_SERVER_ID: anycast.to_bytes(4, "big")})
    offer = segment.ask(discover())
    assert offer.message.server_identifier == anycast
    ack = segment.ask(request(o50=offer.address, o54=anycast))
    assert (ack.kind, ack.message.server_identifier) == (c.ACK, anycast)


def test_c3_server_identifier_override() -> None:
    """RFC 5107: sub-option 11 sets option 54."""
    segment = Segment(RELAYED)
    information = option(11, RELAY.to_bytes(4, "big"))
    offer = segment.ask(discover(giaddr=RELAY, o82=information))
    assert offer.message.server_identifier == RELAY
    ack = segment.ask(request(giaddr=RELAY, o50=offer.address, o54=RELAY, o82=information))
    assert (ack.kind, ack.message.server_identifier) == (c.ACK, RELAY)


@pytest.mark.parametrize("kind", [c.RELEASE, c.DECLINE])
def test_c3_release_and_decline_accept_the_overridden_server_identifier(kind: int) -> None:
    segment = Segment(RELAYED)
    information = option(11, RELAY.to_bytes(4, "big"))
    offer = segment.ask(discover(giaddr=RELAY, o82=information))
    segment.ask(request(giaddr=RELAY, o50=offer.address, o54=RELAY, o82=information))
    address = {"ciaddr": offer.address} if kind == c.RELEASE else {"o50": offer.address}
    segment.send(say(kind, giaddr=RELAY, o54=RELAY, o82=information, **address))
    (lease,) = segment.node.leases()
    assert lease.state == ("released" if kind == c.RELEASE else "declined")


def test_c14_option_82_without_giaddr_is_echoed_but_not_trusted() -> None:
    """RFC 3046 2.2: a relay may add the option to a unicast without setting giaddr."""
    policy = Policy(classes=(ClientClass("port", circuit_ids=(b"a",), deny=True),))
    segment = Segment(policy)
    offer = segment.ask(discover(o82=option(1, b"a") + option(11, RELAY.to_bytes(4, "big"))))
    assert (offer.message.options[82], offer.message.server_identifier) == (
        option(1, b"a") + option(11, RELAY.to_bytes(4, "big")), SERVER,
    )  # fmt: skip
