"""The lease query to all nodes: rate limit, paging, invalid replies and unreachable nodes."""

import math
import random

import pytest

from ddhcp.daemon.cluster import lease_query
from ddhcp.daemon.cluster.lease_query import MIN_PAUSE_S, NO_RESULT, LeaseQuery, QueryResult, Target
from ddhcp.daemon.cluster.messages import UNKNOWN_S, Client, ClientsReply, ClientsRequest
from ddhcp.daemon.cluster.requests import BURST, REQUESTS_PER_S, RoundTrips

PAGE = 20
DELAY_S = 0.02


def client(address: int, state: str = "leased") -> Client:
    return Client(address, address.to_bytes(6, "big"), state, 200, 10, UNKNOWN_S, b"", b"", b"phone")


class Nodes:
    """A lease query and the simulated peers that reply to it."""

    def __init__(self, clients: dict[bytes, list[Client]]) -> None:
        self.clients = clients
        self.unreachable: set[bytes] = set()
        self.now = 0.0
        self.asked: list[float] = []
        self._answers: list[tuple[float, bytes, ClientsReply]] = []
        self.heard_at = -math.inf
        self.lease_query = LeaseQuery(lambda now: [Target(x, self.heard_at) for x in clients], self._ask, RoundTrips())

    def _ask(self, address: bytes, request: ClientsRequest) -> None:
        self.asked.append(self.now)
        if address in self.unreachable:
            return
        rest = [each for each in self.clients[address] if each.address >= request.first]
        rest = [each for each in rest if request.wants_ended or each.state == "leased"]
        following = rest[PAGE].address if len(rest) > PAGE else 0
        self._answers.append((self.now + DELAY_S, address, ClientsReply(request.number, tuple(rest[:PAGE]), following)))

    def round(self, *, wants_ended: bool = True) -> QueryResult:
        """Start a query, and advance time until it has finished."""
        self.lease_query.refresh(self.now, wants_ended=wants_ended)
        while self.lease_query._open:
            heard_at = min((at for at, _, _ in self._answers), default=math.inf)
            self.now = max(self.now, min(heard_at, self.lease_query.deadline()))
            due = [each for each in self._answers if each[0] <= self.now]
            self._answers = [each for each in self._answers if each[0] > self.now]
            for _, address, reported in due:
                self.lease_query.handle_reply(address, reported, self.now)
            self.lease_query.run(self.now)
        assert self.lease_query.result is not NO_RESULT
        return self.lease_query.result


def nodes(count: int, each: int) -> Nodes:
    return Nodes(
        {
            n.to_bytes(16, "big"): [client(0x0A000000 + n * each + number) for number in range(each)]
            for n in range(1, count + 1)
        }
    )


@pytest.mark.slow
def test_querying_a_thousand_nodes_is_rate_limited() -> None:
    many = nodes(1000, 20)
    found = many.round()
    assert len(found.clients) == 20_000
    assert found.missing == {}
    assert len(many.asked) == 1000
    for began in many.asked:
        assert sum(began <= at < began + 1 for at in many.asked) <= REQUESTS_PER_S + BURST


def test_a_long_lease_list_is_fetched_in_pages() -> None:
    found = nodes(1, 1000).round()
    assert [reported.client.address for reported in found.clients] == list(range(0x0A000000 + 1000, 0x0A000000 + 2000))


def test_an_unreachable_node_is_reported_and_its_earlier_leases_are_kept() -> None:
    few = nodes(3, 5)
    before = few.round()
    gone = next(iter(few.clients))
    few.unreachable.add(gone)
    few.now += 60
    found = few.round()
    assert found.missing == {gone: "silent"}
    assert [reported.client for reported in found.clients] == [reported.client for reported in before.clients]
    assert {reported.at for reported in found.clients if reported.source == gone} == {
        reported.at for reported in before.clients if reported.source == gone
    }
    few.unreachable.clear()
    few.now += 60
    assert few.round().missing == {}


@pytest.mark.parametrize("is_heard_again", [False, True])
def test_a_node_that_missed_a_query_is_awaited_once_it_has_been_heard_again(is_heard_again) -> None:
    few = nodes(3, 5)
    few.unreachable.add(next(iter(few.clients)))
    few.round()
    few.now += 60
    if is_heard_again:
        few.heard_at = few.now
    few.lease_query.refresh(few.now)
    assert few.lease_query.waiting == (3 if is_heard_again else 2)


