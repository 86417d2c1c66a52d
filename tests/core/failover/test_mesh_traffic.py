"""The packets that a mesh saves: ends and renewals share them, and claims carry the counts."""

from dataclasses import replace

import pytest

from ddhcp.core import Pool
from ddhcp.core import events as e
from ddhcp.core.bindings.late_ends import MESH_PERIOD_S
from ddhcp.core.membership.address_usage import RECHECK_S
from ddhcp.core.membership.discovery import FEW_PEERS
from ddhcp.core.state.lease import LeaseState
from ddhcp.primitives.identifiers import HOME_SCOPE
from ddhcp.swarm import Subnets, UpdateClaim
from ddhcp.swarm.sync import PROPOSES_END, Sync
from support.virtual_mesh import MESH, VirtualMesh

RECIPE = replace(MESH, lease_time_s=1800, pool=Pool(0x0A000000, 20, 8))
SHORT = replace(RECIPE, lease_time_s=60)
LARGE = FEW_PEERS + 2


def sections(mesh: VirtualMesh, sender: int, receiver: int) -> list[list]:
    """Take the packets, and return the sections of each SYNC between two nodes that has any."""
    messages = [x.message for x in mesh.take_packets() if (x.sender, x.receiver) == (sender, receiver)]
    return [x.sections for x in messages if isinstance(x, Sync) and x.sections]


def visited(config, count: int) -> tuple[VirtualMesh, list[int]]:
    """Return a mesh whose first node has had visitors, and their addresses. All leases have just expired."""
    mesh = VirtualMesh(3, config)
    mesh.arrive(*[0] * count, gap_s=5)
    addresses = list(mesh.held().values())
    assert len(addresses) == count
    mesh.devices.clear()
    mesh.run_for(config.lease_time_s + 5)
    return mesh, addresses


def bound(mesh: VirtualMesh, addresses: list[int]) -> list[int]:
    return [x for x in addresses if mesh.nodes[0]._components.leases.binding(x) is not None]


def used(mesh: VirtualMesh, node: int) -> int:
    return mesh.nodes[node]._components.usage.count(HOME_SCOPE, mesh.now)[1]


def test_expired_leases_end_together_and_meanwhile_count_as_expired() -> None:
    mesh, addresses = visited(SHORT, 3)
    assert bound(mesh, addresses) == addresses
    for number, node in enumerate(mesh.nodes):
        assert {node.lease_at(x).state for x in addresses} == {LeaseState.EXPIRED.value}
        assert used(mesh, number) == 0
    mesh.run_for(MESH_PERIOD_S)
    assert not bound(mesh, addresses)
    proposals = [sum(bool(x.flags & PROPOSES_END) for y in each for x in y.records) for each in sections(mesh, 0, 1)]
    assert [count for count in proposals if count] == [3]


def test_a_tight_pool_frees_expired_leases_at_once() -> None:
    mesh, addresses = visited(replace(SHORT, pool=Pool(0x0A000000, 25, 8)), 3)
    assert not bound(mesh, addresses)


@pytest.mark.parametrize(("prefix_len", "is_tight"), [(25, True), (20, False)])
@pytest.mark.first_case_quick
def test_a_pool_stays_tight_on_an_island_where_the_other_claims_have_expired(prefix_len, is_tight) -> None:
    mesh = VirtualMesh(6, replace(SHORT, pool=Pool(0x0A000000, prefix_len, 4), peer_down_after_s=300))
    mesh.arrive(*[2, 3, 4, 5] * 8)
    mesh.live(30)
    mesh.split(0, 1)
    mesh.live(1200)
    (visitor,) = mesh.arrive(0)
    mesh.live(20)
    assert bound(mesh, [visitor.address])
    mesh.devices.clear()
    mesh.run_for(SHORT.lease_time_s + 10)
    assert bool(bound(mesh, [visitor.address])) != is_tight


def test_expired_leases_end_once_another_node_fills_the_pool() -> None:
    mesh, addresses = visited(replace(RECIPE, pool=Pool(0x0A000000, 24, 8)), 3)
    mesh.run_for(60)  # past the node's own announcement, which would review its blocks too
    assert bound(mesh, addresses) == addresses
    mesh.arrive(*[1] * 24, gap_s=0)
    mesh.live(10)
    assert not bound(mesh, addresses)


def renewed() -> tuple[VirtualMesh, int]:
    """Return a mesh whose only device has just renewed for the second time, and its address."""
    mesh = VirtualMesh(3, RECIPE)
    (device,) = mesh.arrive(0)
    mesh.live(5)
    for _ in range(2):
        mesh.run_for(device.asks_at - mesh.now)
        mesh.live(2)
    return mesh, device.address


def lag_s(mesh: VirtualMesh, address: int) -> float:
    return mesh.nodes[0].lease_at(address).expires_at - mesh.nodes[1].lease_at(address).expires_at


def test_a_renewal_waits_but_arrives_before_the_copy_expires() -> None:
    mesh, address = renewed()
    mesh.run_for(600)
    assert lag_s(mesh, address) > 800
    mesh.run_for(200)
    assert lag_s(mesh, address) < 2


