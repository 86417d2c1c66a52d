"""A wait ends when ``explain`` says, and follows the lease times that the missing server can have used."""

import pytest

from ddhcp.core import events as e
from ddhcp.core.policy import ClientClass, Network, Policy, Profile, Subnet
from ddhcp.core.pool import Pool
from support.newcomers import NEW, after_service_alone, after_unheard_leases, perform, reserve, shown_as_withheld
from support.virtual_lan import LEASE_S, RANGE_SIZE, VirtualLan, mac

ADDRESSES = set(range(0x0A000081, 0x0A0000FF))
LEAD_S = 600


def lan_with_leases(servers=2, **settings):
    lan = VirtualLan(servers, **{"pool": Pool(0x0A000080, 25, 8), **settings})
    lan.arrive(4)
    return lan


def after_a_crash(survivor):
    lan = lan_with_leases()
    lan.kill(1 - survivor)
    return lan


def after_a_stop_and_a_crash(survivor, **settings):
    lan = lan_with_leases(**settings)
    lan.stop(survivor)
    lan.kill(1 - survivor)
    lan.start(survivor)
    lan.run_for(120)
    return lan


def announced_ends(lan):
    """Return when each free address is usable, by the last wait that any running server shows for it."""
    shown = [shown_as_withheld(lan, server) for server in lan.running()]
    free = ADDRESSES.difference(lan.held.values())
    return {x: lan.now + max((waits[x].ends_s for waits in shown if x in waits), default=0) for x in free}


def last_wait_s(lan, server):
    return max((wait.ends_s for wait in lan.nodes[server].inspect.redundancy(lan.now).waits), default=0)


@pytest.mark.slow
@pytest.mark.first_case_in_ci
@pytest.mark.parametrize(
    ("past", "steps"),
    [
        (after_a_crash, "retire join kill survivor-down"),
        (after_a_crash, "join kill survivor-down old-down"),
        (after_a_stop_and_a_crash, "retire join"),
        (after_a_stop_and_a_crash, "retire join kill survivor-down"),
        (after_a_stop_and_a_crash, "retire join stop survivor-retired"),
    ],
)
def test_new_clients_get_each_address_at_the_announced_time(past, steps):
    lan = past(0)
    perform(lan, 0, steps)
    ends_at, leased_at = announced_ends(lan), {}
    for at in sorted({round(x) for x in ends_at.values()}):
        for instant in (at - 20, at + 10):
            lan.run_until(max(lan.now, instant))
            while clients := lan.arrive(1):
                leased_at.setdefault(lan.held[clients[0]], lan.now)
    assert leased_at.keys() >= ends_at.keys()
    assert all(-5 < leased_at[x] - at < 60 for x, at in ends_at.items())


@pytest.mark.slow
@pytest.mark.parametrize("survivor", [0, 1])
def test_a_host_that_the_lost_survivor_knew_gets_its_address_at_the_announced_time(survivor):
    lan = after_a_stop_and_a_crash(survivor)
    perform(lan, survivor, "retire join")
    hosts = reserve(lan, sorted(ADDRESSES.difference(lan.held.values()))[::12])
    perform(lan, survivor, "wait kill survivor-down")
    ends_at = announced_ends(lan)
    (at,) = {round(ends_at[address]) for address in hosts.values()}
    assert at < lan.now + LEASE_S - 600, "the loss of the survivor has not prolonged the hold"
    lan.run_until(at - 10)
    assert announced_ends(lan)[hosts[900]] == pytest.approx(at, abs=1)
    lan.run_until(at + 1)
    for host, address in hosts.items():
        assert lan.boot(host) or lan.boot(host)
        assert lan.held[host] == address


def after_unheard_leases_of_hosts(survivor):
    """Return a LAN on which reserved hosts have got their first leases from a server that was cut off, and has died."""
    lan = lan_with_leases()
    hosts = reserve(lan, sorted(ADDRESSES.difference(lan.held.values()))[::9])
    lan.run_for(120)
    lan.partition()
    lan.run_for(90)
    assert {lan.boot(host, at=1 - survivor) for host in hosts} == {LEASE_S}
    lan.kill(1 - survivor)
    lan.partition(False)
    return lan, hosts