def test_a_recent_result_is_reused() -> None:
    few = nodes(3, 5)
    few.round()
    count = len(few.asked)
    few.lease_query.refresh(few.now)
    assert len(few.asked) == count
    few.now += MIN_PAUSE_S
    few.round()
    assert len(few.asked) == 2 * count


def test_an_edit_of_the_configuration_outdates_a_recent_result() -> None:
    few = nodes(3, 5)
    few.round()
    count = len(few.asked)
    few.lease_query.refresh(few.now, version=1)
    assert len(few.asked) == 2 * count


def test_the_active_lease_wins_among_reports_of_one_address() -> None:
    few = Nodes({b"a" * 16: [client(7, "released")], b"b" * 16: [client(7)], b"c" * 16: [client(7, "expired")]})
    (reported,) = few.round().clients
    assert reported.source == b"b" * 16


def test_invalid_replies_are_dropped_without_affecting_other_nodes() -> None:
    faulty = b"l" * 16

    class InvalidReplies(Nodes):
        def _ask(self, address: bytes, request: ClientsRequest) -> None:
            if address != faulty:
                super()._ask(address, request)
                return
            rng = random.Random(request.first)
            backwards = ClientsReply(request.number, (client(9), client(8)), 10)
            again = ClientsReply(request.number, (client(9),), 9)
            other = ClientsReply(request.number + 1, (client(10),))
            self._answers.append((self.now + DELAY_S, address, rng.choice((backwards, again, other))))

    few = InvalidReplies({faulty: [], b"b" * 16: [client(7)]})
    found = few.round()
    assert [reported.client.address for reported in found.clients] == [7]
    assert found.missing == {faulty: "silent"}


def test_pages_per_node_are_limited() -> None:
    class Endless(Nodes):
        def _ask(self, address: bytes, request: ClientsRequest) -> None:
            self._answers.append((self.now, address, ClientsReply(request.number, (), request.first + 1)))

    found = Endless({b"e" * 16: []}).round()
    assert found.missing == {b"e" * 16: "endless"}


def test_an_unused_result_expires() -> None:
    few = nodes(3, 5)
    few.round()
    few.lease_query.run(few.lease_query.deadline())
    assert few.lease_query.result is NO_RESULT
    assert few.lease_query.deadline() == math.inf


def test_the_result_is_truncated_at_the_client_limit(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(lease_query, "MAX_CLIENTS", 50)
    found = nodes(2, 40).round()
    assert len(found.clients) == 50
    assert found.is_truncated


@pytest.mark.parametrize("present", [range(1, 6), range(95, 100)])
def test_ended_leases_make_room_for_present_devices(monkeypatch: pytest.MonkeyPatch, present: range) -> None:
    monkeypatch.setattr(lease_query, "MAX_CLIENTS", 50)
    leases = [client(address, "leased" if address in present else "expired") for address in range(1, 100)]
    found = Nodes({b"a" * 16: leases}).round()
    assert [each.client.address for each in found.clients if each.client.state == "leased"] == list(present)
    assert (len(found.clients), found.is_truncated) == (50, False)


def test_a_search_does_not_settle_for_a_running_round_without_ended_leases() -> None:
    peers = Nodes({b"a": [client(1), client(2, "expired")]})
    peers.lease_query.refresh(peers.now, wants_ended=False)
    assert len(peers.round().clients) == 2


def test_a_late_reply_to_an_abandoned_round_does_not_end_the_new_one() -> None:
    peers = Nodes({b"a": [client(1), client(2, "expired")]})
    peers.lease_query.refresh(peers.now, wants_ended=False)
    peers.now += DELAY_S / 2  # so that the replies of the two rounds arrive one after the other
    assert len(peers.round().clients) == 2


def test_ended_leases_are_dropped_once_nobody_asks_for_them() -> None:
    peers = Nodes({b"a": [client(1), client(2, "expired")]})
    peers.round()
    for expected in (2, 1):
        peers.now += 0.6 * lease_query.RESULT_TTL_S
        assert len(peers.round(wants_ended=False).clients) == expected
