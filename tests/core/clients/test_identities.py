"""Who counts as the client of a lease, when hardware address or client identifier change."""

import pytest

from ddhcp.core import events as e
from ddhcp.core.policy import Network, Policy, Reservation
from ddhcp.core.state import relation as r
from ddhcp.core.state.lease import LEASED, Lease
from ddhcp.dhcp import constants as c
from ddhcp.dhcp import keys
from support import virtual_lan
from support.segment import EVERYBODY, SERVER, Segment, chaddr_of, discover, mac, request, say

RESERVED = SERVER + 49
USUAL, NAME, OTHER_NAME = b"\1" + mac(1), b"\0laptop", b"\0container"
HOST = Reservation((mac(1), mac(3)), address=RESERVED)
BY_IDENTIFIER = Policy(reservations=(Reservation(client_ids=(USUAL,), address=RESERVED),))
INFINIBAND = {"htype": 32, "hlen": 0, "chaddr": bytes(16)}
EUI64 = {"htype": 27, "hlen": 8, "chaddr": bytes(range(2, 10)) + bytes(8)}


def client(number, client_id=None, **fields):
    message = discover(number, **fields, **({"o61": client_id} if client_id else {}))
    return keys.binding_identity(message), message.chaddr


def clone(number, client_id):
    return keys.for_clone(*client(number, client_id)), chaddr_of(number)


TABLE = [
    (client(1), client(1), r.SAME_CLIENT),
    (client(1), client(1, USUAL), r.SAME_CLIENT),
    (client(1, NAME), client(1, NAME), r.SAME_CLIENT),
    (clone(2, NAME), client(2, NAME), r.SAME_CLIENT),
    (client(1, NAME, **INFINIBAND), client(2, NAME, **INFINIBAND), r.SAME_CLIENT),
    (client(1, **EUI64), client(1, b"\x1b" + bytes(range(2, 10)), **EUI64), r.SAME_CLIENT),
    (client(1), client(1, NAME), r.IDENTIFIER_OMITTED),
    (clone(2, NAME), client(2), r.IDENTIFIER_OMITTED),
    (client(1, NAME), client(2, NAME), r.OTHER_HARDWARE),
    (client(1, USUAL), client(2, USUAL), r.OTHER_HARDWARE),
    (client(2, USUAL), client(4, USUAL), r.OTHER_HARDWARE),
    (client(1, USUAL), client(1, NAME), r.OTHER_IDENTIFIER),
    (client(1, NAME), client(1, OTHER_NAME), r.OTHER_IDENTIFIER),
    (clone(2, NAME), client(2, OTHER_NAME), r.OTHER_IDENTIFIER),
    (client(1), client(3), r.SAME_RESERVATION),
    (client(1), client(2), r.UNRELATED),
    (client(1), client(2, USUAL), r.UNRELATED),
    (clone(2, NAME), client(1, NAME), r.UNRELATED),
    (client(1, NAME, **INFINIBAND), client(2, OTHER_NAME, **INFINIBAND), r.UNRELATED),
]


@pytest.mark.parametrize(("one", "other", "expected"), TABLE)
def test_the_relation_of_two_clients_is_the_same_in_both_directions(one, other, expected):
    for holder, asker in ((one, other), (other, one)):
        matched = HOST if HOST.lists(*asker) else None
        assert r.relation(Lease(RESERVED, *holder, LEASED, 0), *asker, matched) is expected


@pytest.mark.parametrize("client_id", [USUAL, NAME])
@pytest.mark.parametrize(("before", "after"), [(1, 2), (2, 1), (2, 4)])
@pytest.mark.parametrize("field", ["ciaddr", "o50", None], ids=["renews", "reboots", "starts anew"])
def test_a_device_keeps_address_and_name_when_an_extender_rewrites_chaddr(client_id, before, after, field):
    segment = Segment()
    address = segment.lease(before, o61=client_id, o12=b"laptop")
    if field is None:
        assert segment.lease(after, o61=client_id) == address
    else:
        segment.answers_for = {address: mac(after)}.get
        assert segment.ask(request(after, o61=client_id, **{field: address})).kind == c.ACK
    assert [(x.address, x.hostname) for x in segment.node.leases()] == [(address, b"laptop")]


@pytest.mark.parametrize("client_id", [USUAL, NAME])
def test_a_lease_query_names_hardware_and_identifier_of_a_machine_and_of_its_clone(client_id):
    segment = Segment(Policy(leasequery_sources=(Network(SERVER + 1, 32),)))
    first = segment.lease(1, o61=client_id)
    segment.answers_for = {first: mac(1)}.get
    for number, address in ((1, first), (2, segment.lease(2, o61=client_id))):
        reply = segment.ask(say(c.LEASEQUERY, bytes(6), ciaddr=address, giaddr=SERVER + 1)).message
        assert (reply.htype, reply.hardware_address, reply.client_id) == (1, mac(number), client_id)


