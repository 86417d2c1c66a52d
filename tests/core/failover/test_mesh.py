"""A mesh whose nodes reboot, die, split off, or are misconfigured."""

import random
from dataclasses import replace

import pytest

from ddhcp.core import Node, Pool
from ddhcp.core import events as e
from ddhcp.sim.disk import Disk
from ddhcp.swarm import LookupMessage
from ddhcp.swarm.sync import Sync
from support.api_host import Host
from support.virtual_mesh import MESH, VirtualMesh

QUICK = replace(MESH, lease_time_s=30, peer_down_after_s=40, tentative_timeout_s=3, needless_timeout_s=200)
TAKEN_OVER_S = 150  # the silence after which replicas have the addresses
RELEASED_S = 750  # and after which they have given up the blocks, and the silent nodes have left the ring
QUIET = replace(MESH, lease_time_s=3600, block_timeout_s=300)  # no periodic announcement disturbs a count


def settled(nodes: int, devices: list[int], config=MESH, seed: int = 0) -> VirtualMesh:
    mesh = VirtualMesh(nodes, config, seed=seed)
    mesh.arrive(*devices)
    mesh.live(45)
    assert len(mesh.held()) == len(devices)
    mesh.take_packets()
    return mesh


# --- the safest address first -----------------------------------------------------------------------


@pytest.mark.slow
@pytest.mark.parametrize("split_s", [TAKEN_OVER_S, RELEASED_S])
def test_newcomers_get_no_address_of_an_island(split_s: int) -> None:
    mesh = settled(4, [0] * 12 + [1, 2, 3], replace(QUICK, pool=Pool(0x0A000000, 24, 4)))
    mesh.split(0)
    mesh.live(split_s)
    mesh.arrive(*[0, 1, 2, 3] * 7, gap_s=0)
    mesh.live(10)
    held = mesh.held()
    assert len(set(held.values())) == len(mesh.devices)
    mesh.split()
    mesh.live(90)
    assert mesh.held() == held


@pytest.mark.first_case_quick
@pytest.mark.parametrize("first_to_notice", [1, 2])
def test_an_island_is_avoided_by_a_node_that_has_only_been_told_that_it_is_down(first_to_notice: int) -> None:
    mesh = settled(3, [1, 2] + [0] * 12, replace(QUICK, lease_time_s=20, peer_down_after_s=20, block_timeout_s=300))
    mesh.split(0)
    mesh.arrive(first_to_notice)
    mesh.live(48)
    mesh.arrive(*[1, 2] * 10)
    mesh.live(10)
    assert len(set(mesh.held().values())) == 35


@pytest.mark.slow
@pytest.mark.parametrize("has_disk", [True, False])
def test_a_reboot_does_not_forget_which_addresses_an_island_has(has_disk: bool) -> None:
    mesh = settled(3, [0] * 12, replace(QUICK, needless_timeout_s=3600))
    mesh.split(0)
    mesh.live(TAKEN_OVER_S)
    for node in (1, 2):
        mesh.reboot(node, 2, is_clean=False, has_disk=has_disk)
        mesh.live(45)
    mesh.arrive(*[1, 2] * 10)
    mesh.live(10)
    assert len(set(mesh.held().values())) == 32


@pytest.mark.slow
def test_a_diskless_node_is_told_which_free_blocks_an_island_has() -> None:
    mesh = settled(3, [0] * 16, replace(QUICK, pool=Pool(0x0A000000, 26, 4), peer_down_after_s=None))
    mesh.split(0)
    mesh.live(RELEASED_S)
    mesh.reboot(1, 2, has_disk=False)
    mesh.live(20)
    mesh.arrive(*[1] * 48, gap_s=2)
    mesh.live(10)
    assert 32 < len(set(mesh.held().values())) == len(mesh.held())


@pytest.mark.parametrize("before_split_s", [0, 20])
def test_the_address_of_a_device_that_has_roamed_to_an_island_is_not_reused(before_split_s: int) -> None:
    mesh = settled(3, [1], QUICK)
    mesh.devices[0].node = 0
    mesh.live(before_split_s)
    mesh.split(0)
    mesh.live(TAKEN_OVER_S)
    mesh.arrive(*[1] * 8)
    mesh.live(10)
    assert len(set(mesh.held().values())) == 9


@pytest.mark.first_case_quick
@pytest.mark.parametrize("walks_after_s", [0, TAKEN_OVER_S])
@pytest.mark.parametrize("needless_timeout_s", [20, 3600])
def test_an_island_does_not_reuse_the_address_of_a_device_that_has_left_it(
    walks_after_s: int, needless_timeout_s: int
) -> None:
    mesh = settled(3, [0], replace(QUICK, needless_timeout_s=needless_timeout_s))
    mesh.split(0)
    mesh.live(walks_after_s)
    walkers = [mesh.devices[0], *mesh.arrive(0, 0, 0)]
    mesh.live(10)
    for device in walkers:
        device.node = 1
    mesh.live(2 * TAKEN_OVER_S)
    mesh.arrive(*[0] * 12)
    mesh.live(10)
    assert len(set(mesh.held().values())) == 16


