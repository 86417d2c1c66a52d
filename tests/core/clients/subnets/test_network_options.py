"""Router and DNS server options: configured values, and defaults derived from the host."""

import pytest

from ddhcp.core import Pool
from ddhcp.core import events as e
from ddhcp.core.policy import ClientClass, Network, Policy, Profile, Subnet
from ddhcp.dhcp import encode_option, format_option
from support.segment import SERVER, SERVER_MAC, Segment, address, discover

WIDE = Pool(address("10.0.0.0"), 20, 32)
LAB = Network(address("10.0.5.0"), 24)
GATEWAY, DNS_SERVER = address("10.0.0.254"), address("10.0.0.53")


def link(around: e.Surroundings | None, **fields) -> e.ClientLink:
    return e.ClientLink("client0", SERVER, 24, SERVER_MAC, surroundings=around, **fields)


def router_and_dns(segment: Segment, **fields) -> tuple[str | None, ...]:
    """Return options 3 and 6 of an OFFER as text."""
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
        (e.Surroundings(name_servers=(address("9.9.9.9"), DNS_SERVER)), None, "10.0.0.53"),
        (
            e.Surroundings(forwards=True, name_servers=(address("9.9.9.9"), DNS_SERVER)),
            "10.0.0.1",
            "9.9.9.9, 10.0.0.53",
        ),
    ],
)
def test_router_and_dns_defaults_follow_the_host_configuration(around, router, names):
    assert router_and_dns(Segment(link=link(around))) == (router, names)


def test_configured_options_override_defaults_and_an_empty_value_disables_them():
    around = e.Surroundings(forwards=True, answers_at=(SERVER,), name_servers=(address("9.9.9.9"),))
    configured = {3: encode_option(3, "10.0.0.9"), 6: encode_option(6, "10.0.0.8")}
    assert router_and_dns(Segment(link=link(around), options=configured)) == ("10.0.0.9", "10.0.0.8")
    assert router_and_dns(Segment(link=link(around), options={3: b"", 6: b""})) == (None, None)
    outside = e.Surroundings(forwards=True, name_servers=(address("9.9.9.9"),))
    assert router_and_dns(Segment(link=link(outside), options={3: b""})) == (None, None), (
        "off-link DNS servers need a router"
    )


def test_removing_an_option_removes_its_default_as_well():
    segment = Segment(link=link(e.Surroundings(forwards=True, answers_at=(SERVER,))))
    segment.feed(e.RemoveOption(3))
    assert router_and_dns(segment) == (None, "10.0.0.1")


def test_a_global_router_is_sent_only_in_its_own_subnet():
    relay = Network(address("10.0.5.1"))
    global_options = {3: encode_option(3, "10.0.0.1"), 121: encode_option(121, "10.9.0.0/16 via 10.0.0.7")}
    seen = []
    for routers in ((), (address("10.0.5.9"),)):
        policy = Policy(subnets=(Subnet(LAB, relays=(relay,), routers=routers),))
        segment = Segment(policy, pool=WIDE, link=link(None), options=global_options)
        assert router_and_dns(segment) == ("10.0.0.1", None)
        answer = segment.send(discover(2, giaddr=relay.prefix, o55=b"\3\x79"), wait_s=10)[-1].message.options
        seen.append({code: format_option(code, answer[code]) for code in (3, 121) if code in answer})
    assert seen == [{}, {3: "10.0.5.9"}]


def test_missing_router_or_dns_options_are_logged_once():
    segment = Segment(link=link(e.Surroundings(forwards=True)))
    assert [line["options"] for line in segment.logged("clients-lack-options")] == ["dns-servers"]
    segment.feed(e.ClientLinkUp(link(e.Surroundings(forwards=True), mtu=1400)))
    assert len(segment.logged("clients-lack-options")) == 1
    segment.feed(e.ClientLinkUp(link(e.Surroundings())))
    assert segment.logged("clients-lack-options")[-1]["options"] == "routers, dns-servers"
    assert Segment(link=link(None)).logged("clients-lack-options") == []


def test_the_router_address_is_not_offered():
    segment = Segment(link=link(e.Surroundings(gateway=address("10.0.0.5"))))
    assert segment.ask(discover(o50=address("10.0.0.5"))).address != address("10.0.0.5")


@pytest.mark.parametrize("in_class", [False, True])
def test_the_boot_server_address_is_not_offered(in_class):
    wanted = Segment().ask(discover()).address
    boot = Profile(next_server=wanted)
    policy = Policy(classes=(ClientClass("pxe", (b"PXEClient",), profile=boot),)) if in_class else Policy(everyone=boot)
    assert Segment(policy).ask(discover(o50=wanted)).address != wanted


def test_each_default_option_reports_its_origin():
    around = e.Surroundings(forwards=True, answers_at=(SERVER,))
    segment = Segment(link=link(around), options={15: b"mesh"})
    (view,) = segment.node.client_networks()
    assert (view.interface, view.network) == ("client0", "10.0.0.0/24")
    assert view.options[15].because == ""
    assert view.options[3].because == "default: this server, which forwards packets"
    assert view.options[6].because == "default: this server, which has a name server"


def test_a_default_route_in_option_121_also_sets_option_3():
    """RFC 3442: a client that understands option 121 ignores option 3; others need it."""
    around = e.Surroundings(forwards=True, gateway=GATEWAY)
    routes = encode_option(121, ["0.0.0.0/0 via 10.0.0.7"])
    assert router_and_dns(Segment(link=link(around), options={121: routes})) == ("10.0.0.7", None)