def test_a_container_cannot_release_the_lease_of_its_host():
    segment = Segment()
    address = segment.lease(1, o61=USUAL)
    segment.send(say(c.RELEASE, 1, ciaddr=address, o61=OTHER_NAME, o54=SERVER))
    assert segment.node.lease_at(address).state == "leased"


def test_containers_get_other_addresses_while_their_host_uses_the_reserved_one():
    segment = Segment(Policy(reservations=(HOST,)))
    assert segment.lease(1, o61=USUAL) == RESERVED
    segment.answers_for = {RESERVED: mac(1)}.get
    guests = {name: segment.lease(1, o61=name) for name in (NAME, OTHER_NAME)}
    assert len({RESERVED, *guests.values()}) == 3
    for name, address in (guests | {USUAL: RESERVED}).items():
        for field in ("ciaddr", "o50"):
            segment.pass_time(15)
            assert segment.ask(request(1, o61=name, **{field: address})).address == address
        assert segment.lease(1, o61=name) == address
    segment.answers_for = {}.get
    segment.pass_time(15)
    assert segment.lease(1, o61=NAME) == guests[NAME], "the host may only be asleep"
    assert segment.lease(1, o61=b"\0another system") == RESERVED
    assert segment.ask(request(1, o61=USUAL, ciaddr=RESERVED)).kind == c.ACK, "the host wakes"
    assert segment.ask(request(1, o61=b"\0another system", ciaddr=RESERVED)).kind == c.NAK
    segment.pass_time(15)
    segment.send(say(c.RELEASE, 1, ciaddr=RESERVED, o61=USUAL, o54=SERVER))
    segment.pass_time(15)
    assert segment.ask(request(1, o61=NAME, ciaddr=guests[NAME])).kind == c.ACK


def test_a_reserved_address_is_not_leased_again_while_a_clone_of_its_host_answers():
    segment = Segment(BY_IDENTIFIER)
    assert segment.lease(2, o61=USUAL) == RESERVED
    segment.answers_for = {RESERVED: mac(2)}.get
    segment.pass_time(15)
    assert segment.lease(1, o61=USUAL) != RESERVED


@pytest.mark.parametrize("field", ["ciaddr", "o50", None], ids=["renews", "reboots", "starts anew"])
def test_a_device_keeps_its_reserved_address_behind_an_extender_and_back(field):
    segment = Segment(BY_IDENTIFIER)
    assert segment.lease(1, o61=USUAL) == RESERVED
    for number in (2, 4, 1):
        segment.pass_time(15)
        if field is None:
            assert segment.lease(number, o61=USUAL) == RESERVED
        else:
            segment.answers_for = {RESERVED: mac(number)}.get
            assert segment.ask(request(number, o61=USUAL, **{field: RESERVED})).kind == c.ACK


def test_a_clone_of_a_reserved_host_gets_another_address():
    segment = Segment(BY_IDENTIFIER)
    assert segment.lease(1, o61=USUAL) == RESERVED
    segment.answers_for = {RESERVED: mac(1)}.get
    segment.pass_time(15)
    assert segment.ask(request(2, o61=USUAL, o50=RESERVED)).kind == c.NAK
    address = segment.lease(2, o61=USUAL)
    for number, own in ((2, address), (1, RESERVED)):
        segment.pass_time(15)
        assert segment.ask(request(number, o61=USUAL, ciaddr=own)).address == own
    assert address != RESERVED


@pytest.mark.parametrize(("responder", "is_offered"), [(mac(9), True), (mac(8), False)], ids=["repeater", "squatter"])
def test_a_repeater_may_answer_for_the_reserved_address_of_a_device_behind_it(responder, is_offered):
    segment = Segment(Policy(reservations=(HOST,)))
    segment.answers_for = {RESERVED: responder}.get
    event = e.DhcpReceived("client0", discover(1, o50=RESERVED).encode(), 0, EVERYBODY)
    event.repeater = mac(9)
    segment.feed(event)
    segment.pass_time(1)
    assert [reply.address == RESERVED for reply in segment.replies] == [is_offered]


@pytest.mark.parametrize("stages", [[(1, 11), (1, 12), (1, 13)], [(1, 11), (3, 12)]], ids=["systems", "interfaces"])
def test_the_identities_of_a_reserved_host_are_no_duplicate_to_the_partner(stages):
    host = Reservation((virtual_lan.mac(1), virtual_lan.mac(3)), address=0x0A0000A0)
    lan = virtual_lan.VirtualLan(policy=Policy(reservations=(host,)))
    for number, client_id in stages:
        offer = lan.exchange(c.DISCOVER, number, options=[(61, client_id)])
        options = [(61, client_id), (50, offer.yiaddr), (54, offer.server_identifier)]
        assert lan.exchange(c.REQUEST, number, options=options).yiaddr == host.address
        lan.run_for(20)
        lan.release(host.address)
    assert not lan.logged("addresses-contested")
