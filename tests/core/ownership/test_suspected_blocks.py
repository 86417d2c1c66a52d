"""Blocks that an unheard node may be leasing: they go last, outlast a restart, keep absent devices, and end."""

import random
from dataclasses import replace

import pytest

from ddhcp.core import Node, Pool
from ddhcp.core import events as e
from ddhcp.core.policy import Conflicts, Policy, Probe
from ddhcp.core.records import StoredBlock, StoredClaim
from ddhcp.core.state.absent_clients import MAX_IN_MESH
from ddhcp.core.state.ranks import SILENT_SHARE
from ddhcp.core.state.silences import MAINLAND, MAX_SUSPECTS, SUSPECT_FOR_S
from ddhcp.sim.disk import Disk
from ddhcp.swarm.sync import Sync
from support.virtual_lan import VirtualLan
from support.virtual_mesh import MESH, Device, VirtualMesh

CONFIG = replace(MESH, is_mesh_node=True)
POOL = CONFIG.pool
HOUR_S = 3600
STRANGER = b"s" * 16
# With these, little happens in a week.
HOURLY = replace(CONFIG, lease_time_s=HOUR_S)
SLOW = replace(
    CONFIG, lease_time_s=8 * HOUR_S, block_timeout_s=8 * HOUR_S, policy=Policy(conflicts=Conflicts(probe=Probe.NEVER))
)


def bring(mesh, address, node=0):
    """Let a device renew an address that it has from a server which this node does not hear."""
    (device,) = mesh.arrive(node, gap_s=0)
    device.address, device.expires_at = address, mesh.now + 150
    mesh.live(25)
    assert (mesh.held()[device.number], device.asks_at > mesh.now + 60) == (address, True)
    return device


def unclaimed_address(mesh, number=0):
    claimed = {index for disk in mesh.disks for index in disk.blocks}
    return POOL.first_address([index for index in range(100, POOL.block_count) if index not in claimed][number])


def is_suspected(mesh, address, node=0):
    return mesh.nodes[node].inspect.waits.is_deferred(address, mesh.now)


def blocks_of(devices: list[Device]):
    assert all(device.address for device in devices)
    return {POOL.index_of(device.address) for device in devices}


def leave(mesh, devices):
    for device in devices:
        del mesh.devices[device.number]


def silences_of(swarm, node=0):
    return swarm.nodes[node]._components.ownership._silences


def suspects_on_disk(mesh, node=0):
    return {index: row.owner for index, row in mesh.disks[node].claims.items() if row.closed_until <= mesh.now}


# --- a restart --------------------------------------------------------------------------------------


@pytest.mark.first_case_quick
@pytest.mark.parametrize("is_clean", [False, True])
@pytest.mark.parametrize("is_block_known", [False, True], ids=["claimed in the split", "claimed before"])
def test_after_a_restart_an_island_gives_guests_no_address_beside_a_roamer(is_block_known, is_clean):
    mesh = VirtualMesh(2, replace(CONFIG, replicas=0))
    villagers = mesh.arrive(1, 1) if is_block_known else []
    mesh.split(0)
    mesh.live(1500)
    villagers = villagers or mesh.arrive(*[1] * 8, gap_s=5)[-2:]
    roamer = villagers[0]
    roamer.node, roamer.asks_at = 0, mesh.now
    mesh.live(25)
    assert POOL.index_of(roamer.address) in mesh.disks[0].blocks
    mesh.reboot(0, 5, is_clean=is_clean)
    mesh.live(30)
    assert blocks_of(mesh.arrive(*[0] * 12, gap_s=8)).isdisjoint(mesh.disks[1].blocks)


def with_only_suspected_addresses():
    """A lone node has just stopped, and so has released its spare block."""
    mesh = VirtualMesh(1, CONFIG)
    mesh.live(30)
    roamer = bring(mesh, unclaimed_address(mesh))
    mesh.feed(0, e.Stop())
    mesh.live(5)
    assert set(mesh.disks[0].blocks) == blocks_of([roamer])
    return mesh, roamer


