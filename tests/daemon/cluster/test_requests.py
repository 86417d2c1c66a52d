"""Requests between daemons: pacing, retransmission, and acting only once."""

import math

import pytest

from ddhcp.core.effects import HeardMemo
from ddhcp.daemon.cluster import messages as m
from ddhcp.daemon.cluster.requests import BURST, MAX_POLLS, REQUESTS_PER_S, TIMEOUTS_S, Requests
from support.api_host import lease
from support.cluster import PHONE, Cluster, intercept, pass_time


def test_polling_a_thousand_nodes_is_rate_limited() -> None:
    requests: Requests[int] = Requests()
    asked: list[tuple[bytes, int]] = []
    nodes = [number.to_bytes(16, "big") for number in range(1000)]
    ended: list[object] = []
    requests.poll(nodes, lambda node, number: asked.append((node, number)), 0.0).then(ended.append)
    assert len(asked) == BURST
    now = 0.0
    while True:
        for node, number in asked[-BURST:]:
            requests.handle_reply(node, number, 1, now)
        if ended:
            break
        now = requests.deadline()
        requests.run(now)
    assert len(asked) == len(set(asked)) == 1000
    assert now >= 1000 / REQUESTS_PER_S - 1
    assert requests.deadline() == math.inf


def test_a_request_is_repeated_with_its_number_until_the_peer_counts_as_silent() -> None:
    requests: Requests[int] = Requests()
    numbers: list[int] = []
    ended: list[object] = []
    requests.poll([b"a"], lambda node, number: numbers.append(number), 0.0).then(ended.append)
    requests.handle_reply(b"stranger", numbers[0], 1, 0.0)
    while not ended:
        requests.run(requests.deadline())
    assert numbers == numbers[:1] * len(TIMEOUTS_S)
    assert ended == [{}]


def test_concurrent_polls_are_limited() -> None:
    requests: Requests[int] = Requests()
    for _ in range(MAX_POLLS):
        requests.poll([b"a"], lambda *_: None, 0.0)
    with pytest.raises(ValueError, match="too many"):
        requests.poll([b"a"], lambda *_: None, 0.0)
    while (now := requests.deadline()) < math.inf:
        requests.run(now)
    requests.poll([b"a"], lambda *_: None, 60.0)


@pytest.mark.first_case_quick
@pytest.mark.parametrize("lost", range(4))
def test_a_release_is_confirmed_whichever_datagram_is_lost(lost: int) -> None:
    cluster = Cluster()
    address, seen = lease(cluster.swarm, 2, 2), []

    def is_lost(memo: HeardMemo) -> bool:
        if (
            not isinstance(m.read(memo.data), m.LeaseRequest | m.LeaseReply)
            or memo.source == cluster.swarm.addresses[1]
        ):
            return False
        seen.append(memo)
        return len(seen) == lost + 1

    for node in (0, 2):
        intercept(cluster, node, is_lost)
    assert cluster.run(0, "release", address=address)["mac"] == PHONE
    assert len(seen) > 4
    assert cluster.run(2, "leases", state="leased")["leases"] == []


def test_a_repeated_release_spares_the_clients_new_lease() -> None:
    cluster = Cluster()
    address, heard = lease(cluster.swarm, 2, 2), list[HeardMemo]()

    def note(memo: HeardMemo) -> bool:
        if getattr(m.read(memo.data), "release", b""):
            heard.append(memo)
        return False

    intercept(cluster, 2, note)
    cluster.run(0, "release", address=address)
    pass_time(cluster, 1)
    assert lease(cluster.swarm, 2, 2) == address
    cluster.hosts[2].api.cluster.receive(heard[0], cluster.swarm.now)
    assert [row["address"] for row in cluster.run(2, "leases", state="leased")["leases"]] == [address]
