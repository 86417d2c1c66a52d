"""The sequels of an outage: no wait outlives its reason, and no server takes silence for knowledge."""

import random
from dataclasses import replace

import pytest

from ddhcp.core import Node, Pool
from ddhcp.core import events as e
from ddhcp.core.config import NEVER
from ddhcp.dhcp import constants as c
from ddhcp.sim.disk import Disk
from support.failover_steps import KEPT, LEAD_S, LONG_S, POOL, SIZE, fills_the_range, notice, take_over, waits
from support.virtual_lan import VirtualLan
from support.watched_lan import WatchedLan

TIMER = "timer"  # the operator has set about two lease times
DEFAULT = None

# Each server, lease time and mode is paired with each value of the other two.
SETUPS = [(0, 300, TIMER), (1, LONG_S, TIMER), (1, 300, DEFAULT), (0, LONG_S, DEFAULT)]
every_setup = pytest.mark.parametrize(("a", "lease_s", "mode"), SETUPS)
timer_setups = pytest.mark.parametrize(("a", "lease_s", "mode"), SETUPS[:2])
default_setups = pytest.mark.parametrize(("a", "lease_s", "mode"), SETUPS[2:])


@pytest.fixture
def servers():
    return 2


@pytest.fixture
def lan(lease_s, mode, servers):
    heartbeat_s = 15 if lease_s < LONG_S else 120
    timer_s = 2 * lease_s + 100 if mode == TIMER else None
    return VirtualLan(servers, pool=POOL, lease_time_s=lease_s, peer_down_after_s=timer_s, heartbeat_s=heartbeat_s)


# --- a clean stop -----------------------------------------------------------------------------------


@pytest.mark.slow
@pytest.mark.first_case_in_ci
@every_setup
def test_beside_a_stopped_partner_visitors_drain_nothing(lan, a, lease_s):
    staying = lan.arrive(10)
    lan.stop(a)
    assert lan.phases(1 - a) == ["stopped"]
    for _ in range(3):
        visitors = lan.arrive(SIZE - 10 - KEPT)
        assert len(visitors) == SIZE - 10 - KEPT
        assert {lan.granted[client] for client in visitors[:20]} == {lease_s}  # the last get a short first lease
        assert lan.keep_renewing(staying, 1.1 * lease_s) == {lease_s}
    lan.start(a)
    assert (lan.phases(0), lan.phases(1), waits(lan, a)) == (["normal"], ["normal"], 0)
    assert lan.renew(staying, at=a) == {lease_s}
    assert lan.arrive(1, at=a)


@pytest.mark.first_case_quick
@pytest.mark.first_case_in_ci
@every_setup
@pytest.mark.parametrize("is_first", [True, False])
def test_after_both_were_stopped_either_serves_alone(lan, a, lease_s, is_first):
    staying = lan.arrive(10)
    lan.stop(a)
    lan.stop(1 - a)
    lan.run_for(20)
    alone = a if is_first else 1 - a
    lan.start(alone)
    assert lan.renew(staying) == {lease_s}
    assert lan.arrive(1)
    assert lan.keep_renewing(staying, 1.1 * lease_s) == {lease_s}
    lan.start(1 - alone)
    assert fills_the_range(lan, 10)


@pytest.mark.first_case_quick
@every_setup
def test_a_stopped_server_returns_after_its_partner_has_died(lan, a, lease_s):
    early = lan.arrive(6)
    lan.stop(a)
    later = lan.arrive(40)
    assert lan.renew(early + later) == {lease_s}
    lan.stopped.add(1 - a)
    lan.start(a)
    assert lan.renew(early) == {lease_s}
    assert lan.arrive(1)
    lan.declare_down(1 - a, at=a)
    assert 0 not in lan.renew(later)
    lan.start(1 - a)
    assert lan.renew(early + later, at=1 - a) == {lease_s}


@pytest.mark.first_case_quick
@every_setup
def test_the_survivor_remembers_the_stop_after_a_crash(lan, a, lease_s):
    lan.arrive(4)
    lan.stop(a)
    lan.stopped.add(1 - a)
    lan.run_for(0.3 * lease_s)
    lan.start(1 - a)
    assert lan.phases(1 - a) == ["stopped"]
    assert len(lan.arrive(SIZE)) >= SIZE - 4 - KEPT


