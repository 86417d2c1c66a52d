"""Fault injection with real daemons and clients: no fault may give an address to two clients.

:mod:`support.testbed.audit` checks the clients' own records. The block timeout is 4 s, so a 9 s fault would cause
duplicates if nodes relied on that timeout alone.
"""

import contextlib
import random
import select
import signal
import time
from collections.abc import Callable, Iterator
from datetime import datetime
from pathlib import Path

import pytest

from ddhcp.core.pool import dotted
from ddhcp.testbed import layout
from ddhcp.testbed.dhcpclient import ClientGroup, DhcpClient
from ddhcp.testbed.programs import REAL_PROGRAMS
from ddhcp.testbed.waiting import wait_until
from support.testbed import audit
from support.testbed.faults import WallClock, frozen, multicast_loss, one_way, partition, share_node_id
from support.testbed.mesh import GRANTED, Mesh

pytestmark = [pytest.mark.netns, pytest.mark.slow]

TIMERS = ("-L", "-t", "2", "-B", "4", "-n", "10")
NODE = (*TIMERS, "-b", "3", "-o", "51:4:0.0.0.120")
SMALL_POOL = (*TIMERS, "-N", "10.0.0.0/27", "-b", "2", "-s", "1")
SMALL_POOL_ADDRESSES = 32 - 3  # without network, broadcast and gateway address
MORE_THAN_FIT = 13  # clients in each of three realms
FAULT_S = 9.0
CLOCK_LEASE_S = 15
DAY_S = 86_400
PATIENCE_S = 60.0  # allows for a busy machine

# Shorten claims from 110 s to 16 s, so that a test can pause a daemon beyond its claims.
SHORT_LEASE_S = 5
SHORT_SLACK_S = 6
SHORT_CLAIM_S = 2 * SHORT_LEASE_S + SHORT_SLACK_S
SHORT_CLAIMS = f"""
from ddhcp.core.state import context
context.CLAIM_SLACK_S = {SHORT_SLACK_S}
"""
SHORT_WEEK = f"""
from ddhcp.core.state import mesh_terms
context.WEEK_S = mesh_terms.WEEK_S = {SHORT_CLAIM_S}
"""


class Population:
    """Simulated clients in all realms of a mesh. They act only during :meth:`run`."""

    def __init__(self, mesh: Mesh) -> None:
        self._crowds = {realm: ClientGroup(layout.realm_bridge(realm), []) for realm in mesh.network.realm_numbers()}
        self._rng = random.Random(1)
        self.clients: list[DhcpClient] = []

    def close(self) -> None:
        for crowd in self._crowds.values():
            crowd.close()

    def arrive(self, realm: int, count: int) -> list[DhcpClient]:
        """Start new clients in a realm."""
        fresh = []
        for _ in range(count):
            client = DhcpClient(bytes((2, 0, 0, 0, 2, len(self.clients))), self._rng)
            self.clients.append(client)
            self._crowds[realm].clients[client.mac] = client
            client.start(time.monotonic())
            fresh.append(client)
        return fresh

    def move(self, client: DhcpClient, realm: int) -> None:
        """Move the client to another realm and restart it in INIT-REBOOT."""
        self.leave(client)
        self._crowds[realm].clients[client.mac] = client
        client.start(time.monotonic())

    def leave(self, client: DhcpClient) -> None:
        """Switch the client off without a RELEASE."""
        for crowd in self._crowds.values():
            crowd.clients.pop(client.mac, None)

    def run(self, seconds: float, until: Callable[[], bool] = lambda: False) -> bool:
        """Run all clients for ``seconds`` or until the condition holds; return whether it holds."""
        ends_at = time.monotonic() + seconds
        while time.monotonic() < ends_at:
            for crowd in self._crowds.values():
                crowd.poll()
            if until():
                return True
            active = [client for crowd in self._crowds.values() for client in crowd.clients.values()]
            wake_at = min([ends_at, *(at for client in active if (at := client.deadline()) is not None)])
            select.select(self._crowds.values(), [], [], max(0.0, wake_at - time.monotonic()))
        return until()

    def serve(self, clients: list[DhcpClient]) -> dict[bytes, int]:
        """Run until ``clients`` are bound, and return their addresses."""
        assert self.run(PATIENCE_S, lambda: all(client.address for client in clients)), "clients without address"
        return {client.mac: client.address for client in clients}

    def renew(self, clients: list[DhcpClient]) -> dict[bytes, int]:
        """Renew the clients' leases and return their addresses."""
        for client in clients:
            client.renew(time.monotonic())
        assert self.run(PATIENCE_S, lambda: all(client.state == "BOUND" for client in clients)), "not renewed"
        return {client.mac: client.address for client in clients}

    def held(self) -> list[audit.LeasePeriod]:
        """Return the lease intervals that the clients recorded."""
        return [
            h for c in self.clients for h in audit.holdings(c.mac.hex(":"), audit.builtin_client_records(c.changes))
        ]


