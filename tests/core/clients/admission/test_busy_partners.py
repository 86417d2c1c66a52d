"""Which clients a busy server leaves to its partner, and what it concludes from messages that were queued."""

from dataclasses import replace

import pytest
from bench.device_messages import Dhcp4, Dhcp6, Identity, Offer

from ddhcp.core import Pool
from ddhcp.core import effects as f
from ddhcp.core import events as e
from ddhcp.core.clients.admission.load_balancing import DEFER_S, KEEPS_UP_S
from ddhcp.core.membership.failure_detection import BEACON
from ddhcp.core.policy import Policy
from ddhcp.core.priorities import ELSEWHERE, NEW, PARTNERS, RENEWING, RETURNING, SELECTING
from ddhcp.dhcp import Message
from ddhcp.dhcp import constants as c
from ddhcp.dhcp6 import Ia, Relay
from ddhcp.dhcp6 import Message as Message6
from ddhcp.dhcp6 import constants as c6
from support.dhcp6 import NA, PD, SUBNET, Lan6, address
from support.swarm_helpers import CONFIG, SERVER_ID, chaddr, claimed, lease, message
from support.virtual_lan import FIRST_SERVER, mac

FAMILIES = pytest.mark.parametrize("is_ipv6", [False, True], ids=["ipv4", "ipv6"])


class Pair(Lan6):
    """``ours`` and ``theirs``: clients for which server 0, or its partner, is preferred."""

    def __init__(self, is_ipv6=False, **settings):
        self.beacons = []
        super().__init__(**settings)
        self.dialect = Dhcp6() if is_ipv6 else Dhcp4()
        self.client().boot()
        self.boot(100)
        self.ours, self.theirs = [], []
        for number in range(200, 216):
            client = Identity(mac(number), mac(number))
            (self.theirs if self.priority(client) == PARTNERS else self.ours).append(client)

    def _on_beacon(self, effect):
        self.beacons.append(effect)
        super()._on_beacon(effect)

    def event(self, client, payload, waited_s=None):
        if self.dialect.is_ipv6:
            event = e.Dhcp6Received("client0", payload, client.link_local, 546, True, client.mac)
        else:
            event = e.DhcpReceived("client0", payload, 0, c.BROADCAST_ADDRESS)
        event.was_queued, event.waited_s = waited_s is not None, waited_s or 0.0
        return event

    def priority(self, client, at=0):
        return self.nodes[at].place_of(self.event(client, self.dialect.discover(client, 1)), self.now)[0]

    def answers_at_once(self, client, payload, at=0, waited_s=None):
        effects = self.feed(at, self.event(client, payload, waited_s))
        return [self.dialect.read(x.payload) for x in effects if isinstance(x, f.SendDhcp | f.SendDhcp6)]

    def offer_at_once(self, client, at=0, waited_s=None):
        answers = self.answers_at_once(client, self.dialect.discover(client, 1), at, waited_s)
        return answers[0].offer if answers else None

    def select_partner(self, client, waited_s):
        """Bind a client to the partner. Server 0 gets only its request, which has waited there."""
        request = self.dialect.request(client, 2, self.offer_at_once(client, at=1))
        self.answers_at_once(client, request, at=1)
        self.answers_at_once(client, request, waited_s=waited_s)
        self.run_for(0.1)


@FAMILIES
def test_each_client_is_left_to_one_partner(is_ipv6):
    pair = Pair(is_ipv6)
    assert {pair.priority(client, at=1) for client in pair.ours} == {PARTNERS}
    assert {pair.priority(client, at=1) for client in pair.theirs} == {NEW}


@FAMILIES
def test_clients_are_left_to_a_partner_only_while_they_select_it(is_ipv6):
    pair = Pair(is_ipv6)
    pair.run_for(KEEPS_UP_S - 0.1)
    assert pair.priority(pair.theirs[0]) == PARTNERS
    pair.run_for(0.2)
    assert pair.priority(pair.theirs[0]) == NEW
    pair.select_partner(pair.theirs[1], waited_s=0.0)
    assert pair.priority(pair.theirs[0]) == PARTNERS


@FAMILIES
def test_a_partners_returning_client_comes_after_own_ones_but_before_new_ones(is_ipv6):
    pair = Pair(is_ipv6)
    pair.select_partner(pair.theirs[0], waited_s=0.0)
    pair.run_for(2)
    assert [pair.priority(pair.theirs[0], at) for at in (0, 1)] == [ELSEWHERE, RETURNING]


@FAMILIES
def test_an_offer_alone_does_not_make_a_client_known(is_ipv6):
    pair = Pair(is_ipv6)
    assert pair.offer_at_once(pair.ours[0])
    assert pair.priority(pair.ours[0]) == NEW


@FAMILIES
@pytest.mark.parametrize("waited_s", [None, 0.0], ids=["direct", "queued"])
def test_a_skipped_discover_is_no_sign_of_a_lossy_link(is_ipv6, waited_s):
    pair = Pair(is_ipv6)
    pair.select_partner(pair.theirs[0], waited_s)
    offers_last = pair.offer_at_once(pair.ours[0]) is None
    assert offers_last == (waited_s is None)


def test_a_queued_discover_is_deferred_only_if_it_is_fresh_and_the_partner_keeps_up():
    pair = Pair()
    assert not pair.offer_at_once(pair.theirs[0], waited_s=0.0)
    assert pair.offer_at_once(pair.theirs[1], waited_s=DEFER_S)
    pair.run_for(KEEPS_UP_S)
    assert pair.offer_at_once(pair.theirs[2], waited_s=0.0)
    assert not pair.offer_at_once(pair.theirs[3])


