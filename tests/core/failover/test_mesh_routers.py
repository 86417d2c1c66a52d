"""Mesh routers as they are: without a disk or a battery clock, unplugged, and cut off."""

import random
from dataclasses import replace
from types import SimpleNamespace

import pytest

from ddhcp.core import Node, Pool
from ddhcp.core import effects as f
from ddhcp.core import events as e
from support.mesh_edits import SHORT_S, SIZE, fill, lived_in, reload, renew
from support.virtual_mesh import MESH, VirtualMesh

HOUR_S = 3600
LEAD_S = 240
HOURLY = replace(MESH, pool=Pool(0x0A000000, 26, 4), lease_time_s=HOUR_S, lead_time_s=LEAD_S, block_timeout_s=20)


@pytest.mark.parametrize("has_devices", [True, False])
@pytest.mark.parametrize(("step_s", "apart_s"), [(HOUR_S, 5), (200 * 86400, 0)])
def test_nodes_serve_on_when_their_clocks_are_set_while_a_node_is_off(step_s, apart_s, has_devices):
    mesh = VirtualMesh(3)
    mesh.arrive(*[0, 1] * has_devices)
    mesh.live(30)
    held = mesh.held()
    mesh.stopped.add(2)
    for node in (0, 1):
        mesh.feed(node, e.ClockStoodStill(step_s))
        mesh.live(apart_s)
    mesh.live(20)
    stepped_at = mesh.now
    mesh.arrive(0, 1)
    renew(mesh, 5)
    assert all(device.expires_at > stepped_at + SHORT_S for device in mesh.devices.values())
    assert held.items() <= mesh.held().items()
    mesh.take_packets()
    mesh.live(60)
    assert len(mesh.take_packets()) < 120


def test_a_node_that_hears_nobody_takes_even_a_very_long_step_for_a_pause():
    mesh = lived_in()
    mesh.split(0)
    mesh.feed(0, e.ClockStoodStill(200 * 86400))
    mesh.live(30)
    assert renew(mesh, 5) == set()


@pytest.mark.first_case_quick
@pytest.mark.parametrize(("block_timeout_s", "off_s"), [(60, 5), (20, 300)], ids=["claims run on", "claims expire"])
def test_the_spare_blocks_of_an_unplugged_node_open_after_the_lead_time(block_timeout_s, off_s):
    mesh = VirtualMesh(3, replace(HOURLY, block_timeout_s=block_timeout_s))
    mesh.reboot(1, off_s, is_clean=False, has_disk=False)
    mesh.live(LEAD_S + 30)
    assert fill(mesh) == SIZE


@pytest.mark.parametrize("island", [(1,), (1, 2)], ids=["alone", "with its replica"])
def test_a_lease_in_a_spare_block_survives_a_split_and_a_power_cut(island):
    mesh = VirtualMesh(3, HOURLY)
    mesh.split(*island)
    mesh.live(110)
    (device,) = mesh.arrive(1)
    mesh.live(5)
    assert (device.expires_at > mesh.now + LEAD_S) == (len(island) > 1)
    mesh.devices.clear()  # the device sleeps
    mesh.split()
    for node in island:
        mesh.reboot(node, 0, is_clean=False, has_disk=False)
    mesh.live(min(2 * LEAD_S, int(device.expires_at - mesh.now) - 70))
    assert fill(mesh)
    assert device.address not in mesh.held().values()


def leases_in_blocks_claimed_alone():
    mesh = VirtualMesh(3, HOURLY)
    mesh.split(1)
    devices = mesh.arrive(*[1] * 10)  # more than its spare blocks hold
    mesh.live(5)
    return mesh, devices


def test_a_lease_in_a_block_claimed_alone_lasts_the_lead_time():
    mesh, devices = leases_in_blocks_claimed_alone()
    assert all(mesh.now < device.expires_at <= mesh.now + LEAD_S for device in devices)


@pytest.mark.slow
def test_a_lease_in_a_block_claimed_alone_survives_a_power_cut():
    mesh, devices = leases_in_blocks_claimed_alone()
    mesh.devices.clear()  # the devices sleep
    mesh.split()
    mesh.reboot(1, 0, is_clean=False, has_disk=False)
    mesh.live(2 * LEAD_S)
    assert fill(mesh) == SIZE
    assert all(device.expires_at < mesh.now for device in devices)


