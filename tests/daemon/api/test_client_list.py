"""Any node lists the clients of all nodes."""

import pytest

from ddhcp.core.effects import HeardMemo
from ddhcp.daemon.cluster.dispatcher import BURST
from ddhcp.daemon.cluster.messages import ClientsRequest, write
from ddhcp.dhcp import constants as c
from support.api_host import SERVER_ID, lease
from support.cluster import NAMES, VirtualCluster
from support.segment import discover, request


@pytest.fixture
def cluster() -> VirtualCluster:
    return VirtualCluster()


def rows(answer: dict[str, object]) -> dict[object, dict[str, object]]:
    return {row["hostname"]: row for row in answer["leases"]}  # type: ignore[attr-defined]


def test_every_node_lists_the_clients_of_all_nodes(cluster: VirtualCluster) -> None:
    addresses = [lease(cluster.swarm, node, node + 1, name) for node, name in enumerate((b"phone", b"printer", b"tv"))]
    for node in range(3):
        answer = cluster.ask(node)
        found = rows(answer)
        assert [found[name]["address"] for name in ("phone", "printer", "tv")] == addresses
        assert [found[name]["node"] for name in ("phone", "printer", "tv")] == list(NAMES)
        assert answer["nodes"] == {
            "asked": 2, "waiting": 0, "missing": [], "missing_left_out": 0, "taken_over": 0, "too_many_clients": False,
        }  # fmt: skip


def test_a_roaming_client_is_listed_at_its_current_node(cluster: VirtualCluster) -> None:
    address = lease(cluster.swarm, 0, 1, b"phone")
    cluster.swarm.run_for(50)
    cluster.move(address, 1, 1)
    cluster.swarm.run_for(20)
    for node in range(3):
        phone = rows(cluster.ask(node))["phone"]
        assert phone["node"] == "cellar"
        assert phone["address"] == address
        assert phone["there_s"] == phone["heard_ago_s"] == pytest.approx(22, abs=2)


def test_a_node_that_does_not_answer_is_named(cluster: VirtualCluster) -> None:
    lease(cluster.swarm, 1, 1, b"phone")
    cluster.swarm.cut = lambda sender, receiver: 2 in (sender, receiver)
    answer = cluster.ask(0)
    while answer["nodes"]["waiting"]:  # type: ignore[index]
        answer = cluster.ask(0)
    assert "phone" in rows(answer)
    assert answer["nodes"]["missing"] == [{"address": "fe80::3", "name": "yard", "why": "silent"}]  # type: ignore[index]
    states = {peer["name"]: peer["state"] for peer in cluster.hosts[0].ask("peers")["peers"]}  # type: ignore[attr-defined]
    assert states == {"cellar": "up", "yard": "silent"}


def test_a_dead_nodes_clients_are_listed_from_replicas(cluster: VirtualCluster) -> None:
    address = lease(cluster.swarm, 1, 1, b"phone")
    cluster.swarm.run_for(5)
    cluster.swarm.cut = lambda sender, receiver: 1 in (sender, receiver)
    answer = cluster.ask(0)
    while answer["nodes"]["waiting"]:  # type: ignore[index]
        answer = cluster.ask(0)
    phone = rows(answer)["phone"]
    assert (phone["address"], phone["lessor_name"], phone["node"]) == (address, "cellar", "cellar")


def test_a_node_that_does_not_share_its_leases_is_reported_as_private(cluster: VirtualCluster) -> None:
    lease(cluster.swarm, 1, 1, b"phone")
    cluster.hosts[1].api.cluster.shares_leases = False
    answer = cluster.ask(0)
    assert "phone" not in rows(answer)
    assert [node["why"] for node in answer["nodes"]["missing"]] == ["private"]  # type: ignore[index]


def test_pages_merge_local_and_remote_clients_in_address_order(cluster: VirtualCluster) -> None:
    addresses = [lease(cluster.swarm, number % 3, number) for number in range(1, 20)]
    answer = cluster.ask(0, limit=4)
    found = answer["leases"]
    while answer["next"] is not None:
        answer = cluster.ask(0, limit=4, after=answer["next"])
        found += answer["leases"]  # type: ignore[operator]
    reported = [row["address"] for row in found]  # type: ignore[attr-defined]
    assert reported == sorted(addresses, key=lambda text: tuple(map(int, text.split("."))))


def test_clients_can_be_counted_without_listing_them(cluster: VirtualCluster) -> None:
    addresses = [lease(cluster.swarm, number % 3, number) for number in range(1, 20)]
    answer = cluster.ask(0, limit=4, count=True)
    counts = [answer["count"]]
    while answer["next"] is not None:
        assert answer["leases"] == []
        answer = cluster.ask(0, limit=4, count=True, after=answer["next"])
        counts.append(answer["count"])
    assert sum(counts) == len(addresses)  # type: ignore[arg-type]


def test_replies_to_lease_queries_are_rate_limited(cluster: VirtualCluster) -> None:
    exchange, asker = cluster.hosts[1].api.cluster, cluster.swarm.addresses[0]
    before = cluster.hosts[1].node.statistics().get("direct.send_memo", 0)
    for _ in range(3 * BURST):
        exchange.receive(HeardMemo(write(ClientsRequest(1, 0)), asker, is_trusted=True), cluster.swarm.now)
        exchange.receive(HeardMemo(b"\xffnonsense", asker, is_trusted=True), cluster.swarm.now)
    assert cluster.hosts[1].node.statistics()["direct.send_memo"] - before == BURST


def test_a_lease_is_listed_although_the_last_query_is_recent(cluster: VirtualCluster) -> None:
    for number in range(1, 4):
        cluster.swarm.client_sends(1, discover(number))
        cluster.swarm.run_for(3)
        offer = cluster.swarm.answers[-1].message
        cluster.ask(0)
        cluster.swarm.client_sends(1, request(number, o50=offer.yiaddr, o54=SERVER_ID))
        cluster.swarm.run_for(0.1)
        assert cluster.swarm.answers[-1].message.message_type == c.ACK
        assert [row["state"] for row in cluster.ask(0)["leases"]] == ["leased"] * number  # type: ignore[attr-defined]