@pytest.fixture
def make_site(make_mesh: Callable[[int], Mesh]) -> Iterator[Callable[..., tuple[Mesh, Population]]]:
    """Yield a factory for a three-node mesh with its clients; check for duplicate addresses on teardown."""
    with contextlib.ExitStack() as stack:
        made: list[tuple[Mesh, Population]] = []

        def make(*arguments: str, setup: str = "") -> tuple[Mesh, Population]:
            mesh = make_mesh(3)
            for realm in range(3):
                mesh.start(realm, *arguments, setup=setup)
            mesh.wait_for_blocks(PATIENCE_S)
            population = Population(mesh)
            stack.callback(population.close)
            made.append((mesh, population))
            return mesh, population

        yield make
        for mesh, population in made:
            held = [*population.held(), *audit.client_holdings(mesh.clients)]
            assert held, "nobody ever had an address, so nothing was tested"
            assert audit.duplicate_assignments(held) == []


def real_clients(mesh: Mesh, realm: int) -> dict[int, str]:
    """Bind one client of each real program, wait for replication, and return the addresses."""
    clients = [mesh.join(realm, program) for program in REAL_PROGRAMS]
    addresses = {client: mesh.wait_for_lease(client, PATIENCE_S) for client in clients}
    others = [node for node in mesh.nodes.values() if node.realm != realm]
    wait_until(
        lambda: all(node.statistics().get("swarm.replica_leases", 0) >= len(clients) for node in others),
        PATIENCE_S,
        "leases known to other nodes",
    )
    return addresses


def move_and_keep(mesh: Mesh, addresses: dict[int, str], realm: int) -> None:
    """Move the clients to a realm and assert that they keep their addresses."""
    seen = {client: len(mesh.clients.events(client)) for client in addresses}
    for client in addresses:
        mesh.clients.roam(client, realm)
        mesh.clients.notice_move(client)
    for client, address in addresses.items():
        assert mesh.wait_for_event(client, GRANTED, PATIENCE_S, seen[client]).address == address
        assert [e for e in mesh.clients.events(client)[seen[client] :] if e.reason == "NAK"] == []


def assert_all_different(clients: list[DhcpClient]) -> None:
    addresses = [client.address for client in clients if client.address]
    assert len(addresses) == len(set(addresses)), sorted(map(dotted, addresses))


# -- crashes ------------------------------------------------------------------------------------------------


@pytest.mark.repetition
def test_clients_keep_their_addresses_across_an_owners_crash_and_restart(
    make_site: Callable[..., tuple[Mesh, Population]],
) -> None:
    mesh, population = make_site(*NODE)
    addresses = real_clients(mesh, 0)
    mesh.nodes[0].stop(signal.SIGKILL)
    move_and_keep(mesh, addresses, 1)
    population.serve([*population.arrive(1, 6), *population.arrive(2, 6)])
    mesh.start(0, *NODE)
    mesh.wait_for_blocks(PATIENCE_S)
    population.serve(population.arrive(0, 6))
    move_and_keep(mesh, addresses, 0)


@pytest.mark.repetition
def test_exhausted_survivors_do_not_reallocate_a_dead_owners_leases(
    make_site: Callable[..., tuple[Mesh, Population]],
) -> None:
    mesh, population = make_site(*SMALL_POOL, "-o", "51:4:0.0.0.120")
    at_home = population.arrive(0, 5)
    before = population.serve(at_home)
    mesh.nodes[0].stop(signal.SIGKILL)
    for client in at_home:
        population.leave(client)  # the leases stay valid, but the clients answer no ARP
    newcomers = [*population.arrive(1, MORE_THAN_FIT), *population.arrive(2, MORE_THAN_FIT)]
    population.run(FAULT_S)
    assert population.run(PATIENCE_S, lambda: any(client.address for client in newcomers))
    assert [client for client in newcomers if not client.address], "some have to wait"
    assert not {client.address for client in newcomers} & set(before.values())
    mesh.start(0, *SMALL_POOL, "-o", "51:4:0.0.0.120")
    for client in at_home:
        population.move(client, 0)
    assert population.serve(at_home) == before
    assert_all_different(population.clients)


# -- link faults --------------------------------------------------------------------------------------------

LINK_FAULTS = {
    "partition": lambda: partition((0, 1), (2,)),
    "owner-cannot-send": lambda: one_way((0,), (1, 2)),
    "owner-cannot-receive": lambda: one_way((1, 2), (0,)),
    "multicast-loss": lambda: multicast_loss(30),
}


@pytest.mark.first_case_in_ci
@pytest.mark.parametrize("fault", LINK_FAULTS)
def test_clients_on_both_sides_of_a_faulty_link_keep_their_addresses(
    make_site: Callable[..., tuple[Mesh, Population]], fault: str
) -> None:
    mesh, population = make_site(*NODE)
    addresses = real_clients(mesh, 0)
    settled = [client for realm in range(3) for client in population.arrive(realm, 4)]
    before = population.serve(settled)
    with LINK_FAULTS[fault]():
        newcomers = [client for realm in range(3) for client in population.arrive(realm, 4)]
        if fault != "owner-cannot-receive":  # forwarding to an owner that receives nothing has to time out first
            move_and_keep(mesh, addresses, 2)
        assert population.renew(settled) == before
        population.run(FAULT_S)
        assert_all_different(population.clients)
    during = population.serve(newcomers)
    assert population.renew([*settled, *newcomers]) == before | during
    move_and_keep(mesh, addresses, 1)