def test_a_guest_waits_for_a_safer_block_while_the_node_still_learns():
    mesh, roamer = with_only_suspected_addresses()
    mesh.restart(0)
    assert blocks_of(mesh.arrive(0, gap_s=10)).isdisjoint(blocks_of([roamer]))


def test_a_guest_does_not_wait_for_the_learning_of_a_server_that_has_left_the_mesh():
    mesh, roamer = with_only_suspected_addresses()
    mesh.install_core(0, Node(replace(CONFIG, is_mesh_node=False), random.Random(0)))
    mesh.restart(0)
    assert blocks_of(mesh.arrive(0)) == blocks_of([roamer])


def test_a_block_that_is_claimed_again_does_not_stand_in_for_a_safer_one():
    mesh, roamer = with_only_suspected_addresses()
    lapsed, disk = POOL.index_of(roamer.address) + 1, mesh.disks[0]
    disk.blocks[lapsed] = StoredBlock(lapsed, mesh.now - 400)
    row = disk.leases[roamer.address]
    disk.leases[row.address + 4] = replace(row, address=row.address + 4, expires_at=mesh.now - 450, held_until=0.0)
    mesh.restart(0)
    mesh.live(7)
    assert blocks_of(mesh.arrive(0, gap_s=6)).isdisjoint(blocks_of([roamer]))


@pytest.mark.parametrize("is_off", [False, True], ids=["lapsed before", "lapsed while off"])
def test_a_restart_keeps_the_free_blocks_of_a_silent_node_last_until_it_is_heard(is_off):
    mesh = VirtualMesh(2, replace(CONFIG, replicas=0))
    (villager,) = mesh.arrive(1, gap_s=10)
    mesh.split(0)
    mesh.live(0 if is_off else 2000)
    mesh.reboot(0, 2000 if is_off else 5, is_clean=False)
    mesh.live(400)
    assert is_suspected(mesh, villager.address)
    mesh.reboot(0, 5)
    assert is_suspected(mesh, villager.address)
    mesh.split()
    mesh.live(1200)
    assert not is_suspected(mesh, villager.address)
    assert suspects_on_disk(mesh) == {}


def test_a_block_that_was_adopted_just_before_a_restart_stays_last_after_its_hold():
    mesh = VirtualMesh(2, replace(CONFIG, replicas=0))
    roamer, _ = mesh.arrive(1, 1, gap_s=5)
    index = POOL.index_of(roamer.address)
    mesh.split(0)
    roamer.node, roamer.expires_at = 0, mesh.now + 1000
    while index not in mesh.disks[0].blocks:
        assert mesh.now < roamer.expires_at
        mesh.live(1)
    assert mesh.disks[0].claims[index].closed_until > mesh.now
    mesh.reboot(0, 1, is_clean=False)
    mesh.live(1500)
    assert is_suspected(mesh, POOL.first_address(index))


def test_a_store_that_is_rebuilt_from_memory_has_the_suspects():
    mesh = VirtualMesh(2, CONFIG)
    address = unclaimed_address(mesh)
    bring(mesh, address)
    rebuilt = Disk()
    for effect in mesh.nodes[0].snapshot(mesh.now):
        rebuilt.apply(effect)
    mesh.restart(0, rebuilt)
    assert is_suspected(mesh, address + 1)


def test_a_clock_that_is_behind_makes_no_peer_of_an_unknown_suspect():
    mesh = VirtualMesh(2, CONFIG)
    address = unclaimed_address(mesh)
    bring(mesh, address)
    rows, index = mesh.disks[0].claims, POOL.index_of(address)
    rows[index] = replace(rows[index], closed_until=mesh.now + HOUR_S)
    mesh.restart(0)
    assert is_suspected(mesh, address + 1)
    assert MAINLAND not in [peer.address for peer in mesh.nodes[0].inspect.peers(mesh.now)]


# --- replicas ---------------------------------------------------------------------------------------


def hamlet_with_roamer(config=CONFIG):
    """Two nodes store a block that a server out of their reach leases too."""
    mesh = VirtualMesh(2, config)
    return mesh, bring(mesh, unclaimed_address(mesh))


