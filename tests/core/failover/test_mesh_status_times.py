"""After the death of a mesh node, the survivors act at the times that they name."""

import pytest

from ddhcp.console.durations import at_most
from ddhcp.core import events as e
from ddhcp.core.membership.persisted_peers import MAX_SILENCE_STEP_S, MESH_CHECK_S
from ddhcp.core.policy import ClientClass, Policy, Profile
from ddhcp.core.pool import Pool
from support.api_host import Host, problems
from support.mesh_edits import SHORT_S, SIZE, fill, lived_in, reload, restart, restart_cleanly, timer_s

HOUR_S = 3600
POOL = Pool(0x0A000000, 26, 4)
LONGER_CLASS = Policy(classes=(ClientClass("none", mac_prefixes=(b"\4",), profile=Profile(lease_time_s=HOUR_S)),))


def waits(mesh):
    return {wait.reason: mesh.now + wait.ends_s for wait in mesh.nodes[1].inspect.redundancy(mesh.now).waits}


def explained_at(mesh, address):
    return pytest.approx(mesh.now + mesh.nodes[1].inspect.waits.at(address, mesh.now).ends_s)


def check_timer(mesh):
    mesh.run_for(timer_s(mesh) - 1)
    assert not waits(mesh)
    mesh.run_for(2)
    assert waits(mesh)


def check_first_leased_at(mesh, address, instant):
    while mesh.now < instant - 2:
        mesh.live(1)
    assert address not in mesh.held().values()
    mesh.live(20)
    assert address in mesh.held().values()


@pytest.mark.slow
@pytest.mark.parametrize("nodes", [2, 3])
def test_a_class_with_longer_leases_does_not_lengthen_the_timer_that_is_shown(nodes):
    mesh = lived_in(nodes)
    reload(mesh, policy=LONGER_CLASS)
    mesh.stopped.add(0)
    mesh.run_for(2 * SHORT_S + 50)
    check_timer(mesh)


@pytest.mark.parametrize("nodes", [2, 3])
def test_the_status_says_whose_timer_it_shows(nodes):
    mesh = lived_in(nodes)
    mesh.stopped.add(0)
    mesh.run_for(SHORT_S)
    (dead,) = [peer for peer in Host(mesh, 1).ask("status")["redundancy"]["peers"] if peer["state"] != "up"]
    assert dead["at_end"].startswith("This server")


@pytest.mark.slow
@pytest.mark.parametrize(("how", "lost_s"), [(restart_cleanly, 10), (restart, MAX_SILENCE_STEP_S + MESH_CHECK_S)])
def test_a_restart_does_not_begin_the_timer_anew(how, lost_s):
    mesh = lived_in(2, HOUR_S)
    mesh.stopped.add(0)
    mesh.run_for(HOUR_S / 2)
    down_at = mesh.now + timer_s(mesh)
    how(mesh)
    assert 0 <= mesh.now + timer_s(mesh) - down_at <= lost_s
    check_timer(mesh)


@pytest.mark.slow
def test_a_silence_that_has_ended_does_not_count_after_a_crash():
    mesh = lived_in(2, HOUR_S)
    mesh.reboot(0, HOUR_S, is_clean=False)
    mesh.run_for(5)
    mesh.stopped.add(0)
    restart(mesh)
    assert timer_s(mesh) > 2 * HOUR_S


def test_the_reboot_of_a_replica_stores_no_silence():
    mesh = lived_in(2, HOUR_S)
    mesh.stopped.add(1)
    mesh.arrive(0)
    mesh.live(300)
    assert mesh.nodes[0].inspect.redundancy(mesh.now).peers[0].state == "unreachable"
    assert not mesh.disks[0].peers[mesh.addresses[1]].silent_s


@pytest.mark.slow
@pytest.mark.parametrize("silent_s", [1000, 3000])
def test_the_status_names_when_the_share_of_a_node_that_is_down_opens(silent_s):
    mesh = lived_in(2, lease_s=2000)
    mesh.stopped.add(0)
    mesh.run_for(silent_s)
    mesh.feed(1, e.DeclarePeerDown(mesh.addresses[0]))
    opens_at = waits(mesh)["served-alone"]
    mesh.run_until(opens_at - 90)
    served = fill(mesh)
    mesh.live(int(opens_at - 2 - mesh.now))
    assert len(mesh.held()) == served
    mesh.live(15)
    assert len(mesh.held()) > served + 8


def lose_with_a_spare_block(lease_s=SHORT_S):
    """Return a mesh whose node 0 has just died, and an address in that node's latest spare block."""
    mesh = lived_in(2, lease_s)
    mesh.stopped.add(0)
    spare = [index for index in mesh.disks[0].blocks if index not in mesh.disks[1].replica_sets][-1]
    return mesh, POOL.first_address(spare) + 2


@pytest.mark.slow
@pytest.mark.parametrize("verdict", [e.DeclarePeerDown, e.RetirePeer])
@pytest.mark.parametrize("then", [reload, restart_cleanly])
def test_the_status_names_when_a_spare_block_opens(then, verdict):
    mesh, address = lose_with_a_spare_block()
    mesh.feed(1, verdict(mesh.addresses[0]))
    then(mesh)
    opens_at = waits(mesh)["claimed"]
    assert opens_at == explained_at(mesh, address)
    assert "The remaining blocks of a missing server are withheld" in str(problems(mesh, 1))
    fill(mesh)
    while mesh.now < opens_at - 3:
        mesh.live(1)
    assert "Enlarge the range" not in str(problems(mesh, 1))
    (pools,) = mesh.nodes[1].subnets.supply.waits(mesh.now).values()
    assert list(pools.values()) == [pytest.approx(opens_at - mesh.now, abs=1)]  # a restored claim is rounded up
    check_first_leased_at(mesh, address, opens_at)
    assert len(mesh.held()) == SIZE


@pytest.mark.slow
def test_a_block_whose_claim_has_expired_shows_when_it_opens():
    mesh, address = lose_with_a_spare_block(HOUR_S)
    mesh.run_for(1.2 * HOUR_S)
    opens_at = mesh.now + mesh.nodes[1].inspect.block_at(address, mesh.now).timeout_s
    mesh.run_until(max(mesh.now, opens_at - 90))
    fill(mesh)
    check_first_leased_at(mesh, address, opens_at)


@pytest.mark.slow
def test_an_expired_address_also_waits_with_the_free_ones_of_its_allocator():
    mesh = lived_in(2)
    reload(mesh, policy=LONGER_CLASS, peer_down_after_s=2 * SHORT_S + 100)
    address = mesh.held()[0]
    mesh.stopped.add(0)
    mesh.run_for(2 * SHORT_S + 110)
    ends = waits(mesh)
    assert ends["renewals"] < ends["unreplicated"] == explained_at(mesh, address)
    mesh.run_until(ends["renewals"])
    fill(mesh)
    check_first_leased_at(mesh, address, ends["unreplicated"])


@pytest.mark.slow
def test_unanswered_clients_are_reported_with_the_wait_that_ends_first():
    mesh = lived_in(2, HOUR_S)
    mesh.arrive(0, gap_s=10)  # leaves free addresses in a replicated block
    mesh.stopped.add(0)
    mesh.feed(1, e.DeclarePeerDown(mesh.addresses[0]))
    fill(mesh)
    ends = waits(mesh)
    assert ends["unreplicated"] < ends["served-alone"]
    assert f"for another {at_most(ends['unreplicated'] - mesh.now)}," in str(problems(mesh, 1)["clients-unanswered"])