@pytest.mark.slow
@pytest.mark.parametrize("walkers", [0, 1])
def test_a_diskless_node_that_starts_on_an_island_keeps_off_the_addresses_of_the_mainland(walkers: int) -> None:
    config = replace(QUICK, pool=Pool(0x0A000000, 24, 4), block_timeout_s=20, lone_start_s=20)
    mesh = settled(3, [1, 2] * 40, config)
    mesh.split(0)
    mesh.reboot(0, 2, has_disk=False)
    mesh.live(30)
    for number in range(walkers):
        mesh.devices[number].node = 0
    mesh.live(20)
    mesh.arrive(*[0] * 24)
    mesh.live(10)
    assert len(set(mesh.held().values())) == 104


@pytest.mark.slow
def test_all_nodes_count_the_leases_that_were_granted_during_a_split() -> None:
    mesh = settled(5, list(range(5)), QUICK)
    mesh.split(0, 1)
    mesh.live(TAKEN_OVER_S)
    mesh.arrive(*range(5))
    mesh.live(20)
    mesh.split()
    mesh.live(90)
    assert [Host(mesh, node).status()["addresses"]["used"] for node in range(5)] == [10] * 5


@pytest.mark.first_case_quick
@pytest.mark.parametrize("silent_s", [TAKEN_OVER_S, RELEASED_S])
def test_a_tight_pool_is_used_up_and_the_longest_silent_node_goes_first(silent_s: int) -> None:
    mesh = settled(3, [1, 0] * 4, replace(QUICK, pool=Pool(0x0A000000, 27, 4)))
    of_node = [{x.address for x in mesh.devices.values() if x.node == node} for node in (0, 1)]
    for node in (0, 1):
        mesh.stopped.add(node)
        mesh.live(silent_s)
    mesh.live(60)
    newcomers = mesh.arrive(*[2] * 29, gap_s=4)
    order = [device.address for device in newcomers]
    assert len(set(mesh.held().values())) == 29
    assert min(map(order.index, of_node[1])) > min(map(order.index, of_node[0])) >= 3


# --- traffic ------------------------------------------------------------------------------------------


@pytest.mark.first_case_quick
@pytest.mark.parametrize(("nodes", "has_disk"), [(6, True), (6, False), (20, True)])
def test_a_reboot_concerns_only_the_replicas(nodes: int, has_disk: bool) -> None:
    mesh = settled(nodes, [0, 0, 0, 0, 1, 2, 3, 4, 5], QUIET)
    mesh.run_for(150)
    mesh.take_packets()
    copies = {address: mesh.storing(address) for address in mesh.held().values()}
    mesh.reboot(0, 60, has_disk=has_disk)
    mesh.run_for(150)
    multicasts = [packet for packet in mesh.take_packets() if packet.receiver is None]
    assert len(multicasts) <= 15
    assert {packet.sender for packet in multicasts} <= {x for each in copies.values() if 0 in each for x in each}
    assert {address: mesh.storing(address) for address in copies} == copies


@pytest.mark.slow
def test_a_reboot_registers_only_its_own_part_of_the_directory_again() -> None:
    mesh = settled(6, [1, 2, 3, 4, 5] * 2, QUICK)
    mesh.reboot(0, 0, is_clean=False)
    mesh.live(40)
    assert {x.receiver for x in mesh.take_packets() if isinstance(x.message, LookupMessage)} == {0}


@pytest.mark.repetition
def test_a_starting_node_learns_nearly_all_claims_despite_loss() -> None:
    """Three requests alone would miss 13 %. None can be sure of all: a peer that was never heard is not missed."""
    claimed = missed = 0
    for seed in range(20):
        mesh = settled(12, [], QUIET, seed)
        mesh.loss = 0.3
        mesh.reboot(0, 0, is_clean=False, has_disk=False)
        mesh.run_for(20)
        blocks = {index for node in mesh.nodes[1:] for index in node.own_blocks(mesh.now)}
        claimed += len(blocks)
        missed += len(blocks - {view.index for view in mesh.nodes[0].block_views(mesh.now)})
    assert missed < 0.06 * claimed


def test_probes_of_a_dead_node_back_off_and_a_replacement_follows() -> None:
    mesh = settled(4, [0])
    (address,) = mesh.held().values()
    dead = mesh.storing(address)[1]
    mesh.feed(dead, e.Stop())
    mesh.live(600)
    assert 1 <= sum((x.sender, x.receiver) == (0, dead) for x in mesh.take_packets()) <= 5
    assert mesh.storing(address) == [0, 1, 2, 3]


def test_a_node_that_is_heard_again_is_regained_although_the_next_probe_is_lost() -> None:
    mesh = settled(2, [0], replace(QUIET, block_timeout_s=1800))
    mesh.cut = lambda sender, receiver: sender == 0
    mesh.arrive(0)
    mesh.live(700)  # the probes of both nodes have backed off
    mesh.take_packets()
    while not any(x.sender == 1 for x in mesh.take_packets()):
        mesh.live(1)
    mesh.live(10)
    mesh.split()
    mesh.logs.clear()
    mesh.live(35)
    assert (0, "peer-reachable") in [(node, log.event) for node, log in mesh.logs]