def test_a_late_renewal_also_arrives_before_the_copy_expires() -> None:
    mesh, address = renewed()
    mesh.run_for(RECIPE.lease_time_s - 100)
    mesh.live(90)
    assert mesh.nodes[1].lease_at(address).expires_at > mesh.now + 1000


def test_a_waiting_renewal_joins_another_packet() -> None:
    mesh, address = renewed()
    mesh.arrive(0, gap_s=5)
    assert lag_s(mesh, address) < 2


@pytest.mark.slow
def test_a_mesh_synchronises_running_leases_daily() -> None:
    mesh = VirtualMesh(3, replace(RECIPE, lease_time_s=2 * 86400))
    mesh.arrive(0, gap_s=60)
    mesh.take_packets()
    mesh.run_for(86400)
    assert sum(bool(x.asks) for each in sections(mesh, 0, 1) for x in each) == 1


@pytest.mark.parametrize(("prefix_len", "announcements"), [(20, 1), (27, 2)])
def test_a_new_block_is_announced_twice_only_if_free_blocks_are_scarce(prefix_len: int, announcements: int) -> None:
    config = replace(RECIPE, pool=Pool(0x0A000000, prefix_len, 8))
    mesh = VirtualMesh(2, config)
    mesh.take_packets()
    mesh.feed(0, e.Reconfigure(replace(mesh.nodes[0].config, spare_leases=10)))
    while len(mesh.nodes[0].own_blocks(mesh.now)) < 2:
        mesh.take_packets()
        mesh.run_for(0.5)
    mesh.run_for(5)
    assert sum(x.sender == 0 and isinstance(x.message, UpdateClaim) for x in mesh.take_packets()) == announcements


@pytest.mark.slow
def test_in_a_large_mesh_the_claims_replace_the_reports() -> None:
    mesh = VirtualMesh(LARGE, RECIPE)
    mesh.arrive(0, 0, 0, 1, gap_s=3)
    mesh.take_packets()
    mesh.run_for(700)
    assert {used(mesh, node) for node in range(LARGE)} == {4}
    mesh.run_for(3600)
    assert {used(mesh, node) for node in range(LARGE)} == {0}
    assert not [x for x in mesh.take_packets() if isinstance(x.message, Subnets)]


def test_the_claims_of_a_small_swarm_have_no_count() -> None:
    mesh, _ = visited(SHORT, 1)
    claims = [claim for x in mesh.packets if isinstance(x.message, UpdateClaim) for claim in x.message.claims]
    assert {claim.reserved for claim in claims} == {0}


@pytest.mark.slow
def test_the_claims_of_a_takeover_count_no_lease_of_a_rebooting_node_twice() -> None:
    mesh = VirtualMesh(LARGE, RECIPE)
    mesh.arrive(0, 0, 0, gap_s=3)
    mesh.run_for(700)
    mesh.feed(0, e.Stop())
    for seconds in (30, 200):
        mesh.run_for(seconds)
        bystanders = [node for node in range(1, LARGE) if not mesh.nodes[node]._components.leases.leased_count]
        assert {used(mesh, node) for node in bystanders} == {3}


@pytest.mark.slow
def test_a_count_that_exceeds_the_byte_of_a_claim_is_reported() -> None:
    mesh = VirtualMesh(LARGE, replace(RECIPE, pool=Pool(0x0A000000, 17, 128), lease_time_s=4 * 3600))
    mesh.arrive(*[0] * 255, gap_s=0)
    mesh.live(60)
    mesh.run_for(5000)
    assert {used(mesh, node) for node in range(LARGE)} == {255}


@pytest.mark.slow
@pytest.mark.parametrize("nodes", [5, LARGE])
def test_no_node_counts_the_leases_that_only_a_crash_has_prolonged(nodes: int) -> None:
    mesh = VirtualMesh(nodes, replace(RECIPE, lease_time_s=300))
    resident, *visitors = mesh.arrive(0, 0, 0)
    mesh.live(160)
    mesh.devices = {resident.number: resident}
    mesh.live(120)
    mesh.reboot(0, 400, is_clean=False)
    mesh.live(200)
    assert {mesh.nodes[0]._components.leases.at(each.address).state for each in visitors} == {LeaseState.LEASED}
    assert [used(mesh, node) for node in range(nodes)] == [1] * nodes
    assert mesh.nodes[0]._components.usage.deadline() <= mesh.now + RECHECK_S
    mesh.devices[visitors[0].number] = visitors[0]
    mesh.live(nodes + 70)
    assert [used(mesh, node) for node in range(nodes)] == [2] * nodes


def test_a_small_mesh_counts_no_lease_of_a_rebooting_node_twice() -> None:
    mesh = VirtualMesh(6, RECIPE)
    mesh.arrive(*[0, 0, 0, 1, 2, 3, 4, 5])
    mesh.live(60)
    mesh.feed(0, e.Stop())
    mesh.live(100)
    assert [used(mesh, node) for node in range(1, 6)] == [8] * 5


def test_a_node_counts_its_own_lease_before_it_reports_it() -> None:
    mesh = VirtualMesh(6, RECIPE)
    mesh.arrive(*range(6))
    mesh.live(60)
    mesh.arrive(0, 0, gap_s=2)
    assert used(mesh, 0) == len(mesh.held()) == 8
    assert min(used(mesh, node) for node in range(1, 6)) < 8
