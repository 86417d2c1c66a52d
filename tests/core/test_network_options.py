"""What clients are told of their network, router and name servers, with and without a configuration."""

from __future__ import annotations

import pytest

from ddhcp.core import Pool
from ddhcp.core import events as e
from ddhcp.core.policy import Network, Policy, Subnet
from ddhcp.dhcp import encode_option, format_option
from support.segment import SERVER, SERVER_MAC, Segment, address, discover

WIDE = Pool(address("10.0.0.0"), 20, 32)
LAB = Network(address("10.0.5.0"), 24)
GATEWAY, NAMES = address("10.0.0.254"), address("10.0.0.53")


def link(around: e.Surroundings | None, **fields) -> e.ClientLink:
    return e.ClientLink("client0", SERVER, 24, SERVER_MAC, surroundings=around, **fields)


def told(segment: Segment, **fields) -> tuple[str | None, ...]:
    """Router and name servers as a client gets them."""
    options = segment.ask(discover(o55=bytes((3, 6)), **fields)).message.options
    return tuple(format_option(code, options[code]) if code in options else None for code in (3, 6))


@pytest.mark.parametrize(
    ("around", "router", "names"),
    [
        (None, None, None),
        (e.Surroundings(), None, None),
        (e.Surroundings(forwards=True), "10.0.0.1", None),
        (e.Surroundings(gateway=GATEWAY), "10.0.0.254", None),
        (e.Surroundings(forwards=True, gateway=GATEWAY), "10.0.0.254", None),
        (e.Surroundings(forwards=True, gateway=address("192.168.0.1")), "10.0.0.1", None),
        (e.Surroundings(answers_at=(SERVER,)), None, "10.0.0.1"),
        (e.Surroundings(name_servers=(address("9.9.9.9"), NAMES)), None, "10.0.0.53"),
        (e.Surroundings(forwards=True, name_servers=(address("9.9.9.9"), NAMES)), "10.0.0.1", "9.9.9.9, 10.0.0.53"),
    ],
)
def test_what_a_client_gets_when_nothing_is_configured(around, router, names):
    assert told(Segment(link=link(around))) == (router, names)


def test_what_is_configured_goes_first_and_an_empty_value_means_none():
    around = e.Surroundings(forwards=True, answers_at=(SERVER,), name_servers=(address("9.9.9.9"),))
    configured = {3: encode_option(3, "10.0.0.9"), 6: encode_option(6, "10.0.0.8")}
    assert told(Segment(link=link(around), options=configured)) == ("10.0.0.9", "10.0.0.8")
    assert told(Segment(link=link(around), options={3: b"", 6: b""})) == (None, None)
    outside = e.Surroundings(forwards=True, name_servers=(address("9.9.9.9"),))
    assert told(Segment(link=link(outside), options={3: b""})) == (None, None), "who has no router reaches none outside"


def test_removing_an_option_removes_its_default_as_well():
    segment = Segment(link=link(e.Surroundings(forwards=True, answers_at=(SERVER,))))
    segment.feed(e.RemoveOption(3))
    assert told(segment) == (None, "10.0.0.1")


def test_a_router_is_told_only_where_it_is():
    """Everybody's router is in one of two networks; the other has that of its own."""
    relay = Network(address("10.0.5.1"))
    everybody = {3: encode_option(3, "10.0.0.1"), 121: encode_option(121, "10.9.0.0/16 via 10.0.0.7")}
    seen = []
    for routers in ((), (address("10.0.5.9"),)):
        policy = Policy(subnets=(Subnet(LAB, relays=(relay,), routers=routers),))
        segment = Segment(policy, pool=WIDE, link=link(None), options=everybody)
        assert told(segment) == ("10.0.0.1", None)
        answer = segment.send(discover(2, giaddr=relay.prefix, o55=b"\3\x79"), wait_s=10)[-1].message.options
        seen.append({code: format_option(code, answer[code]) for code in (3, 121) if code in answer})
    assert seen == [{}, {3: "10.0.5.9"}]


def test_clients_that_lack_something_are_told_of_once():
    segment = Segment(link=link(e.Surroundings(forwards=True)))
    assert [line["options"] for line in segment.logged("clients-lack-options")] == ["dns-servers"]
    segment.feed(e.ClientLinkUp(link(e.Surroundings(forwards=True), mtu=1400)))
    assert len(segment.logged("clients-lack-options")) == 1
    segment.feed(e.ClientLinkUp(link(e.Surroundings())))
    assert segment.logged("clients-lack-options")[-1]["options"] == "routers, dns-servers"
    assert Segment(link=link(None)).logged("clients-lack-options") == []


def test_the_router_is_no_clients_address():
    segment = Segment(link=link(e.Surroundings(gateway=address("10.0.0.5"))))
    assert segment.ask(discover(o50=address("10.0.0.5"))).address != address("10.0.0.5")


def test_where_options_come_from():
    around = e.Surroundings(forwards=True, answers_at=(SERVER,))
    segment = Segment(link=link(around), options={15: b"mesh"})
    (view,) = segment.node.client_networks()
    assert (view.interface, view.network) == ("client0", "10.0.0.0/24")
    assert view.options[15].because == ""
    assert view.options[3].because == "default: this node, which forwards packets"
    assert view.options[6].because == "default: this node, which has a name server"


def test_a_default_route_names_the_router_for_clients_that_know_no_routes():
    """RFC 3442: a client that understands option 121 ignores option 3; others need it."""
    around = e.Surroundings(forwards=True, gateway=GATEWAY)
    routes = encode_option(121, ["0.0.0.0/0 via 10.0.0.7"])
    assert told(Segment(link=link(around), options={121: routes})) == ("10.0.0.7", None)
