"""An edit of the lease time changes no wait for a dead mesh node, and a cut-off node keeps to its former lease time."""

from dataclasses import replace

import pytest

from ddhcp.core import events as e
from ddhcp.core.membership.subnet_exchange import FEW_PEERS
from ddhcp.core.policy import ClientClass, Network, Policy, Profile, Subnet
from ddhcp.core.pool import Pool
from ddhcp.core.state.blocks import MAX_TIMEOUT_S, ZERO_ID
from support.mesh_edits import (
    SHORT_S,
    SIZE,
    fill,
    lived_in,
    reload,
    renew,
    restart,
    restart_cleanly,
    retire_stopped,
    timer_s,
)
from support.virtual_mesh import MESH, VirtualMesh

WEEK_S = 7 * 86400
TIMER_S = 2 * SHORT_S + 100
RAISES = {
    "default": {"lease_time_s": WEEK_S},
    "class": {
        "policy": Policy(classes=(ClientClass("all", mac_prefixes=(b"\2",), profile=Profile(lease_time_s=WEEK_S)),))
    },
}


def outwait(mesh):
    mesh.run_for(TIMER_S)
    retire_stopped(mesh)
    mesh.run_for(1.4 * SHORT_S)


@pytest.mark.slow
@pytest.mark.parametrize(("nodes", "dead"), [(3, 1), (5, 2)])
@pytest.mark.parametrize("edit", [reload, restart])
@pytest.mark.parametrize("what", RAISES)
def test_a_raise_after_a_death_withholds_no_address(what, edit, nodes, dead):
    mesh = lived_in(nodes)
    mesh.stopped.update(range(dead))
    edit(mesh, **RAISES[what])
    edit(mesh)
    outwait(mesh)
    assert fill(mesh) == SIZE


@pytest.mark.slow
@pytest.mark.parametrize("verdict", [e.DeclarePeerDown, e.RetirePeer])
@pytest.mark.parametrize("edit", [reload, restart_cleanly])
def test_a_raise_brings_back_no_wait_that_has_ended(edit, verdict):
    mesh = lived_in()
    mesh.stopped.add(1)
    mesh.live(SHORT_S)
    mesh.feed(0, verdict(mesh.addresses[1]))
    mesh.live(TIMER_S)
    edit(mesh, lease_time_s=WEEK_S)
    edit(mesh)
    outwait(mesh)
    assert fill(mesh) == SIZE


@pytest.mark.first_case_quick
@pytest.mark.parametrize("edited", [[0], [0, 1, 2]])
@pytest.mark.parametrize("edit", [reload, restart])
@pytest.mark.parametrize("what", RAISES)
def test_a_node_that_is_edited_while_cut_off_grants_what_the_others_wait_for(what, edit, edited):
    mesh = lived_in()
    mesh.split(0)
    edit(mesh, edited, **RAISES[what])
    mesh.arrive(*[0] * 6)
    mesh.live(20)
    assert renew(mesh) == {SHORT_S}
    mesh.stopped.add(0)
    outwait(mesh)
    assert fill(mesh) == SIZE


@pytest.mark.parametrize("what", RAISES)
def test_a_renewal_that_lengthens_a_lease_needs_a_replica(what):
    mesh = lived_in(lease_s=2 * MESH.lead_time_s)
    reload(mesh, [0], **RAISES[what])
    mesh.split(0)
    assert renew(mesh) == {MESH.lead_time_s}
    mesh.split()
    mesh.live(60)
    assert renew(mesh) == {WEEK_S}


@pytest.mark.first_case_quick
@pytest.mark.parametrize("nodes", [3, FEW_PEERS + 2])
@pytest.mark.parametrize("what", RAISES)
def test_a_raise_applies_at_once_while_the_replicas_answer(what, nodes):
    mesh = lived_in(nodes, prefix_len=22)
    reload(mesh, [0], **RAISES[what])
    assert renew(mesh) == {WEEK_S}


@pytest.mark.slow
def test_a_raise_applies_once_a_dead_replica_is_down():
    mesh = lived_in()
    mesh.stopped.add(1)
    reload(mesh, lease_time_s=WEEK_S)
    assert renew(mesh) == {SHORT_S}
    mesh.live(TIMER_S)
    assert renew(mesh) == {WEEK_S}


def test_a_node_that_was_edited_first_and_dies_counts_with_its_raised_lease_time():
    mesh = lived_in()
    reload(mesh, [0], lease_time_s=WEEK_S)
    mesh.stopped.add(0)
    reload(mesh, lease_time_s=WEEK_S)
    mesh.run_for(TIMER_S)
    assert timer_s(mesh) > WEEK_S