@pytest.mark.first_case_quick
@pytest.mark.first_case_in_ci
@every_setup
@pytest.mark.parametrize("is_empty", [False, True])
def test_a_stopped_server_returns_with_another_disk(lan, a, is_empty):
    snapshot = Disk() if is_empty else lan.disks[a].copy()
    clients = lan.arrive(6, at=a)
    lan.stop(a)
    clients += lan.arrive(30)
    lan.restart(a, snapshot)
    lan.run_for(15)
    assert 0 not in lan.renew(clients, at=a)
    assert len(lan.arrive(15)) == 15


@pytest.mark.first_case_quick
@every_setup
def test_a_server_is_stopped_while_its_partner_cannot_commit(lan, a, lease_s):
    staying = lan.arrive(6)
    lan.feed(1 - a, e.StoreHealth(False))
    lan.stop(a)
    assert 0 not in lan.renew(staying)
    lan.start(a)
    assert lan.renew(staying) == {lease_s}
    assert len(lan.arrive(10)) == 10


@pytest.mark.slow
@pytest.mark.first_case_in_ci
@every_setup
def test_a_stopped_server_that_returns_beyond_a_partition_leases_nothing_twice(lan, a, lease_s):
    old = lan.arrive(10)
    lan.stop(a)
    lan.partition()
    lan.start(a)
    for _ in range(4):
        lan.renew(old, at=a)
        lan.arrive(SIZE, at=a)
        lan.arrive(SIZE, at=1 - a)
        lan.run_for(0.4 * lease_s)


@pytest.mark.slow
@pytest.mark.first_case_in_ci
@every_setup
@pytest.mark.parametrize("servers", [3])
def test_one_of_three_stops_and_then_another(lan, a, lease_s):
    staying = lan.arrive(9)
    lan.stop(a)
    lan.stop(2)
    assert lan.phases(1 - a) == ["stopped", "stopped"]
    wanted = SIZE - 9 - 2 * KEPT
    for _ in range(2):
        assert len(lan.arrive(wanted)) == wanted
        assert lan.keep_renewing(staying, 1.1 * lease_s) == {lease_s}
    lan.start(a, 2)
    assert [lan.phases(number) for number in range(3)] == [["normal", "normal"]] * 3
    assert fills_the_range(lan, 9)


# --- a long absence ---------------------------------------------------------------------------------


@pytest.mark.slow
@pytest.mark.first_case_in_ci
@every_setup
def test_a_server_that_was_declared_down_boots_first_after_a_power_cut(lan, a, lease_s):
    early = {lan.held[client] for client in lan.arrive(4)}
    take_over(lan, a, 1 - a)
    later = lan.arrive(50)
    lan.run_for(15)
    assert (len(later), lan.renew(later)) == (50, {lease_s})
    lan.stopped.add(1 - a)
    lan.start(a)
    assert lan.phases(a) == ["unconfirmed"]
    assert not lan.arrive(1)
    replies = [lan.exchange(c.REQUEST, x, ciaddr=lan.held[x]) for x in later[::5] if lan.held[x] not in early]
    assert c.NAK not in {reply.message_type for reply in replies if reply is not None}
    lan.start(1 - a)
    assert lan.reboot(later) == {lease_s}
    assert lan.arrive(1)
    assert (lan.phases(0), lan.phases(1)) == (["normal"], ["normal"])


@pytest.mark.first_case_quick
@every_setup
def test_a_server_that_returns_alone_renews_at_once_and_allocates_within_two_minutes(lan, a, lease_s):
    staying = lan.arrive(6)
    lan.stopped.update((0, 1))
    lan.run_for(LEAD_S + 100)
    lan.restart(a)
    started_at = lan.now
    lan.run_for(2)
    assert 0 not in lan.reboot(staying)
    lan.run_until(started_at + 90)
    assert not lan.arrive(1)
    lan.run_until(started_at + 115)
    assert len(lan.arrive(5)) == 5


@pytest.mark.slow
@pytest.mark.first_case_in_ci
@every_setup
def test_a_power_cut_of_both_costs_no_wait_once_both_are_back(lan, a, lease_s):
    staying = lan.arrive(6)
    lan.stopped.update((0, 1))
    lan.run_for(LEAD_S + 100)
    lan.start(a)
    lan.start(1 - a)
    assert lan.reboot(staying) == {lease_s}
    assert fills_the_range(lan, 6)


