"""Subnet selection by giaddr, link selection (RFC 3527) and option 118 (RFC 3011)."""

from dataclasses import replace

import pytest

from ddhcp.core import Pool
from ddhcp.core import events as e
from ddhcp.core.policy import AddressRange, Conflicts, Network, Policy, Probe, Profile, Reservation, Subnet
from ddhcp.dhcp import constants as c
from support.segment import SERVER, SERVER_MAC, Segment, address, discover, mac, option, request

RELAY = address("10.9.0.1")
BIG = Pool(address("10.0.0.0"), 20, 32)
WARD, LAB = Network(address("10.0.4.0"), 24), Network(address("10.0.5.0"), 24)
SUBNETS = Policy(
    subnets=(
        Subnet(
            WARD, "ward", ranges=(AddressRange(address("10.0.4.100"), address("10.0.4.199")),),
            routers=(address("10.0.4.150"),), relays=(Network(address("10.0.4.1")),),
            profile=Profile({15: b"ward"}, lease_time_s=900),
        ),
        Subnet(LAB, "lab", relays=(Network(address("10.0.5.1")),)),
    )
)  # fmt: skip


def subnets(policy: Policy = SUBNETS) -> Segment:
    return Segment(policy, pool=BIG, link=e.ClientLink("client0", SERVER, 20, SERVER_MAC))


def offered(segment: Segment, **fields: object) -> object:
    """A relayed client's offer, once its subnet's block is claimed."""
    segment.send(discover(7, **fields), wait_s=0)
    segment.pass_time(4)
    return segment.replies[-1].message


def test_b11_giaddr_selects_the_subnet_and_its_options() -> None:
    """Otherwise a new address is allocated from the client's subnet (RFC 2131 4.3.1, B4)."""
    segment = subnets()
    message = offered(segment, giaddr=address("10.0.4.1"), o55=bytes((1, 3, 15, 28)))
    assert address("10.0.4.100") <= message.yiaddr <= address("10.0.4.199")  # type: ignore[attr-defined]
    options = segment.replies[-1].message.options
    assert options[1] == bytes((255, 255, 255, 0))
    assert options[28] == address("10.0.4.255").to_bytes(4, "big")
    assert options[3] == address("10.0.4.150").to_bytes(4, "big")
    assert options[15] == b"ward"
    assert segment.replies[-1].message.lease_time_s == 900
    ack = segment.ask(request(7, giaddr=address("10.0.4.1"), o50=segment.replies[-1].address, o54=SERVER))
    assert ack.kind == c.ACK


@pytest.mark.parametrize(
    ("fields", "network"),
    [
        ({"giaddr": address("10.0.5.1")}, LAB),
        ({"giaddr": address("10.0.4.1"), "o82": option(5, address("10.0.5.0").to_bytes(4, "big"))}, LAB),
        ({"giaddr": address("10.0.4.1"), "o118": address("10.0.5.0")}, LAB),
        ({"o118": address("10.0.4.0")}, WARD),
    ],
    ids=["giaddr", "link selection (RFC 3527)", "subnet selection (RFC 3011)", "subnet selection on the link"],
)
def test_b11_subnet_selection_precedence(fields: dict[str, object], network: Network) -> None:
    """RFC 3527 3, RFC 3011 2, RFC 2131 4.3.1."""
    segment = subnets(replace(SUBNETS, subnet_selection=True))
    message = offered(segment, **fields)
    assert message.yiaddr in network  # type: ignore[attr-defined]
    if "o118" in fields:
        assert message.options[118] == int(str(fields["o118"])).to_bytes(4, "big"), "echoed"  # type: ignore[attr-defined]


@pytest.mark.parametrize(
    ("relays", "giaddr", "selected", "is_one_link"),
    [
        (["10.0.4.1"], "10.0.4.1", "10.0.4.1", True),
        (["10.0.4.1", "10.9.0.1"], "10.9.0.1", "10.0.4.0", True),
        (["10.0.5.1", "10.9.0.1"], "10.9.0.1", "10.0.4.1", True),
        (["10.8.0.1", "10.9.0.1"], "10.9.0.1", "10.8.0.1", True),
        (["10.9.0.1"], "10.9.0.1", "10.0.4.1", False),
        (["10.0.5.1"], "10.0.5.1", "10.0.4.1", False),
        (["10.0.4.0/22"], "10.0.4.1", "10.0.4.1", False),
    ],
    ids=["giaddr", "network", "secondary", "unserved network", "same loopback", "same uplink", "same relay network"],
)
def test_link_selection_names_all_subnets_of_the_link_and_no_others(
    relays: list[str], giaddr: str, selected: str, is_one_link: bool
) -> None:
    listed = tuple(Network(address(x.partition("/")[0]), int(x.partition("/")[2] or 32)) for x in relays)
    host = Reservation((mac(7),), address=address("10.0.5.9"))
    policy = Policy(subnets=(Subnet(WARD, relays=listed), Subnet(LAB, relays=listed)), reservations=(host,))
    segment = subnets(policy)
    offered(segment, giaddr=address(giaddr), o82=option(5, address(selected).to_bytes(4, "big")))
    assert segment.replies[-1].address in (LAB if is_one_link else WARD)