@pytest.mark.parametrize("edit", [reload, restart])
def test_a_restart_does_not_forget_that_a_dead_node_had_the_raised_lease_time(edit):
    mesh = lived_in()
    edit(mesh, lease_time_s=WEEK_S)
    mesh.run_for(10)
    mesh.stopped.add(0)
    restart(mesh, lease_time_s=SHORT_S)
    assert timer_s(mesh) > WEEK_S


@pytest.mark.slow
@pytest.mark.parametrize("edit", [reload, restart])
@pytest.mark.parametrize("what", RAISES)
def test_a_lowering_does_not_open_the_share_of_a_node_that_has_leased_there_unheard(what, edit):
    mesh = VirtualMesh(3, replace(MESH, pool=Pool(0x0A000000, 26, 4), lead_time_s=WEEK_S, **RAISES[what]))
    mesh.split(0)
    mesh.arrive(*[0] * 12)
    mesh.live(60)
    for_a_week = {device.address for device in mesh.devices.values() if device.expires_at > mesh.now + 86400}
    mesh.stopped.add(0)
    edit(mesh, lease_time_s=SHORT_S, policy=Policy())
    mesh.run_for(10 * SHORT_S)
    assert for_a_week
    assert 0 < fill(mesh) <= SIZE - len(for_a_week)


def test_a_store_without_terms_remembers_a_missing_node_for_as_long_as_before():
    mesh = lived_in()
    mesh.stopped.add(0)
    row = mesh.disks[1].peers[mesh.addresses[0]]
    mesh.disks[1].peers[row.address] = replace(row, terms=b"")
    restart(mesh, [1])
    rewritten = mesh.disks[1].peers[row.address]
    assert (rewritten.known_until, rewritten.terms) == (row.known_until, row.terms)


@pytest.mark.slow
@pytest.mark.parametrize("edit", [reload, restart])
def test_devices_that_sleep_on_a_lowered_lease_time_withhold_only_their_own_addresses(edit):
    mesh = lived_in(lease_s=WEEK_S)
    edit(mesh, lease_time_s=SHORT_S)
    mesh.run_for(SHORT_S)
    mesh.stopped.add(0)
    retire_stopped(mesh)
    mesh.run_for(2 * MAX_TIMEOUT_S)  # the claim of its spare block dates from before the edit
    assert fill(mesh) == SIZE - 8


def add_a_subnet_to_one_node(mesh):
    reload(mesh, [2], policy=Policy(subnets=(Subnet(Network(0x0A090000, 24)),)))


def lose_a_node_for_long(mesh):
    reload(mesh, lease_time_s=SHORT_S + 1)
    mesh.stopped.add(2)
    mesh.live(2 * TIMER_S)


@pytest.mark.slow
@pytest.mark.parametrize("prepare", [reload, add_a_subnet_to_one_node, lose_a_node_for_long])
def test_an_undone_lease_time_withholds_no_address(prepare):
    mesh = lived_in()
    prepare(mesh)
    reload(mesh, lease_time_s=WEEK_S)
    reload(mesh, lease_time_s=SHORT_S)
    mesh.stopped.add(0)
    outwait(mesh)
    assert fill(mesh) == SIZE


@pytest.mark.slow
@pytest.mark.parametrize("edit", [reload, restart_cleanly])
def test_a_lowering_does_not_end_the_consent_of_a_node_that_has_used_it_unheard(edit):
    mesh = VirtualMesh(2, replace(MESH, pool=Pool(0x0A000000, 26, 4), lease_time_s=WEEK_S))

    def consents():
        return {row.index for row in mesh.disks[1].claims.values() if row.owner_id == ZERO_ID}

    mesh.cut = lambda sender, receiver: sender == 0 and bool(consents())
    reload(mesh, [0], spare_leases=SIZE)
    mesh.run_for(30)
    mesh.arrive(*[0] * SIZE, gap_s=0)
    mesh.live(400)
    used = consents() & set(map(mesh.nodes[0].config.pool.index_of, mesh.held().values()))
    mesh.stopped.add(0)
    edit(mesh, lease_time_s=SHORT_S)
    mesh.run_for(10 * SHORT_S)
    fill(mesh)
    assert used
    assert used.isdisjoint(mesh.disks[1].blocks)


@pytest.mark.slow
@pytest.mark.parametrize("edit", [reload, restart_cleanly])
def test_a_renewal_just_before_a_lowering_counts_if_the_shorter_ack_is_lost(edit):
    mesh = lived_in(lease_s=4000)
    mesh.run_for(1900)
    assert renew(mesh, 15) == {4000}
    edit(mesh, lease_time_s=SHORT_S)
    assert renew(mesh) == {SHORT_S}
    mesh.run_for(3500)
    assert fill(mesh) == SIZE - 8
