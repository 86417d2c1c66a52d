"""Asking all nodes for their clients: at a bounded pace, whatever they answer, and naming those that do not."""

from __future__ import annotations

import math
import random

import pytest

from ddhcp.daemon.cluster import lease_query
from ddhcp.daemon.cluster.lease_query import BURST, MIN_PAUSE_S, REQUESTS_PER_S, LeaseQuery, QueryResult, Target
from ddhcp.daemon.cluster.messages import UNKNOWN_S, Client, ClientsReply, ClientsRequest

PAGE = 20
DELAY_S = 0.02


def client(address: int, state: str = "leased") -> Client:
    return Client(address, address.to_bytes(6, "big"), state, 200, 10, UNKNOWN_S, b"", b"", b"phone")


class Nodes:
    """A lease query and the simulated peers that reply to it."""

    def __init__(self, clients: dict[bytes, list[Client]]) -> None:
        self.clients = clients
        self.mute: set[bytes] = set()
        self.now = 0.0
        self.asked: list[float] = []
        self._answers: list[tuple[float, bytes, ClientsReply]] = []
        self.lease_query = LeaseQuery(lambda now: map(Target, clients), self._ask)

    def _ask(self, address: bytes, memo: ClientsRequest) -> None:
        self.asked.append(self.now)
        if address in self.mute:
            return
        rest = [each for each in self.clients[address] if each.address >= memo.first]
        following = rest[PAGE].address if len(rest) > PAGE else 0
        self._answers.append((self.now + DELAY_S, address, ClientsReply(memo.number, tuple(rest[:PAGE]), following)))

    def round(self) -> QueryResult:
        """Want to know, and let time pass until all is said."""
        self.lease_query.refresh(self.now)
        while self.lease_query._open:
            heard_at = min((at for at, _, _ in self._answers), default=math.inf)
            self.now = max(self.now, min(heard_at, self.lease_query.deadline()))
            due = [each for each in self._answers if each[0] <= self.now]
            self._answers = [each for each in self._answers if each[0] > self.now]
            for _, address, told in due:
                self.lease_query.handle_reply(address, told, self.now)
            self.lease_query.run(self.now)
        assert self.lease_query.result is not None
        return self.lease_query.result


def nodes(count: int, each: int) -> Nodes:
    return Nodes(
        {
            n.to_bytes(16, "big"): [client(0x0A000000 + n * each + number) for number in range(each)]
            for n in range(1, count + 1)
        }
    )


def test_a_thousand_nodes_tell_twenty_thousand_clients_at_a_bounded_pace() -> None:
    many = nodes(1000, 20)
    found = many.round()
    assert len(found.clients) == 20_000
    assert found.missing == {}
    assert len(many.asked) == 1000
    for began in many.asked:
        assert sum(began <= at < began + 1 for at in many.asked) <= REQUESTS_PER_S + BURST


def test_a_node_with_many_clients_tells_them_page_by_page() -> None:
    found = nodes(1, 1000).round()
    assert [told.client.address for told in found.clients] == list(range(0x0A000000 + 1000, 0x0A000000 + 2000))


def test_who_does_not_answer_is_named_and_what_it_told_before_is_kept() -> None:
    few = nodes(3, 5)
    before = few.round()
    gone = next(iter(few.clients))
    few.mute.add(gone)
    few.now += 60
    found = few.round()
    assert found.missing == {gone: "silent"}
    assert [told.client for told in found.clients] == [told.client for told in before.clients]
    assert {told.at for told in found.clients if told.source == gone} == {
        told.at for told in before.clients if told.source == gone
    }
    few.mute.clear()
    few.now += 60
    assert few.round().missing == {}


def test_nobody_is_asked_again_at_once() -> None:
    few = nodes(3, 5)
    few.round()
    count = len(few.asked)
    few.lease_query.refresh(few.now)
    assert len(few.asked) == count
    few.now += MIN_PAUSE_S
    few.round()
    assert len(few.asked) == 2 * count


def test_an_address_that_two_nodes_tell_of_is_of_the_one_that_leases_it() -> None:
    few = Nodes({b"a" * 16: [client(7, "released")], b"b" * 16: [client(7)], b"c" * 16: [client(7, "expired")]})
    (told,) = few.round().clients
    assert told.source == b"b" * 16


def test_a_node_that_tells_nonsense_neither_ends_up_in_the_list_nor_keeps_the_others_from_it() -> None:
    liar = b"l" * 16

    class Liars(Nodes):
        def _ask(self, address: bytes, memo: ClientsRequest) -> None:
            if address != liar:
                super()._ask(address, memo)
                return
            rng = random.Random(memo.first)
            backwards = ClientsReply(memo.number, (client(9), client(8)), 10)
            again = ClientsReply(memo.number, (client(9),), 9)
            other = ClientsReply(memo.number + 1, (client(10),))
            self._answers.append((self.now + DELAY_S, address, rng.choice((backwards, again, other))))

    few = Liars({liar: [], b"b" * 16: [client(7)]})
    found = few.round()
    assert [told.client.address for told in found.clients] == [7]
    assert found.missing == {liar: "silent"}


def test_a_node_that_never_comes_to_an_end_is_left() -> None:
    class Endless(Nodes):
        def _ask(self, address: bytes, memo: ClientsRequest) -> None:
            self._answers.append((self.now, address, ClientsReply(memo.number, (), memo.first + 1)))

    found = Endless({b"e" * 16: []}).round()
    assert found.missing == {b"e" * 16: "endless"}


def test_what_nobody_asks_for_any_more_is_forgotten() -> None:
    few = nodes(3, 5)
    few.round()
    few.lease_query.run(few.lease_query.deadline())
    assert few.lease_query.result is None
    assert few.lease_query.deadline() == math.inf


def test_there_are_never_more_clients_than_there_is_room_for(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(lease_query, "MAX_CLIENTS", 50)
    found = nodes(2, 40).round()
    assert len(found.clients) == 50
    assert found.is_truncated