def test_a_renewal_costs_one_packet_for_each_replica_whose_copy_never_expires() -> None:
    mesh = settled(3, [0], QUICK)
    (address,) = mesh.held().values()
    answers = len(mesh.answers)
    for _ in range(90):
        mesh.live(1)
        assert {node.lease_at(address).state for node in mesh.nodes} == {"leased"}
    syncs = [x for x in mesh.take_packets() if isinstance(x.message, Sync)]
    assert len(syncs) <= 2 * (len(mesh.answers) - answers + 1)


@pytest.mark.slow
def test_overlapping_reboots_repair_only_what_was_lost() -> None:
    mesh = settled(10, [number % 10 for number in range(55)], replace(MESH, lease_time_s=60))
    for step in range(12):
        if step < 10:
            mesh.feed(step, e.Stop())
        if step >= 2:
            mesh.restart(step - 2, Disk())
        mesh.live(15)
    mesh.live(120)
    assert len(mesh.held()) == 55
    assert sum(packet.size for packet in mesh.take_packets()) < 1_500_000


# --- another block size -----------------------------------------------------------------------------

SMALL = replace(QUICK, pool=Pool(0x0A000000, 26, 4))


def start_with_block_size(mesh: VirtualMesh, size: int, **settings) -> int:
    mesh.add(Node(replace(SMALL, pool=Pool(0x0A000000, 26, size), **settings), random.Random(0)))
    mesh.restart(len(mesh.nodes) - 1)
    return len(mesh.nodes) - 1


def rivals(mesh: VirtualMesh) -> list[set[str]]:
    return [{rival.cause for rival in node.service.rivals(mesh.now)} for node in mesh.nodes]


@pytest.mark.slow
@pytest.mark.parametrize(("nodes", "size", "learns"), [(2, 32, True), (2, 32, False), (2, 2, True), (1, 2, True)])
def test_a_node_with_another_block_size_keeps_off_and_both_sides_report_it(nodes: int, size: int, learns: bool) -> None:
    mesh = settled(nodes, [number % nodes for number in range(36)], SMALL)
    held = mesh.held()
    odd = start_with_block_size(mesh, size, learning_phase=learns)
    newcomers = mesh.arrive(*[odd] * 6)
    mesh.live(90)
    assert mesh.held().items() >= held.items()
    assert {device.number in mesh.held() for device in newcomers} == {size == 2}
    assert rivals(mesh) == [{"block-size"}] * (nodes + 1)

    mesh.nodes[odd] = Node(SMALL, random.Random(1))
    mesh.restart(odd, Disk())
    mesh.live(10)
    assert not any(rivals(mesh))


@pytest.mark.slow
@pytest.mark.first_case_in_ci
@pytest.mark.parametrize(("size", "has_disk"), [(32, True), (32, False), (8, True), (2, True)])
def test_a_node_whose_block_size_is_changed_says_that_its_devices_lose_their_addresses(size, has_disk) -> None:
    mesh = settled(3, [number % 3 for number in range(36)], SMALL)
    mesh.nodes[2] = Node(replace(SMALL, pool=Pool(0x0A000000, 26, size)), random.Random(0))
    mesh.restart(2, None if has_disk else Disk())
    for seconds in (10, 100):
        mesh.live(seconds)
        status = Host(mesh, 2).status()
        assert status["devices"]["known"] == "some"
        assert status["attention"][0]["name"] == "block-size-differs"
        at_peer = Host(mesh, 0).status()["devices"]
        assert at_peer["known"] == "all"
        assert "Unless" not in status["devices"]["text"] + at_peer["text"]  # each hears that the other runs
    assert len(status["attention"]) == 1
    assert len(mesh.held()) < 36
    if size == 32:  # both blocks overlap those of the other nodes
        assert "Some devices may get no address. New ones get no address." in status["devices"]["text"]

    mesh.nodes[2] = Node(SMALL, random.Random(1))
    mesh.restart(2)
    mesh.live(100)
    assert Host(mesh, 2).status()["devices"]["known"] == "all"
    assert len(mesh.held()) == 36


def test_a_node_with_another_block_size_names_the_true_end_of_its_listening() -> None:
    mesh = settled(2, [0, 1], SMALL)
    odd = mesh.nodes[start_with_block_size(mesh, 2)]
    mesh.live(10)
    learning = odd._components.learning
    assert learning.is_running
    ends_at = mesh.now + learning.left_s(mesh.now)
    while learning.is_running:
        mesh.run_for(1)
    assert mesh.now == pytest.approx(ends_at, abs=1)


@pytest.mark.slow
def test_a_node_that_claims_the_whole_pool_with_another_block_size_stops_nobody() -> None:
    mesh = settled(2, [0, 1], SMALL)
    mesh.cut = lambda sender, receiver: receiver == 2
    start_with_block_size(mesh, 32, spare_leases=60)
    mesh.live(20)
    assert len(mesh.nodes[2].own_blocks(mesh.now)) == 2
    mesh.arrive(*[0, 1] * 20)
    mesh.live(10)
    assert len(mesh.held()) == 42
