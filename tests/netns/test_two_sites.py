"""Two routed sites without multicast, coordinated by an etcd cluster that loses and regains quorum."""

import json
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest

from ddhcp.control_protocol.protocol import Command, Request
from ddhcp.ctl.connection import ask
from ddhcp.testbed import layout
from ddhcp.testbed.programs import UDHCPC
from ddhcp.testbed.waiting import wait_until
from support import releases
from support.machine import run
from support.testbed.mesh import GRANTED, Mesh
from support.testbed.sites import Sites

pytestmark = [pytest.mark.netns, pytest.mark.slow]

PATIENCE_S = 60
SITES, MEMBERS = (0, 1), (0, 1, 2)


@pytest.fixture
def sites(make_mesh: Callable[[int], Mesh], tmp_path: Path, request: pytest.FixtureRequest) -> Sites:
    """Start etcd and both nodes, and wait until each node owns a block."""
    made = Sites(make_mesh(len(MEMBERS)), tmp_path, request.param, MEMBERS)
    for realm in MEMBERS:
        made.start_member(realm)
    for realm in SITES:
        made.start_node(realm)
    made.mesh.wait_for_blocks(PATIENCE_S)
    return made


def status(realm: int, sites: Sites) -> dict[str, Any]:
    """Return the registry section of a node's status."""
    found = json.loads(
        b"".join(ask(sites.mesh.nodes[realm].socket, Request(Command.JSON, arguments={"command": "status"})))
    )
    return found["registry"]  # type: ignore[no-any-return]


@pytest.mark.parametrize("sites", ["10.9"], indirect=True)
def test_clients_of_two_sites_keep_their_addresses_during_an_etcd_outage(sites: Sites) -> None:
    mesh = sites.mesh
    clients = [mesh.join(realm, UDHCPC) for realm in SITES]
    before = [mesh.wait_for_lease(client, PATIENCE_S) for client in clients]
    assert len(set(before)) == len(SITES)

    def assert_clients_are_served(move_to: int) -> None:
        """Assert that a roaming and a renewing client keep their addresses, and a new client gets one."""
        seen = [len(mesh.clients.events(client)) for client in clients]
        mesh.clients.roam(clients[0], move_to)
        for client in clients:
            mesh.clients.renew(client)
        for client, since, had in zip(clients, seen, before, strict=True):
            assert mesh.wait_for_event(client, GRANTED, PATIENCE_S, since=since).address == had
        assert mesh.wait_for_lease(mesh.join(0, UDHCPC), PATIENCE_S) not in before

    assert_clients_are_served(move_to=1)
    for realm in (1, 2):
        sites.members[realm].kill()
        sites.members[realm].wait()
    wait_until(lambda: all(status(realm, sites)["is_away"] for realm in SITES), PATIENCE_S, "the outage to be detected")
    assert_clients_are_served(move_to=0)
    for realm in (1, 2):
        sites.start_member(realm)
    wait_until(lambda: not any(status(realm, sites)["is_away"] for realm in SITES), PATIENCE_S, "the registry")
    assert_clients_are_served(move_to=1)
    lost = [e.reason for client in clients for e in mesh.clients.events(client) if e.reason in ("NAK", "EXPIRE")]
    assert lost == []


@pytest.mark.repetition
@pytest.mark.parametrize("sites", ["fd09:0"], indirect=True)
def test_a_node_that_stops_hands_its_blocks_to_another_site(sites: Sites) -> None:
    mesh = sites.mesh
    client = mesh.join(0, UDHCPC)
    before = mesh.wait_for_lease(client, PATIENCE_S)
    blocks = mesh.nodes[0].blocks()
    mesh.nodes[0].stop()
    wait_until(lambda: mesh.nodes[1].leased() == 1, PATIENCE_S, "the lease at the other site")
    assert set(blocks) & set(mesh.nodes[1].blocks())
    seen = len(mesh.clients.events(client))
    mesh.clients.roam(client, 1)
    mesh.clients.renew(client)
    assert mesh.wait_for_event(client, GRANTED, PATIENCE_S, since=seen).address == before


@pytest.mark.repetition
def test_a_site_with_its_own_subnet_serves_after_a_restart_and_while_cut_off(
    make_mesh: Callable[[int], Mesh], tmp_path: Path
) -> None:
    sites = Sites(make_mesh(2), tmp_path, "10.9", [0])
    mesh, days_s = sites.mesh, 3 * 86400
    sites.start_member(0)
    file = tmp_path / "sites.toml"
    file.write_text(f'network = "10.0.0.0/16"\n[dhcp]\nlease-time = {days_s}\n')

    def start(realm: int) -> None:
        store = str(tmp_path / f"store{realm}")
        sites.start_node(realm, "-F", str(file), "--store", store)
        mesh.wait_for_blocks(PATIENCE_S)

    for realm in SITES:
        address = ("ip", "-n", layout.node_namespace(realm), "address")
        run(*address, "flush", "dev", layout.CLIENT_INTERFACE)
        run(*address, "add", f"10.0.{realm}.1/26", "dev", layout.CLIENT_INTERFACE)
        start(realm)
    first = mesh.wait_for_event(mesh.join(1, UDHCPC), GRANTED, PATIENCE_S)
    blocks = set(mesh.nodes[1].blocks())
    mesh.nodes[1].stop()
    wait_until(lambda: blocks & set(mesh.nodes[0].blocks()), PATIENCE_S, "the handover")
    start(1)
    # The restarted node lists its stored blocks at once, but owns them only when the other site has given them back.
    # Until then, that site's claim limits a lease to 18 hours.
    wait_until(lambda: "block-taken-over" in mesh.nodes[1].read_log(), PATIENCE_S, "its former block")
    second = mesh.wait_for_event(mesh.join(1, UDHCPC), GRANTED, PATIENCE_S)
    run("ip", "address", "flush", "dev", layout.server_port(1))
    third = mesh.wait_for_lease(mesh.join(1, UDHCPC), PATIENCE_S)
    addresses = {first.address, second.address, third}
    assert len(addresses) == 3
    assert all(str(address).startswith("10.0.1.") for address in addresses), addresses
    assert second.lease_s == days_s


@pytest.mark.repetition
def test_sites_of_the_latest_release_are_upgraded_in_turn(make_mesh: Callable[[int], Mesh], tmp_path: Path) -> None:
    released = {"PYTHONPATH": str(releases.extract(releases.LATEST, tmp_path))}
    sites = Sites(make_mesh(len(SITES)), tmp_path, "10.9", members=(0,))
    mesh = sites.mesh
    held: dict[int, str] = {}

    def check_service() -> None:
        """A new client comes to each site, and all clients renew at each site."""
        mesh.wait_for_blocks(PATIENCE_S)
        for realm in SITES:
            client = mesh.join(realm, UDHCPC)
            held[client] = mesh.wait_for_lease(client, PATIENCE_S)
        for realm in SITES:
            for client, address in held.items():
                seen = len(mesh.clients.events(client))
                mesh.clients.roam(client, realm)
                mesh.clients.renew(client)
                assert mesh.wait_for_event(client, GRANTED, PATIENCE_S, since=seen).address == address
        assert len(set(held.values())) == len(held)
        assert not set(mesh.nodes[0].blocks()) & set(mesh.nodes[1].blocks())

    sites.start_member(0)
    for realm in SITES:
        sites.start_node(realm, environment=released)
    check_service()
    for realm in SITES:
        mesh.nodes[realm].stop()
        sites.start_node(realm)
        check_service()
    assert not any("Traceback" in node.read_log() for node in mesh.nodes.values())
