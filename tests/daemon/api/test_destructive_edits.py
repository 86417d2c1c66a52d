"""An edit that destroys data or service is refused, or its review says so."""

from ipaddress import IPv4Address

import pytest

from ddhcp.daemon.api.arguments import RequestError
from support.api_host import lease
from support.cluster import Cluster

NETWORK = "10.0.0.0/20"
RANGE = "10.0.1.1-10.0.1.99"


@pytest.fixture
def cluster():
    return Cluster()


def warnings(cluster, **values):
    return " ".join(cluster.run(0, "config-set", values=values, dry_run=True)["warnings"])


def set_subnet(cluster, **fields):
    return cluster.run(0, "set-subnet", network=NETWORK, **fields)


def is_excluded(cluster, address):
    return {host.node.inspect.is_reserved(int(IPv4Address(address))) for host in cluster.hosts}


@pytest.mark.parametrize("value", [7, "7", " 365 "])
def test_a_history_without_a_unit_is_refused(cluster, value):
    with pytest.raises(RequestError, match=r"has no unit; write \d+d for days"):
        cluster.run(0, "config-set", values={"history": value})


def test_a_stored_history_without_a_unit_stays_in_force_and_can_be_applied_again(cluster):
    manager = cluster.hosts[0].shared_config
    manager.merge(manager.shared.edited({"store.history": "3600"}, "00" * 8, "", 1).records.values)
    assert cluster.run(0, "config-apply", toml=cluster.run(0, "config-show")["toml"])["changes"] == []
    assert manager.effective.rejected == {}


def test_a_shorter_history_is_warned_of(cluster):
    cluster.run(0, "config-set", values={"history": 30 * 86400})
    assert "history older than 7d" in warnings(cluster, history="7d")
    assert "the whole lease history is deleted" in warnings(cluster, history=0)
    assert "the whole lease history is deleted" in warnings(cluster, history=None)
    assert warnings(cluster, history="31d") == ""


def test_an_emptied_range_is_warned_of(cluster):
    cluster.run(0, "config-set", values={"ranges": RANGE})
    assert "all its addresses will be leased" in warnings(cluster, ranges=None)
    set_subnet(cluster, ranges=[RANGE])
    assert set_subnet(cluster, ranges=[], dry_run=True)["warnings"] == []  # the global range applies
    cluster.run(0, "config-set", values={"ranges": None})
    assert "all its addresses will be leased" in set_subnet(cluster, ranges=[])["warnings"][0]
    assert set_subnet(cluster, lease_time="2h")["warnings"] == []


def test_a_router_on_a_leased_address_is_warned_of(cluster):
    address = lease(cluster.swarm, 1, 1, b"laptop")
    warning = f"router {address} is leased to laptop"
    assert warning in warnings(cluster, routers=address)
    of_subnet = set_subnet(cluster, routers=[address], dry_run=True)
    assert of_subnet["clients_affected"] == 1
    assert warning in " ".join(of_subnet["warnings"])
    cluster.run(0, "config-set", values={"routers": address})
    assert warning not in warnings(cluster, routers=f"{address}, 10.0.0.254")


def test_a_router_on_its_reserved_address_is_no_harm(cluster):
    address = lease(cluster.swarm, 1, 1)
    cluster.run(0, "reserve-host", mac="02:00:00:00:02:01", address=address)
    assert "is leased to" not in warnings(cluster, routers=address)


def test_a_former_routers_address_is_leased_again_unless_it_is_held_back(cluster):
    set_subnet(cluster, routers=["10.0.1.7", "10.0.1.8", "10.0.1.9"])
    cluster.run(0, "reserve", address="10.0.1.8")
    assert is_excluded(cluster, "10.0.1.7") == {True}
    set_subnet(cluster, routers=["10.0.1.9"])
    assert is_excluded(cluster, "10.0.1.7") == {False}
    assert is_excluded(cluster, "10.0.1.8") == {True, False}
    assert is_excluded(cluster, "10.0.1.9") == {True}


def test_a_servers_address_stays_excluded_when_it_is_no_longer_the_router(cluster):
    cluster.run(0, "config-set", values={"routers": "10.0.0.1"})
    cluster.run(0, "config-set", values={"routers": "10.0.0.254"})
    assert is_excluded(cluster, "10.0.0.1") == {True}