@pytest.mark.slow
@pytest.mark.first_case_in_ci
@pytest.mark.parametrize(
    ("survivor", "before", "after"),
    [
        (0, "", "retire wait"),
        (1, "retire", "wait"),
        (0, "retire wait", ""),
        (1, "retire", "join wait kill survivor-down wait"),
        (0, "retire join wait", "restart"),
    ],
)
def test_the_address_of_a_removed_reservation_waits_for_the_lease_of_its_host(survivor, before, after):
    lan, hosts = after_unheard_leases_of_hosts(survivor)
    perform(lan, survivor, before)
    reserve(lan, [])
    perform(lan, survivor, after)
    assert len(lan.arrive(RANGE_SIZE)) > 40
    assert lan.duplicates == []
    ends_at = [shown_as_withheld(lan, lan.running()[0])[address].ends_s for address in hosts.values()]
    assert max(ends_at) <= last_wait_s(lan, lan.running()[0]) < 1.1 * LEASE_S
    lan.run_for(max(ends_at) + 10)
    assert {lan.held[client] for client in lan.arrive(RANGE_SIZE)} >= set(hosts.values())


@pytest.mark.slow
@pytest.mark.first_case_in_ci
@pytest.mark.parametrize("survivor", [0, 1])
@pytest.mark.parametrize("steps", ["", "kill survivor-down wait"])
def test_a_replacement_withholds_a_removed_reservation_in_a_block_that_it_has_claimed(survivor, steps):
    lan, _ = after_unheard_leases_of_hosts(survivor)
    perform(lan, survivor, "join")
    lan.arrive(RANGE_SIZE, at=NEW)
    perform(lan, survivor, steps)
    reserve(lan, [])
    lan.arrive(RANGE_SIZE)
    assert lan.duplicates == []


@pytest.mark.first_case_quick
@pytest.mark.parametrize("returns", [False, True])
def test_the_host_of_a_removed_reservation_keeps_its_unheard_lease(returns):
    lan, hosts = after_unheard_leases_of_hosts(0)
    reserve(lan, [])
    if returns:
        lan.start(1)
        reserve(lan, [])
        assert all(lan.storing(address) == [0, 1] for address in hosts.values())
    else:
        lan.declare_down(1, at=0)
    assert 0 not in lan.renew(hosts, at=0)
    assert lan.logged("addresses-contested") == set()


@pytest.mark.slow
@pytest.mark.parametrize("survivor", [0, 1])
def test_a_reservation_that_is_removed_before_the_failure_is_noticed_waits_too(survivor):
    lan = lan_with_leases()
    hosts = reserve(lan, sorted(ADDRESSES.difference(lan.held.values()))[::9])
    lan.run_for(120)
    lan.partition()
    assert {lan.boot(host, at=1 - survivor) for host in hosts} == {LEASE_S}
    lan.stopped.add(1 - survivor)
    assert lan.phases(survivor) == ["normal"]
    reserve(lan, [])
    lan.run_for(60)
    perform(lan, survivor, "retire wait")
    assert len(lan.arrive(RANGE_SIZE)) == RANGE_SIZE - 4 - len(hosts)
    assert lan.duplicates == []


@pytest.mark.slow
@pytest.mark.parametrize("servers", [2, 3])
def test_a_reservation_that_is_removed_while_all_servers_run_is_free_at_once(servers):
    lan = lan_with_leases(servers)
    reserve(lan, sorted(ADDRESSES.difference(lan.held.values()))[::9])
    reserve(lan, [])
    assert not any(row.state == "kept" for disk in lan.disks for row in disk.leases.values())
    assert len(lan.arrive(RANGE_SIZE)) == RANGE_SIZE - 4


@pytest.mark.slow
def test_a_reservation_that_the_lost_server_never_knew_is_free_once_it_is_removed():
    lan = after_a_crash(0)
    perform(lan, 0, "retire wait")
    reserve(lan, sorted(ADDRESSES.difference(lan.held.values()))[::9])
    reserve(lan, [])
    assert len(lan.arrive(RANGE_SIZE)) == RANGE_SIZE - 4


@pytest.mark.slow
def test_a_server_with_a_new_disk_shows_its_wait_for_the_unclaimed_blocks():
    lan = lan_with_leases()
    lan.restart_with_new_disk(0)
    lan.run_for(30)
    lan.kill(1)
    assert lan.arrive(1) == []
    ends_at = announced_ends(lan)
    lan.run_for(LEAD_S)
    leased = [lan.held[client] for client in lan.arrive(RANGE_SIZE)]
    assert len(leased) > 24
    assert all(ends_at[address] > lan.now - LEAD_S / 2 for address in leased)


@pytest.mark.parametrize("survivor", [0, 1])
def test_the_default_lease_time_of_a_joining_server_lengthens_no_wait(survivor):
    lan = after_a_stop_and_a_crash(survivor, lease_time_s=180)
    perform(lan, survivor, "retire join")
    assert 0 < last_wait_s(lan, NEW) == pytest.approx(last_wait_s(lan, survivor), abs=5)


