"""What operators and machines do while a mesh is split gives no address twice, and costs no more than a share.

The mesh itself fails a test in which two devices get one address.
"""

import random
from dataclasses import replace

import pytest

from ddhcp.core import Node, Pool
from ddhcp.core import events as e
from ddhcp.core.membership.startup_learning import BOOTS_WITHIN_S
from ddhcp.core.policy import Conflicts, Policy, Probe
from ddhcp.core.state.blocks import BlockState
from ddhcp.swarm import Hello, SwarmCodec
from ddhcp.swarm.constants import CAPABILITIES
from support.virtual_mesh import MESH, VirtualMesh

LEASE_S = 60
SIZE = 29
POOL = Pool(0x0A000000, 27, 4)
UNPROBED = Policy(conflicts=Conflicts(probe=Probe.NEVER))
CONFIG = replace(MESH, pool=POOL, lease_time_s=LEASE_S, is_mesh_node=True, policy=UNPROBED, spare_leases=1)
LONG_S = 5 * LEASE_S  # outlasts all claims and leases
HOUR_S = 3600
DAY_S = 86400
HOURLY = replace(CONFIG, lease_time_s=HOUR_S, block_timeout_s=HOUR_S // 2)
SLOW = replace(CONFIG, lease_time_s=DAY_S // 2, block_timeout_s=DAY_S // 4)  # little happens in a week


def crowd(mesh, *nodes):
    """Let more devices come than the pool holds, and return the addresses that they get."""
    guests = mesh.arrive(*(nodes * SIZE)[:SIZE], gap_s=0)
    mesh.live(25)
    return {address for number, address in mesh.held().items() if number in [x.number for x in guests]}


def join(mesh):
    mesh.add(Node(mesh.nodes[0].config, random.Random(len(mesh.nodes))))
    mesh.restart(len(mesh.nodes) - 1)
    mesh.run_for(20)


def cut_power(mesh, *nodes, off_s=5):
    mesh.stopped.update(nodes)
    mesh.run_for(off_s)
    for node in nodes:
        mesh.restart(node)
    mesh.run_for(20)


def sharers(mesh, node):
    """Return in whose share each block is, as one node sees it."""
    arbitration = mesh.nodes[node]._components.arbitration
    blocks = mesh.nodes[node].config.pool.block_count
    return [mesh.addresses.index(arbitration.sharer(index, mesh.now)) for index in range(blocks)]


# --- newcomers --------------------------------------------------------------------------------------


def with_newcomers(count):
    """Return a mesh with many small blocks, whose node 0 has got company since it was cut off from node 1."""
    mesh = VirtualMesh(2, replace(CONFIG, pool=Pool(POOL.prefix, 26, 1), spare_leases=0))
    mesh.split(1)
    for _ in range(count):
        join(mesh)
    return mesh


def blocks_of_both(mesh, *nodes):
    """Let two nodes claim all that they can, and return the blocks that both own."""
    for node in nodes:
        mesh.feed(node, e.Reconfigure(replace(mesh.nodes[node].config, spare_leases=64)))
    mesh.run_for(60)
    one, other = (mesh.nodes[node].own_blocks(mesh.now) for node in nodes)
    assert one
    assert other
    return one & other


def test_a_newcomer_leaves_the_far_side_its_share_after_a_power_cut():
    mesh = with_newcomers(1)
    cut_power(mesh, 2, 0)
    mesh.run_for(LONG_S)
    assert not blocks_of_both(mesh, 2, 1)


@pytest.mark.slow
@pytest.mark.parametrize("newcomers", [(2,), (2, 3)], ids=["one", "two"])
def test_newcomers_that_boot_first_wait_for_the_node_that_has_met_the_far_side(newcomers):
    mesh = with_newcomers(len(newcomers))
    mesh.stopped.add(0)
    cut_power(mesh, *newcomers)
    mesh.feed(2, e.Reconfigure(replace(mesh.nodes[2].config, spare_leases=64)))
    mesh.run_for(20)
    mesh.restart(0)
    assert not blocks_of_both(mesh, 2, 1)


@pytest.mark.parametrize(
    ("silent_s", "off", "waits"), [(0, (1,), False), (0, (1, 2), True), (2 * HOUR_S, (1, 2), False)]
)
def test_a_node_that_boots_waits_only_if_it_misses_most_of_those_that_it_heard_last(silent_s, off, waits):
    mesh = VirtualMesh(4, HOURLY)
    mesh.stopped.update(off)
    mesh.run_for(silent_s)
    cut_power(mesh, 0)
    learning = mesh.nodes[0]._components.learning
    assert learning.left_s(mesh.now) == (pytest.approx(BOOTS_WITHIN_S - 20, abs=1) if waits else 0)
    mesh.run_for(BOOTS_WITHIN_S - 18)
    assert not learning.is_running


@pytest.mark.first_case_quick
@pytest.mark.parametrize("claimant", [0, 2, 3, 4])
def test_newcomers_hide_no_share_of_the_far_side(claimant):
    mesh = with_newcomers(3)
    mesh.run_for(LONG_S)
    assert not blocks_of_both(mesh, claimant, 1)


# --- one-way links, and ddhcpd in a node's place ----------------------------------------------------


@pytest.mark.parametrize(("nodes", "reboots"), [(2, False), (2, True), pytest.param(9, False, marks=pytest.mark.slow)])
def test_a_newcomer_leaves_their_shares_to_nodes_that_are_heard_but_do_not_hear(nodes, reboots):
    mesh = VirtualMesh(nodes, replace(CONFIG, pool=Pool(POOL.prefix, 27, 1)))
    near = (0, nodes)
    mesh.cut = lambda sender, receiver: sender in near and receiver not in near
    join(mesh)
    mesh.run_for(LONG_S)
    if reboots:
        mesh.restart(nodes)
    mesh.feed(nodes, e.Reconfigure(replace(mesh.nodes[nodes].config, spare_leases=64)))
    mesh.run_for(20)
    shares = sharers(mesh, 1)
    assert {shares[index] for index in mesh.nodes[nodes].own_blocks(mesh.now)} == {0}


@pytest.mark.first_case_quick
@pytest.mark.parametrize("prefix_len", [28, 27], ids=["scarce", "roomy"])
def test_a_node_that_reboots_unheard_leaves_its_peers_their_shares(prefix_len):
    mesh = VirtualMesh(3, replace(CONFIG, pool=Pool(POOL.prefix, prefix_len, 4)))
    mesh.cut = lambda sender, receiver: sender == 0
    cut_power(mesh, 0)
    mesh.run_for(LONG_S)
    mesh.split(0)
    mesh.run_for(3 * LONG_S)
    assert sharers(mesh, 0) == sharers(mesh, 1)


@pytest.mark.parametrize("is_answered", [False, True], ids=["unheard", "refused"])
def test_a_node_that_returns_unheard_waits_for_consent_no_longer_than_in_a_split(is_answered):
    mesh = VirtualMesh(2, CONFIG)
    (device,) = mesh.arrive(0, gap_s=10)
    index = POOL.index_of(device.address)
    mesh.cut = lambda sender, receiver: sender == 0
    cut_power(mesh, 0, off_s=LONG_S)
    own_blocks = mesh.nodes[0]._components.own_blocks
    assert own_blocks.is_adopted(index)
    codec = SwarmCodec(mesh.disks[1].node.node_id, POOL.prefix, POOL.prefix_len, POOL.block_size)
    refusal = codec.write(Hello(False, CAPABILITIES, bytes(8), "ddhcp"))
    for _ in range(LONG_S // 20):
        mesh.feed(0, e.SwarmReceived(refusal, mesh.addresses[1], not is_answered))
        mesh.run_for(20)
    assert own_blocks.is_adopted(index) == is_answered


@pytest.mark.parametrize("is_stopped", [False, True], ids=["ddhcpd runs", "ddhcpd has gone too"])
def test_a_node_that_was_rolled_back_unseen_keeps_no_share(is_stopped):
    mesh = VirtualMesh(2, CONFIG)
    (index,) = mesh.disks[1].blocks
    mesh.stopped.add(1)
    cut_power(mesh, 0)
    claim = SwarmCodec(bytes(8), POOL.prefix, POOL.prefix_len, POOL.block_size).update_claim([(index, 60)])
    for _ in range(LONG_S // 20):
        mesh.feed(0, e.SwarmReceived(claim, mesh.addresses[1], True))
        mesh.run_for(20)
    if is_stopped:
        mesh.run_for(2 * LONG_S)
        cut_power(mesh, 0)
    assert set(sharers(mesh, 0)) == {0}


# --- retirements ------------------------------------------------------------------------------------


def with_far_replicas():
    """Return a mesh, a device of node 0, that device's two replicas, and the one node that stores no copy."""
    mesh = VirtualMesh(4, CONFIG)
    (device,) = mesh.arrive(0)
    mesh.live(30)
    _, *far = mesh.storing(device.address)
    return mesh, device, far, 6 - sum(far)


@pytest.mark.first_case_quick
@pytest.mark.parametrize("reboots", [False, True])
@pytest.mark.parametrize("after_s", [1, LONG_S])
@pytest.mark.parametrize("verdict", [e.RetirePeer, e.DeclarePeerDown])
def test_a_dead_nodes_block_stays_closed_while_its_replicas_are_cut_off(verdict, after_s, reboots):
    mesh, device, far, near = with_far_replicas()
    mesh.stopped.add(0)
    mesh.split(*far)
    device.node = far[0]
    address = device.address
    mesh.live(after_s)
    mesh.feed(near, verdict(mesh.addresses[0]))
    mesh.live(LONG_S)
    if reboots:
        cut_power(mesh, near, off_s=1)
        mesh.live(LONG_S)
    assert mesh.nodes[near]._components.table.state(POOL.index_of(address)) is BlockState.CLAIMED
    assert mesh.held()[device.number] == address


def test_a_block_that_may_have_replicas_awaits_even_a_node_that_was_missing_long_before():
    mesh = VirtualMesh(4, HOURLY)
    (device,) = mesh.arrive(0)
    mesh.live(30)
    _, *far = mesh.storing(device.address)
    near = 6 - sum(far)
    mesh.cut = lambda sender, receiver: {sender, receiver} - {0} > {near}  # only node 0 still reaches all
    for _ in range(10):
        mesh.run_for(HOUR_S // 2)
        mesh.live(1)
    dead = mesh.nodes[near]._components.peers.get(mesh.addresses[0])
    mesh.stopped.add(0)
    mesh.run_for(5)
    mesh.feed(near, e.RetirePeer(dead.address))
    assert not dead.is_down


def test_a_dead_nodes_share_stays_closed_while_the_nodes_that_left_with_it_are_cut_off():
    mesh = VirtualMesh(3, CONFIG)
    before = sharers(mesh, 2)
    mesh.split(0, 1)
    mesh.run_for(LONG_S)
    mesh.stopped.add(0)
    mesh.feed(2, e.RetirePeer(mesh.addresses[0]))
    mesh.run_for(LONG_S)
    assert sharers(mesh, 2) == before
    assert 0 in before


@pytest.mark.parametrize("end", ["heal", "retire", "reboot and heal"])
def test_a_retirement_takes_effect_once_no_heir_is_missing(end):
    mesh = VirtualMesh(3, CONFIG)
    mesh.split(0, 1)
    mesh.stopped.add(0)
    mesh.feed(2, e.RetirePeer(mesh.addresses[0]))
    if "reboot" in end:
        cut_power(mesh, 2)
    if end == "retire":
        mesh.feed(2, e.RetirePeer(mesh.addresses[1]))
    else:
        mesh.split()
    mesh.run_for(LONG_S)
    assert 0 not in sharers(mesh, 2)


def test_a_node_that_was_missing_long_before_delays_no_retirement():
    mesh = VirtualMesh(3, HOURLY)
    mesh.stopped.add(1)
    mesh.run_for(5 * HOUR_S)
    mesh.stopped.add(0)
    mesh.feed(2, e.RetirePeer(mesh.addresses[0]))
    mesh.run_for(2 * HOUR_S)
    assert set(sharers(mesh, 2)) == {1, 2}


# --- clocks, and days without power -----------------------------------------------------------------


def test_a_survivor_that_gets_the_time_late_serves_again_after_a_claims_lifetime():
    mesh = VirtualMesh(2, CONFIG)
    (device,) = mesh.arrive(0)
    mesh.live(30)
    mesh.stopped.add(1)
    cut_power(mesh, 0)
    mesh.feed(0, e.ClockStoodStill(2 * HOUR_S))
    (replicas,) = [each for each in mesh.nodes[0]._components.replica_sets.all() if each.peers]
    mesh.live(3 * LEASE_S)
    assert replicas.is_fenced
    mesh.live(2 * LEASE_S)
    assert not replicas.is_fenced
    assert device.number in mesh.held()


def test_an_unheard_node_that_gets_the_time_late_regains_its_block_after_a_claims_lifetime():
    mesh = VirtualMesh(2, CONFIG)
    mesh.run_for(30)
    mesh.cut = lambda sender, receiver: sender == 0
    spare = mesh.nodes[0].own_blocks(mesh.now)
    mesh.feed(0, e.ClockStoodStill(2 * HOUR_S))
    mesh.run_for(LEASE_S)
    assert not spare & mesh.nodes[0].own_blocks(mesh.now)
    mesh.run_for(LONG_S)
    assert spare & mesh.nodes[0].own_blocks(mesh.now)


def test_a_newcomer_does_not_take_the_blocks_that_a_late_clock_has_forfeited_for_free():
    mesh = VirtualMesh(2, replace(CONFIG, pool=Pool(POOL.prefix, 27, 1), spare_leases=12))
    mesh.run_for(30)
    mesh.split(1)
    mesh.run_for(LEASE_S)
    forfeited = mesh.nodes[0].own_blocks(mesh.now)
    mesh.feed(0, e.ClockStoodStill(2 * HOUR_S))
    mesh.run_for(10)
    join(mesh)
    assert forfeited
    assert not forfeited & mesh.nodes[2].own_blocks(mesh.now)


def test_days_in_which_all_nodes_are_off_do_not_count_towards_the_week():
    mesh = VirtualMesh(2, CONFIG)
    mesh.run_for(30)
    mesh.split(1)
    cut_power(mesh, 0, 1, off_s=8 * DAY_S)
    mesh.run_for(LONG_S)
    assert not crowd(mesh, 0) & crowd(mesh, 1)


@pytest.mark.parametrize(("days", "is_kept"), [(7, True), (8, False)])
def test_a_dead_node_is_given_up_after_a_week_of_running_time_across_reboots(days, is_kept):
    mesh = VirtualMesh(2, SLOW)
    mesh.stopped.add(1)
    for _ in range(days):
        mesh.run_for(DAY_S)
        cut_power(mesh, 0, off_s=3 * DAY_S)
    mesh.run_for(DAY_S // 4 if is_kept else 2 * DAY_S)
    assert (1 in sharers(mesh, 0)) == is_kept


def test_the_week_begins_anew_when_the_node_is_heard():
    mesh = VirtualMesh(2, SLOW)
    mesh.split(1)
    mesh.run_for(3 * DAY_S)
    silent_s = mesh.disks[0].peers[mesh.addresses[1]].silent_s
    assert (silent_s % HOUR_S, round(silent_s / DAY_S)) == (0, 3)
    mesh.split()
    mesh.run_for(DAY_S // 2)
    assert mesh.disks[0].peers[mesh.addresses[1]].silent_s == 0
