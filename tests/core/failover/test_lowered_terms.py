"""A wait follows the leases that were granted."""

from dataclasses import replace

import pytest

from ddhcp.core import Node
from ddhcp.core import events as e
from ddhcp.core.config import NEVER
from ddhcp.core.policy import ClientClass, Network, Policy, Profile, Subnet
from ddhcp.core.pool import Pool
from ddhcp.core.replication.lease_sync import MAX_MESH_SILENCE_S
from ddhcp.core.state.ledger_encoding import read_ledger, write_ledger
from ddhcp.core.state.terms import LEAD, STORED, with_kind
from support.mesh_edits import MESH_DEVICES, lived_in, reload, renew, restart, retire_stopped, running
from support.virtual_lan import VirtualLan
from support.virtual_mesh import MESH, VirtualMesh

SHORT_S = 900
WEEK_S = 7 * 86400
YEAR_S = 365 * 86400
SIZE = 30


def pair(lease_s=SHORT_S, **settings):
    settings.setdefault("peer_down_after_s", 2 * lease_s + 100)
    return VirtualLan(pool=Pool(0x0A000080, 27, 8), lease_time_s=lease_s, **settings)


def set_lease_time(lan, seconds):
    lan.set_lease_time(seconds)
    lan.run_for(5)


def served_after_retiring(lan, lost):
    lan.retire(lost, at=lan.running()[0])
    lan.run_for(1.2 * SHORT_S)
    return len(lan.arrive(SIZE))


def cut_power_of_both(lan, lost):
    lan.stopped.update((0, 1))
    lan.forget_absence(1 - lost)
    lan.start(1 - lost)


@pytest.mark.first_case_quick
@pytest.mark.parametrize("fail", [VirtualLan.kill, cut_power_of_both])
@pytest.mark.parametrize("restarts", [False, True])
def test_a_lease_time_that_nobody_got_causes_no_wait(restarts, fail):
    lan = pair()
    lan.arrive(4)
    set_lease_time(lan, YEAR_S)
    set_lease_time(lan, SHORT_S)
    if restarts:
        lan.start(0, 1)
    lan.arrive(10)
    fail(lan, 1)
    lan.run_for(3.4 * SHORT_S)
    assert len(lan.arrive(SIZE)) == SIZE


@pytest.mark.first_case_quick
@pytest.mark.parametrize("fail", [VirtualLan.stop, VirtualLan.kill, cut_power_of_both])
@pytest.mark.parametrize("at", [0, 1])
def test_long_leases_that_the_survivor_knows_withhold_only_their_own_addresses(at, fail):
    lan = pair(WEEK_S)
    lan.arrive(3)  # these sleep
    awake = lan.arrive(3)
    lan.run_for(60)
    set_lease_time(lan, SHORT_S)
    assert lan.keep_renewing(awake, SHORT_S, at) == {SHORT_S}
    lan.arrive(10)
    fail(lan, 1)
    assert served_after_retiring(lan, 1) == SIZE - 3


@pytest.mark.first_case_quick
@pytest.mark.parametrize("at", [0, 1, None])
@pytest.mark.parametrize("loses_store", [False, True])
def test_a_device_that_missed_the_ack_of_its_shorter_lease_keeps_the_long_one(at, loses_store):
    lan = pair(WEEK_S)
    devices = lan.arrive(4)
    lan.run_for(60)
    set_lease_time(lan, SHORT_S)
    for _ in ("request", "retransmission"):
        assert lan.renew(devices, at) == {SHORT_S}
        lan.run_for(60)
    lan.kill(1)
    if loses_store:
        lan.restart_with_new_disk(1)
    else:
        lan.retire(1, at=0)
    lan.run_for(2 * SHORT_S)
    newcomers = lan.arrive(SIZE)
    assert len(newcomers) == SIZE - 4
    assert len(set(lan.held.values())) == SIZE


@pytest.mark.slow
def test_a_lease_is_listed_at_its_former_length_until_the_second_shorter_renewal():
    lan = pair(WEEK_S)
    devices = lan.arrive(SIZE)
    lan.run_for(200)
    assert lan.renew(devices, at=0) == {WEEK_S}
    lan.run_for(60)
    set_lease_time(lan, SHORT_S)
    assert lan.renew(devices, at=0) == {SHORT_S}
    lan.run_for(2 * SHORT_S)
    for node in lan.nodes:
        assert all(node.inspect.record(x).expires_at > lan.now + 0.9 * WEEK_S for x in lan.held.values())
    assert not lan.arrive(1)


