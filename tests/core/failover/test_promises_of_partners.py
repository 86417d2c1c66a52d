"""The three promises of failover.md, in sequences that real pairs have met."""

import pytest

from ddhcp.core import events as e
from ddhcp.core.config import NEVER
from ddhcp.core.policy import AddressRange, Policy, Reservation
from ddhcp.dhcp import constants as c
from support.failover_steps import KEPT, LEAD_S, LONG_S, POOL, SIZE, fills_the_range, notice, take_over, waits
from support.virtual_lan import mac
from support.watched_lan import WatchedLan

pytestmark = pytest.mark.parametrize(("a", "mode"), [(0, None), (1, None), (0, NEVER), (1, NEVER)])


@pytest.fixture
def servers():
    return 2


@pytest.fixture
def lan(mode, servers):
    return WatchedLan(servers, pool=POOL, lease_time_s=LONG_S, peer_down_after_s=mode, heartbeat_s=20)


def standing(lan, number):
    return lan.nodes[number].inspect.redundancy(lan.now).standing


def visit(lan, rounds, count, at=None):
    """Let visitors come in rounds that are a lead time apart; returns how many were served in each."""
    served = []
    for _ in range(rounds):
        served.append(len(lan.arrive(count, at)))
        lan.run_for(1.05 * LEAD_S)
    return served


@pytest.mark.slow
@pytest.mark.first_case_in_ci
def test_a_server_that_restarts_while_the_line_is_down_renews_in_full_and_serves(lan, a):
    staying = lan.arrive(10, at=a)
    lan.run_for(5)  # to claim spare addresses again
    lan.stop(a)
    lan.partition()
    lan.start(a)
    assert len(lan.arrive(KEPT, at=a)) == KEPT
    assert lan.keep_renewing(staying, 1.2 * LONG_S, at=a) == {LONG_S}


@pytest.mark.slow
@pytest.mark.first_case_in_ci
@pytest.mark.parametrize("restarts", [False, True])
def test_a_lease_time_that_a_stopped_partner_has_missed_waits_for_that_partner(lan, a, restarts):
    staying = lan.arrive(10)
    lan.stop(a)
    lan.set_lease_time(5 * LONG_S, servers=[1 - a])
    if restarts:
        lan.stop(1 - a)
        lan.start(1 - a)
        notice(lan)
    assert lan.renew(staying + lan.arrive(10)) == {LONG_S}
    lan.kill(1 - a)
    lan.start(a)
    notice(lan)
    lan.declare_down(1 - a, at=a)
    lan.run_for(1.2 * LONG_S)
    assert fills_the_range(lan, 0)


@pytest.mark.parametrize("has_crashed", [False, True])
def test_a_longer_lease_time_applies_only_once_the_partner_has_answered(lan, a, has_crashed):
    staying = lan.arrive(1)
    lan.run_for(5)
    if has_crashed:
        lan.stopped.add(a)  # which its partner has yet to notice
    else:
        lan.set_lease_time(5 * LONG_S, servers=[a])
    lan.set_lease_time(5 * LONG_S, servers=[1 - a])
    lan.run_for(0.1)
    assert lan.renew(staying, at=1 - a) == {LONG_S if has_crashed else 5 * LONG_S}


