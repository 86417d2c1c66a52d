"""Two servers on one LAN: load balancing of new clients, exclusion of server addresses, and option mismatches."""

import pytest

from ddhcp.core import Pool
from ddhcp.core import effects as f
from ddhcp.core import events as e
from ddhcp.core.clients.admission.load_balancing import DEFER_S, MAX_MISSED
from ddhcp.core.policy import Policy
from ddhcp.dhcp import constants as c
from ddhcp.swarm import Extension, Found, Hello, ServedLink, SwarmCodec, read_extension
from ddhcp.swarm.constants import CAN_SYNC, CAPABILITIES, LOCATE
from support.segment import NODE_MAC, SERVER, Segment, address, discover, request

POOL = Pool(0x0A000000, 26, 64)  # one block, so that this node has all of it
OTHER_SERVER = address("10.0.0.2")
OTHER = b"\xfe\x80" + bytes(13) + b"\x77"
OTHER_ID = b"\x02\0\0\0\x09\x09\0\0"
LAN = e.ClientLink("eth0", SERVER, 26, NODE_MAC)  # also the server link
CLIENTS = range(1, 31)
AT_ONCE_S = 0.4  # allows for a client lookup on peers
CODEC = SwarmCodec(OTHER_ID, POOL.prefix, POOL.prefix_len, POOL.block_size)


class SharedSegment(Segment):
    """A segment whose other server replicates nothing, and answers each lookup: it knows no lease of the client."""

    def feed(self, event: e.Event) -> list[f.Effect]:
        effects = super().feed(event)
        for message in (CODEC.decode(x.data)[1] for x in effects if isinstance(x, f.SendUnicast)):
            if isinstance(message, Extension) and message.command == LOCATE:
                for client in read_extension(message).clients:
                    unknown = Found(False, POOL.prefix, client.xid, client.chaddr, 0)
                    self.feed(e.SwarmReceived(CODEC.write(unknown), OTHER, False))
        return effects


def receive_hello(
    segment: Segment, *served: int, terms: bytes = bytes(8), is_leaving: bool = False, prefix_len: int = 26
) -> None:
    links = tuple(ServedLink(each, prefix_len, terms) for each in served)
    message = Hello(False, CAPABILITIES & ~CAN_SYNC, bytes(8), "ddhcp", served=links, is_leaving=is_leaving)
    segment.feed(e.SwarmReceived(CODEC.write(message), OTHER, True))


def segment_of_two(link: e.ClientLink = LAN, **config: object) -> Segment:
    segment = SharedSegment(pool=POOL, link=link, **config)
    receive_hello(segment, OTHER_SERVER)
    return segment


def is_answered_first(segment: Segment, client: int, **options: bytes) -> bool:
    """Whether this node answers a DISCOVER without deferring to its partner."""
    return bool(segment.send(discover(client, **options), wait_s=AT_ONCE_S))


def select_partner(segment: Segment, client: int) -> None:
    """Send a REQUEST that selects the partner's offer."""
    segment.send(request(client, o50=address("10.0.0.40"), o54=OTHER_SERVER), wait_s=0)


def answered_first(segment: Segment, clients: range = CLIENTS) -> list[int]:
    """Return the clients that this node answers immediately. The rest select the partner."""
    found = []
    for client in clients:
        if is_answered_first(segment, client):
            found.append(client)
        else:
            select_partner(segment, client)
    return found


def test_new_clients_are_split_between_the_partners() -> None:
    segment = segment_of_two()
    first = answered_first(segment)
    assert len(CLIENTS) / 4 < len(first) < len(CLIENTS) * 3 / 4
    segment.pass_time(2 * DEFER_S)
    assert len(segment.replies) == len(first), "clients that selected the partner get no offer"


