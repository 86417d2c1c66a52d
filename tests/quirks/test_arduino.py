"""Arduino's Ethernet library renews in the form of a selection, and keeps naming its first server."""

from dataclasses import replace
from itertools import count

import pytest

from ddhcp.core.policy import Network, Policy, Reservation
from ddhcp.dhcp import constants as c
from support.segment import address, say
from support.virtual_lan import FIRST_SERVER, VirtualLan, mac

ROUTER = address("10.0.0.1")
RESERVED = address("10.0.0.250")
POLICY = Policy(relays=(Network(ROUTER),))
on_link_and_relayed = pytest.mark.parametrize("relay", [0, ROUTER], ids=["on-link", "relayed"])


class Board:
    """Client 1 of a pair, a while after it has leased ``address`` from server 0."""

    def __init__(self, relay=0):
        self.lan, self.relay, self._xids = VirtualLan(policy=POLICY), relay, count(1000)
        self.lan.boot(1, at=0)
        self.address = self.lan.held[1]
        self.lan.run_for(120)

    def send(self, kind, source, *, wait_s=2, at=None, **options):
        """Broadcast a message, and return the server and message of each reply."""
        message = say(kind, mac(1), xid=next(self._xids), flags=c.FLAG_BROADCAST, giaddr=self.relay, **options)
        self.lan.answers.clear()
        for number in self.lan.running() if at is None else [at]:
            self.lan.client_sends(number, message, source=self.relay or source)
        self.lan.run_for(wait_s)
        return [(answer.node, answer.message) for answer in self.lan.answers]

    def request(self, server, wanted=0, source=None, at=None):
        """Return the server and message type of each ACK or NAK."""
        source = self.address if source is None else source
        replies = self.send(c.REQUEST, source, at=at, o50=wanted or self.address, o54=server)
        return [(number, reply.message_type) for number, reply in replies if reply.message_type != c.OFFER]

    def reserve(self):
        self.lan.reconfigure(policy=replace(POLICY, reservations=(Reservation((mac(1),), address=RESERVED),)))
        self.lan.run_for(30)


@on_link_and_relayed
@pytest.mark.parametrize("end", [VirtualLan.kill, VirtualLan.stop])
def test_q25_the_named_server_renews_and_after_its_end_the_partner_does(relay, end):
    board = Board(relay)
    assert board.request(FIRST_SERVER) == ([(0, c.ACK)] if relay else [(0, c.ACK), (1, c.ACK)])
    end(board.lan, 0)
    board.lan.run_for(70)
    assert board.request(FIRST_SERVER) == [(1, c.ACK)]


def test_the_survivor_renews_before_it_has_noticed_the_death():
    board = Board()
    board.lan.stopped.add(0)
    assert board.request(FIRST_SERVER) == [(1, c.ACK)]


def test_the_survivor_renews_a_lease_that_it_has_not_heard_of():
    board = Board()
    board.lan.give_back(1, at=0)
    board.lan.run_for(30)
    board.lan.partition()
    board.lan.boot(1, at=0)
    board.lan.kill(0)
    board.lan.declare_down(0, at=1)
    assert board.request(FIRST_SERVER, board.lan.held[1], board.lan.held[1]) == [(1, c.ACK)]


def test_a_server_that_has_taken_a_dead_partners_address_refuses_alone():
    board = Board()
    board.reserve()
    board.lan.kill(0)
    board.lan.client_link = lambda number: VirtualLan.client_link(board.lan, number % 2)
    board.lan.join()
    assert board.request(FIRST_SERVER) == [(2, c.NAK)]
    board.lan.kill(2)
    board.lan.start(0)
    assert board.request(FIRST_SERVER, at=1) == []


def test_a_server_that_is_not_authoritative_grants_a_lease_that_it_has_lost():
    board = Board()
    board.lan.reconfigure(policy=replace(POLICY, authoritative=False))
    free = board.address + 2
    assert board.send(c.REQUEST, free, at=0, chaddr=mac(5).ljust(16, b"\0"), o50=free, o54=FIRST_SERVER)


@on_link_and_relayed
def test_the_board_moves_to_its_reservation(relay):
    board = Board(relay)
    board.reserve()
    assert board.request(FIRST_SERVER) == [(0, c.NAK)]


def test_the_board_moves_although_it_names_its_dead_server():
    board = Board()
    board.reserve()
    board.lan.kill(0)
    assert board.request(FIRST_SERVER) == [(1, c.NAK)]
    assert [offer.yiaddr for _, offer in board.send(c.DISCOVER, board.address)] == [RESERVED]
    assert board.request(FIRST_SERVER, RESERVED, source=0) == [], "a selection of a partner that is only cut off"
    board.send(c.DISCOVER, board.address)
    assert board.request(FIRST_SERVER, RESERVED - 1) == [], "not this server's offer"
    board.send(c.DISCOVER, board.address)
    assert board.request(FIRST_SERVER, RESERVED) == [(1, c.ACK)]