@pytest.mark.first_case_quick
@every_setup
def test_a_restart_does_not_end_the_wait_for_the_partner(lan, a):
    take_over(lan, a, 1 - a)
    lan.arrive(50)
    lan.stopped.add(1 - a)
    lan.start(a)
    lan.stop(a)
    lan.start(a)
    assert not lan.arrive(1)


@pytest.mark.slow
@pytest.mark.first_case_in_ci
@every_setup
@pytest.mark.parametrize("servers", [3])
def test_two_stale_servers_of_three_wait_for_the_one_that_carried_on(lan, a):
    lan.arrive(3)
    lan.kill(2)
    lan.declare_down(2, at=1 - a)
    take_over(lan, a, 1 - a)
    lan.feed(1 - a, e.EndWaits())
    later = lan.arrive(50)
    assert len(later) == 50
    lan.stopped.add(1 - a)
    lan.start(a, 2)
    assert not lan.arrive(1)
    lan.start(1 - a)
    assert 0 not in lan.renew(later)
    assert lan.arrive(1)


# --- a full disk ------------------------------------------------------------------------------------


@pytest.mark.slow
@pytest.mark.first_case_in_ci
@every_setup
def test_a_server_that_cannot_commit_is_no_worse_than_a_dead_one(lan, a, lease_s, mode):
    staying = lan.arrive(6)
    lan.feed(a, e.StoreHealth(False))
    assert len(lan.arrive(20)) == 20
    notice(lan)
    assert lan.phases(1 - a) == ["interrupted"]
    if mode == DEFAULT:
        lan.declare_down(a, at=1 - a)
    assert lan.keep_renewing(staying, 3.5 * lease_s + 200) == {lease_s}
    assert lan.phases(1 - a) == ["partner-down"]
    assert fills_the_range(lan, 6)
    lan.feed(a, e.StoreHealth(True))
    lan.run_for(15)
    assert (lan.phases(0), lan.phases(1)) == (["normal"], ["normal"])
    assert lan.renew(staying, at=a) == {lease_s}


@every_setup
def test_a_server_that_cannot_commit_renews_when_its_partner_dies(lan, a):
    staying = lan.arrive(6)
    lan.renew(staying)
    lan.feed(a, e.StoreHealth(False))
    notice(lan)
    lan.stopped.add(1 - a)
    lan.run_for(4 * lan.nodes[a].config.heartbeat_s)
    assert 0 not in lan.renew(staying)


@pytest.mark.first_case_quick
@every_setup
def test_both_disks_fill_and_leases_are_still_renewed(lan, a):
    staying = lan.arrive(6)
    lan.renew(staying)
    for number in (a, 1 - a):
        lan.feed(number, e.StoreHealth(False))
    lan.run_for(4 * lan.nodes[a].config.heartbeat_s)
    assert 0 not in lan.renew(staying)
    for number in (a, 1 - a):
        lan.feed(number, e.StoreHealth(True))
    lan.run_for(15)
    assert fills_the_range(lan, 6)


# --- partitions -------------------------------------------------------------------------------------


@pytest.mark.slow
@pytest.mark.first_case_in_ci
@every_setup
def test_the_repair_of_a_long_partition_causes_no_wait(lan, a, lease_s):
    staying = lan.arrive(10)
    lan.partition()
    assert lan.keep_renewing(staying, 2 * lease_s + LEAD_S + 300, at=a) == {lease_s}
    assert len(lan.arrive(5, at=a)) == 5
    lan.partition(False)
    notice(lan)
    assert (waits(lan, 0), waits(lan, 1)) == (0, 0)
    assert fills_the_range(lan, 15)


@pytest.mark.first_case_quick
@every_setup
def test_clients_of_a_partition_keep_their_addresses_when_their_server_dies(lan, a):
    lan.arrive(4)
    lan.partition(splits_lan=False)
    unknown = lan.arrive(18, at=a)
    assert len(unknown) == 18
    lan.kill(a)
    lan.run_for(2 * lan.nodes[a].config.heartbeat_s)  # until its beacons are missed
    lan.declare_down(a, at=1 - a)
    assert 0 not in lan.renew(unknown)
    lan.arrive(SIZE)
    lan.partition(False)
    lan.start(a)
    assert 0 not in lan.renew(unknown, at=a)