@pytest.mark.repetition
def test_exhausting_both_sides_of_a_partition_causes_no_duplicates(
    make_site: Callable[..., tuple[Mesh, Population]],
) -> None:
    _, population = make_site(*SMALL_POOL, "-o", "51:4:0.0.0.120")
    settled = [client for realm in range(3) for client in population.arrive(realm, 2)]
    before = population.serve(settled)
    with partition((0, 1), (2,)):
        newcomers = [client for realm in range(3) for client in population.arrive(realm, MORE_THAN_FIT)]
        population.run(FAULT_S)
        assert population.renew(settled) == before
        assert [client for client in newcomers if not client.address], "some have to wait"
        assert_all_different(population.clients)
    population.run(FAULT_S)
    assert_all_different(population.clients)
    assert {c.mac: c.address for c in settled} == before
    assert sum(client.address != 0 for client in population.clients) <= SMALL_POOL_ADDRESSES
    assert [client for client in newcomers if client.address]


# -- processes and clocks -----------------------------------------------------------------------------------


@pytest.mark.repetition
def test_an_owner_paused_beyond_its_claims_causes_no_duplicates(
    make_site: Callable[..., tuple[Mesh, Population]],
) -> None:
    mesh, population = make_site(*SMALL_POOL, "-o", f"51:4:0.0.0.{SHORT_LEASE_S}", setup=SHORT_CLAIMS + SHORT_WEEK)
    at_home = population.arrive(0, 5)
    before = population.serve(at_home)
    with frozen(mesh.nodes[0]):
        newcomers = [*population.arrive(1, MORE_THAN_FIT), *population.arrive(2, MORE_THAN_FIT)]
        population.run(SHORT_CLAIM_S)
        population.run(PATIENCE_S, lambda: bool({c.address for c in newcomers} & set(before.values())))
        assert {c.address for c in newcomers} & set(before.values()), "addresses were reallocated"
    population.run(FAULT_S)  # the resumed node reads its queued requests
    assert_all_different(population.clients)
    for client in newcomers:  # free the pool
        client.release(time.monotonic())
    population.run(PATIENCE_S, lambda: any(client.address for client in at_home))
    assert [client for client in at_home if client.address], "the resumed node serves again"


@pytest.mark.repetition
def test_a_duplicate_node_id_causes_no_duplicate_addresses(make_mesh: Callable[[int], Mesh]) -> None:
    mesh = make_mesh(3)
    share_node_id(mesh.network, (0, 1))
    for realm in range(3):
        mesh.start(realm, *NODE)
    mesh.wait_for_blocks(PATIENCE_S)
    ids = {line.split("node_id=")[1] for line in mesh.nodes[2].read_log().splitlines() if " peer-up " in line}
    assert len(ids) == 1
    assert mesh.nodes[2].statistics()["ddhcp.peers"] == 2, "both peers are known"
    population = Population(mesh)
    clients = [client for realm in range(3) for client in population.arrive(realm, 5)]
    before = population.serve(clients)
    for number, client in enumerate(clients):
        population.move(client, number % 3)
    assert population.serve(clients) == before
    population.close()
    held = population.held()
    assert held
    assert audit.duplicate_assignments(held) == []


@pytest.mark.repetition
def test_wall_clock_steps_do_not_change_lease_expiry(make_mesh: Callable[[int], Mesh], tmp_path: Path) -> None:
    """The clock steps by a day, at runtime and across a restart."""
    mesh, clock = make_mesh(1), WallClock(tmp_path / "clock")
    arguments = (*TIMERS, "-b", "3", "-o", f"51:4:0.0.0.{CLOCK_LEASE_S}")
    node = mesh.start(0, *arguments, setup=clock.setup)
    mesh.wait_for_blocks(PATIENCE_S)
    population = Population(mesh)
    clients = population.arrive(0, 5)
    before = population.serve(clients)
    clock.step_to(DAY_S)
    assert population.renew(clients) == before
    assert str(datetime.fromtimestamp(time.time() + DAY_S).date()) in node.read_log(), "the clock stepped"
    clock.step_to(-DAY_S)
    assert population.renew(clients) == before
    node.stop(signal.SIGKILL)
    clock.step_to(DAY_S)
    node = mesh.start(0, *arguments, setup=clock.setup)
    mesh.wait_for_blocks(PATIENCE_S)
    assert population.renew(clients) == before
    clock.step_to(-DAY_S)
    population.serve(population.arrive(0, 5))
    assert_all_different(population.clients)
    for client in population.clients:
        population.leave(client)
    wait_until(lambda: node.leased() == 0, PATIENCE_S, "the end of the leases")
    population.close()
    held = population.held()
    assert held
    assert audit.duplicate_assignments(held) == []
