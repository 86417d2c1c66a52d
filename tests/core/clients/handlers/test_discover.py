"""DISCOVER: the choice of the offered address, rapid commit and IPv6-only. Brackets name Kea's equivalent tests."""

import pytest

from ddhcp.core import Pool
from ddhcp.core.policy import Conflicts, Network, Policy, Probe, Profile, Reservation
from ddhcp.dhcp import constants as c
from support.segment import POOL, Segment, address, chaddr_of, discover, mac, say

UNPROBED = Policy(conflicts=Conflicts(probe=Probe.NEVER))


def test_b1_the_current_binding_is_offered_first() -> None:
    """RFC 2131 4.3.1."""
    segment = Segment()
    bound = segment.lease()
    assert segment.ask(discover(o50=bound + 1)).address == bound


def test_b2_the_previous_binding_is_preferred_to_the_requested_address() -> None:
    """RFC 2131 4.3.1."""
    segment = Segment()
    bound = segment.lease()
    segment.send(say(c.RELEASE, ciaddr=bound))
    assert segment.ask(discover(o50=bound + 1)).address == bound


def test_b2_a_reassigned_previous_address_is_not_offered() -> None:
    segment = Segment()
    bound = segment.lease(1)
    segment.send(say(c.RELEASE, 1, ciaddr=bound))
    assert segment.ask(discover(2, o50=bound)).address == bound
    assert segment.ask(discover(1)).address != bound


def test_b3_a_new_client_is_offered_its_requested_address() -> None:
    """RFC 2131 4.3.1."""
    segment = Segment()
    index = POOL.index_of(segment.ask(discover(9)).address)
    wanted = POOL.first_address(index) + 17
    assert segment.ask(discover(o50=wanted)).address == wanted


@pytest.mark.parametrize("hint", ["0.0.0.0", "255.255.255.255", "127.0.0.1", "224.0.0.1", "10.0.0.0", "10.0.0.255",
                                  "10.0.0.1", "192.168.1.1"])  # fmt: skip
def test_b3_i31_an_invalid_requested_address_is_ignored(hint: str) -> None:
    """[DiscoverInvalidHint]"""
    segment = Segment()
    offered = segment.ask(discover(o50=address(hint))).address
    assert offered != address(hint)
    assert offered in POOL


def test_b6_a_server_without_stored_leases_offers_the_same_address_again() -> None:
    offered = []
    for client in (1, 2, 3, 1, 2, 3):
        segment = Segment()
        segment.pass_time(2)  # until its stock of probed addresses is complete
        offered.append(segment.ask(discover(client)).address)
    assert offered[:3] == offered[3:]
    assert len(set(offered)) == 3


def test_b6_the_least_recently_used_address_is_reused_first() -> None:
    segment = Segment(UNPROBED, pool=Pool(POOL.prefix, 29, 8))
    held = {client: segment.lease(client) for client in range(1, 6)}
    for client in (3, 1, 5):
        segment.send(say(c.RELEASE, client, ciaddr=held[client]))
    assert [segment.lease(client) for client in (11, 12, 13)] == [held[3], held[1], held[5]]


def test_b7_addresses_ending_in_0_or_255_are_not_offered_in_a_large_pool() -> None:
    """Windows cannot use such addresses (Q21)."""
    segment = Segment(UNPROBED, pool=Pool(address("10.0.0.0"), 22, 128))
    for client in range(1, 600):
        segment.send(discover(client), wait_s=0)
    segment.pass_time(4)
    offered = {reply.address for reply in segment.replies}
    assert len(offered) > 500
    assert not {one & 0xFF for one in offered} & {0, 255}


def test_b7_network_broadcast_server_and_router_addresses_are_not_offered() -> None:
    segment = Segment(UNPROBED, pool=Pool(POOL.prefix, 29, 8), options={3: address("10.0.0.2").to_bytes(4, "big")})
    offered = {reply.address for client in range(1, 12) for reply in segment.send(discover(client))}
    assert offered == {POOL.prefix + n for n in (3, 4, 5, 6)}