@pytest.mark.parametrize("is_reserved", [False, True])
def test_behind_a_relay_the_board_gets_the_offer_once_it_has_named_its_dead_server_in_vain(is_reserved):
    board = Board(ROUTER)
    if is_reserved:
        board.reserve()
    board.lan.kill(0)
    assert board.request(FIRST_SERVER) == [(1, c.NAK if is_reserved else c.ACK)]
    for pause_s, answers in ((0, []), (70, []), (0, [(1, c.ACK)])):
        board.lan.run_for(pause_s)
        ((_, offer),) = board.send(c.DISCOVER, board.address)
        assert offer.yiaddr == (RESERVED if is_reserved else board.address)
        assert board.request(FIRST_SERVER, offer.yiaddr) == answers


def test_q3_behind_a_relay_starting_over_wins_no_answer_for_another_servers_offer():
    board = Board(ROUTER)
    board.reserve()
    board.lan.kill(0)
    for server, wanted in (*[(FIRST_SERVER, RESERVED - 1)] * 2, (FIRST_SERVER, RESERVED), (ROUTER, RESERVED)):
        board.send(c.DISCOVER, 0)
        assert board.request(server, wanted) == []


@on_link_and_relayed
def test_a_board_that_renews_twice_a_minute_moves_to_its_reservation(relay):
    board = Board(relay)
    assert (0, c.ACK) in board.request(FIRST_SERVER)
    board.reserve()
    assert board.request(FIRST_SERVER) == [(0, c.NAK)]


def test_behind_a_relay_a_repeated_selection_is_not_refused_for_a_reservation():
    board = Board(ROUTER)
    board.send(c.DISCOVER, 0)
    assert board.request(FIRST_SERVER) == [(0, c.ACK)]
    board.reserve()
    assert board.request(FIRST_SERVER) == [(0, c.ACK)]


def test_a_lease_from_a_former_server_is_renewed_but_never_refused():
    board = Board()
    assert board.request(ROUTER, at=0) == [(0, c.ACK)]
    board.reserve()
    board.lan.run_for(70)
    assert board.request(ROUTER) == []


@on_link_and_relayed
@pytest.mark.parametrize("has_address", [False, True])
@pytest.mark.parametrize("server", [ROUTER, FIRST_SERVER, FIRST_SERVER + 1], ids=["foreign", "first", "second"])
def test_q3_a_client_that_selects_an_offer_is_answered_by_that_server_alone(relay, has_address, server):
    """The offer is of the address that it leases, and comes while one partner still defers the DISCOVER."""
    board = Board(relay)
    source = board.address if has_address else 0
    board.send(c.DISCOVER, source, wait_s=0)
    for _ in range(2):  # the client repeats its REQUEST
        assert board.request(server, source=source) == ([] if server == ROUTER else [(server - FIRST_SERVER, c.ACK)])


@on_link_and_relayed
def test_q3_a_selection_whose_discover_was_lost_gets_no_answer(relay):
    assert Board(relay).request(ROUTER, source=0) == []


def test_q3_an_address_that_is_not_the_clients_here_is_left_to_the_named_server():
    board = Board()
    board.lan.boot(2, at=0)
    for other in (board.lan.held[2], board.lan.held[2] + 1):
        assert board.request(ROUTER, other, other) == []
        board.lan.run_for(70)
    board.lan.kill(0)
    for other in (board.lan.held[2], board.lan.held[2] + 1):
        board.send(c.DISCOVER, board.address)
        assert board.request(FIRST_SERVER, other, other) == []


def test_q3_a_lease_that_has_ended_is_left_to_the_named_server():
    board = Board()
    board.lan.give_back(1, at=0)
    board.lan.run_for(70)
    assert board.request(ROUTER) == []
    board = Board()
    board.lan.kill(0)
    board.lan.give_back(1, at=1)
    assert board.request(FIRST_SERVER, source=board.address + 1) == []


def test_q3_behind_a_relay_a_cut_off_partners_offer_is_left_to_it():
    board = Board(ROUTER)
    board.lan.partition(splits_lan=False)
    board.lan.run_for(70)
    board.send(c.DISCOVER, 0)
    for _ in range(2):
        assert board.request(FIRST_SERVER, at=1) == []


@pytest.mark.parametrize("has_address", [False, True])
def test_only_a_client_without_an_address_shows_that_a_foreign_server_runs(has_address):
    board = Board()
    source = address("10.0.0.50") if has_address else 0
    for _ in range(3):
        board.send(c.DISCOVER, source)
        board.request(ROUTER, source=source)
    assert bool(board.lan.logged("foreign-dhcp-server")) is not has_address
