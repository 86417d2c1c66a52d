"""Faults that only large meshes show: late HELLOs, and traffic that grows with the square of their size."""

from __future__ import annotations

from dataclasses import replace

import pytest

from ddhcp.core import events as e
from ddhcp.core.membership.address_usage import QUIET_GAP_S
from ddhcp.core.membership.discovery import FEW_PEERS
from ddhcp.core.policy import AddressRange, Policy
from ddhcp.swarm import Hello, Subnets
from ddhcp.swarm.sync import Sync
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


@pytest.mark.parametrize(
    ("peers", "lease_s", "guests", "gap_s"),
    [
        (FEW_PEERS, 1800, 1, FEW_PEERS),
        (FEW_PEERS + 1, 180, 1, 60),
        (FEW_PEERS + 1, 7200, 1, (FEW_PEERS + 1) * QUIET_GAP_S),
        (FEW_PEERS + 1, 1800, 5, FEW_PEERS + 1),
    ],
    ids=["small mesh", "short leases", "long leases", "a rush"],
)
def test_a_large_mesh_gathers_the_changes_of_a_count_until_it_needs_a_block(peers, lease_s, guests, gap_s):
    mesh = VirtualMesh(peers + 1, replace(MESH, lease_time_s=lease_s, spare_leases=1))
    mesh.arrive(0, gap_s=0)

    def next_report_at():
        for _ in range(200):
            mesh.live(1)
            for packet in mesh.take_packets():
                if packet.sender == 0 and isinstance(packet.message, Subnets) and packet.message.usage:
                    return packet.at
        pytest.fail("no report")

    first_at = next_report_at()
    mesh.arrive(*[0] * guests, gap_s=0)
    assert next_report_at() - first_at == pytest.approx(gap_s, abs=1)


def test_a_town_gathers_them_for_ten_minutes_at_most():
    mesh = VirtualMesh(1, replace(MESH, lease_time_s=7200))
    node = mesh.nodes[0]
    for number in range(1, 301):
        node._peers.note_missing(number.to_bytes(16, "big"), bytes(8), mesh.now + 9000, mesh.now)
    node._components.usage.run(mesh.now)  # reports the first block
    assert node._components.usage._quiet_gap_s() == 600
