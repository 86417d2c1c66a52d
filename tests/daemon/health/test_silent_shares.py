"""While mesh nodes are silent, the operator hears what this side may still lease, and before that runs out."""

from dataclasses import replace

import pytest

from ddhcp.core import Pool
from ddhcp.core.policy import Conflicts, Policy, Probe
from support.api_host import Host
from support.virtual_mesh import MESH, VirtualMesh

UNPROBED = Policy(conflicts=Conflicts(probe=Probe.NEVER))
CONFIG = replace(MESH, pool=Pool(0x0A000000, 25, 4), lease_time_s=600, is_mesh_node=True, policy=UNPROBED)


def shortages(host):
    return {x["name"]: x["text"] for x in host.status()["problems"] if x["name"].startswith("pool-")}


def fill_side(mesh, host):
    """Let devices come to node 0 until one is refused. Return the shortages that were reported before each."""
    reported = []
    while len(mesh.held()) == len(mesh.devices):
        reported.append(shortages(host))
        (device,) = mesh.arrive(0)
        for _ in range(30):
            mesh.live(0 if device.number in mesh.held() else 1)
    return reported


@pytest.mark.first_case_quick
@pytest.mark.parametrize(("nodes", "island", "seed"), [(2, (1,), 0), (3, (1, 2), 1), (5, (3, 4), 2), (5, (4,), 3)])
def test_a_side_is_warned_before_its_share_runs_out(nodes, island, seed):
    mesh = VirtualMesh(nodes, CONFIG, seed=seed)
    mesh.arrive(*range(nodes))
    mesh.live(30)
    mesh.split(*island)
    mesh.live(420)
    host = Host(mesh, 0)
    promised = host.ask("subnets")["subnets"][0]["available"]
    reported = fill_side(mesh, host)
    assert promised == pytest.approx(len(reported) - 1, abs=5)
    assert not reported[0]
    assert all(reported[-3:])
    assert "Only for a node that is off and will stay off" in shortages(host)["pool-full"]


def test_the_shortage_ends_with_the_split():
    mesh = VirtualMesh(2, replace(CONFIG, pool=Pool(0x0A000000, 27, 4)))
    mesh.split(1)
    mesh.live(420)
    host = Host(mesh, 0)
    fill_side(mesh, host)
    assert "pool-full" in shortages(host)
    mesh.split()
    mesh.live(240)
    assert (shortages(host), len(mesh.held())) == ({}, len(mesh.devices))