@pytest.mark.slow
@default_setups
def test_clients_that_cross_a_partition_cause_no_duplicate(lan, a, lease_s):
    lan.partition()
    crossing = lan.arrive(10, at=a)
    for client in crossing[:3]:
        lan.renew([client], at=1 - a)
    for _ in range(5):
        lan.renew(crossing, at=1 - a)
        lan.arrive(SIZE, at=a)
        lan.arrive(SIZE, at=1 - a)
        lan.run_for(0.45 * min(lease_s, LEAD_S))


# --- restarts ---------------------------------------------------------------------------------------


@pytest.mark.first_case_quick
@timer_setups
@pytest.mark.parametrize("crashes", [False, True])
def test_restarts_of_the_survivor_do_not_reset_the_timer(lan, a, lease_s, crashes):
    staying = lan.arrive(4)
    lan.kill(a)
    for _ in range(7):
        assert lan.renew(staying) == {lease_s}
        lan.run_for(0.45 * lease_s)
        if not crashes:
            lan.stop(1 - a)
        lan.start(1 - a)
    assert lan.phases(1 - a) == ["partner-down"]


@every_setup
@pytest.mark.parametrize("gap_s", [0.0005, 0.3, 1.5])
@pytest.mark.slow
@pytest.mark.first_case_in_ci
@pytest.mark.parametrize("servers", [3])
def test_quick_restarts_of_three_in_turn_are_no_data_loss(lan, a, gap_s):
    staying = lan.arrive(6)
    for turn in range(9):
        number = (a + turn) % 3
        if turn % 4:
            lan.feed(number, e.Stop())
            while number not in lan.stopped:
                lan.run_for(0.01)
        lan.restart(number)
        lan.run_for(gap_s)
    lan.run_for(15)
    assert not lan.logged("store-outdated")
    assert [(waits(lan, number), *lan.phases(number)) for number in range(3)] == [(0, "normal", "normal")] * 3
    assert 0 not in lan.renew(staying)
    assert fills_the_range(lan, 6)


@pytest.mark.first_case_quick
@every_setup
@pytest.mark.parametrize("partner_restarts", [False, True])
def test_an_old_snapshot_is_noticed(lan, a, lease_s, partner_restarts):
    snapshot = lan.disks[a].copy()
    clients = lan.arrive(10, at=a)
    lan.run_for(5)
    lan.stopped.add(a)
    if partner_restarts:
        lan.stop(1 - a)
        lan.start(1 - a)
    lan.restart(a, snapshot)
    lan.run_for(15)
    assert lan.logged("store-outdated") == {a}
    assert lan.renew(clients, at=a) == {lease_s}


@pytest.mark.first_case_quick
@pytest.mark.first_case_in_ci
@every_setup
@pytest.mark.parametrize("how", ["kill", "stop"])
def test_a_lease_released_while_a_server_is_off_stays_released(lan, a, how):
    clients = lan.arrive(3, at=a) + lan.arrive(3, at=1 - a)
    lan.renew(clients)
    getattr(lan, how)(a)
    for client in clients:
        lan.give_back(client, at=1 - a)
    lan.start(a)
    assert [lan.storing(lan.held[client]) for client in clients] == [[]] * 6
    assert fills_the_range(lan, 0)


# --- the operator -----------------------------------------------------------------------------------


@pytest.mark.slow
@pytest.mark.first_case_in_ci
@every_setup
@pytest.mark.parametrize("servers", [3])
def test_peer_down_on_one_of_three_reaches_the_other(lan, a):
    lan.arrive(6)
    lan.kill(2)
    lan.declare_down(2, at=a)
    assert lan.phases(0) == lan.phases(1) == ["normal", "partner-down"]
    lan.run_for(LEAD_S + 30)
    assert len(lan.arrive(SIZE)) >= SIZE - 6


@pytest.mark.first_case_quick
@every_setup
def test_end_wait_ends_the_wait_for_a_takeover(lan, a):
    lan.arrive(6)
    lan.kill(a)
    lan.declare_down(a, at=1 - a)
    assert waits(lan, 1 - a) > 200
    lan.feed(1 - a, e.EndWaits())
    assert waits(lan, 1 - a) == 0
    assert fills_the_range(lan, 6)


@every_setup
def test_end_wait_ends_the_wait_for_a_partner(lan, a):
    lan.stopped.update((0, 1))
    lan.run_for(LEAD_S + 100)
    lan.start(a)
    assert not lan.arrive(1)
    lan.feed(a, e.EndWaits())
    assert waits(lan, a) == 0
    assert len(lan.arrive(5)) == 5