def test_a_client_that_the_partner_ignores_gets_a_deferred_offer() -> None:
    segment = segment_of_two()
    late = next(client for client in CLIENTS if not is_answered_first(segment, client))
    before = len(segment.replies)
    assert segment.send(discover(late), wait_s=0) == [], "a retransmission is deferred too"
    segment.pass_time(DEFER_S)
    (offer,) = segment.replies[before:]
    assert (offer.kind, offer.message.chaddr) == (c.OFFER, discover(late).chaddr)


def test_deferring_stops_while_the_partner_is_silent() -> None:
    segment = Segment(pool=POOL, link=LAN)
    partner = Hello(False, CAPABILITIES, bytes(8), "ddhcp", served=(ServedLink(OTHER_SERVER, 26, bytes(8)),))
    segment.feed(e.SwarmReceived(CODEC.write(partner), OTHER, True))
    waited = 0
    for client in CLIENTS:
        waited += not is_answered_first(segment, client)
        segment.pass_time(DEFER_S)
    assert waited == MAX_MISSED
    receive_hello(segment, OTHER_SERVER)
    assert len(answered_first(segment, range(31, 61))) < 30, "the partner is back"


def test_deferring_stops_when_the_partner_shuts_down() -> None:
    segment = segment_of_two()
    receive_hello(segment, OTHER_SERVER, is_leaving=True)
    assert len(answered_first(segment)) == len(CLIENTS)


@pytest.mark.parametrize(
    ("link", "served"),
    [(e.ClientLink("client0", SERVER, 26, b"\2" * 6), OTHER_SERVER), (LAN, SERVER), (LAN, address("10.9.0.2"))],
    ids=["another link", "the same address, as in a mesh", "another network"],
)
def test_servers_on_other_links_do_not_share_the_load(link: e.ClientLink, served: int) -> None:
    segment = SharedSegment(pool=POOL, link=link)
    receive_hello(segment, served)
    assert len(answered_first(segment)) == len(CLIENTS)


def test_a_request_that_selects_a_peer_reveals_it_as_a_partner() -> None:
    segment = segment_of_two(e.ClientLink("client0", SERVER, 26, b"\2" * 6))
    segment.send(request(99, o50=address("10.0.0.40"), o54=OTHER_SERVER), wait_s=0)
    assert len(answered_first(segment)) < len(CLIENTS)


def test_a_deferred_reply_does_not_use_rapid_commit() -> None:
    """The partner may already have committed a lease."""
    segment = segment_of_two(policy=Policy(rapid_commit=True))
    kinds = set()
    for client in CLIENTS[:10]:
        is_first = is_answered_first(segment, client, o80=b"")
        segment.pass_time(DEFER_S)
        kinds.add((is_first, segment.replies[-1].kind))
    assert kinds == {(True, c.ACK), (False, c.OFFER)}


def test_no_client_gets_the_address_of_the_other_server() -> None:
    segment = segment_of_two()
    receive_hello(segment, OTHER_SERVER, is_leaving=True)  # a stopped server keeps its address
    leased = {segment.lease(client) for client in range(1, 61)}
    assert len(leased) == 60
    assert not leased & {SERVER, OTHER_SERVER}
    assert segment.send(discover(70, o50=OTHER_SERVER)) == []


def test_gateways_that_each_name_themselves_are_no_mismatch() -> None:
    segment, other = (
        Segment(pool=POOL, link=e.ClientLink("eth0", own, 26, NODE_MAC), options={c.OPT_ROUTER: own.to_bytes(4, "big")})
        for own in (SERVER, OTHER_SERVER)
    )
    receive_hello(segment, OTHER_SERVER, terms=other.node._context.served[0].terms)
    assert segment.logged("peer-options-differ") == []


def test_an_option_mismatch_with_the_partner_is_logged_once() -> None:
    segment = SharedSegment(pool=POOL, link=LAN)
    (own,) = segment.node._context.served
    for terms in (own.terms, bytes(8), bytes(8), own.terms):
        receive_hello(segment, OTHER_SERVER, terms=terms)
    assert segment.logged("peer-options-differ") == [{"address": "10.0.0.2", "link": "eth0"}]