def test_b9_a_repeated_discover_gets_the_same_offer() -> None:
    """RFC 2131 4.3.1."""
    segment = Segment()
    assert segment.ask(discover(xid=1)).address == segment.ask(discover(xid=2)).address


def test_b10_pool_exhaustion_gives_no_reply_and_is_reported() -> None:
    segment = Segment(UNPROBED, pool=Pool(POOL.prefix, 30, 4))
    segment.lease(1)
    for _ in range(3):
        assert segment.send(discover(2), wait_s=0) == []
    assert segment.why(2) == ("waiting", "no-free-address")
    assert segment.count("dhcp.no_address") == 3
    waiting = {"mac": mac(2).hex(":").upper(), "network": str(Network(POOL.prefix, 30)), "link": "client0"}
    assert segment.logged("client-waiting")[-1:] == [waiting]
    assert len(segment.logged("client-waiting")) == 1, "retransmissions are not logged"


def test_b10_a_waiting_client_is_offered_the_first_freed_address() -> None:
    segment = Segment(UNPROBED, pool=Pool(POOL.prefix, 30, 4))
    bound = segment.lease(1)
    segment.send(discover(2), wait_s=0)
    (reply,) = segment.send(say(c.RELEASE, 1, ciaddr=bound))
    assert (reply.kind, reply.message.chaddr, reply.address) == (c.OFFER, chaddr_of(2), bound)


def test_a_client_that_chooses_another_server_no_longer_waits() -> None:
    segment = Segment(UNPROBED, pool=Pool(POOL.prefix, 30, 4))
    bound = segment.lease(1)
    segment.send(discover(2), wait_s=0)
    segment.send(say(c.REQUEST, 2, o50=address("10.0.0.77"), o54=address("10.0.0.99")), wait_s=0)
    assert segment.node.inspect.totals().clients_waiting == 0
    assert segment.send(say(c.RELEASE, 1, ciaddr=bound)) == []


def test_many_discovers_of_one_client_take_one_address() -> None:
    """[ManyDiscovers]"""
    segment = Segment()
    assert len({segment.ask(discover(xid=number)).address for number in range(10)}) == 1


def test_c17_rapid_commit() -> None:
    """RFC 4039 4, M10: an ACK with option 80, only if requested and enabled."""
    segment = Segment(Policy(rapid_commit=True))
    ack = segment.ask(discover(o80=b""))
    assert (ack.kind, ack.message.options[80], ack.effect.durable) == (c.ACK, b"", True)
    assert [lease.state for lease in segment.node.leases()] == ["leased"]
    assert segment.ask(discover(2)).kind == c.OFFER
    assert Segment().ask(discover(o80=b"")).kind == c.OFFER


def test_c16_q8_ipv6_only_preferred_allocates_no_address() -> None:
    """RFC 8925 3.3 [v6OnlyPreferred]: option 108 is sent only if configured and requested."""
    segment = Segment(Policy(everyone=Profile(v6only_wait_s=0)))
    offer = segment.ask(discover(o55=bytes((1, 108))))
    assert (offer.kind, offer.address, offer.message.options[108]) == (c.OFFER, 0, bytes(4))
    assert segment.node.leases() == []
    plain = segment.ask(discover(2, o55=b"\1"))
    assert plain.address
    assert 108 not in plain.message.options
    assert 108 not in Segment().ask(discover(o55=bytes((1, 108)))).message.options


def test_option_108_of_a_host_wins_over_the_inherited_setting() -> None:
    hosts = (
        Reservation((mac(1),), profile=Profile({108: b""})),
        Reservation((mac(2),), profile=Profile({108: bytes(4)})),
    )
    segment = Segment(Policy(everyone=Profile(v6only_wait_s=1800), reservations=hosts))
    offers = [segment.ask(discover(client, o55=bytes((1, 108)))) for client in (1, 2, 3)]
    assert [(bool(x.address), x.message.options.get(108)) for x in offers] == [
        (True, None),
        (False, bytes(4)),
        (False, (1800).to_bytes(4, "big")),
    ]
