"""Both islands of a split mesh own the blocks that they share. The heal leaves each block one owner."""

from dataclasses import replace

import pytest

from support.api_host import Host
from support.virtual_mesh import MESH, VirtualMesh


@pytest.mark.slow
@pytest.mark.parametrize("seed", [1, 2])
def test_soon_after_a_heal_each_lease_counts_once(seed):
    mesh = VirtualMesh(5, replace(MESH, lease_time_s=3600), seed=seed)
    devices = mesh.arrive(*[number % 5 for number in range(19)])
    mesh.live(60)
    mesh.split(0, 1)
    for device in devices[:8]:
        device.node = (device.node + 2) % 5
        device.asks_at = 0
    mesh.live(200)
    hosts = [Host(mesh, number) for number in range(5)]
    assert sum(host.status()["leases"]["leased"] for host in hosts) > 19
    mesh.split()
    mesh.live(120)  # until the islands probe each other
    assert [host.status()["addresses"]["used"] for host in hosts] == [19] * 5
    assert sum(host.status()["leases"]["leased"] for host in hosts) == 19


def test_the_heir_of_a_block_announces_it_when_a_stranger_to_its_replicas_claims_it():
    """Both islands have picked the same free block, so the claimant has no rank in this node's replica set."""
    mesh = VirtualMesh(5, replace(MESH, lease_time_s=3600))
    mesh.arrive(0)
    mesh.live(60)
    blocks = mesh.nodes[0].own_blocks(mesh.now)
    mesh.reboot(0, 60)
    heir, index = next((node, index) for node in mesh.nodes[1:] for index in node.own_blocks(mesh.now) & blocks)
    parts = heir._components
    replicas = parts.replica_sets.get(index)
    stranger = next(peer for peer in parts.peers if peer.address not in replicas.members)
    due_at = parts.announcer.refresh_at
    parts.peer_claims.on_member_claim(replicas, stranger, 600, mesh.now)
    assert parts.announcer.refresh_at < due_at