@pytest.mark.first_case_quick
@pytest.mark.parametrize(("raised_s", "elsewhere_s"), [(SHORT_S, SHORT_S), (WEEK_S, SHORT_S), (SHORT_S, WEEK_S)])
def test_the_status_names_when_a_dead_partners_unclaimed_blocks_open(raised_s, elsewhere_s):
    other = Subnet(Network(0x0A090000, 24), profile=Profile(lease_time_s=elsewhere_s))
    lan = VirtualLan(pool=Pool(0x0A000080, 26, 4), lease_time_s=SHORT_S, policy=Policy(subnets=(other,)))
    lan.reconfigure(peer_down_after_s=2 * SHORT_S + 100)
    lan.kill(1)
    set_lease_time(lan, raised_s)
    lan.run_for(2 * SHORT_S - 200)
    devices = lan.arrive(64)
    lan.run_for(20)
    lan.renew(devices)  # ends the short first leases
    (wait_s,) = lan.nodes[0].subnets.supply.waits(lan.now)["10.0.0.128/26"].values()
    opens_at = lan.now + wait_s
    lan.run_for(wait_s / 2)
    lan.renew(devices)
    lan.run_until(opens_at - 10)
    assert not lan.boot(200)
    lan.run_for(15)
    assert lan.boot(200)


def test_a_long_renewal_that_a_crash_has_kept_from_the_partner_is_sent_before_its_term_stops_counting():
    lan = pair(4000)
    devices = lan.arrive(4)
    lan.run_for(3500)
    assert lan.renew(devices, at=1) == {4000}
    lan.start(1)
    set_lease_time(lan, SHORT_S)
    assert min(lan.nodes[0].lease_at(address).expires_at for address in lan.held.values()) > lan.now + 3900


@pytest.mark.slow
def test_a_crash_does_not_count_as_a_renewal_for_a_lease_time_that_was_lowered():
    lan = pair(4000)
    lan.arrive(4)
    set_lease_time(lan, SHORT_S)
    lan.run_for(3000)
    lan.start(0, 1)
    lan.run_for(1200)
    assert len(lan.arrive(SIZE)) == SIZE


@pytest.mark.slow
def test_a_long_lease_whose_copies_are_all_lost_is_waited_for():
    lan = pair(4000, servers=3, replicas=1)
    lan.arrive(20)
    lost = next(lan.storing(address) for address in lan.held.values())
    set_lease_time(lan, SHORT_S)
    lan.stopped.update(lost)
    lan.run_for(80)
    lan.retire(lost[0], at=lan.running()[0])
    assert served_after_retiring(lan, lost[1]) <= SIZE - 20
    lan.run_for(7500)
    assert len(lan.arrive(SIZE)) == SIZE


def lose_two_of_three(lan):
    lan.stopped.add(0)
    lan.kill(1)
    lan.retire(0, at=2)
    lan.retire(1, at=2)


def lose_two_disks_of_three(lan):
    lan.restart_with_new_disk(0)
    lan.restart_with_new_disk(1)


def lose_survivor_after_a_join(lan):
    lan.kill(0)
    lan.join()
    lan.kill(1)
    lan.declare_down(1, at=2)
    lan.declare_down(0, at=2)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("servers", "fail"), [(3, lose_two_of_three), (3, lose_two_disks_of_three), (2, lose_survivor_after_a_join)]
)
def test_long_leases_of_which_one_copy_outlives_two_losses_withhold_only_their_own_addresses(servers, fail):
    lan = pair(WEEK_S, servers=servers)
    lan.arrive(3)  # these sleep
    set_lease_time(lan, SHORT_S)
    lan.arrive(SIZE)  # so that all blocks are claimed
    fail(lan)
    lan.run_for(1.2 * SHORT_S)
    assert len(lan.arrive(SIZE)) == SIZE - 3


def test_the_wait_that_is_forecast_after_a_power_cut_leaves_out_the_known_long_leases():
    lan = pair(WEEK_S)
    lan.arrive(3)
    set_lease_time(lan, SHORT_S)
    cut_power_of_both(lan, 1)
    lan.run_for(120)
    forecast_s = lan.nodes[0].inspect.forecast.of_takeover([], None, lan.now).wait_s
    ends_at = lan.now + forecast_s
    lan.declare_down(1, at=0)
    (wait,) = lan.nodes[0].inspect.redundancy(lan.now).waits
    assert lan.now + wait.ends_s == pytest.approx(ends_at)
    lan.run_until(ends_at + 5)
    assert len(lan.arrive(SIZE)) == SIZE - 3