def test_option_118_is_ignored_unless_enabled() -> None:
    """RFC 3011 6: a client that may select any subnet can exhaust it. An ignored option is not echoed."""
    message = offered(subnets(), o118=address("10.0.4.0"))
    assert message.yiaddr not in WARD  # type: ignore[attr-defined]
    assert 118 not in message.options  # type: ignore[attr-defined]


def test_option_118_for_an_unknown_subnet_gets_no_offer() -> None:
    segment = subnets(replace(SUBNETS, subnet_selection=True))
    assert segment.send(discover(o118=address("192.0.2.0"))) == []
    assert segment.why(1) == ("ignored", "no-subnet")


def test_i10_a_request_that_matches_no_subnet_is_ignored() -> None:
    policy = Policy(subnets=SUBNETS.subnets, relays=(Network(RELAY),))
    segment = subnets(policy)
    assert segment.send(discover(giaddr=RELAY)) == []
    assert segment.why(1) == ("ignored", "no-subnet")
    assert segment.send(request(giaddr=RELAY, o50=5, o12=b"x", o81=b"\4\0\0", o61=b"\0x")) == []


def test_direct_clients_get_no_address_of_a_relayed_subnet() -> None:
    segment = subnets()
    for client in range(1, 200):
        segment.send(discover(client), wait_s=0)
    segment.pass_time(8)
    assert len(segment.replies) > 150
    assert not [r for r in segment.replies if r.address in WARD or r.address in LAB]


def test_d5_a_request_for_an_address_of_another_subnet_gets_a_nak() -> None:
    segment = subnets()
    ward = offered(segment, giaddr=address("10.0.4.1")).yiaddr  # type: ignore[attr-defined]
    assert segment.ask(request(7, giaddr=address("10.0.5.1"), o50=ward)).kind == c.NAK
    assert segment.why(7) == ("refused", "wrong-network")


def test_a_client_that_moves_to_another_subnet_gets_an_address_there() -> None:
    segment = subnets()
    first = offered(segment, giaddr=address("10.0.4.1")).yiaddr  # type: ignore[attr-defined]
    segment.ask(request(7, giaddr=address("10.0.4.1"), o50=first, o54=SERVER))
    second = offered(segment, giaddr=address("10.0.5.1")).yiaddr  # type: ignore[attr-defined]
    assert (first in WARD, second in LAB) == (True, True)


def test_b7_addresses_of_relays_and_routers_are_not_leased() -> None:
    """The addresses appear only in the relay list and in option 3."""
    ward = Subnet(
        Network(address("10.0.4.0"), 27), relays=(Network(address("10.0.4.1")),),
        profile=Profile({3: address("10.0.4.2").to_bytes(4, "big")}),
    )  # fmt: skip
    segment = subnets(Policy(subnets=(ward,), conflicts=Conflicts(probe=Probe.NEVER)))
    for client in range(1, 40):
        segment.send(discover(client, giaddr=address("10.0.4.1")), wait_s=0)
    segment.pass_time(4)
    assert {reply.address for reply in segment.replies} == {address("10.0.4.0") + n for n in range(3, 31)}
    for taken in ("10.0.4.1", "10.0.4.2"):
        assert segment.ask(request(50, giaddr=address("10.0.4.1"), o50=address(taken))).kind == c.NAK


def test_a_unicast_renewal_selects_the_subnet_by_ciaddr() -> None:
    segment = subnets()
    bound = offered(segment, giaddr=address("10.0.4.1")).yiaddr  # type: ignore[attr-defined]
    segment.ask(request(7, giaddr=address("10.0.4.1"), o50=bound, o54=SERVER))
    ack = segment.ask(request(7, ciaddr=bound, o55=b"\1"), source=bound, to=SERVER)
    assert (ack.kind, ack.effect.address, ack.message.options[1]) == (c.ACK, bound, bytes((255, 255, 255, 0)))