def test_a_spare_block_waits_for_the_terms_of_an_owner_that_missed_a_lowering():
    mesh = VirtualMesh(3, replace(HOURLY, lead_time_s=1500))
    mesh.split(1)
    mesh.live(110)
    reload(mesh, [0, 2], lease_time_s=SHORT_S)
    mesh.live(60)
    (device,) = mesh.arrive(1)
    mesh.live(5)
    mesh.devices.clear()  # the device sleeps
    mesh.split()
    mesh.nodes[1] = Node(replace(mesh.nodes[1].config, lease_time_s=SHORT_S), mesh.rng)
    mesh.reboot(1, 0, is_clean=False, has_disk=False)
    mesh.live(3 * SHORT_S)
    assert fill(mesh)
    assert mesh.now < device.expires_at
    assert device.address not in mesh.held().values()


class MeshWithAwakeDevices(VirtualMesh):
    """The devices in ``awake`` answer their node's probes."""

    awake = ()

    def _perform(self, number, effect):
        if isinstance(effect, f.ProbeAddress) and (number, effect.address) in [(x.node, x.address) for x in self.awake]:
            self.feed(number, e.AddressProbed(effect.link, effect.address, True, b"\x02awake"))
        else:
            super()._perform(number, effect)


@pytest.mark.slow
def test_probes_protect_the_devices_in_blocks_that_an_unplugged_node_had_claimed_unheard():
    mesh = MeshWithAwakeDevices(3, replace(MESH, pool=Pool(0x0A000000, 26, 4)))
    mesh.split(1)
    mesh.live(110)
    mesh.awake = mesh.arrive(*[1] * 8)
    mesh.live(30)
    held = set(mesh.held().values())
    mesh.devices.clear()
    mesh.split()
    mesh.reboot(1, 30, is_clean=False, has_disk=False)
    mesh.arrive(*[1] * SIZE)
    mesh.live(60)
    assert len(held) == 8
    assert len(mesh.held()) > SIZE / 2
    assert held.isdisjoint(mesh.held().values())


@pytest.mark.first_case_quick
@pytest.mark.parametrize("cut_s", [1, 200], ids=["unnoticed", "noticed"])
@pytest.mark.parametrize("is_new", [True, False], ids=["joins", "reboots"])
def test_a_node_that_starts_in_a_split_leaves_the_island_its_share(is_new, cut_s):
    config = replace(MESH, pool=Pool(0x0A000000, 25, 4))
    mesh = VirtualMesh(3 if is_new else 4, config)
    mesh.split(1)
    mesh.live(cut_s)
    if is_new:
        mesh.add(Node(config, random.Random(3)))
    mesh.reboot(3, 1, is_clean=False, has_disk=False)
    devices = mesh.arrive(*[1, 3] * 40)
    mesh.live(30)
    served = [device.node for device in devices if device.number in mesh.held()]
    assert min(served.count(1), served.count(3)) >= 15
    assert mesh.duplicates == []
    mesh.split()
    mesh.live(300)
    assert len(mesh.held()) == len(devices)


@pytest.mark.slow
@pytest.mark.first_case_in_ci
@pytest.mark.parametrize("neighbour", range(3))
@pytest.mark.parametrize("is_new", [True, False], ids=["joins", "reboots"])
def test_one_neighbour_protects_all_other_nodes_before_it_has_noticed_the_split(is_new, neighbour):
    config = replace(MESH, pool=Pool(0x0A000000, 25, 4), lease_time_s=900)
    mesh = VirtualMesh(5 if is_new else 6, config)
    mesh.arrive(*list(range(len(mesh.nodes))) * 2)
    mesh.live(10)
    beyond = [node for node in range(5) if node != neighbour]
    mesh.split(*beyond)
    if is_new:
        mesh.add(Node(config, random.Random(5)))
    mesh.reboot(5, 1, is_clean=False, has_disk=False)
    devices = mesh.arrive(*[node for other in beyond for node in (5, other, other)] * 8)
    assert sum(device.node == 5 and device.number in mesh.held() for device in devices) >= 4
    assert mesh.duplicates == []
    node_ids = {node.view().node_id for node in mesh.nodes}
    owners = {block.owner_address for block in mesh.nodes[5].inspect._table.known.values()}
    assert {peer.node_id for peer in mesh.nodes[5].inspect.peers(mesh.now) if peer.address in owners} <= node_ids


