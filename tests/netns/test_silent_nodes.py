"""Five real nodes with real clients, of which some are silent for longer than their claims and leases last."""

import signal
import subprocess

import pytest

from ddhcp.testbed import layout
from ddhcp.testbed.programs import UDHCPC
from ddhcp.testbed.waiting import wait_until
from support.testbed.mesh import GRANTED

pytestmark = [pytest.mark.netns, pytest.mark.slow, pytest.mark.repetition]

LEASE_S = 30  # claims then last 160 s
RENEWALS = 18  # at half the lease time: 270 s
SIZE = 29
PATIENCE_S = 600
FLAGS = ("-L", "-t", "2", "-b", "1", "-N", "10.0.0.0/27", "-o", f"51:4:0.0.0.{LEASE_S}")


def lived_in(make_mesh, tmp_path):
    """Return a mesh with a client at each node, and the clients' addresses."""
    mesh = make_mesh(5)
    for realm in range(5):
        mesh.start(realm, *FLAGS, "--store", str(tmp_path / f"{realm}.sqlite"))
    mesh.wait_for_blocks(PATIENCE_S)
    clients = [mesh.join(realm, UDHCPC) for realm in range(5)]
    addresses = [mesh.wait_for_lease(client, PATIENCE_S) for client in clients]
    outlive(mesh, clients[0], 2)
    return mesh, dict(zip(clients, addresses, strict=True))


def grants(mesh, client):
    return [event for event in mesh.clients.events(client) if event.reason in GRANTED]


def outlive(mesh, client, renewals):
    wanted = len(grants(mesh, client)) + renewals
    wait_until(lambda: len(grants(mesh, client)) >= wanted, PATIENCE_S, f"{renewals} renewals", 1)


def crowd(mesh, realms, resident):
    """Let more clients come than the pool holds, and return them."""
    guests = [mesh.join(realm, UDHCPC) for realm in (realms * SIZE)[:SIZE]]
    outlive(mesh, resident, 4)
    return guests


def test_both_sides_of_a_split_fill_up_without_a_duplicate(make_mesh, tmp_path):
    mesh, addresses = lived_in(make_mesh, tmp_path)
    clients = list(addresses)
    subprocess.run(["ip", "link", "add", "island", "up", "type", "bridge", "mcast_snooping", "0"], check=True)
    for realm in (3, 4):
        subprocess.run(["ip", "link", "set", layout.server_port(realm), "master", "island"], check=True)
    mesh.clients.roam(clients[1], 3)
    mesh.clients.roam(clients[4], 2)
    outlive(mesh, clients[0], RENEWALS)
    guests = crowd(mesh, [0, 3, 1, 4, 2], clients[0])
    held = [address for client in (*clients, *guests) if (address := mesh.clients.address(client))]
    assert SIZE // 2 < len(set(held)) == len(held)
    for client in (clients[0], clients[2], clients[3]):
        assert {event.address for event in grants(mesh, client)} == {addresses[client]}


def test_a_death_costs_no_client_its_address(make_mesh, tmp_path):
    mesh, addresses = lived_in(make_mesh, tmp_path)
    clients = list(addresses)
    mesh.nodes[0].stop(signal.SIGKILL)
    mesh.clients.roam(clients[0], 1)
    outlive(mesh, clients[1], RENEWALS)
    mesh.wait_for_lease(mesh.join(2, UDHCPC), PATIENCE_S)
    for client in clients:
        assert {event.address for event in grants(mesh, client)} == {mesh.clients.address(client), addresses[client]}
        assert mesh.clients.address(client) == addresses[client]
        assert not [event for event in mesh.clients.events(client) if event.reason in ("NAK", "EXPIRE", "FAIL")]