@pytest.mark.first_case_quick
@every_setup
def test_end_wait_ends_the_wait_after_a_lost_disk(lan, a):
    lan.arrive(6)
    lan.restart(a, Disk())
    lan.run_for(15)
    assert lan.phases(a) == ["recovering"]
    lan.feed(a, e.EndWaits())
    lan.run_for(5)
    assert (waits(lan, a), lan.phases(0), lan.phases(1)) == (0, ["normal"], ["normal"])
    assert fills_the_range(lan, 6)


@pytest.mark.slow
@pytest.mark.parametrize("a", [0, 1])
def test_a_restart_does_not_revive_a_retired_servers_claims_of_blocks_that_were_released(a):
    """Beside a mesh node, in so small a pool, the survivor keeps no blocks for absent clients."""
    lan = VirtualLan(pool=POOL, lease_time_s=LONG_S, heartbeat_s=120)
    for client in lan.arrive(40):
        lan.give_back(client, at=a)
    lan.kill(a)
    lan.feed(1 - a, e.RetirePeer(lan.addresses[a]))
    lan.add(Node(replace(lan.shared_config(), is_mesh_node=True, spare_leases=0), random.Random(2)))
    lan.start(2)
    lan.run_for(10 * LEAD_S)
    assert lan.logged("blocks-given-up") == {1 - a}
    lan.start(1 - a)
    assert len(lan.arrive(SIZE, at=1 - a)) == SIZE


@pytest.mark.slow
@pytest.mark.parametrize("a", [0, 1])
def test_a_peer_down_does_not_prolong_the_wait_after_a_lost_disk(a):
    lan = VirtualLan(pool=POOL, lease_time_s=LONG_S, heartbeat_s=120)
    lan.arrive(20)
    lan.run_for(0.6 * LONG_S)
    lan.restart(a, Disk())
    lan.run_for(0.7 * LONG_S)
    lan.kill(a)
    lan.declare_down(a, at=1 - a)
    lan.start(a)
    lan.run_for(0.4 * LONG_S)
    assert fills_the_range(lan, 0)


@pytest.mark.first_case_quick
@every_setup
def test_end_wait_ends_the_wait_of_a_stopped_server_whose_partner_is_gone(lan, a):
    lan.arrive(6)
    lan.stop(a)
    lan.stopped.add(1 - a)
    lan.start(a)
    lan.declare_down(1 - a, at=a)
    assert waits(lan, a) > 200
    lan.feed(a, e.EndWaits())
    lan.start(a)
    assert waits(lan, a) == 0
    assert fills_the_range(lan, 6)


@pytest.mark.first_case_quick
@timer_setups
def test_a_server_that_was_unplugged_beyond_the_timer_meets_its_partner_before_it_offers(lan, a, lease_s):
    lan.arrive(4)
    lan.partition()
    lan.run_for(4 * lease_s + 2 * LEAD_S)
    lan.exchange(c.DISCOVER, 999, 1 - a)  # the partner has not been quiet
    assert len(lan.arrive(SIZE - 5, 1 - a)) == SIZE - 5
    lan.partition(False)
    lan.arrive(3, a)
    assert not lan.duplicates


@pytest.mark.parametrize("kind", [c.DISCOVER, c.REQUEST])
def test_a_server_that_returns_alone_believes_no_client_about_an_address_in_use(kind):
    lan = WatchedLan(pool=POOL)
    lan.kill(1)
    lan.declare_down(1, at=0)
    lan.run_for(LEAD_S + 30)
    clients = lan.arrive(SIZE - 10)
    lan.users = {address: client for client, address in lan.held.items()}
    lan.stopped.add(0)
    lan.restart(1)
    lan.run_for(20)
    for client in clients[::6]:
        reply = lan.exchange(kind, 1000 + client, options=[(50, lan.held[client])])
        assert reply is None or reply.yiaddr != lan.held[client]
    lan.declare_down(0, at=1)
    assert 0 not in lan.renew(clients[::6])


