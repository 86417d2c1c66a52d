"""Subnet and range selection with several client links, shared networks and client classes."""

from dataclasses import replace

import pytest

from ddhcp.core import Pool
from ddhcp.core import events as e
from ddhcp.core.errors import ConfigError
from ddhcp.core.policy import (
    KNOWN,
    AddressRange,
    ClientClass,
    Network,
    Policy,
    Profile,
    Reservation,
    Sent,
    Subnet,
)
from ddhcp.dhcp import constants as c
from support.segment import SERVER_MAC, Reply, Segment, address, discover, mac, request

POOL = Pool(address("10.0.0.0"), 22, 32)
FIRST, SECOND, THIRD = (Network(address(f"10.0.{number}.0"), 24) for number in range(3))
MASK = bytes((255, 255, 255, 0))


def link(number: int, *more: str, **fields: object) -> e.ClientLink:
    """Return a client link in network ``number``, with secondary addresses ``more``."""
    others = tuple((address(each), 24) for each in more)
    return e.ClientLink(f"client{number}", address(f"10.0.{number}.1"), 24, SERVER_MAC, more=others, **fields)  # type: ignore[arg-type]


def on_links(*links: e.ClientLink, policy: Policy | None = None) -> Segment:
    segment = Segment(policy, pool=POOL, link=links[0])
    for each in links[1:]:
        segment.feed(e.ClientLinkUp(each))
    return segment


def offer(segment: Segment, client: int, name: str = "client0", **fields: object) -> Reply | None:
    """Return a client's OFFER, allowing time to claim a block."""
    before = len(segment.replies)
    segment.send(discover(client, **fields), wait_s=0, link=name)
    segment.pass_time(5)
    return segment.replies[-1] if len(segment.replies) > before else None


def lease(segment: Segment, client: int, name: str = "client0", **fields: object) -> int:
    found = offer(segment, client, name, **fields)
    assert found is not None
    server = found.message.server_identifier or 0
    ack = segment.ask(request(client, o50=found.address, o54=server, **fields), link=name)
    assert (ack.kind, ack.address) == (c.ACK, found.address)
    return ack.address


# -- client links -------------------------------------------------------------------------------------------


def test_each_client_link_gets_an_implicit_subnet() -> None:
    segment = on_links(link(0), link(1))
    for number, network in enumerate((FIRST, SECOND)):
        found = offer(segment, 1 + number, f"client{number}", o55=b"\1\3")
        assert found is not None
        assert found.address in network
        assert found.message.options[1] == MASK
        assert found.message.server_identifier == network.prefix + 1


def test_a_host_on_two_links_has_an_address_on_each() -> None:
    segment = on_links(link(0), link(1))
    assert lease(segment, 1, "client0") in FIRST
    assert lease(segment, 1, "client1") in SECOND
    assert lease(segment, 1, "client0") in FIRST


def test_a_client_that_moved_to_another_link_gets_a_nak() -> None:
    """RFC 2131 4.3.2: in INIT-REBOOT and REBINDING."""
    segment = on_links(link(0), link(1))
    had = lease(segment, 1, "client0")
    assert segment.ask(request(1, o50=had), link="client1").kind == c.NAK
    assert segment.ask(request(1, ciaddr=had), link="client1").kind == c.NAK


def test_rebinding_an_address_of_a_remote_subnet_gets_a_nak() -> None:
    """A broadcast without giaddr comes from the local link."""
    segment = on_links(link(0), policy=Policy(subnets=(Subnet(FIRST), Subnet(SECOND))))
    assert segment.ask(request(1, ciaddr=SECOND.prefix + 9)).kind == c.NAK


def test_implicit_and_configured_subnets_coexist() -> None:
    segment = on_links(link(0), link(1), policy=Policy(subnets=(Subnet(SECOND, "lab", profile=Profile({15: b"lab"})),)))
    assert lease(segment, 1, "client0") in FIRST
    assert lease(segment, 2, "client1") in SECOND


def test_without_a_config_file_a_single_link_serves_the_whole_pool() -> None:
    """This matches ddhcpd. With a file, the link's own network is served."""
    found = offer(on_links(link(0)), 1, o55=b"\1")
    assert found is not None
    assert found.message.options[1] == bytes((255, 255, 252, 0))
    found = offer(on_links(link(0, surroundings=e.Surroundings())), 1, o55=b"\1")
    assert found is not None
    assert (found.message.options[1], found.address in FIRST) == (MASK, True)


def test_leases_survive_a_client_link_flap() -> None:
    segment = on_links(link(0), link(1))
    had = lease(segment, 1, "client1")
    segment.feed(e.ClientLinkDown("client1"))
    segment.feed(e.ClientLinkUp(link(1)))
    assert segment.ask(request(1, o50=had), link="client1").kind == c.ACK