def test_a_partner_that_is_not_on_a_link_gets_only_the_clients_that_are_relayed_there():
    pair = Pair()
    payloads = [Dhcp4(relay).discover(pair.theirs[0], 1) for relay in (0, 0x0A090001)]
    places = [pair.nodes[0].place_of(e.DhcpReceived("client1", each, 0, 0), pair.now) for each in payloads]
    assert [place[0] for place in places] == [NEW, PARTNERS]


def test_a_client_without_a_hardware_address_is_left_to_nobody():
    pair = Pair()
    assert [pair.priority(Identity(bytes(6), b"infini"), at) for at in (0, 1)] == [NEW, NEW]


def test_a_slow_server_lets_its_partner_go_first_however_long_a_discover_was_queued():
    pair = Pair()
    pair.feed(0, e.Slowness(True))
    assert not pair.offer_at_once(pair.ours[0], waited_s=DEFER_S)


def test_a_partners_client_gets_no_rapid_commit_from_a_busy_server():
    pair = Pair(policy=Policy(subnets6=(SUBNET,), rapid_commit=True))
    kinds = []
    for client in (pair.ours[0], pair.theirs[0]):
        discover = Message.decode(pair.dialect.discover(client, 1))
        discover.options[c.OPT_RAPID_COMMIT] = b""
        pair.answers_at_once(client, discover.encode(), waited_s=DEFER_S)
        pair.run_for(0.1)
        kinds.append(pair.answers[-1].message.message_type)
    assert kinds == [c.ACK, c.OFFER]


def test_only_a_partners_beacon_has_priority():
    pair = Pair()
    pair.partition(splits_lan=False)
    pair.run_for(80)
    beacon = next(each for each in pair.beacons if each.address == FIRST_SERVER).payload
    forged = BEACON + bytes(len(beacon) - len(BEACON))
    places = [pair.nodes[0].place_of(e.DhcpReceived("client0", each, 0, 0), pair.now) for each in (beacon, forged)]
    assert [place[0] for place in places] == [RENEWING, NEW]


def test_a_roamed_device_comes_before_new_ones():
    swarm = claimed(2)
    held = lease(swarm, 1)

    def priority(said):
        return swarm.nodes[0].place_of(e.DhcpReceived(swarm.link, said.encode(), 0, SERVER_ID), swarm.now)[0]

    assert priority(message(c.REQUEST, 2, ciaddr=held ^ 1)) == ELSEWHERE
    assert priority(message(c.REQUEST, 2, ciaddr=held ^ 0x400)) == NEW  # in a free block
    swarm.run_for(5)
    assert 0 in swarm.storing(held)
    assert priority(message(c.REQUEST, 2, ciaddr=held ^ 1)) == NEW  # this node would know such a lease


def test_a_client_that_is_offered_a_peers_address_ends_its_exchange_first():
    swarm = claimed(2, replace(CONFIG, pool=Pool(0x0A000000, 27, 32)))  # only one node has a block
    for node in (0, 1):
        swarm.client_sends(node, message(c.DISCOVER, node))
        swarm.run_for(2)
        offered = swarm.answers[-1].message
        assert offered.chaddr == chaddr(node)
        selection = message(c.REQUEST, node, o50=offered.yiaddr, o54=SERVER_ID).encode()
        assert swarm.nodes[node].place_of(e.DhcpReceived(swarm.link, selection, 0, 0), swarm.now)[0] == SELECTING


def test_a_solicit_or_request_replaces_only_those_of_its_own_association_and_relay():
    pair = Pair(is_ipv6=True)
    client = pair.ours[0]

    def place(kind, ia, xid=1, relays=()):
        said = Message6(kind, xid, {c6.OPT_CLIENT_ID: b"\0\4duid"}, [ia], list(relays))
        return pair.nodes[0].place_of(pair.event(client, said.encode()), pair.now)[1:]

    first = place(c6.SOLICIT, Ia(NA, 1))
    assert place(c6.REQUEST, Ia(NA, 1), xid=2) == first
    assert first not in [place(c6.SOLICIT, Ia(PD, 1)), place(c6.SOLICIT, Ia(NA, 2)), place(c6.DECLINE, Ia(NA, 1))]
    assert place(c6.SOLICIT, Ia(NA, 1), relays=[Relay(0, address("2001:db8:5::1"), 1)]) != first


def test_only_the_request_for_an_advertised_address_has_priority():
    pair = Pair(is_ipv6=True)
    client = pair.ours[0]
    offer = pair.offer_at_once(client)
    requests = [pair.dialect.request(client, 2, each) for each in (offer, Offer(offer.address + 1, offer.server))]
    assert [pair.nodes[0].place_of(pair.event(client, each), pair.now)[0] for each in requests] == [SELECTING, NEW]


def test_a_release_of_an_own_address_is_no_renewal_and_a_query_gains_nothing_from_it():
    pair = Pair(is_ipv6=True)
    client = pair.client()
    client.boot()

    def priority(kind):
        options = {c6.OPT_CLIENT_ID: client.duid, c6.OPT_SERVER_ID: client.server_id}
        event = pair.event(pair.ours[0], Message6(kind, 1, options, client.ias).encode())
        return pair.nodes[0].place_of(event, pair.now)[0]

    assert [priority(kind) for kind in (c6.RENEW, c6.RELEASE, c6.INFORMATION_REQUEST)] == [RENEWING, SELECTING, NEW]
