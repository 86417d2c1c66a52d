"""Both islands of a split mesh own the blocks that they share. The heal leaves each block one owner."""

from __future__ import annotations

from dataclasses import replace

import pytest

from support.api_host import Host
from support.virtual_mesh import MESH, VirtualMesh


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