def after_two_losses(lan):
    lan.stopped.add(1)
    lan.kill(2)
    for number in (1, 2):
        lan.declare_down(number, at=0)
    return lan


def after_leases_beyond_a_cut(survivor):
    """Return a LAN on which two of three servers have claimed blocks and leased in full without the third, and died."""
    lan = lan_with_leases(3)
    lost = [number for number in range(3) if number != survivor]
    lan.cut, lan.is_lan_split = lambda sender, receiver: survivor in (sender, receiver), True
    lan.run_for(90)
    assert lan.renew(lan.arrive(60, at=lost[0]), at=lost[0]) == {LEASE_S}
    lan.stopped.update(lost)
    lan.partition(False)
    lan.run_for(80)
    return lan, lost


@pytest.mark.slow
@pytest.mark.parametrize("survivor", [0, 1, 2])
def test_a_server_that_was_cut_off_from_both_partners_waits_a_lease_time_for_their_shares(survivor):
    lan, lost = after_leases_beyond_a_cut(survivor)
    for number in lost:
        lan.declare_down(number, at=survivor)
    lan.run_for(LEAD_S + 60)
    assert lan.arrive(RANGE_SIZE)
    assert lan.duplicates == []


@pytest.mark.slow
@pytest.mark.parametrize("survivor", [0, 1, 2])
def test_that_wait_is_a_lead_time_once_the_second_copy_is_back(survivor):
    lan, lost = after_leases_beyond_a_cut(survivor)
    lan.declare_down(lost[0], at=survivor)
    lan.start(lost[1])
    lan.run_for(LEAD_S + 60)
    assert len(lan.arrive(RANGE_SIZE)) == RANGE_SIZE - 64
    assert lan.duplicates == []


def beside_a_replacement(steps):
    lan = after_service_alone(0)
    perform(lan, 0, steps)
    lan.run_for(60)
    return lan


@pytest.mark.first_case_quick
@pytest.mark.parametrize(
    "history",
    [
        lambda: after_two_losses(lan_with_leases(3, replicas=2)),
        lambda: beside_a_replacement("retire join"),
        lambda: beside_a_replacement("retire join kill survivor-down"),
    ],
    ids=["two-losses", "replacement", "replacement-alone"],
)
def test_raising_the_lease_time_lengthens_no_running_wait(history):
    lan = history()
    before = announced_ends(lan)
    assert max(before.values()) > lan.now + 0.9 * LEASE_S
    lan.set_lease_time(10 * LEASE_S)
    assert announced_ends(lan) == pytest.approx(before, abs=1)


def test_a_subnet_with_short_leases_shortens_no_wait_of_the_home_prefix_around_it():
    guests = Subnet(Network(0x0A000000, 28), profile=Profile(lease_time_s=900))
    lan = after_a_stop_and_a_crash(0, pool=Pool(0x0A000000, 24, 8), policy=Policy(subnets=(guests,)))
    lan.declare_down(1, at=0)
    waits = lan.nodes[0].inspect.redundancy(lan.now).waits
    assert max(wait.ends_s for wait in waits if "10.0.0.0/24" in wait.subnets) > LEASE_S


def test_a_raise_counts_if_the_lost_servers_had_it_first():
    lan = lan_with_leases(3, replicas=2)
    lan.set_lease_time(3 * LEASE_S, servers=[1, 2])
    lan.run_for(120)
    after_two_losses(lan)
    lan.set_lease_time(3 * LEASE_S)
    assert last_wait_s(lan, 0) > 2.9 * LEASE_S


@pytest.mark.first_case_quick
@pytest.mark.parametrize(("later_s", "wait_s"), [(0, LEASE_S), (LEASE_S / 2, LEASE_S / 2), (LEASE_S, 900)])
def test_a_lowered_lease_time_counts_as_the_longer_leases_run_out(later_s, wait_s):
    lan = lan_with_leases(3, replicas=2)
    lan.set_lease_time(900)
    lan.run_for(later_s)
    assert last_wait_s(after_two_losses(lan), 0) == pytest.approx(wait_s, abs=200)


@pytest.mark.slow
def test_the_wait_for_a_share_is_announced_to_end_when_its_server_has_been_silent_for_two_lease_times():
    lan = lan_with_leases(3, replicas=2)
    lan.set_lease_time(900)
    lan.run_for(LEASE_S / 2)
    ends_at = last_wait_s(after_two_losses(lan), 0) + lan.now
    lan.run_until(ends_at - 100)
    lan.arrive(130)
    assert not lan.arrive(1)
    lan.run_until(ends_at + 1)
    assert len(lan.arrive(50)) == 50