def test_a_partner_is_not_expected_to_remember_a_lease_time_that_was_lowered(lan, a):
    staying = lan.arrive(1)
    for number in (0, 1):
        lan.set_lease_time(LONG_S // 2, servers=[number])
    lan.run_for(1)
    lan.kill(a)
    lan.set_lease_time(LONG_S, servers=[1 - a])
    assert lan.renew(staying) == {LONG_S // 2}


def test_a_lease_time_raised_by_option_51_applies_without_waiting_for_a_heartbeat(lan, a):
    staying = lan.arrive(1)
    lan.run_for(5)
    for number in (0, 1):
        lan.feed(number, e.SetOption(c.OPT_LEASE_TIME, (5 * LONG_S).to_bytes(4, "big")))
    lan.run_for(0.1)
    assert lan.renew(staying, at=a) == {5 * LONG_S}


@pytest.mark.slow
@pytest.mark.first_case_in_ci
@pytest.mark.parametrize("noticed_s", [0, 60])
def test_a_renewal_beyond_a_cut_is_no_longer_than_the_lease_that_the_partner_has_stored(lan, a, noticed_s):
    staying = lan.arrive(10, at=a)
    lan.set_lease_time(5 * LONG_S, servers=[a])  # in the file of one server only
    lan.run_for(60)
    lan.partition()
    lan.run_for(noticed_s)
    lan.renew(staying, at=a)
    lan.kill(a)
    lan.declare_down(a, at=1 - a)
    lan.run_for(1.1 * LONG_S)
    lan.arrive(SIZE, at=1 - a)
    assert not lan.duplicates


@pytest.mark.first_case_quick
def test_a_lease_time_that_both_have_raised_applies_after_a_crash(lan, a):
    staying = lan.arrive(10)
    for number in (0, 1):
        lan.set_lease_time(5 * LONG_S, servers=[number])
    lan.run_for(5)
    lan.kill(a)
    assert lan.renew(staying) == {5 * LONG_S}


@pytest.mark.first_case_quick
def test_a_lease_time_lowered_by_option_51_shortens_no_wait(lan, a):
    lan.feed(1 - a, e.SetOption(c.OPT_LEASE_TIME, (LEAD_S // 2).to_bytes(4, "big")))
    staying = lan.arrive(10, at=1 - a)
    lan.arrive(1, at=a)  # a stored lease shows that the partner knows the configured time
    lan.partition()
    lan.start(a)  # and forgets the partner's lease time
    assert lan.renew(staying, at=a) == {LONG_S}
    lan.kill(a)
    lan.declare_down(a, at=1 - a)
    lan.run_for(2 * LEAD_S)
    assert len(lan.arrive(SIZE, at=1 - a)) == SIZE - 11


def test_a_new_reservation_in_a_range_gets_no_lease_time_that_the_stopped_partner_has_missed(lan, a):
    lan.arrive(10)
    lan.stop(a)
    address = max(set(range(POOL.prefix + 1, POOL.prefix + SIZE)) - set(lan.held.values()))
    lan.edit(Policy(reservations=(Reservation((mac(900),), address=address),)), at=1 - a)
    lan.set_lease_time(5 * LONG_S, servers=[1 - a])
    assert (lan.boot(900), lan.held[900]) == (LONG_S, address)


@pytest.mark.first_case_quick
@pytest.mark.parametrize("ending", ["return", "retire"])
def test_a_longer_lease_time_applies_once_the_partner_is_back_or_retired(lan, a, ending):
    staying = lan.arrive(10)
    lan.stop(a)
    lan.set_lease_time(5 * LONG_S, servers=[1 - a])
    if ending == "return":
        lan.start(a)
        lan.set_lease_time(5 * LONG_S, servers=[a])
        lan.stop(a)
    else:
        lan.feed(1 - a, e.RetirePeer(lan.nodes[a].inspect.address))
    assert lan.renew(staying) == {5 * LONG_S}


@pytest.mark.first_case_quick
@pytest.mark.parametrize("off_s", [1, 2 * LEAD_S])
def test_both_stop_at_once_and_return_without_their_sync_link(lan, a, off_s):
    staying = lan.arrive(10)
    lan.feed(a, e.Stop())
    lan.stop(1 - a)
    lan.run_for(off_s)
    lan.partition(splits_lan=False)
    lan.start(0, 1)
    assert lan.renew(staying) == {LONG_S}
    assert len(lan.arrive(SIZE)) >= SIZE - 10 - KEPT


@pytest.mark.slow
@pytest.mark.first_case_in_ci
def test_a_server_that_was_declared_down_returns_without_its_sync_link(lan, a):
    staying = lan.arrive(10, at=a)
    take_over(lan, a, 1 - a)
    assert len(lan.arrive(40)) == 40
    lan.partition(splits_lan=False)
    lan.start(a)
    assert (standing(lan, a), lan.phases(1 - a)) == ("demoted", ["interrupted"])
    for _ in range(3):  # the other would have ended these leases after one lease time
        assert lan.renew_by_unicast(staying, a) == {LONG_S}
        assert not lan.arrive(1, at=a)
        assert lan.arrive(SIZE)
        lan.run_for(0.6 * LONG_S)
    lan.partition(False)
    notice(lan)
    assert [standing(lan, number) for number in (0, 1)] == ["current", "current"]
    assert lan.renew(staying, at=1 - a) == {LONG_S}


def test_a_server_that_hears_an_interrupted_partner_does_not_wait(lan, a):
    lan.kill(a)
    lan.run_for(2 * LEAD_S)
    lan.partition(splits_lan=False)
    lan.start(a)
    assert (waits(lan, a), len(lan.arrive(5, at=a))) == (0, 5)


@pytest.mark.first_case_quick
@pytest.mark.first_case_in_ci
@pytest.mark.parametrize("had_clients", [False, True])
def test_two_that_have_declared_each_other_down_meet_on_the_client_link(lan, a, had_clients):
    staying = lan.arrive(6)
    lan.partition()
    notice(lan)
    lan.declare_down(a, at=1 - a)
    lan.declare_down(1 - a, at=a)
    assert len(lan.arrive(3, at=1 - a)) == 3
    assert not had_clients or lan.arrive(1, at=a)
    lan.run_for(LEAD_S + 30)
    lan.partition(splits_lan=False)
    notice(lan)
    assert (standing(lan, a), standing(lan, 1 - a)) == ("demoted", "demoted" if had_clients else "current")
    assert bool(lan.arrive(SIZE)) != had_clients
    assert lan.reboot(staying) == {LONG_S}


@pytest.mark.slow
@pytest.mark.first_case_in_ci
def test_the_partner_dies_during_maintenance_and_is_declared_down(lan, a):
    lan.arrive(6)
    lan.stop(a)
    later = lan.arrive(30)
    assert {lan.granted[client] for client in later} == {LONG_S}
    lan.stopped.add(1 - a)
    lan.start(a)
    lan.declare_down(1 - a, at=a)
    lan.run_for(2 * LEAD_S)
    assert len(lan.arrive(SIZE)) == KEPT
    assert LONG_S / 2 < waits(lan, a) < LONG_S
    lan.run_for(LONG_S)
    assert fills_the_range(lan, 0)


@pytest.mark.first_case_quick
def test_a_server_that_stops_just_after_its_partner_has_died_keeps_its_free_addresses(lan, a):
    lan.arrive(6)
    notice(lan)
    free = lan.nodes[a].subnets.free_here()
    lan.stopped.add(1 - a)
    lan.stop(a)
    lan.start(a)
    assert lan.nodes[a].subnets.free_here() >= free > KEPT


@pytest.mark.first_case_quick
def test_hosts_that_are_reserved_while_the_partner_is_stopped_get_their_addresses(lan, a):
    lan.arrive(6)
    lan.stop(a)
    free = [address for address in range(POOL.prefix + 1, POOL.prefix + SIZE, 3) if address not in lan.held.values()]
    hosts = dict(enumerate(free, 1000))
    lan.edit(Policy(reservations=tuple(Reservation((mac(x),), address=y) for x, y in hosts.items())), at=1 - a)
    assert {client: lan.boot(client) and lan.held[client] for client in hosts} == hosts
    lan.partition(splits_lan=False)
    lan.start(a)
    assert not lan.arrive(1, at=a)


@pytest.mark.slow
@pytest.mark.first_case_in_ci
@pytest.mark.parametrize("history", ["never seen", "released", "leased since"])
@pytest.mark.parametrize("restarts", [False, True])
def test_a_reservation_that_ends_while_the_partner_is_stopped_is_leased_once(lan, a, history, restarts):
    addresses = range(POOL.prefix + 1, POOL.prefix + SIZE, 9)
    hosts = dict(enumerate(addresses, 1000))
    lan.edit(Policy(reservations=tuple(Reservation((mac(x),), address=y) for x, y in hosts.items())))
    for client in hosts if history == "released" else ():
        lan.boot(client)
        lan.release(client)
    lan.run_for(30)
    lan.stop(a)
    lan.run_for(30)
    for client in hosts if history == "leased since" else ():
        lan.boot(client)
    lan.edit(Policy(), at=1 - a)
    if restarts:
        lan.stop(1 - a)
        lan.start(1 - a)
        notice(lan)
    lan.run_for(1.1 * LONG_S)
    assert len(lan.arrive(SIZE)) >= SIZE - len(hosts) - 2 * KEPT
    lan.partition()
    lan.start(a)
    lan.run_for(120)
    assert {client: lan.boot(client, at=a) and lan.held[client] for client in hosts} == hosts


@pytest.mark.first_case_quick
def test_a_server_that_stops_while_it_is_invited_to_a_block_does_not_wait_afterwards(lan, a):
    lan.stop(a)
    lan.start(a)
    lan.nodes[a]._components.sync_receiver.capacity = 0  # it refuses, as in the moment of a stop
    assert len(lan.arrive(SIZE - 20, at=1 - a)) > KEPT
    lan.stop(a)
    lan.start(a)
    assert (waits(lan, a), lan.phases(1 - a)) == (0, ["normal"])


@pytest.mark.first_case_quick
def test_an_ended_reservation_is_free_once_the_partner_knows(lan, a):
    lan.edit(Policy(reservations=(Reservation((mac(1000),), address=POOL.prefix + 20),)))
    lan.stop(a)
    lan.edit(Policy(), at=1 - a)
    lan.start(a)
    lan.edit(Policy(), at=a)
    assert fills_the_range(lan, 0)


@pytest.mark.slow
@pytest.mark.first_case_in_ci
@pytest.mark.parametrize("is_heard", [False, True], ids=["dead", "sync link cut"])
def test_visitors_beside_an_interrupted_partner(lan, a, mode, is_heard):
    lan.arrive(6)
    if is_heard:
        lan.partition(splits_lan=False)
    else:
        lan.stopped.add(a)
    lan.run_for(60)
    served = visit(lan, 5, 15, at=1 - a)
    assert (served[0], served[-1]) == (15, 15)  # it reuses the addresses that it has leased alone


@pytest.mark.slow
@pytest.mark.first_case_in_ci
@pytest.mark.parametrize("servers", [3])
def test_visitors_drain_nothing_beside_one_of_three_that_is_stopped(lan, a):
    lan.arrive(6)
    lan.stop(a)
    for _ in range(2):
        assert len(lan.arrive(40)) == 40
        lan.run_for(1.03 * LONG_S)


@pytest.mark.slow
@pytest.mark.parametrize("servers", [3])
def test_two_of_three_restart_in_turn_while_the_third_is_stopped(lan, a):
    lan.stop(2)
    for number in (a, 1 - a):
        lan.stop(number)
        lan.start(number)
    assert [standing(lan, number) for number in (0, 1)] == ["current", "current"]
    assert len(lan.arrive(SIZE)) >= SIZE - KEPT


@pytest.mark.slow
@pytest.mark.parametrize("servers", [3])
def test_one_of_three_that_was_declared_down_allocates_again_while_the_third_is_stopped(lan, a):
    lan.stop(2)
    lan.kill(a)
    lan.declare_down(a, at=1 - a)
    lan.run_for(LEAD_S + 30)
    lan.start(a)
    assert len(lan.arrive(SIZE)) >= SIZE - KEPT


@pytest.mark.first_case_quick
def test_a_server_that_missed_an_edit_and_hears_its_partner_refuses_none_of_its_leases(lan, a):
    lan.edit(Policy(ranges=(AddressRange(POOL.prefix + 1, POOL.prefix + 20),)))
    lan.stop(a)
    lan.edit(Policy(), at=1 - a)
    clients = lan.arrive(30)
    lan.partition(splits_lan=False)
    lan.start(a)
    assert {kind for client in clients for kind in lan.kinds(c.REQUEST, client, o50=lan.held[client])} == {c.ACK}


@pytest.mark.first_case_quick
def test_a_server_that_cannot_tell_how_long_it_was_off_waits_for_its_partner(lan, a):
    staying = lan.arrive(6)
    lan.stopped.update((0, 1))
    lan.forget_absence(a)
    lan.start(a)
    assert (standing(lan, a), lan.renew(staying), lan.arrive(1)) == ("waiting", {LONG_S}, [])
    lan.declare_down(1 - a, at=a)
    assert lan.arrive(1)
