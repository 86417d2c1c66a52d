"""A silent mesh node keeps its share and its blocks for a week, while its right to renew others' leases lapses.

The mesh itself fails a test in which two devices get one address.
"""

import random
from dataclasses import replace

import pytest

from ddhcp.core import Node, Pool
from ddhcp.core import events as e
from ddhcp.core.policy import Conflicts, Policy, Probe, Reservation
from ddhcp.dhcp import constants as c
from ddhcp.sim.disk import Disk
from ddhcp.swarm import HeardClaim, Hearsay
from support.mesh_edits import reload, running
from support.swarm_helpers import message
from support.virtual_lan import VirtualLan
from support.virtual_mesh import MESH, VirtualMesh

LEASE_S = 60
SIZE = 29
UNPROBED = Policy(conflicts=Conflicts(probe=Probe.NEVER))
CONFIG = replace(MESH, pool=Pool(0x0A000000, 27, 4), lease_time_s=LEASE_S, is_mesh_node=True, policy=UNPROBED)
LONG_S = 12 * LEASE_S  # twice as long as it takes to notice a silence, and to outwait all claims and leases
DAY_S = 86400
SLOW = replace(CONFIG, lease_time_s=DAY_S // 2, block_timeout_s=DAY_S // 4)  # little happens in a week


def with_resident(nodes=3, config=CONFIG):
    """Return a mesh, and a device whose lease node 0 has granted and replicated."""
    mesh = VirtualMesh(nodes, config)
    (device,) = mesh.arrive(0)
    mesh.live(30)
    assert len(mesh.storing(device.address)) == min(nodes, 3)
    return mesh, device


def crowd(mesh, *nodes):
    """Let more devices come than the pool holds, and return the addresses that they get."""
    guests = mesh.arrive(*(nodes * SIZE)[:SIZE], gap_s=0)
    mesh.live(40)
    return {address for number, address in mesh.held().items() if number in [x.number for x in guests]}


def state(mesh, node, address):
    return mesh.nodes[node]._components.authority.state(CONFIG.pool.index_of(address), mesh.now).reason


def live_members(mesh, node, address):
    replicas = mesh.nodes[node]._components.replica_sets.at(address)
    return {node, *(mesh.addresses.index(peer.address) for peer in replicas.peers)}


# --- the week ---------------------------------------------------------------------------------------


@pytest.mark.first_case_quick
@pytest.mark.parametrize("reboots", [False, True])
@pytest.mark.parametrize(("nodes", "island"), [(2, (1,)), (3, (2,)), (3, (1, 2)), (4, (2, 3))])
def test_both_sides_of_a_long_split_fill_up_without_a_duplicate(nodes, island, reboots):
    mesh, roamer = with_resident(nodes)
    mesh.split(*island)
    roamer.node = island[0]
    mesh.live(LONG_S)
    for node in range(nodes if reboots else 0):
        mesh.reboot(node, 5, is_clean=node % 2 == 0)
        mesh.live(20)
    mesh.live(LONG_S if reboots else 0)
    crowd(mesh, *range(nodes))
    assert SIZE // 2 < len(set(mesh.held().values())) == len(mesh.held())


@pytest.mark.slow
def test_the_node_with_the_smallest_share_of_a_small_pool_has_room_in_a_split():
    mesh = VirtualMesh(5, replace(CONFIG, pool=Pool(0x0A000000, 25, 4), lease_time_s=3600))
    mesh.arrive(*list(range(5)) * 10, gap_s=2)
    mesh.live(30)
    mesh.split(0)
    assert len(crowd(mesh, 0)) >= 10  # the ring gives it only four blocks, and its ten devices and spares take those


def test_nodes_that_restart_in_a_split_keep_their_own_shares():
    def served(*rebooted):
        mesh = VirtualMesh(5, replace(CONFIG, pool=Pool(0x0A000000, 26, 4)))
        mesh.split(0, 1)
        mesh.run_for(LONG_S)
        for node in rebooted:
            mesh.reboot(node, 5)
            mesh.run_for(30)
        return len(crowd(mesh, 0, 1) | crowd(mesh, 0, 1))

    assert served(0, 1) == served()


def test_a_node_that_has_stopped_cleanly_keeps_its_share():
    mesh = VirtualMesh(2, CONFIG)
    mesh.feed(1, e.Stop())
    mesh.run_for(LONG_S)
    mesh.split(1)
    mesh.restart(1)
    mesh.run_for(30)
    assert not crowd(mesh, 0) & crowd(mesh, 1)


def test_an_empty_block_of_a_silent_node_is_not_adopted_for_a_device_that_comes_over():
    mesh = VirtualMesh(2, CONFIG)
    mesh.split(1)
    (roamer,) = mesh.arrive(1, gap_s=20)
    address, roamer.node = roamer.address, 0
    mesh.live(LONG_S)
    assert mesh.held()[roamer.number] != address


def test_a_restart_keeps_a_spare_block_that_no_replica_stores():
    mesh = VirtualMesh(2, CONFIG)
    (index,) = mesh.disks[1].blocks
    mesh.split(1)
    mesh.run_for(LONG_S)
    mesh.reboot(0, 5)
    mesh.run_for(LONG_S)
    assert [view.state for view in mesh.nodes[0].block_views(mesh.now) if view.index == index] == [2]


def test_the_last_node_to_return_from_a_power_cut_does_not_wait_a_week_for_itself():
    mesh = VirtualMesh(4, CONFIG)
    mesh.run_for(100)
    mesh.stopped.update(range(4))
    mesh.run_for(30)
    for node in range(4):
        mesh.restart(node)
        mesh.run_for(5)
    mesh.run_for(LONG_S)
    assert len(crowd(mesh, *range(4))) == SIZE


@pytest.mark.parametrize("is_heard", [False, True])
def test_a_relayed_week_counts_only_while_the_owner_is_silent_here_too(is_heard):
    mesh = VirtualMesh(3, CONFIG)
    mesh.cut = lambda sender, receiver: sender == 2 and not is_heard
    mesh.run_for(LONG_S)
    components = mesh.nodes[0]._components
    reporter, owner = map(components.peers.get, mesh.addresses[1:])
    index = next(index for index in range(8) if components.table.get(index) is None)
    report = Hearsay((HeardClaim(index, 7 * DAY_S, owner.node_id, owner.address),))
    components.peer_claims.on_hearsay(report, reporter, mesh.now)
    assert (components.table.get(index).claim_expires_at < mesh.now + 2 * LEASE_S) == is_heard


@pytest.mark.parametrize("is_down", [False, True])
def test_a_long_claim_of_a_spare_block_ends_with_the_lease_time_once_its_owner_is_down(is_down):
    mesh = VirtualMesh(3, replace(CONFIG, block_timeout_s=LONG_S))
    (index,) = mesh.disks[2].blocks
    mesh.stopped.add(2)
    if is_down:
        mesh.feed(0, e.RetirePeer(mesh.addresses[2]))
        mesh.run_for(10)  # the third node answers, and so is no heir beyond a split
    assert (mesh.nodes[0]._components.table.get(index).claim_expires_at < mesh.now + 2 * LEASE_S) == is_down


@pytest.mark.slow
@pytest.mark.parametrize(("days", "is_whole"), [(6.9, False), (8.5, True)])
def test_a_dead_nodes_addresses_return_after_a_week(days, is_whole):
    mesh, _ = with_resident(2, SLOW)
    mesh.devices.clear()
    mesh.stopped.add(0)
    mesh.run_for(days * DAY_S)
    assert (len(crowd(mesh, 1)) == SIZE) == is_whole


@pytest.mark.parametrize("changes", [{"peer_down_after_s": 200}, {"prefer_availability": True}, {"replicas": 0}])
def test_other_settings_keep_their_timer(changes):
    mesh = VirtualMesh(2, replace(CONFIG, **changes))
    mesh.stopped.add(0)
    mesh.run_for(LONG_S)
    assert len(crowd(mesh, 1)) == SIZE


def test_retire_frees_all_addresses_after_a_lease_time():
    mesh, _ = with_resident()
    mesh.devices.clear()
    mesh.stopped.add(0)
    mesh.run_for(LONG_S)
    mesh.feed(1, e.RetirePeer(mesh.addresses[0]))
    mesh.run_for(1.1 * LEASE_S + 20)
    assert len(crowd(mesh, 1, 2)) == SIZE


def test_a_node_that_was_long_alone_grants_full_leases_and_its_retirement_waits_for_them():
    mesh, _ = with_resident(2, replace(CONFIG, lead_time_s=20))
    mesh.split(0)
    mesh.live(LONG_S)
    (guest,) = mesh.arrive(0, gap_s=3)
    assert guest.expires_at - mesh.now > LEASE_S - 5
    mesh.stopped.add(0)
    mesh.feed(1, e.RetirePeer(mesh.addresses[0]))
    assert guest.address not in crowd(mesh, 1)


def test_a_host_gets_its_reserved_address_in_a_dead_nodes_spare_block():
    mesh = VirtualMesh(3, CONFIG)
    (index,) = mesh.disks[2].blocks
    address = CONFIG.pool.first_address(index) + 2
    host = Reservation((message(c.DISCOVER, 0, 1).chaddr[:6],), address=address)
    reload(mesh, policy=replace(UNPROBED, reservations=(host,)))
    mesh.run_for(3 * LEASE_S)
    mesh.stopped.add(2)
    mesh.run_for(2 * LEASE_S + 100)
    mesh.arrive(0, gap_s=10)
    assert mesh.held() == {0: address}


# --- vouching ---------------------------------------------------------------------------------------


@pytest.mark.first_case_quick
@pytest.mark.parametrize(("nodes", "reboots"), [(3, False), (2, False), (2, True), (3, True), (4, True)])
def test_a_dead_nodes_device_keeps_its_address(nodes, reboots):
    mesh, device = with_resident(nodes)
    address = device.address
    mesh.stopped.add(0)
    device.node = 1
    for node in running(mesh):
        mesh.live(LONG_S // 2)
        if reboots:
            mesh.reboot(node, 5, is_clean=False)
    mesh.live(LONG_S // 2)
    assert mesh.held() == {device.number: address}


def test_a_node_that_joins_the_survivor_of_two_costs_no_device_its_address():
    mesh = VirtualMesh(3, CONFIG)
    mesh.feed(2, e.Stop())
    (device,) = mesh.arrive(0, gap_s=30)
    address = device.address
    mesh.stopped.add(0)
    device.node = 1
    mesh.live(LONG_S // 2)
    mesh.restart(2, Disk())
    mesh.live(LONG_S)
    assert (mesh.held(), live_members(mesh, 1, address)) == ({device.number: address}, {0, 1, 2})


def test_the_followers_of_a_dead_head_keep_their_right_without_any_renewal():
    mesh, device = with_resident()
    mesh.devices.clear()
    mesh.stopped.add(0)
    mesh.run_for(LONG_S)
    assert [state(mesh, node, device.address) for node in (1, 2)] == ["normal"] * 2


def test_a_replica_that_renews_by_itself_asks_the_head_in_time():
    mesh, device = with_resident()
    device.node = 2
    for _ in range(LONG_S // 10):
        mesh.live(10)
        assert state(mesh, 2, device.address) == "normal"


def test_a_dead_replica_freezes_no_address():
    mesh, device = with_resident()
    mesh.stopped.add(2)
    mesh.devices.clear()
    mesh.run_for(LONG_S)
    assert live_members(mesh, 0, device.address) == {0, 1}
    assert device.address in crowd(mesh, 0)


def test_a_replica_that_will_soon_be_dropped_is_shown_with_its_week():
    mesh, _ = with_resident()
    mesh.stopped.add(2)
    mesh.live(2 * LEASE_S + 30)
    (missing,) = [peer for peer in mesh.nodes[0].inspect.redundancy(mesh.now).peers if peer.state == "unreachable"]
    assert (missing.sooner, round(missing.ends_s / DAY_S)) == ((), 7)


@pytest.mark.parametrize("hears", [False, True], ids=["split", "one way"])
def test_a_replica_that_is_cut_off_lets_go_of_a_device_that_has_come_over(hears):
    mesh, roamer = with_resident()
    address, roamer.node = roamer.address, 2
    mesh.cut = lambda sender, receiver: sender == 2 or (receiver == 2 and not hears)
    mesh.live(LONG_S)
    assert state(mesh, 2, address) == "lapsed"
    assert mesh.held()[roamer.number] != address
    assert address in crowd(mesh, 0)


def test_a_head_outwaits_its_word():
    mesh, device = with_resident()
    mesh.split(2)
    for _ in range(LONG_S):
        mesh.live(1)
        if 2 not in live_members(mesh, 0, device.address):
            break
    assert (live_members(mesh, 0, device.address), state(mesh, 2, device.address)) == ({0, 1}, "lapsed")


def test_a_head_that_is_alone_ends_no_lease_that_its_followers_know():
    mesh, roamer = with_resident()
    address, roamer.node = roamer.address, 1
    mesh.split(0)
    mesh.live(LONG_S)
    assert address not in crowd(mesh, 0)
    assert mesh.held()[roamer.number] == address


@pytest.mark.slow
def test_a_head_that_is_alone_reuses_what_it_has_leased_since():
    mesh, device = with_resident(5)
    outsiders = [node for node in range(5) if node not in mesh.storing(device.address)]
    mesh.split(0, *outsiders)
    mesh.live(LONG_S)
    first = crowd(mesh, 0)
    mesh.devices = {device.number: device}
    mesh.live(3 * LEASE_S)
    assert crowd(mesh, 0) == first


def with_a_broken_triangle():
    """Return a mesh in which the head has just declared node 2 down, while node 1 vouches for that node."""
    mesh, roamer = with_resident()
    roamer.node = 2
    mesh.cut = lambda sender, receiver: {sender, receiver} == {0, 2}
    for _ in range(4 * LONG_S):
        mesh.live(1)
        if 2 not in live_members(mesh, 0, roamer.address):
            break
    assert state(mesh, 2, roamer.address) == "normal"
    return mesh, roamer


@pytest.mark.first_case_quick
@pytest.mark.parametrize("restarts", [False, True])
def test_a_vote_covers_the_renewals_on_the_voters_word(restarts):
    mesh, roamer = with_a_broken_triangle()
    mesh.split(2)
    mesh.run_for(1)
    if restarts:
        mesh.restart(1)
    crowd(mesh, 0)
    address = roamer.address
    mesh.live(LONG_S // 2)
    assert address in set(mesh.held().values()) - {roamer.address}


def test_a_voter_that_has_learnt_late_of_a_loss_covers_its_word_after_a_restart():
    mesh, roamer = with_resident()
    address, roamer.node = roamer.address, 2

    def is_cut(sender, receiver):
        has_declared = 2 not in live_members(mesh, 0, address)
        return {sender, receiver} == {0, 2} or (has_declared and 0 in (sender, receiver))

    mesh.cut = is_cut
    mesh.live(LONG_S)
    assert (live_members(mesh, 0, address), live_members(mesh, 1, address)) == ({0, 1}, {0, 1, 2})
    mesh.split(2)
    while 2 in live_members(mesh, 1, address):
        mesh.live(1)
    mesh.run_for(1)
    mesh.restart(1)
    crowd(mesh, 0)
    mesh.live(LONG_S // 2)
    assert address in set(mesh.held().values()) - {roamer.address}


def test_a_voters_restart_long_after_a_loss_freezes_no_address():
    mesh, device = with_resident()
    mesh.stopped.add(2)
    mesh.live(LONG_S // 2)
    mesh.devices.clear()
    mesh.run_for(LEASE_S // 2)
    mesh.restart(1)
    mesh.run_for(LEASE_S + 20)
    assert device.address in crowd(mesh, 0)


def test_a_follower_that_was_declared_down_serves_only_on_the_heads_word():
    mesh, device = with_resident()
    mesh.split(2)
    mesh.live(LONG_S)
    mesh.split(0)
    mesh.live(LONG_S // 4)
    assert (live_members(mesh, 1, device.address), state(mesh, 2, device.address)) == ({0, 1, 2}, "lapsed")
    mesh.split()
    mesh.live(LONG_S // 4)
    assert state(mesh, 2, device.address) == "normal"


def test_a_follower_that_is_heard_again_is_not_due_to_be_declared_down():
    mesh, device = with_resident()
    mesh.split(2)
    mesh.live(LONG_S)
    mesh.cut = lambda sender, receiver: receiver == 2
    mesh.restart(2)
    components = mesh.nodes[0]._components
    mesh.run_for(2)
    silent = components.peers.get(mesh.addresses[2])
    assert silent.is_unreachable
    assert components.selector._vouching.down_at(components.replica_sets.at(device.address), silent) > mesh.now


def test_an_invitation_across_the_split_does_not_stop_the_followers():
    mesh, roamer = with_resident(4)
    address = roamer.address
    followers = mesh.storing(address)[1:]
    roamer.node = followers[0]
    mesh.split(*followers)
    mesh.nodes[followers[0]]._components.replica_sets.invite(
        mesh.nodes[followers[0]]._components.replica_sets.at(address), mesh.addresses[6 - sum(followers)]
    )
    mesh.live(LONG_S)
    assert mesh.held() == {roamer.number: address}
    assert [state(mesh, node, address) for node in followers] == ["normal"] * 2


# --- two proposers ----------------------------------------------------------------------------------


def messages_after_two_proposals(swarm, address, lease_s):
    """Let two nodes propose to end a lease that the dead third one stores too. Return the number of their messages."""
    for node in (0, 1):
        swarm.nodes[node]._components.agreement.suspend(swarm.nodes[node]._leases.binding(address), "")
    swarm.stopped.add(2)
    swarm.run_for(2 * lease_s)
    sent = []
    swarm.cut = lambda sender, receiver: sent.append(sender) or len(sent) > 100
    for node in (0, 1):
        lease = swarm.nodes[node]._leases.binding(address)
        lease.ending = lease.ending.agreed(True).proposed()
        swarm.nodes[node]._components.publisher.send(address, swarm.now)
        swarm.feed(node, e.Wake())
    swarm.run_for(1)
    return len(sent)


def test_two_proposers_whose_votes_do_not_count_fall_silent():
    mesh, device = with_resident()
    assert 0 < messages_after_two_proposals(mesh, device.address, LEASE_S) < 20


def test_so_do_two_of_three_partners():
    lan = VirtualLan(3, lease_time_s=LEASE_S, heartbeat_s=5)
    lan.boot(1)
    assert 0 < messages_after_two_proposals(lan, lan.held[1], LEASE_S) < 20


class BusyMesh(VirtualMesh):
    """Each message between the nodes has waited for a moment in its socket."""

    def feed(self, number, event):
        return super().feed(number, replace(event, waited_s=0.02) if isinstance(event, e.SwarmReceived) else event)


def test_a_newcomer_whose_messages_have_waited_is_not_its_own_silent_node():
    mesh = BusyMesh(1, replace(CONFIG, learning_phase=False))
    for number in (1, 2, 3):
        mesh.add(Node(mesh.nodes[0].config, random.Random(number)))
        mesh.restart(number)
        mesh.run_for(30)
    events = [log.event for _, log in mesh.logs]
    assert (events.count("blocks-claimed"), events.count("block-adopted")) == (4, 0)