def test_a_hamlet_that_misses_nobody_spares_a_roamers_block_through_the_night():
    mesh, roamer = hamlet_with_roamer(replace(CONFIG, lease_time_s=1800))
    leave(mesh, [roamer])
    mesh.run_for(12 * HOUR_S)
    assert blocks_of(mesh.arrive(*[0, 1] * 8, gap_s=8)).isdisjoint(blocks_of([roamer]))


@pytest.mark.first_case_quick
@pytest.mark.parametrize("reboots", [(0,), (1, 0), (0, 1, 0)], ids=str)
def test_a_suspect_outlasts_the_diskless_reboots_of_one_member_after_the_other(reboots):
    mesh, roamer = hamlet_with_roamer()
    for node in reboots:
        mesh.reboot(node, 30, has_disk=False)
        mesh.live(700)
    assert blocks_of(mesh.arrive(*[0, 1] * 8, gap_s=8)).isdisjoint(blocks_of([roamer]))


def test_a_takeover_does_not_replace_the_unknown_suspect_by_the_former_owner():
    mesh, roamer = hamlet_with_roamer()
    roamer.node = 1
    mesh.reboot(0, 1500, is_clean=False, has_disk=False)
    assert suspects_on_disk(mesh, 1)[POOL.index_of(roamer.address)] == MAINLAND
    mesh.live(700)
    assert blocks_of(mesh.arrive(*[0, 1] * 8, gap_s=8)).isdisjoint(blocks_of([roamer]))


@pytest.mark.slow
def test_a_copy_of_a_suspicion_ends_with_the_original():
    mesh, roamer = hamlet_with_roamer(HOURLY)
    leave(mesh, [roamer])
    mesh.run_for(SUSPECT_FOR_S - HOUR_S)
    mesh.reboot(0, 5, has_disk=False)
    mesh.run_for(HOUR_S / 2)
    assert [is_suspected(mesh, roamer.address + 1, node) for node in (0, 1)] == [True, True]
    mesh.run_for(HOUR_S)
    assert [is_suspected(mesh, roamer.address + 1, node) for node in (0, 1)] == [False, False]


def test_only_the_answers_of_a_synchronisation_carry_suspects():
    mesh, _ = hamlet_with_roamer()
    mesh.live(400)
    sections = [each for packet in mesh.packets if isinstance(packet.message, Sync) for each in packet.message.sections]
    assert {(bool(each.answers), len(each.suspects)) for each in sections} - {(True, 0)} == {(False, 0), (True, 1)}


def test_a_block_keeps_its_earliest_suspects_each_with_its_latest_cause():
    silences = silences_of(VirtualMesh(1, CONFIG))
    suspects = [(bytes([number]) * 16, float(number)) for number in range(1, 10 * MAX_SUSPECTS)]
    for node, at in reversed(suspects):
        for cause_at in (at - 0.5, at, at - 0.2):
            silences.note_user(100, node, cause_at)
    assert silences.suspects(100) == suspects[:MAX_SUSPECTS]


@pytest.mark.interpreted
def test_a_section_has_room_for_its_members_first(monkeypatch):
    monkeypatch.setattr("ddhcp.swarm.sync.MAX_MEMBERS", 2)
    mesh, roamer = hamlet_with_roamer()
    monkeypatch.undo()
    assert mesh.storing(roamer.address) == [0, 1]
    assert not any(MAINLAND in packet.data for packet in mesh.packets)


def test_a_partner_is_told_of_no_suspect():
    lan = VirtualLan()
    lan.arrive(1)
    (address,) = lan.held.values()
    index = lan.nodes[0].config.pool.index_of(address)
    silences_of(lan).note_user(index, STRANGER, lan.now)
    lan.restart(1)
    lan.run_for(30)
    assert [STRANGER in dict(silences_of(lan, node).suspects(index)) for node in (0, 1)] == [True, False]


