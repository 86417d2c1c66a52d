"""A mesh node that starts on an island learns from its neighbour which blocks the missing nodes had."""

from dataclasses import replace

import pytest

from ddhcp.core import Pool
from support.virtual_mesh import MESH, VirtualMesh

CONFIG = replace(MESH, is_mesh_node=True, replicas=0)


def test_a_starting_node_hears_of_every_block_of_a_silent_one():
    mesh = VirtualMesh(3, CONFIG)
    villagers = mesh.arrive(*[2] * 6, gap_s=3)
    addresses = [each.address for each in villagers]
    assert len(set(map(CONFIG.pool.index_of, addresses))) > 1
    mesh.devices.clear()
    mesh.stopped.add(2)
    mesh.run_for(2000)
    mesh.reboot(0, 5, has_disk=False)
    mesh.run_for(60)
    assert all(mesh.nodes[0].inspect.waits.is_deferred(address, mesh.now) for address in addresses)


@pytest.mark.parametrize("starter", [1, 2, 3, 4])
def test_a_starting_node_leaves_an_island_its_share_although_replicas_have_taken_all_its_blocks_over(starter):
    config = replace(CONFIG, replicas=2, pool=Pool(0x0A000000, 23, 4), lease_time_s=30, needless_timeout_s=86400)
    mesh = VirtualMesh(5, config)
    mesh.arrive(0)
    mesh.live(45)
    mesh.split(0)
    mesh.live(900)
    mesh.reboot(starter, 5, is_clean=False, has_disk=False)
    mesh.live(30)
    ours = mesh.nodes[starter]._components.claimer.choose(40, mesh.now)
    placement = mesh.nodes[0]._components.placement
    assert len(ours) == 40
    assert mesh.addresses[0] not in map(placement.first_sharer, ours)