@pytest.mark.slow
def test_a_lowered_lease_time_does_not_count_for_servers_that_have_missed_it():
    lan = lan_with_leases(3, replicas=2)
    lan.set_lease_time(900, servers=[0])
    lan.run_for(LEASE_S)
    assert last_wait_s(after_two_losses(lan), 0) > LEASE_S


@pytest.mark.slow
@pytest.mark.first_case_in_ci
@pytest.mark.parametrize("survivor", [0, 1])
@pytest.mark.parametrize("later_s", [LEASE_S / 2, 1.3 * LEASE_S])
def test_after_a_power_cut_the_longer_leases_that_the_survivor_knows_prolong_no_wait(survivor, later_s):
    lan = lan_with_leases()
    staying = lan.arrive(2)
    lan.set_lease_time(900)
    assert lan.keep_renewing(staying, later_s, at=0) == {900}
    lan.stopped.add(0)
    lan.kill(1)
    lan.run_for(LEAD_S)
    lan.start(survivor)
    lan.declare_down(1 - survivor, at=survivor)
    assert last_wait_s(lan, survivor) == pytest.approx(900, rel=0.03)
    lan.run_for(950)
    assert len(lan.arrive(RANGE_SIZE)) > RANGE_SIZE / 2


@pytest.mark.slow
@pytest.mark.first_case_in_ci
@pytest.mark.parametrize("survivor", [0, 1])
@pytest.mark.parametrize("steps", ["retire join kill survivor-down wait wait", "retire join wait wait wait wait"])
def test_a_replacement_allows_for_a_lease_time_that_was_lowered_before_it_joined(survivor, steps):
    lan = after_service_alone(survivor)
    lan.set_lease_time(900)
    perform(lan, survivor, steps)
    lan.arrive(RANGE_SIZE)
    assert lan.duplicates == []


@pytest.mark.slow
@pytest.mark.parametrize("restarted", [0, 1])
def test_a_new_server_does_not_take_a_block_that_fell_empty_during_its_claim_for_a_lost_one(restarted):
    lan = VirtualLan(pool=Pool(0x0A000080, 25, 8))
    hosts = reserve(lan, range(0x0A000085, 0x0A0000F0, 8))
    lan.run_for(50)
    assert all(map(lan.boot, hosts))
    lan.stop(restarted)
    lan.start(restarted)
    for host in hosts:
        lan.give_back(host, restarted)
    lan.run_for(30)
    lan.arrive(RANGE_SIZE)
    assert [last_wait_s(lan, server) for server in (0, 1)] == [0, 0]


def edit(lan, **settings):
    lan.reconfigure(**settings)
    lan.run_for(20)


def with_class(clients, seconds):
    profile = Profile(lease_time_s=seconds)
    return Policy(classes=(ClientClass("long", mac_prefixes=tuple(map(mac, clients)), profile=profile),))


@pytest.mark.first_case_quick
@pytest.mark.parametrize("survivor", [0, 1])
@pytest.mark.parametrize("policy", [Policy(), with_class([800], 10 * LEASE_S)], ids=["plain", "with-a-class"])
def test_an_ended_lease_waits_for_a_lease_time_that_was_raised_and_is_lowered_after_the_failure(survivor, policy):
    lan = lan_with_leases(lease_time_s=900, policy=policy)
    edit(lan, lease_time_s=LEASE_S)
    lan.partition()
    assert lan.renew(list(lan.held), at=1 - survivor) == {LEASE_S}
    lan.kill(1 - survivor)
    edit(lan, lease_time_s=900)
    lan.declare_down(1 - survivor, at=survivor)
    lan.run_for(1000)
    assert len(lan.arrive(RANGE_SIZE)) == RANGE_SIZE - 4
    assert last_wait_s(lan, survivor) == pytest.approx(LEASE_S - 1000, rel=0.03)
    assert lan.duplicates == []