def test_a_link_whose_network_changes_serves_the_new_one() -> None:
    segment = on_links(link(0), link(1))
    lease(segment, 1, "client1")
    moved = e.ClientLink("client1", address("10.0.2.1"), 24, SERVER_MAC)
    segment.feed(e.ClientLinkUp(moved))
    assert lease(segment, 1, "client1") in THIRD


@pytest.mark.parametrize("subnets", [(), (Subnet(FIRST),)], ids=["no subnet", "one subnet"])
def test_a_link_outside_all_subnets_is_reported_as_no_subnet(subnets: tuple[Subnet, ...]) -> None:
    """I10: the reason must not be pool exhaustion."""
    outside = e.ClientLink("client9", address("192.0.2.1"), 24, SERVER_MAC)
    segment = on_links(link(0), outside, policy=Policy(subnets=subnets))
    assert offer(segment, 1, "client9") is None
    assert segment.why(1) == ("ignored", "no-subnet")


# -- ranges --------------------------------------------------------------------------------------------------


def ranges(first: int, last: int) -> Policy:
    return Policy(subnets=(Subnet(FIRST, ranges=(AddressRange(FIRST.prefix + first, FIRST.prefix + last),)),))


def test_a_smaller_range_takes_effect_at_the_next_renewal() -> None:
    segment = on_links(link(0), policy=ranges(10, 20))
    had = lease(segment, 1)
    assert segment.ask(request(1, ciaddr=had)).kind == c.ACK
    segment.feed(e.Reconfigure(replace(segment.config, policy=ranges(100, 110))))
    assert segment.ask(request(1, ciaddr=had)).kind == c.NAK
    assert segment.why(1) == ("refused", "outside-ranges")
    assert FIRST.prefix + 100 <= lease(segment, 1) <= FIRST.prefix + 110


def test_an_address_outside_all_ranges_gets_a_nak_from_any_node() -> None:
    """Silence would keep the client waiting (RFC 2131 4.3.2)."""
    segment = on_links(link(0), policy=ranges(10, 20))
    assert segment.ask(request(1, o50=FIRST.prefix + 200)).kind == c.NAK


# -- several subnets on one link ----------------------------------------------------------------------------


def fill(segment: Segment, clients: range, name: str = "client0") -> set[int]:
    return {lease(segment, client, name) for client in clients}


def test_when_one_subnet_of_a_link_is_full_clients_get_addresses_of_the_next() -> None:
    small = Subnet(FIRST, ranges=(AddressRange(FIRST.prefix + 10, FIRST.prefix + 12),))
    segment = on_links(link(0, "10.0.1.1"), policy=Policy(subnets=(small, Subnet(SECOND))))
    had = fill(segment, range(1, 7))
    assert sum(each in FIRST for each in had) == 3
    assert sum(each in SECOND for each in had) == 3
    assert lease(segment, 1) in FIRST, "existing clients keep their subnet"


def test_a_subnet_can_be_bound_to_an_interface_by_name() -> None:
    elsewhere = e.ClientLink("client1", address("192.0.2.1"), 24, SERVER_MAC)
    segment = on_links(link(0), elsewhere, policy=Policy(subnets=(Subnet(THIRD, interface="client1"),)))
    assert lease(segment, 1, "client1") in THIRD


def test_subnets_with_the_same_relay_form_a_shared_network() -> None:
    relay = (Network(address("10.0.1.1")),)
    small = Subnet(SECOND, relays=relay, ranges=(AddressRange(SECOND.prefix + 10, SECOND.prefix + 10),))
    segment = on_links(link(0), policy=Policy(subnets=(small, Subnet(THIRD, relays=relay))))
    assert lease(segment, 1, giaddr=address("10.0.1.1")) in SECOND
    assert lease(segment, 2, giaddr=address("10.0.1.1")) in THIRD


# -- classes ------------------------------------------------------------------------------------------------

PHONES = ClientClass("phones", vendor_prefixes=(b"phone",))
GUESTS = ClientClass("guests", none_of=(KNOWN,))
KNOWN_HOST = Reservation((mac(1),))


def test_subnets_can_be_restricted_to_classes() -> None:
    subnets = (Subnet(FIRST, only=(KNOWN,)), Subnet(SECOND, only=("guests",)))
    policy = Policy(reservations=(KNOWN_HOST,), classes=(GUESTS,), subnets=subnets)
    segment = on_links(link(0, "10.0.1.1"), policy=policy)
    assert lease(segment, 1) in FIRST
    assert lease(segment, 2) in SECOND
    assert segment.ask(request(2, o50=FIRST.prefix + 77)).kind == c.NAK