def test_the_wait_that_is_forecast_for_the_second_of_two_dead_servers_allows_for_the_lost_copies():
    lan = pair(4000, servers=3)
    lan.arrive(3)
    lan.stopped.add(0)
    lan.kill(1)
    lan.declare_down(0, at=2)
    ends_at = lan.now + lan.nodes[2].inspect.forecast.of_takeover([], None, lan.now).wait_s
    lan.declare_down(1, at=2)
    assert lan.now + lan.nodes[2].inspect.redundancy(lan.now).takeover_s == pytest.approx(ends_at)


@pytest.mark.parametrize("is_declared", [False, True])
def test_the_time_that_is_named_for_new_devices_allows_for_expired_addresses(is_declared):
    phones = ClientClass("phones", mac_prefixes=(b"\4",), profile=Profile(lease_time_s=WEEK_S))
    lan = pair(300, policy=Policy(classes=(phones,)))
    lan.arrive(SIZE)
    lan.kill(1)
    lan.run_for(320)
    if is_declared:
        lan.declare_down(1, at=0)
    (by_pool,) = lan.nodes[0].subnets.supply.waits(lan.now).values()
    served_at = lan.now + min(by_pool.values())
    assert served_at < lan.now + SHORT_S
    lan.run_until(served_at - 15)
    assert not lan.arrive(1)
    lan.run_until(served_at + 1)
    assert lan.arrive(1)


def test_a_store_of_version_07_forgets_an_undone_lease_time():
    lan = pair()
    lan.arrive(10)
    for disk in lan.disks:
        node = disk.node
        ledger = read_ledger(node.ledger, node.address, node.ledger_at)
        ledger.agreed = {key: x for key, x in ledger.agreed.items() if key != with_kind(key, STORED)}
        for row in (ledger.own, *ledger.rows.values()):
            row.terms.seconds = ledger.agreed
            row.terms.former = {key: (YEAR_S, lan.now + YEAR_S) for key in ledger.agreed if key != LEAD}
        disk.node = replace(node, ledger=write_ledger(ledger, node.address, node.ledger_at, node.ledger_at))
    lan.start(0, 1)
    lan.kill(1)
    lan.run_for(3.4 * SHORT_S)
    assert len(lan.arrive(SIZE)) == SIZE


@pytest.mark.first_case_quick
@pytest.mark.parametrize("edited_s", [WEEK_S, 60])
@pytest.mark.parametrize("restarts", [False, True])
def test_an_edit_does_not_move_the_takeover_of_a_dead_partner(edited_s, restarts):
    lan = pair()
    lan.arrive(4)
    lan.kill(1)
    set_lease_time(lan, edited_s)
    if restarts:
        lan.start(0)
    (partner,) = lan.nodes[0].inspect.redundancy(lan.now).peers
    assert partner.ends_s == pytest.approx(2 * SHORT_S, abs=120)
    lan.run_for(partner.ends_s - 1)
    assert lan.phases(0) == ["interrupted"]
    lan.run_for(2)
    assert lan.phases(0) == ["partner-down"]
    lan.run_for(1.1 * SHORT_S)
    assert len(lan.arrive(SIZE)) == SIZE


def test_a_lease_time_that_was_raised_after_the_loss_of_a_store_prolongs_no_wait():
    lan = pair()
    lan.arrive(10)
    lan.kill(1)
    set_lease_time(lan, WEEK_S)
    lan.restart_with_new_disk(1, lan.shared_config())
    lan.run_for(1.2 * SHORT_S)
    assert len(lan.arrive(SIZE)) == SIZE


def test_a_timer_takes_over_everywhere_at_once_whatever_the_lease_times():
    phones = ClientClass("phones", mac_prefixes=(b"\4",), profile=Profile(lease_time_s=WEEK_S))
    lan = pair(policy=Policy(classes=(phones,)))
    lan.arrive(10)
    lan.kill(1)
    inspect = lan.nodes[0].inspect
    (partner,) = inspect.redundancy(lan.now).peers
    ends_s = inspect.forecast.of_release(lan.held[1], lan.now).timer_s
    assert partner.ends_s == ends_s < 2 * SHORT_S + 100
    lan.run_for(ends_s - 1)
    assert not inspect.redundancy(lan.now).waits
    lan.run_for(2)
    assert inspect.redundancy(lan.now).waits


def test_a_server_that_starts_without_its_client_link_frees_its_stored_longer_leases():
    lan = pair(2000)
    (device,) = lan.arrive(1)
    set_lease_time(lan, SHORT_S)
    lan.nodes[0] = Node(lan.nodes[0].config, lan.rng)
    lan.feed(0, lan.disks[0].start_event())
    lan.feed(0, e.ServerLinkUp(lan.server_mac(0), lan.addresses[0]))
    assert lan.storing(lan.held[device]) == [0, 1]
    lan.run_for(2500)
    assert lan.storing(lan.held[device]) == []


