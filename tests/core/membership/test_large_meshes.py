"""Faults that only large meshes show: late HELLOs, and traffic that grows with the square of their size."""

import math
from dataclasses import replace

import pytest

from ddhcp.core import Pool
from ddhcp.core import events as e
from ddhcp.core.membership.address_usage import FULL_REPORT_S, QUIET_GAP_S, RECOUNT_S
from ddhcp.core.membership.discovery import FEW_PEERS
from ddhcp.core.policy import AddressRange, Network, Policy, Subnet
from ddhcp.swarm import Hello, Subnets, UpdateClaim
from ddhcp.swarm.sync import Sync
from support.api_host import Host
from support.keyed_swarm import RING
from support.virtual_mesh import MESH, Packet, VirtualMesh

RANGED = replace(MESH, policy=Policy(ranges=(AddressRange(MESH.pool.prefix + 100, MESH.pool.prefix + 999),)))


class MeshWithLateHellos(VirtualMesh):
    loses_hellos = False

    def _carry(self, source, receiver, data, *, is_multicast):
        is_hello = isinstance(Packet(self.now, source, receiver, data).message, Hello)
        if not (self.loses_hellos and is_hello and source == 0):
            super()._carry(source, receiver, data, is_multicast=is_multicast)


def test_subnets_that_came_before_their_hello_are_compared_again_after_an_edit():
    mesh = MeshWithLateHellos(2, RANGED)
    mesh.loses_hellos = True
    mesh.feed(1, e.Reconfigure(MESH))
    mesh.restart(1)
    mesh.run_for(2)
    mesh.feed(1, e.Reconfigure(RANGED))  # the shared configuration has arrived
    mesh.loses_hellos = False
    mesh.run_for(600)
    assert not mesh.nodes[1].subnets.differences()


def test_idle_nodes_with_a_key_send_no_unicast_for_nine_hours():
    mesh = VirtualMesh(2, replace(MESH, keys=RING))
    mesh.take_packets()
    mesh.run_for(9 * 3600)
    assert [packet for packet in mesh.take_packets() if packet.receiver is not None] == []


@pytest.mark.slow
def test_with_leases_of_30_minutes_no_running_replica_is_probed():
    mesh = VirtualMesh(3, replace(MESH, lease_time_s=1800, spare_leases=0))
    mesh.arrive(0, 1, 2, gap_s=10)
    mesh.devices.clear()
    mesh.run_for(2 * 3600)
    mesh.take_packets()
    mesh.run_for(12 * 3600)
    messages = [packet.message for packet in mesh.take_packets()]
    assert [each for each in messages if isinstance(each, Sync) and each.number and not each.sections] == []


@pytest.mark.first_case_quick
@pytest.mark.parametrize(("nodes", "is_repeated"), [(FEW_PEERS + 2, False), (5, True)])
def test_only_a_small_mesh_repeats_its_counts_for_each_node_that_returns(nodes, is_repeated):
    mesh = VirtualMesh(nodes)
    mesh.split(0)
    mesh.arrive(0, gap_s=10)
    mesh.live(400)
    mesh.take_packets()
    mesh.split()
    mesh.run_for(200)
    unicasts = [packet.message for packet in mesh.take_packets() if packet.receiver is not None]
    assert any(isinstance(each, Subnets) and each.usage for each in unicasts) == is_repeated


TIGHT = Pool(MESH.pool.prefix, 25, 4)  # of which 18 nodes claim more than half


def next_report_at(mesh, within_s=200):
    for _ in range(within_s):
        mesh.live(1)
        for packet in mesh.take_packets():
            if (packet.sender, packet.receiver) == (0, None) and isinstance(packet.message, Subnets):
                return packet.at
    return math.inf


def reported_mesh(peers, **changes):
    """Return a mesh whose first node has a device, and the time at which that node has just reported it."""
    two_scopes = Policy(subnets=(Subnet(Network(0x0A090000, 24)),))  # with one, the claims would carry the count
    mesh = VirtualMesh(peers + 1, replace(MESH, spare_leases=1, policy=two_scopes, **changes))
    mesh.arrive(*[0] * 4, gap_s=0)  # these need a second block
    mesh.live(4)
    at = next_report_at(mesh)
    while (later := next_report_at(mesh, 2 * peers)) < math.inf:
        at = later
    return mesh, at