@pytest.mark.slow
@pytest.mark.first_case_in_ci
@pytest.mark.parametrize("survivor", [0, 1])
@pytest.mark.parametrize("steps", ["lower remove down", "lower down wait remove", "down lower wait remove restart"])
def test_a_removed_reservation_waits_for_a_lease_time_that_is_lowered_after_the_failure(survivor, steps):
    lan = lan_with_leases()
    hosts = reserve(lan, sorted(ADDRESSES.difference(lan.held.values()))[::20])
    lan.run_for(70)
    lan.partition()
    assert {lan.boot(host, at=1 - survivor) for host in hosts} == {LEASE_S}
    lan.kill(1 - survivor)
    actions = {
        "lower": lambda: edit(lan, lease_time_s=900),
        "remove": lambda: reserve(lan, []),
        "down": lambda: lan.declare_down(1 - survivor, at=survivor),
        "wait": lambda: lan.run_for(1000),
        "restart": lambda: lan.start(survivor),
    }
    for step in steps.split():
        actions[step]()
    lan.run_for(1000)
    lan.arrive(RANGE_SIZE)
    assert lan.duplicates == []
    lan.run_for(last_wait_s(lan, survivor) + 30)
    assert set(hosts.values()) <= {lan.held[client] for client in lan.arrive(RANGE_SIZE)}


@pytest.mark.first_case_quick
@pytest.mark.parametrize("survivor", [0, 1])
def test_a_class_lengthens_a_running_lease_only_in_contact_with_the_partner(survivor):
    lan = lan_with_leases(lease_time_s=900)
    clients, other = list(lan.held), 1 - survivor
    edit(lan, policy=with_class(clients, LEASE_S))
    assert lan.renew(clients[:2], at=other) == {LEASE_S}
    lan.partition()
    lan.run_for(80)
    assert (lan.renew(clients[:2], at=other), lan.renew(clients[2:], at=other)) == ({LEASE_S}, {900})
    lan.kill(other)
    lan.declare_down(other, at=survivor)
    lan.run_for(1000)
    assert len(lan.arrive(RANGE_SIZE)) == RANGE_SIZE - 2
    assert lan.duplicates == []


@pytest.mark.first_case_quick
@pytest.mark.parametrize("survivor", [0, 1])
def test_a_silent_partner_keeps_its_share_for_a_lease_time_that_is_lowered_after_its_failure(survivor):
    lan = after_unheard_leases(survivor)
    lan.set_lease_time(60)
    lan.run_for(300)
    lan.arrive(RANGE_SIZE)
    assert lan.duplicates == []


@pytest.mark.slow
@pytest.mark.parametrize("lost", [0, 1])
def test_a_server_with_a_new_disk_waits_for_a_lease_time_that_is_lowered_after_its_return(lost):
    lan = lan_with_leases(lease_time_s=900)
    edit(lan, lease_time_s=LEASE_S)
    lan.partition()
    assert lan.renew(list(lan.held), at=lost) == {LEASE_S}
    lan.partition(False)
    lan.restart_with_new_disk(lost)
    lan.run_for(30)
    edit(lan, lease_time_s=900)
    lan.run_for(2000)
    lan.arrive(RANGE_SIZE)
    assert lan.duplicates == []


@pytest.mark.slow
@pytest.mark.parametrize("lost", [0, 1])
def test_a_server_with_a_new_disk_waits_for_a_lease_time_that_was_lowered_in_its_absence(lost):
    lan = lan_with_leases()
    lan.partition()
    lan.run_for(LEASE_S / 2)
    assert lan.renew(list(lan.held), at=lost) == {LEASE_S}
    lan.kill(lost)
    lan.partition(False)
    lan.set_lease_time(900)
    lan.restart_with_new_disk(lost, lan.shared_config())
    lan.run_for(0.75 * LEASE_S)
    assert len(lan.arrive(RANGE_SIZE)) == RANGE_SIZE - 4
    assert lan.duplicates == []


@pytest.mark.slow
@pytest.mark.parametrize(("seed", "lost"), [(1, 0), (3, 1)])
def test_a_server_announces_no_wait_for_a_block_in_which_it_has_no_free_address(seed, lost):
    lan = VirtualLan(pool=Pool(0x0A000080, 25, 8), seed=seed, lease_time_s=120, lead_time_s=60, heartbeat_s=5)
    lan.arrive(2)
    lan.partition(splits_lan=False)
    lan.run_for(30)
    lan.renew(list(lan.held))
    lan.arrive(7)
    lan.feed(lost, e.Stop())
    lan.run_for(3)
    lan.restart_with_new_disk(lost)
    lan.arrive(70, at=1 - lost)
    lan.run_for(10)
    lan.partition(False)
    lan.run_for(10)
    assert last_wait_s(lan, lost) > 0
    for server in (0, 1):
        explained_s = max((wait.ends_s for wait in shown_as_withheld(lan, server).values()), default=0)
        assert last_wait_s(lan, server) == pytest.approx(explained_s, abs=5)