@pytest.mark.slow
@pytest.mark.parametrize("busy", [0, 1, 3])
def test_possible_claims_end_with_the_split(busy):
    config = replace(MESH, pool=Pool(0x0A000000, 25, 4), lease_time_s=900)
    mesh = VirtualMesh(3, config)
    mesh.arrive(0, 1, 2)
    mesh.split(1)
    mesh.live(400)
    mesh.add(Node(config, random.Random(5)))
    mesh.reboot(3, 1, is_clean=False, has_disk=False)
    mesh.arrive(*[3] * 30)
    mesh.split()
    mesh.live(20)
    mesh.arrive(*[busy] * 85)
    mesh.live(30)
    assert len(mesh.held()) == len(mesh.devices)


@pytest.mark.slow
def test_a_node_probes_an_address_before_lending_it():
    mesh = MeshWithAwakeDevices(2, replace(MESH, pool=Pool(0x0A000000, 26, 32)))
    mesh.arrive(0, 1)
    mesh.live(30)
    at_lender = mesh.devices[1].address
    taken = {x for x in range(at_lender & ~31, (at_lender | 31) + 1) if x % 4 == 1} - {at_lender}
    mesh.awake = [SimpleNamespace(node=1, address=address) for address in taken]
    mesh.arrive(*[0] * 60)
    mesh.live(110)
    assert len(mesh.held()) > 45
    assert taken.isdisjoint(mesh.held().values())


@pytest.mark.slow
def test_a_long_renewal_in_a_split_counts_if_the_shorter_ack_is_lost():
    mesh = lived_in(lease_s=4000)
    mesh.run_for(1900)
    mesh.split(0)
    assert renew(mesh, 15) == {4000}
    reload(mesh, lease_time_s=SHORT_S)
    assert renew(mesh) == {SHORT_S}
    mesh.run_for(150)
    mesh.split()
    mesh.run_for(3300)
    assert fill(mesh) == SIZE - 8


@pytest.mark.slow
def test_a_block_that_a_silent_replica_may_use_goes_last_at_every_node_after_its_release():
    mesh = VirtualMesh(3, replace(MESH, pool=Pool(0x0A000000, 26, 4)))
    roamers = mesh.arrive(*[0] * 8)
    mesh.live(30)
    mesh.split(2)
    for device in roamers:
        device.node = 2
    mesh.live(1900)
    assert any(log.event == "blocks-given-up" for node, log in mesh.logs if node == 0)
    mesh.arrive(*[1] * 40)
    mesh.live(30)
    assert len(set(mesh.held().values())) == 48


@pytest.mark.parametrize(("lease_s", "copies"), [(SHORT_S, 0), (HOUR_S, 1)])
def test_a_replica_on_an_island_recruits_others_only_for_a_lease_that_still_runs(lease_s, copies):
    mesh = VirtualMesh(5, replace(MESH, lease_time_s=lease_s))
    (device,) = mesh.arrive(0)
    mesh.live(30)
    holders = mesh.storing(device.address)
    outsiders = [node for node in range(5) if node not in holders]
    mesh.split(holders[-1], *outsiders)
    mesh.run_for(1200)
    assert sum(device.address in mesh.disks[node].leases for node in outsiders) == copies


def test_a_node_that_joined_in_a_split_can_use_the_islands_share_afterwards():
    config = replace(MESH, pool=Pool(0x0A000000, 27, 4), lease_time_s=900)
    mesh = VirtualMesh(2, config)
    mesh.split(1)
    mesh.run_for(200)
    mesh.add(Node(config, random.Random(5)))
    mesh.reboot(2, 1, is_clean=False, has_disk=False)
    mesh.live(20)
    mesh.split()
    mesh.live(40)
    mesh.arrive(*[2] * 27)
    mesh.live(30)
    assert len(mesh.held()) == 27