@pytest.mark.slow
@pytest.mark.parametrize(("lease_s", "gap_s"), [(7200, (FEW_PEERS + 1) * QUIET_GAP_S), (180, 60)])
def test_in_a_filling_pool_a_large_mesh_gathers_the_changes_of_a_count_for_a_short_time(lease_s, gap_s):
    mesh, first_at = reported_mesh(FEW_PEERS + 1, pool=TIGHT, lease_time_s=lease_s)
    mesh.arrive(0, gap_s=0)
    assert next_report_at(mesh) - first_at == pytest.approx(gap_s, abs=1)


@pytest.mark.slow
@pytest.mark.parametrize(("peers", "guests"), [(FEW_PEERS, 1), (FEW_PEERS + 1, 5)], ids=["small mesh", "a rush"])
def test_some_changes_of_a_count_are_not_gathered(peers, guests):
    mesh, _ = reported_mesh(peers, lease_time_s=1800)
    mesh.arrive(*[0] * guests, gap_s=0)
    assert next_report_at(mesh, within_s=5) < math.inf


def used(mesh, node):
    mesh.run_for(RECOUNT_S)
    return mesh.nodes[node]._components.usage.count(0, mesh.now)[1]


@pytest.mark.slow
def test_in_a_roomy_pool_a_changed_count_waits_for_the_hourly_report_or_for_a_list_of_leases():
    mesh, _ = reported_mesh(FEW_PEERS + 1, lease_time_s=7200, replicas=0)
    clusters = [Host(mesh, node).api.cluster for node in range(len(mesh.nodes))]
    mesh.on_memo = lambda node, memo: clusters[node].receive(memo, mesh.now)
    mesh.arrive(0, gap_s=4)
    mesh.run_for(FULL_REPORT_S / 2)
    assert [used(mesh, 1), used(mesh, 2)] == [4, 4]
    clusters[1].lease_query.refresh(mesh.now)
    mesh.run_for(1)
    clusters[1].lease_query.run(mesh.now)  # the requests beyond the first burst
    assert [used(mesh, 1), used(mesh, 2)] == [5, 4]
    mesh.run_for(FULL_REPORT_S / 2 + 200)
    assert used(mesh, 2) == 5


def test_a_town_gathers_them_for_ten_minutes_at_most():
    mesh = VirtualMesh(1, replace(MESH, lease_time_s=7200))
    node = mesh.nodes[0]
    for number in range(1, 301):
        node._peers.note_missing(number.to_bytes(16, "big"), bytes(8), mesh.now + 9000, mesh.now)
    node._components.usage.run(mesh.now)  # reports the first block
    assert node._components.usage._quiet_gap_s() == 600


@pytest.mark.parametrize(("is_mesh_node", "claim_s"), [(True, 1899), (False, 599)])
def test_a_mesh_repeats_the_claim_of_an_empty_block_as_rarely_as_any_other(is_mesh_node, claim_s):
    mesh = VirtualMesh(1, replace(MESH, lease_time_s=1800, is_mesh_node=is_mesh_node))
    claims = [each.message.claims for each in mesh.packets if isinstance(each.message, UpdateClaim)]
    assert [claim.timeout_s for claim in claims[-1]] == [claim_s]


@pytest.mark.parametrize(("is_mesh_node", "gap_s", "blocks"), [(True, 100, 1), (True, 0, 2), (False, 100, 2)])
def test_one_visitor_at_a_time_makes_a_mesh_node_claim_nothing_ahead(is_mesh_node, gap_s, blocks):
    mesh = VirtualMesh(1, replace(MESH, is_mesh_node=is_mesh_node))
    mesh.arrive(0, 0, gap_s=gap_s)
    mesh.live(30)
    assert len(mesh.nodes[0].own_blocks(mesh.now)) == blocks