def test_a_silent_member_is_not_suspected_of_the_addresses_that_it_may_not_allocate():
    mesh = VirtualMesh(2, CONFIG)
    (resident,) = mesh.arrive(0, gap_s=10)
    mesh.split(0)
    silences_of(mesh).note_user(POOL.index_of(resident.address), mesh.addresses[1], mesh.now)
    mesh.live(900)
    assert not is_suspected(mesh, resident.address ^ 1)


def test_an_earlier_suspect_that_is_not_missed_does_not_hide_a_later_one():
    mesh = VirtualMesh(2, CONFIG)
    address = unclaimed_address(mesh)
    for node in (mesh.addresses[1], STRANGER):
        silences_of(mesh).note_user(POOL.index_of(address), node, mesh.now)
    assert is_suspected(mesh, address)


def test_each_suspect_of_a_block_ends_by_its_own_age():
    mesh = VirtualMesh(2, CONFIG)
    silences, now = silences_of(mesh), mesh.now
    silences.note_user(100, MAINLAND, now - SUSPECT_FOR_S)
    silences.note_user(100, STRANGER, now)
    mesh.run_for(900)
    assert silences.suspects(100) == [(STRANGER, now)]


def test_an_address_that_was_taken_over_keeps_the_rank_of_its_silent_owner():
    mesh = VirtualMesh(2, replace(CONFIG, peer_down_after_s=700))
    (roamer,) = mesh.arrive(1, gap_s=10)
    mesh.split(0)
    roamer.node = 0
    mesh.live(1500)
    assert mesh.nodes[0]._leases.lowest_deferred_rank(0) > SILENT_SHARE


def test_a_lan_trusts_the_addresses_that_it_has_taken_over_from_a_retired_partner():
    lan = VirtualLan()
    lan.arrive(2)
    lan.kill(1)
    lan.run_for(300)
    lan.retire(1, at=0)
    lan.run_for(900)
    assert lan.logged("addresses-taken-over")
    assert lan.nodes[0]._leases.lowest_deferred_rank(0) is None


# --- absent devices ---------------------------------------------------------------------------------


@pytest.mark.parametrize("nodes", [1, 2])
def test_the_devices_of_a_replaced_central_server_have_their_addresses_after_a_night(nodes):
    mesh = VirtualMesh(nodes, CONFIG)
    household = [bring(mesh, unclaimed_address(mesh, 3 * number)) for number in range(4)]
    had = mesh.held()
    leave(mesh, household)
    mesh.run_for(4 * HOUR_S)
    leave(mesh, mesh.arrive(0, 0, gap_s=10))
    mesh.run_for(4 * HOUR_S)
    mesh.devices = {device.number: device for device in household}
    mesh.live(10)
    assert mesh.held() == had


@pytest.mark.slow
def test_suspected_blocks_count_towards_the_limit_of_absent_devices():
    mesh = VirtualMesh(1, replace(CONFIG, pool=Pool(POOL.prefix, 18, 4)))
    mesh.live(30)
    devices = mesh.arrive(*[0] * 2 * MAX_IN_MESH, gap_s=0)
    for number, device in enumerate(devices):
        device.address, device.expires_at = unclaimed_address(mesh, number), mesh.now + 150
    mesh.live(40)
    suspected = set(suspects_on_disk(mesh))
    assert len(suspected & set(mesh.disks[0].blocks)) > 1.9 * MAX_IN_MESH
    leave(mesh, devices)
    mesh.run_for(1500)
    assert MAX_IN_MESH <= len(mesh.disks[0].blocks) < 1.25 * MAX_IN_MESH
    # Their addresses are no stock, however many they are.
    assert blocks_of(mesh.arrive(*[0] * 10, gap_s=5)).isdisjoint(suspected)


# --- the end ----------------------------------------------------------------------------------------


