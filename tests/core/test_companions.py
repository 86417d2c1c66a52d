"""Two servers on one Ethernet: which answers a new client, what both keep from clients, and what they compare."""

from __future__ import annotations

import pytest

from ddhcp.core import Pool
from ddhcp.core import events as e
from ddhcp.core.clients.admission.load_balancing import DEFER_S, MAX_MISSED
from ddhcp.core.policy import Policy
from ddhcp.dhcp import constants as c
from ddhcp.swarm import CAN_CONSENT, Hello, ServedLink, SwarmCodec
from support.segment import NODE_MAC, SERVER, Segment, address, discover, request

POOL = Pool(0x0A000000, 26, 64)  # one block, so that this node has all of it
OTHER_SERVER = address("10.0.0.2")
OTHER = b"\xfe\x80" + bytes(13) + b"\x77"
OTHER_ID = b"\x02\0\0\0\x09\x09\0\0"
LAN = e.ClientLink("eth0", SERVER, 26, NODE_MAC)  # on which the servers talk to each other as well
CLIENTS = range(1, 31)
AT_ONCE_S = 0.4  # with a question to other nodes before the answer


def say_hello(
    segment: Segment, *served: int, terms: bytes = bytes(8), is_leaving: bool = False, prefix_len: int = 26
) -> None:
    links = tuple(ServedLink(each, prefix_len, terms) for each in served)
    message = Hello(False, CAN_CONSENT, bytes(8), "ddhcp", served=links, is_leaving=is_leaving)
    codec = SwarmCodec(OTHER_ID, POOL.prefix, POOL.prefix_len, POOL.block_size)
    segment.feed(e.SwarmReceived(codec.write(message), OTHER, True))


def segment_of_two(link: e.ClientLink = LAN, **config: object) -> Segment:
    segment = Segment(pool=POOL, link=link, **config)
    say_hello(segment, OTHER_SERVER)
    return segment


def is_answered_first(segment: Segment, client: int, **options: bytes) -> bool:
    """Whether this node answers a DISCOVER without waiting for the other."""
    return bool(segment.send(discover(client, **options), wait_s=AT_ONCE_S))


def take_the_others(segment: Segment, client: int) -> None:
    """The client goes on with an offer of the other server."""
    segment.send(request(client, o50=address("10.0.0.40"), o54=OTHER_SERVER), wait_s=0)


def answered_first(segment: Segment, clients: range = CLIENTS) -> list[int]:
    """Those of the clients whom this node answers first. The others go on with the other server."""
    found = []
    for client in clients:
        if is_answered_first(segment, client):
            found.append(client)
        else:
            take_the_others(segment, client)
    return found


def test_each_new_client_is_answered_by_one_of_the_two() -> None:
    segment = segment_of_two()
    first = answered_first(segment)
    assert len(CLIENTS) / 4 < len(first) < len(CLIENTS) * 3 / 4
    segment.pass_time(2 * DEFER_S)
    assert len(segment.replies) == len(first), "nobody who goes on with the other is offered an address"


def test_who_is_not_answered_by_the_other_is_answered_after_a_moment() -> None:
    segment = segment_of_two()
    late = next(client for client in CLIENTS if not is_answered_first(segment, client))
    before = len(segment.replies)
    assert segment.send(discover(late), wait_s=0) == [], "asking again changes nothing"
    segment.pass_time(DEFER_S)
    (offer,) = segment.replies[before:]
    assert (offer.kind, offer.message.chaddr) == (c.OFFER, discover(late).chaddr)


def test_nobody_waits_for_a_server_that_is_silent() -> None:
    segment = segment_of_two()
    waited = 0
    for client in CLIENTS:
        waited += not is_answered_first(segment, client)
        segment.pass_time(DEFER_S)
    assert waited == MAX_MISSED
    say_hello(segment, OTHER_SERVER)
    assert len(answered_first(segment, range(31, 61))) < 30, "it is there again"


def test_nobody_waits_for_a_server_that_has_stopped() -> None:
    segment = segment_of_two()
    say_hello(segment, OTHER_SERVER, is_leaving=True)
    assert len(answered_first(segment)) == len(CLIENTS)


@pytest.mark.parametrize(
    ("link", "served"),
    [(e.ClientLink("client0", SERVER, 26, b"\2" * 6), OTHER_SERVER), (LAN, SERVER), (LAN, address("10.9.0.2"))],
    ids=["another link", "the same address, as in a mesh", "another network"],
)
def test_servers_elsewhere_change_nothing(link: e.ClientLink, served: int) -> None:
    segment = Segment(pool=POOL, link=link)
    say_hello(segment, served)
    assert len(answered_first(segment)) == len(CLIENTS)


def test_a_client_that_takes_the_others_offer_shows_that_it_is_on_the_same_link() -> None:
    segment = segment_of_two(e.ClientLink("client0", SERVER, 26, b"\2" * 6))
    segment.send(request(99, o50=address("10.0.0.40"), o54=OTHER_SERVER), wait_s=0)
    assert len(answered_first(segment)) < len(CLIENTS)


def test_a_server_that_stands_in_leases_nothing_at_once() -> None:
    """With rapid commit the first may have leased an address without anybody else hearing of it."""
    segment = segment_of_two(policy=Policy(rapid_commit=True))
    kinds = set()
    for client in CLIENTS[:10]:
        is_first = is_answered_first(segment, client, o80=b"")
        segment.pass_time(DEFER_S)
        kinds.add((is_first, segment.replies[-1].kind))
    assert kinds == {(True, c.ACK), (False, c.OFFER)}


def test_no_client_gets_the_address_of_the_other_server() -> None:
    segment = segment_of_two()
    say_hello(segment, OTHER_SERVER, is_leaving=True)  # switched off, it still has its address
    leased = {segment.lease(client) for client in range(1, 61)}
    assert len(leased) == 60
    assert not leased & {SERVER, OTHER_SERVER}
    assert segment.send(discover(70, o50=OTHER_SERVER)) == []


def test_other_options_there_are_told_of_once() -> None:
    segment = Segment(pool=POOL, link=LAN)
    (own,) = segment.node._context.served
    for terms in (own.terms, bytes(8), bytes(8), own.terms):
        say_hello(segment, OTHER_SERVER, terms=terms)
    assert segment.logged("peer-options-differ") == [{"address": "10.0.0.2", "link": "eth0"}]