@pytest.mark.parametrize("user", ["another", "itself"])
def test_a_server_that_returns_alone_probes_a_lease_before_it_confirms_a_reboot(user):
    lan = WatchedLan(pool=POOL, lease_time_s=86400)
    (client,) = lan.arrive(1)
    lan.run_for(20)
    lan.stopped |= {0, 1}
    lan.run_for(10 * LEAD_S)
    lan.users = {lan.held[client]: client if user == "itself" else 999}
    lan.restart(1)
    lan.run_for(20)
    reply = lan.exchange(c.REQUEST, client, options=[(50, lan.held[client])])
    assert (reply is not None and reply.message_type == c.ACK) == (user == "itself")
    address = lan.held[client]
    assert bool(lan.boot(client) and lan.held[client] == address) == (user == "itself")


@pytest.mark.parametrize("user", ["another", "itself"])
def test_a_server_that_returns_alone_probes_a_lease_before_it_offers_it(user):
    lan = WatchedLan(pool=POOL, lease_time_s=86400)
    (client,) = lan.arrive(1)
    lan.run_for(20)
    lan.stopped |= {0, 1}
    lan.run_for(10 * LEAD_S)
    lan.users = {lan.held[client]: client if user == "itself" else 999}
    lan.start(1)
    assert lan.join(client) == (lan.held[client] if user == "itself" else 0)


@pytest.mark.slow
def test_a_server_that_was_unplugged_for_weeks_still_looks_for_its_partner():
    lan = VirtualLan(pool=POOL, lease_time_s=7 * 86400, peer_down_after_s=86400, heartbeat_s=60_000, lead_time_s=7200)
    lan.arrive(4)
    lan.partition()
    lan.run_for(10 * 86400)
    lan.exchange(c.DISCOVER, 999, 1)
    assert len(lan.arrive(SIZE - 5, 1)) == SIZE - 5
    lan.partition(False)
    lan.arrive(3, 0)
    assert not lan.duplicates


@pytest.mark.slow
def test_a_stopped_server_that_returns_alone_refuses_no_lease_of_its_partner():
    lan = VirtualLan(pool=POOL, lease_time_s=300, peer_down_after_s=NEVER, heartbeat_s=15)
    former = {lan.held[client] for client in lan.arrive(SIZE)}
    lan.stop(0)
    lan.declare_down(0, at=1)
    lan.run_for(400)
    (client,) = lan.arrive(1)
    assert lan.held[client] in former
    lan.stopped.add(1)
    lan.start(0)
    lan.run_for(20)
    assert lan.exchange(c.REQUEST, client, ciaddr=lan.held[client]) is None
    lan.declare_down(1, at=0)
    assert 0 not in lan.renew([client])


# --- renewals that were not written -----------------------------------------------------------------


def test_a_restart_does_not_revive_an_expired_lease():
    lan = VirtualLan(pool=POOL, lease_time_s=3600)
    (client,) = lan.arrive(1)
    lan.run_for(3610)
    lan.start(1)
    lan.run_for(100)
    assert lan.storing(lan.held[client]) == []


@pytest.mark.slow
def test_crashes_in_turn_prolong_a_lease_by_one_slack_at_most():
    lan = VirtualLan(pool=POOL, lease_time_s=3600)
    (client,) = lan.arrive(1, at=0)
    for wait_s in (3000, 2400):
        lan.run_for(wait_s)
        lan.start(1)
    lan.run_for(2000)
    assert lan.nodes[0].inspect.record(lan.held[client]).state == "expired"


def test_a_server_that_was_stopped_learns_the_renewals_that_it_missed():
    lan = VirtualLan(pool=POOL, lease_time_s=3600)
    clients = lan.arrive(2, at=0) + lan.arrive(2, at=1)
    lan.stop(0)
    lan.run_for(3000)
    lan.renew(clients)
    lan.run_for(60)
    lan.start(0)
    lan.run_for(1000)
    assert not lan.logged("lease-expired")


@pytest.mark.slow
@pytest.mark.parametrize("partner_restarts", [False, True])
def test_a_block_that_was_released_after_a_backup_is_usable_after_the_lead_time_of_its_restore(partner_restarts):
    lan = VirtualLan(pool=Pool(0x0A000080, 25, 8))
    for client in lan.arrive(100):
        lan.give_back(client, at=0)
    lan.stop(0)  # which the members remember as a loss
    lan.start(0)
    backup = lan.disks[1].copy()
    lan.run_for(3000)
    if partner_restarts:
        lan.start(0)
        lan.run_for(LONG_S)
    lan.restart(1, backup)
    lan.run_for(700)
    assert len(lan.arrive(126)) == 126
