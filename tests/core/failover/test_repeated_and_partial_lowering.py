"""A device keeps its long lease if the lease time is lowered twice, or on only some servers."""

import pytest

from ddhcp.core import Pool
from support.mesh_edits import MESH_DEVICES, SHORT_S, SIZE, fill, lived_in, reload, renew
from support.virtual_lan import VirtualLan

LONG_S = 4500
MEDIUM_S = 600
LAN_SIZE = 30


def replace_all_disks(lan):
    for server in (0, 1):
        lan.restart_with_new_disk(server)
    lan.run_for(60)
    lan.restart_with_new_disk(2)


def replace_all_servers(lan):
    lan.stopped.add(0)
    lan.kill(1)
    for server in (0, 1):
        lan.declare_down(server, at=2)
    lan.join()
    lan.run_for(60)
    lan.kill(2)
    lan.declare_down(2, at=3)


@pytest.mark.slow
@pytest.mark.parametrize("lose_the_leases", [replace_all_servers, replace_all_disks])
def test_the_first_of_two_lowered_lease_times_still_counts_when_its_leases_are_lost(lose_the_leases):
    """The third server passes on the lease times of the pair, but neither all leases nor the claims."""
    lan = VirtualLan(pool=Pool(0x0A000080, 27, 4), lease_time_s=LONG_S, replicas=1, peer_down_after_s=LONG_S)
    sleepers = lan.arrive(8)
    assert lan.renew(sleepers) == {LONG_S}
    in_use = set(lan.held.values())
    for lease_s in (MEDIUM_S, SHORT_S):
        lan.set_lease_time(lease_s)
        lan.run_for(30)
    lan.join()
    lan.run_for(60)
    lose_the_leases(lan)
    lan.run_for(0.7 * LONG_S)
    assert in_use.isdisjoint(lan.held[client] for client in lan.arrive(LAN_SIZE))
    lan.run_for(1.5 * LONG_S)
    assert len(lan.arrive(LAN_SIZE)) == LAN_SIZE


@pytest.mark.first_case_quick
@pytest.mark.parametrize("nodes", [1, 3])
def test_a_device_that_misses_the_ack_after_a_second_lowering_keeps_the_lease_of_the_first(nodes):
    mesh = lived_in(nodes, lease_s=LONG_S)
    reload(mesh, lease_time_s=LONG_S // 2)
    mesh.run_for(LONG_S / 2)
    assert renew(mesh, 15) == {LONG_S // 2}
    in_use = set(mesh.held().values())
    reload(mesh, lease_time_s=SHORT_S)
    mesh.run_for(LONG_S / 4)
    assert renew(mesh) == {SHORT_S}  # these ACKs count as lost
    mesh.run_for(LONG_S / 5)
    assert fill(mesh) == SIZE - MESH_DEVICES
    assert in_use.isdisjoint(mesh.held().values())


@pytest.mark.slow
@pytest.mark.parametrize("unedited", [1, 2])
def test_a_mesh_allows_for_renewals_at_the_one_node_that_has_not_lowered_its_lease_time(unedited):
    mesh = lived_in(lease_s=LONG_S)
    reload(mesh, {0, 1, 2} - {unedited}, lease_time_s=SHORT_S)
    for _ in range(3):
        mesh.run_for(SHORT_S / 2)
        assert renew(mesh) == {SHORT_S}
    mesh.run_for(30)
    mesh.split(unedited)
    for device in mesh.devices.values():
        device.node = unedited
    assert renew(mesh, 10) == {LONG_S}
    in_use = set(mesh.held().values())
    mesh.stopped.add(unedited)
    mesh.run_for(LONG_S / 2)
    assert fill(mesh)
    assert in_use.isdisjoint(mesh.held().values())


@pytest.mark.slow
@pytest.mark.parametrize("unedited", [1, 2])
def test_a_mesh_allows_for_new_leases_at_the_one_node_that_has_not_lowered_its_lease_time(unedited):
    mesh = lived_in(lease_s=LONG_S)
    reload(mesh, lead_time_s=LONG_S)  # which limits the new leases of a node that is cut off
    reload(mesh, {0, 1, 2} - {unedited}, lease_time_s=SHORT_S)
    mesh.arrive(0, 1, 2)
    mesh.live(30)
    mesh.split(unedited)
    mesh.arrive(*[unedited] * 12)
    mesh.live(60)
    in_use = {device.address for device in mesh.devices.values() if device.expires_at > mesh.now + LONG_S / 2}
    assert len(in_use) > MESH_DEVICES + 1
    mesh.stopped.add(unedited)
    mesh.run_for(LONG_S / 2)
    assert fill(mesh)
    assert in_use.isdisjoint(mesh.held().values())
