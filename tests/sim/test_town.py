"""Many nodes start one after the other, or a large split heals: few floods, and every claim is known afterwards."""

import pytest

from ddhcp.sim.evaluation.mesh import Mesh, Run
from support import releases

NODES = 30
pytestmark = pytest.mark.slow


def town(nodes=NODES, loss=0.0, **changes):
    run = Run("ours", nodes, loss, clients=0, has_key=True, has_disks=True, pool_prefix_len=17, lease_s=1800)
    mesh = Mesh(run, **changes)
    mesh.start(10 * nodes)
    return mesh


def claimed(mesh):
    return {index for host in mesh.hosts.values() for index in host.owned_blocks()}


def known(host):
    return {view.index for view in host.node.block_views(host.now()) if view.state}


def start_in_turn(mesh, boot, survivors=0):
    """Cut the power of all but some nodes, and return the claims that a starting node has missed after 20 s."""
    missed = []

    def start(host):
        before = claimed(mesh)
        boot(host.number)
        mesh.engine.after(20, lambda: missed.extend(before - known(host)))

    for turn, host in enumerate(list(mesh.hosts.values())[survivors:]):
        mesh.crash(host.number)
        mesh.engine.after(30 + 1.5 * turn, start, host)
    mesh.take_traffic()
    mesh.run_for(60 + 1.5 * NODES)
    assert not mesh.observer.violations
    return missed


def test_each_node_floods_a_few_multicasts_however_long_the_others_take_to_start():
    mesh = town()
    assert start_in_turn(mesh, mesh.restart) == []
    assert mesh.take_figures()["multicasts"] <= 10 * NODES


@pytest.mark.repetition
def test_nodes_without_disks_learn_the_survivors_claims_despite_loss():
    mesh = town(loss=0.1)
    assert start_in_turn(mesh, mesh.boot_diskless, survivors=10) == []


@pytest.mark.interpreted
@pytest.mark.repetition
def test_nodes_of_the_last_release_learn_all_claims_too(tmp_path):
    releases.extract(releases.LATEST, tmp_path)
    mesh = town(older=str(tmp_path), older_share=0.2)
    assert start_in_turn(mesh, mesh.boot_diskless, survivors=10) == []


@pytest.mark.repetition
def test_after_a_long_split_all_know_the_claims_of_a_node_that_has_rebooted_in_it():
    mesh = town(24)
    mesh.split(range(12), 5000)
    mesh.run_for(4000)
    mesh.boot_diskless(0)
    mesh.run_for(1200)
    assert all(claimed(mesh) <= known(host) for host in mesh.hosts.values())