def test_a_client_excluded_from_all_subnets_gets_no_offer() -> None:
    segment = on_links(link(0), policy=Policy(reservations=(KNOWN_HOST,), subnets=(Subnet(FIRST, only=(KNOWN,)),)))
    assert offer(segment, 2) is None
    assert segment.why(2) == ("ignored", "not-in-class")


@pytest.mark.parametrize("subnets", [(), (Subnet(FIRST),)], ids=["no subnet", "in a subnet"])
def test_a_class_range_is_preferred_by_and_exclusive_to_its_members(subnets: tuple[Subnet, ...]) -> None:
    ranges = (AddressRange(FIRST.prefix + 100, FIRST.prefix + 101),)
    phones = ClientClass("phones", vendor_prefixes=(b"phone",), ranges=ranges)
    segment = on_links(link(0), policy=Policy(classes=(phones,), subnets=subnets))
    had = [lease(segment, client, o60=b"phone 7") for client in range(1, 4)]
    assert {each in ranges[0] for each in had[:2]} == {True}
    assert had[2] not in ranges[0], "members fall back to the general range"
    others = fill(segment, range(10, 60))
    assert not [each for each in others if each in ranges[0]]
    assert segment.ask(request(70, o50=ranges[0].first)).kind == c.NAK


def test_a_class_member_waits_until_a_block_of_its_range_is_claimed() -> None:
    segment = on_links(link(0), policy=Policy(subnets=(Subnet(FIRST),)))
    had = lease(segment, 1)
    taken = POOL.index_of(had)
    other = POOL.first_address((taken + 1) % 8)
    phones = ClientClass("phones", vendor_prefixes=(b"phone",), ranges=(AddressRange(other, other + 31),))
    policy = replace(segment.config.policy, classes=(phones,))
    segment.feed(e.Reconfigure(replace(segment.config, policy=policy)))
    assert lease(segment, 2, o60=b"phone") in phones.ranges[0]


@pytest.mark.parametrize(
    ("criteria", "fields", "is_member"),
    [
        ({"sent": (Sent(93, values=(b"\0\7", b"\0\x09")),)}, {"o93": b"\0\x09"}, True),
        ({"sent": (Sent(93, values=(b"\0\7",)),)}, {"o93": b"\0\x09"}, False),
        ({"sent": (Sent(12, beginnings=(b"cam-",)),)}, {"o12": b"cam-7"}, True),
        ({"sent": (Sent(43, beginnings=(b"",)),)}, {"o43": b"\1"}, True),
        ({"sent": (Sent(43, beginnings=(b"",)),)}, {}, False),
        ({"any_of": ("phones", KNOWN)}, {}, True),
        ({"all_of": ("phones", KNOWN)}, {}, False),
        ({"all_of": ("phones", KNOWN)}, {"o60": b"phone"}, True),
        ({"all_of": (KNOWN,), "none_of": ("phones",)}, {"o60": b"phone"}, False),
        ({"all_of": (KNOWN,), "none_of": ("phones",)}, {"o60": b"other"}, True),
    ],
)  # fmt: skip
def test_classes_combine_with_and_or_and_not(
    criteria: dict[str, tuple[object, ...]], fields: dict[str, bytes], is_member: bool
) -> None:
    """Client 1 is a known host."""
    found = ClientClass("found", profile=Profile({15: b"found"}), **criteria)  # type: ignore[arg-type]
    segment = on_links(link(0), policy=Policy(reservations=(KNOWN_HOST,), classes=(PHONES, found)))
    given = offer(segment, 1, o55=b"\x0f", **fields)
    assert given is not None
    assert (15 in given.message.options) == is_member


@pytest.mark.parametrize(
    "make",
    [
        lambda: Policy(classes=(ClientClass("a", any_of=("b",)), ClientClass("b", none_of=("a",)))),
        lambda: Policy(subnets=(Subnet(FIRST, only=("nobody",)),)),
        lambda: ClientClass(KNOWN, vendor_prefixes=(b"x",)),
    ],
    ids=["cycle", "undefined", "reserved name"],
)
def test_invalid_class_definitions_are_rejected(make: object) -> None:
    with pytest.raises(ConfigError):
        make()  # type: ignore[operator]


def test_two_classes_may_share_a_block_but_no_address() -> None:
    def one(name: str, first: int, last: int) -> ClientClass:
        ranges = (AddressRange(FIRST.prefix + first, FIRST.prefix + last),)
        return ClientClass(name, vendor_prefixes=(name.encode(),), ranges=ranges)

    Policy(classes=(one("a", 64, 99), one("b", 100, 127))).check_against(POOL)
    with pytest.raises(ConfigError, match="overlaps a range of class a"):
        Policy(classes=(one("a", 64, 100), one("b", 100, 127))).check_against(POOL)
