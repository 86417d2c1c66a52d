"""Devices keep their names without a lease: denied, reserved or unserved."""

import pytest

from ddhcp.daemon.api.arguments import AmbiguousSubject
from ddhcp.dhcp import Message
from ddhcp.dhcp import constants as c
from support.api_host import CONFIG, client, lease
from support.cluster import PHONE, PRINTER, Cluster, pass_time, unconfirmed


def discover(cluster: Cluster, number: int, name: bytes) -> None:
    options = {c.OPT_MESSAGE_TYPE: bytes((c.DISCOVER,)), c.OPT_HOSTNAME: name}
    assert not cluster.swarm.client_sends(0, Message(xid=number, chaddr=client(number), options=options))


def test_a_denied_device_keeps_its_name_on_every_node() -> None:
    cluster = Cluster()
    address = lease(cluster.swarm, 1, 2, b"Tablet")
    pass_time(cluster, 2)
    assert cluster.run(0, "deny", mac=PHONE)["counts"]["added"] == 1
    cluster.run(0, "release", address=address)
    assert [row["name"] for row in cluster.run(2, "reservations")["denied"]] == ["Tablet"]
    assert cluster.run(2, "explain", subject="tablet")["mac"] == PHONE
    cluster.run(2, "allow", mac=PHONE)
    cluster.run(2, "deny", mac=PRINTER, device_name="printer")
    assert cluster.hosts[0].shared_config.shared.records[f"label {PHONE}"].value is None


def test_a_reserved_device_keeps_its_name_without_being_assigned_it() -> None:
    cluster = Cluster(CONFIG)
    assert unconfirmed(cluster.run(0, "reserve-host", mac=PHONE, address="10.0.3.9", device_name="Anna's phone")) == {}
    (row,) = cluster.run(2, "reservations")["shared"]
    assert (row["name"], row["device_name"]) == (None, "Anna's phone")
    assert cluster.run(1, "explain", subject="anna's phone")["mac"] == PHONE


def test_a_device_that_never_had_an_address_is_explained_by_its_name() -> None:
    cluster = Cluster()
    for mac in (PHONE, PRINTER):
        cluster.run(0, "deny", mac=mac)
    discover(cluster, 2, b"Camera")
    assert "denies" in cluster.run(0, "explain", subject="camera")["because"][0]
    assert [row["name"] for row in cluster.run(0, "reservations")["denied"]] == [None, "Camera"]
    discover(cluster, 1, b"camera")
    with pytest.raises(AmbiguousSubject, match="2 devices are called"):
        cluster.run(0, "explain", subject="camera")