@pytest.mark.slow
def test_in_a_mesh_that_misses_nobody_an_unknown_suspect_ends_even_across_a_restart():
    mesh = VirtualMesh(2, HOURLY)
    address = unclaimed_address(mesh)
    leave(mesh, [bring(mesh, address)])
    mesh.run_for(SUSPECT_FOR_S - HOUR_S)
    mesh.reboot(0, 5)
    mesh.run_for(HOUR_S / 2)
    assert suspects_on_disk(mesh) == {POOL.index_of(address): MAINLAND}
    assert is_suspected(mesh, address + 1)
    mesh.run_for(2 * HOUR_S)
    assert (is_suspected(mesh, address + 1), suspects_on_disk(mesh)) == (False, {})
    assert POOL.index_of(address) in blocks_of(mesh.arrive(*[0] * 8, gap_s=2))


def island_with_roamer(nodes):
    """The last node is out of reach, and its claims have ended."""
    mesh = VirtualMesh(nodes, replace(SLOW, learning_phase=False, replicas=0))
    mesh.split(nodes - 1)
    mesh.run_for(48 * HOUR_S)
    address = unclaimed_address(mesh)
    leave(mesh, [bring(mesh, address)])
    return mesh, address + 1


def test_while_a_node_is_missing_a_suspicion_lasts_for_two_weeks():
    mesh, address = island_with_roamer(3)
    mesh.run_for(3 * 24 * HOUR_S)
    assert is_suspected(mesh, address)
    mesh.run_for(SUSPECT_FOR_S - 2 * 24 * HOUR_S)
    assert (is_suspected(mesh, address), suspects_on_disk(mesh)) == (False, {})


def test_a_node_that_hears_nobody_gives_no_suspect_up():
    mesh, address = island_with_roamer(2)
    mesh.run_for(2 * SUSPECT_FOR_S)
    assert is_suspected(mesh, address)


@pytest.mark.parametrize("is_mesh_node", [False, True])
def test_only_in_a_mesh_does_a_renewal_from_an_unknown_server_raise_a_suspicion(is_mesh_node):
    swarm = VirtualMesh(1, replace(MESH, is_mesh_node=is_mesh_node))
    address = unclaimed_address(swarm)
    swarm.nodes[0]._components.ownership.find_owner(POOL.index_of(address), swarm.now, is_needed=True)
    assert is_suspected(swarm, address) == is_mesh_node


@pytest.mark.parametrize("end", ["heard", "retired"])
def test_a_named_suspect_ends_with_its_node_even_for_a_block_that_a_roamer_has_brought(end):
    mesh = VirtualMesh(2, replace(CONFIG, replicas=0))
    (villager,) = mesh.arrive(1, gap_s=10)
    leave(mesh, [villager])
    mesh.split(0)
    mesh.run_for(3000)
    mesh.reboot(0, 5)
    mesh.live(10)
    leave(mesh, [bring(mesh, villager.address)])
    mesh.restart(1, Disk())
    assert suspects_on_disk(mesh)[POOL.index_of(villager.address)] == mesh.addresses[1]
    if end == "heard":
        mesh.split()
    else:
        mesh.nodes[0]._peers.retired[mesh.addresses[1]] = mesh.now
    mesh.run_for(1500)
    assert (is_suspected(mesh, villager.address), suspects_on_disk(mesh)) == (False, {})


def test_the_end_of_a_suspicion_leaves_a_row_that_is_in_force():
    mesh = VirtualMesh(1, CONFIG)
    rows, consent = mesh.nodes[0]._components.persisted_claims, StoredClaim(100, bytes(8), b"a" * 16, mesh.now + 9000)
    rows.restored(consent)
    mesh.disks[0].claims[100] = consent
    rows.forget_suspect(100, mesh.now)
    mesh.run_for(1000)
    assert mesh.disks[0].claims == {100: consent}


def test_a_suspect_replaces_another_nodes_row_before_the_first_ack():
    mesh = VirtualMesh(2, CONFIG)
    address = unclaimed_address(mesh)
    index = POOL.index_of(address)
    mesh.nodes[0]._components.persisted_claims.restored(StoredClaim(index, bytes(8), mesh.addresses[1], mesh.now))
    bring(mesh, address)
    assert suspects_on_disk(mesh) == {index: MAINLAND}