def reused_after_losing(mesh, *lost):
    """Lose nodes, let all short leases end, and fill the pool. Returns how many leased addresses go to newcomers."""
    former = set(mesh.held().values())
    mesh.stopped.update(lost)
    mesh.run_for(MAX_MESH_SILENCE_S + 20)
    retire_stopped(mesh)
    mesh.run_for(1.2 * MESH.lead_time_s)
    survivors = running(mesh)
    mesh.arrive(*survivors * (SIZE // len(survivors)))
    mesh.live(20)
    return len(former.intersection(mesh.held().values()))


@pytest.mark.slow
def test_a_mesh_forgets_an_undone_lease_time_too():
    config = replace(MESH, pool=Pool(0x0A000000, 27, 4), lease_time_s=60)
    mesh = VirtualMesh(3, config)
    mesh.arrive(*[0] * 8)
    mesh.live(3)
    for lease_s in (YEAR_S, 60):
        reload(mesh, lease_time_s=lease_s)
    mesh.live(60)
    mesh.stopped.add(0)
    mesh.run_for(220)
    retire_stopped(mesh)
    mesh.run_for(780)
    mesh.arrive(*[1, 2] * 11)
    mesh.live(20)
    assert len(mesh.held()) == 22


@pytest.mark.slow
def test_a_mesh_reuses_a_dead_nodes_addresses_after_an_undone_lease_time():
    mesh = lived_in(lease_s=60, prefix_len=27)
    reload(mesh, lease_time_s=YEAR_S)
    reload(mesh, lease_time_s=60)
    mesh.live(60)
    assert reused_after_losing(mesh, 0) == MESH_DEVICES


@pytest.mark.first_case_quick
@pytest.mark.parametrize("lost", [(0,), (0, 1)])
@pytest.mark.parametrize("edit", [reload, restart])
def test_a_mesh_forgets_long_leases_whose_devices_have_renewed_the_short_ones(edit, lost):
    mesh = lived_in(lease_s=WEEK_S, prefix_len=27)
    edit(mesh, lease_time_s=60)
    renew(mesh, 100)
    assert reused_after_losing(mesh, *lost) == MESH_DEVICES


@pytest.mark.slow
def test_a_mesh_keeps_the_long_leases_of_devices_that_may_have_missed_the_ack():
    mesh = lived_in(lease_s=WEEK_S, prefix_len=27)
    reload(mesh, lease_time_s=60)
    for _ in ("request", "retransmission"):
        renew(mesh, 12)
    assert reused_after_losing(mesh, 0) == 0


def test_a_mesh_keeps_the_long_term_while_a_replica_may_still_grant_it():
    mesh = lived_in(lease_s=WEEK_S, prefix_len=27)
    reload(mesh, [0, 2], lease_time_s=60)
    renew(mesh, 100)
    assert {mesh.nodes[0].lease_at(address).term_s for address in mesh.held().values()} == {WEEK_S}


def served_after_peer_down(first_lease_s, pause_s, **settings):
    """Let a device sleep on its lease, set the lease time to 60 s, and lose a node. Returns how many get a lease."""
    mesh = VirtualMesh(3, replace(MESH, pool=Pool(0x0A000000, 26, 4), lease_time_s=first_lease_s, **settings))
    mesh.arrive(0, gap_s=30)
    mesh.devices.clear()
    reload(mesh, lease_time_s=60)
    mesh.run_for(pause_s)
    mesh.stopped.add(0)
    mesh.arrive(1, 2, gap_s=15)
    mesh.feed(2, e.DeclarePeerDown(mesh.nodes[0].inspect.address))
    mesh.run_for(300)
    mesh.arrive(*[2] * 50, gap_s=0)
    mesh.live(30)
    return len(mesh.held())


def test_a_known_long_lease_does_not_withhold_the_unused_blocks_of_a_dead_mesh_node():
    assert served_after_peer_down(WEEK_S, pause_s=30) == 52


@pytest.mark.slow
def test_peer_down_in_a_mesh_does_not_wait_for_long_leases_that_have_expired():
    assert served_after_peer_down(2000, pause_s=2200, peer_down_after_s=NEVER) == 52


def test_a_long_renewal_by_the_partner_counts_if_the_next_short_ack_is_lost():
    lan = pair()
    devices = lan.arrive(4, at=0)
    set_lease_time(lan, WEEK_S)
    assert lan.renew(devices, at=1) == {WEEK_S}
    set_lease_time(lan, SHORT_S)
    lan.run_for(SHORT_S / 2)  # to the first server, the next request looks like the renewal of its own short lease
    assert lan.renew(devices, at=0) == {SHORT_S}
    lan.kill(1)
    assert served_after_retiring(lan, 1) == SIZE - 4
