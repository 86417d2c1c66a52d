"""A mesh node that starts on an island learns from its neighbour which blocks the missing nodes had."""

from __future__ import annotations

from dataclasses import replace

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
