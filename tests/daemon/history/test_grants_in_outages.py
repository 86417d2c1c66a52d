"""The history shows what was granted through restarts, power cuts and splits."""

from dataclasses import replace

import pytest

from ddhcp.core import dotted
from ddhcp.core.policy import Policy, Reservation
from ddhcp.daemon.cluster.history_exchange import HistoryExchange
from ddhcp.dhcp import constants as c
from ddhcp.store.history import EARLIER_ROWS, HistoryQuery, read_periods
from support.history_lan import DAY_S, POOL
from support.history_site import HOUR_S, LEASE_S, MOVED, NIGHT_S, Site, about
from support.virtual_lan import FIRST_SERVER, mac


def test_a_lease_that_a_partner_out_of_reach_has_renewed_does_not_end_with_its_copy(site):
    lan = site(2)
    lan.lease(1, at=0)
    lan.run_for(30)
    lan.partition()
    lan.run_for(270)
    renewed_at = lan.prolong(1)
    lan.run_for(LEASE_S - 100)
    assert read_periods(lan.machines[1].path, HistoryQuery(lan.held[1]))[0].until >= renewed_at + LEASE_S


@pytest.mark.slow
def test_a_renewal_that_a_crash_has_kept_from_the_partner_still_counts(site):
    lan = site(2)
    lan.lease(1, at=0)
    lan.run_for(300)
    renewed_at = lan.prolong(1)
    lan.crash(0)
    lan.run_for(100)
    lan.start(0)
    lan.run_for(2 * HOUR_S)
    assert renewed_at + LEASE_S <= lan.periods(1, 1)[1] < renewed_at + LEASE_S + HOUR_S


@pytest.mark.parametrize("halt", [Site.stop, Site.crash])
def test_a_restart_does_not_forget_an_unwritten_renewal(site, halt):
    lan = site(1)
    came_at = lan.lease(1)
    lan.run_for(300)
    renewed_at = lan.prolong(1)
    halt(lan, 0)
    restarted_at = lan.time()
    lan.start(0)
    lan.run_for(2 * HOUR_S)
    began_at, ended_at = lan.periods(0, 1)
    assert [began_at] == about(came_at)
    assert renewed_at + LEASE_S <= ended_at < restarted_at + 1.1 * LEASE_S


@pytest.mark.slow
@pytest.mark.parametrize("halt", [Site.stop, Site.crash])
def test_a_lease_that_runs_out_after_a_restart_of_both_partners_gets_an_end(site, halt):
    lan = site(2)
    lan.lease(1, at=0)
    lan.run_for(300)
    renewed_at = lan.prolong(1)
    for number in (0, 1):
        halt(lan, number)
    for number in (0, 1):
        lan.start(number)
    lan.run_for(2 * HOUR_S)
    for asked in (0, 1):
        assert renewed_at + LEASE_S - 3 <= lan.periods(asked, 1)[1] <= renewed_at + LEASE_S + HOUR_S


@pytest.mark.slow
def test_a_renewal_that_only_a_lost_store_had_still_counts_after_the_partners_restart(site):
    lan = site(2)
    lan.lease(1, at=0)
    lan.run_for(300)
    renewed_at = lan.prolong(1)
    lan.crash(0)
    lan.machines[0].path.unlink()
    lan.stop(1)
    for number in (0, 1):
        lan.start(number)
    lan.run_for(2 * HOUR_S)
    assert lan.periods(1, 1)[1] >= renewed_at + LEASE_S - 3


def test_a_lease_that_has_ended_in_a_power_cut_is_not_stretched_to_the_devices_return(site):
    lan = site(1)
    came_at = lan.lease(1)
    lan.crash(0)
    lan.run_for(NIGHT_S)
    lan.power_on(0)
    lan.start(0)
    back_at = lan.lease(1)
    assert lan.periods(0, 1) == about(came_at, came_at + LEASE_S + HOUR_S, back_at, None)


@pytest.mark.parametrize("error_s", [0, -4 * HOUR_S], ids=["right clock", "unset clock"])
def test_a_returning_server_copies_what_it_has_missed(site, error_s):
    lan = site(2, lease_s=DAY_S)
    lan.lease(1, at=0)
    lan.run_for(30)
    lan.stop(1)
    came_at = lan.lease(2, at=0)
    lan.run_for(100)
    lan.give_back(2, at=0)
    lan.run_for(4 * HOUR_S)
    lan.prolong(1)
    lan.power_on(1, error_s)
    lan.start(1)
    lan.set_clock(1)
    lan.run_for(30)
    assert lan.periods(0, 2) == lan.periods(lan.alone(1), 2) == about(came_at, came_at + 100)


@pytest.mark.slow
@pytest.mark.parametrize("restarts", [False, True])
def test_a_server_that_was_cut_off_copies_what_it_has_missed(site, restarts):
    lan = site(2)
    lan.partition()
    lan.run_for(200)
    came_at = lan.lease(1, at=0)
    lan.run_for(2 * LEASE_S)
    if restarts:  # its own entries then end long after those that it lacks
        lan.run_for(2 * HOUR_S)
        lan.lease(2, at=1)
        lan.crash(1)
        lan.start(1)
    lan.partition(is_cut=False)
    lan.run_for(200)
    began_at, ended_at = lan.periods(lan.alone(1), 1)
    assert [began_at] == about(came_at)
    assert 0 <= ended_at - came_at - lan.granted[1] < 30  # when the address was freed


@pytest.mark.slow
def test_a_shortened_lease_that_was_renewed_beyond_a_cut_does_not_end_with_its_last_known_ack(site):
    lan = site(2, lease_s=4 * HOUR_S)
    lan.reboot_servers()
    came_at = lan.lease(1, at=0)
    lan.run_for(30)
    lan.set_lease_time(LEASE_S)
    lan.run_for(300)
    lan.prolong(1)
    lan.run_for(60)
    lan.partition(splits_lan=False)
    lan.keep_renewing([1], 2 * HOUR_S, at=0)
    ends_at = lan.prolong(1) + lan.granted[1]
    lan.run_for(4 * HOUR_S)
    lan.partition(False)
    lan.run_for(200)
    began_at, ended_at = lan.periods(0, 1)
    assert [began_at] == about(came_at)
    assert ends_at - 3 <= ended_at <= ends_at + HOUR_S + 3


@pytest.mark.slow
def test_an_older_ack_does_not_end_a_lease_that_was_renewed_in_a_cut_before_a_crash(site):
    lan = site(2, HOUR_S)
    lan.lease(1, at=1)
    lan.run_for(HOUR_S / 2)
    known_at = lan.prolong(1)
    lan.run_for(HOUR_S / 2 - 20)
    lan.partition()
    lan.run_for(20)
    lan.prolong(1)
    lan.run_for(100)
    lan.crash(0)
    lan.start(0)
    lan.run_for(500)
    lan.partition(False)
    lan.run_for(known_at + HOUR_S + 300 - lan.time())
    assert [lan.periods(number, 1, fields=("ended_at",))[-1] for number in (0, 1)] == [None, None]


@pytest.mark.slow
def test_renewals_beside_a_dead_partner_add_no_periods(site):
    lan = site(2, lease_s=HOUR_S)
    lan.lease(1, at=0)
    lan.crash(1)
    lan.keep_renewing([1], 4 * HOUR_S, at=0)
    assert len(read_periods(lan.machines[0].path, HistoryQuery(lan.held[1]))) == 1


@pytest.mark.slow
@pytest.mark.parametrize(("missing", "copies"), [((), 0), ((2,), 2 * 10)])
def test_reachable_servers_copy_only_while_another_is_missing_and_only_the_latest(site, monkeypatch, missing, copies):
    lan = site(3)
    for number in missing:
        lan.crash(number)
    lan.run_for(HOUR_S)
    queries = []
    copy = HistoryExchange.copy
    monkeypatch.setattr(HistoryExchange, "copy", lambda *given: queries.append(given[2]) or copy(*given))
    lan.run_for(600)
    assert len(queries) == pytest.approx(copies, rel=0.2)
    assert all(query.until < 400 for query in queries)


@pytest.mark.slow
def test_after_a_cut_a_server_copies_what_its_partner_has_got_from_a_third(site):
    lan = site(3, lease_s=DAY_S)
    came_at = lan.lease(1, at=0)
    lan.run_for(30)
    lan.crash(1)
    lan.crash(2)
    lan.run_for(30)
    later_at = lan.lease(2, at=0)
    lan.crash(0)
    lan.run_for(2 * HOUR_S)
    lan.start(1, 2)
    lan.run_for(100)
    lan.cut = lambda sender, receiver: 1 in (sender, receiver)
    lan.start(0)
    lan.run_for(200)
    lan.crash(0)
    lan.partition(False)
    lan.run_for(200)
    assert lan.periods(lan.alone(1), 1)[:1] + lan.periods(1, 2)[:1] == about(came_at, later_at)


@pytest.mark.slow
def test_a_period_is_whole_from_any_of_its_moments_after_many_restarts(site):
    lan = site(1, lease_s=DAY_S)
    came_at = lan.lease(1)
    for _ in range(EARLIER_ROWS + 2):
        lan.stop(0)
        lan.start(0)
        renewed_at = lan.prolong(1)
    assert lan.periods(0, 1) == about(came_at, None)
    for at in (came_at + 5, renewed_at - 2, renewed_at):
        assert lan.history(0, dotted(lan.held[1]), int(at)) == lan.history(0, dotted(lan.held[1]))


def test_turning_the_history_on_at_a_restart_shows_the_running_leases(site):
    lan = site(1)
    lan.set_retention(0, 0)
    came_at = lan.lease(1)
    lan.run_for(100)
    lan.stop(0)
    lan.start(0)
    assert lan.periods(0, 1) == about(came_at, None)
    assert lan.periods(0, 1, fields=("node",)) == ["server0"]


@pytest.mark.first_case_quick
@pytest.mark.parametrize("asked", [0, 1])
@pytest.mark.parametrize("wanted_s", [[DAY_S, LEASE_S], [DAY_S, LEASE_S, DAY_S]], ids=["shortened", "long again"])
def test_the_length_of_the_last_ack_outlasts_a_crash_of_both_servers(site, asked, wanted_s):
    lan = site(2, lease_s=DAY_S)
    lan.lease(1, at=0)
    for lease_s in wanted_s:
        lan.run_for(20)
        renewal = {"ciaddr": lan.held[1], "options": [(c.OPT_LEASE_TIME, lease_s)], "to": FIRST_SERVER}
        assert lan.exchange(c.REQUEST, 1, 0, **renewal).lease_time_s == lease_s
        ends_at = lan.time() + lease_s
    lan.run_for(20)
    lan.crash(0)
    lan.crash(1)
    lan.run_for(2 * DAY_S)
    lan.start(asked)
    assert ends_at <= lan.periods(asked, 1)[1] <= ends_at + HOUR_S + 3


@pytest.mark.slow
def test_a_short_lease_that_a_restarted_partner_revives_keeps_its_end(site):
    lan = site(2, lease_s=2 * HOUR_S)
    lan.lease(1, at=0)
    lan.run_for(2 * HOUR_S - 300)
    renewal = {"ciaddr": lan.held[1], "options": [(c.OPT_LEASE_TIME, LEASE_S)], "to": FIRST_SERVER}
    assert lan.exchange(c.REQUEST, 1, 0, **renewal).lease_time_s == LEASE_S
    ends_at = lan.time() + LEASE_S
    lan.run_for(20)
    lan.crash(1)
    lan.run_for(LEASE_S)
    lan.start(1)
    lan.stop(1)
    lan.start(1)
    lan.crash(0)
    lan.crash(1)
    lan.run_for(DAY_S)
    lan.start(1)
    assert lan.periods(1, 1)[1] <= ends_at + HOUR_S + 3


@pytest.mark.first_case_quick
@pytest.mark.parametrize("has_crashed", [True, False])
def test_an_end_that_a_crash_has_hidden_stays_an_upper_limit(site, has_crashed):
    lan = site(2)
    lan.lease(1, at=0)
    lan.run_for(100)
    if has_crashed:
        for number in (0, 1):
            lan.crash(number)
        lan.start(0, 1)
    lan.stop(0)
    lan.crash(1)
    lan.start(0)
    inspect = lan.nodes[0].inspect
    assert inspect.may_end_sooner(inspect.record(lan.held[1])) == has_crashed
    lan.run_for(2 * HOUR_S)
    assert lan.periods(0, 1, fields=["at_most"]) == [True]


@pytest.mark.slow
def test_a_reserved_lease_that_runs_out_on_one_side_of_a_cut_goes_on_at_the_other(phone):
    phone.reboot_servers()
    phone.lease(2, at=0)  # so that this server can free the address alone
    phone.give_back(2, at=0)
    phone.partition(splits_lan=False)
    phone.run_for(200)
    came_at = phone.lease(1, at=0)
    phone.run_for(HOUR_S / 2)
    ends_at = phone.lease(1, at=1) + phone.granted[1]
    phone.run_for(2 * HOUR_S)
    phone.partition(False)
    phone.run_for(100)
    began_at, ended_at = phone.periods(0, 1)
    assert [began_at] == about(came_at)
    assert ended_at >= ends_at - 3


@pytest.mark.parametrize("busy", [0, 1])
def test_after_a_split_the_mac_address_with_the_last_ack_keeps_the_lease(phone, busy):
    phone.lease(1, at=0)
    phone.run_for(30)
    phone.partition(splits_lan=False)
    for device in (2, 1, 2, 1):  # so that this server's record is of a later generation
        phone.lease(device, at=busy)
    phone.run_for(300)
    last = phone.lease(2, at=1 - busy)
    phone.run_for(100)
    phone.partition(False)
    phone.run_for(150)
    for asked in (0, 1):
        assert phone.nodes[asked].inspect.record_of(mac(2).ljust(16, b"\0")).address == phone.held[2]
        assert phone.periods(asked, 1)[-1:] + phone.periods(asked, 2)[-2:] == about(last, last, None)


def test_a_lease_that_has_run_out_beside_a_dead_partner_is_not_joined_with_the_next(site):
    """Otherwise the period would cover a device that a server beyond a cut has served in between."""
    lan = site(2, policy=Policy(reservations=(Reservation((mac(1),), address=POOL.prefix + 20),)))
    lan.lease(1, at=0)
    lan.alone(0)
    lan.run_for(2 * LEASE_S)
    back_at = lan.lease(1, at=0)
    assert [read_periods(lan.machines[0].path, HistoryQuery(mac(1)))[0].began_at] == about(back_at)


def test_a_server_whose_copy_of_a_history_may_have_missed_a_moved_period_copies_once_more(site, monkeypatch):
    lan = site(2)
    lan.run_for(200)
    lan.stop(1)
    queries = []
    copy = HistoryExchange.copy
    monkeypatch.setattr(HistoryExchange, "copy", lambda *given: queries.append(given[2]) or copy(*given))
    lan.run_for(200)
    lan.start(1)
    lan.run_for(600)
    assert [query.until < 400 for query in queries] == [False, False, True, True]


def test_a_lease_that_ran_out_in_a_power_cut_has_no_exact_end_when_its_device_takes_another_address(site):
    lan = site(1)
    lan.lease(1)
    former = dotted(lan.held[1])
    lan.crash(0)
    lan.run_for(2 * LEASE_S)
    lan.power_on(0, error_s=-2 * LEASE_S)  # so the stored lease seems to run
    lan.launch(0, replace(lan.nodes[0].config, policy=MOVED))
    lan.set_clock(0)
    lan.run_for(30)
    lan.lease(1)
    lan.run_for(2)
    assert [period["at_most"] for period in lan.history(0, former)] == [True]


@pytest.mark.parametrize("last", [0, 1])
def test_of_two_devices_that_the_sides_of_a_split_serve_over_a_second_apart_the_later_stays(phone, last):
    phone.machines[last].skew_s = -0.4
    phone.run_for(100)
    phone.partition()
    phone.run_for(100)
    phone.lease(1, at=1 - last)
    phone.run_for(1.5)
    came_at = phone.lease(2, at=last)
    phone.partition(False)
    phone.run_for(100)
    for asked in (0, 1):
        assert phone.periods(asked, 1)[1:] + phone.periods(asked, 2) == about(came_at, came_at, None)


def test_a_copy_of_a_returning_partners_running_period_ends_when_the_address_is_free(site):
    lan = site(2)
    lan.machines[1].skew_s = 1
    lan.reboot_servers()  # so the copy has milliseconds, by whose rounding it is the later sign of the device
    lan.run_for(100)
    lan.lease(1, at=0)
    lan.run_for(300)
    lan.prolong(1)
    lan.run_for(30)
    lan.crash(1)
    lan.run_for(2 * LEASE_S)
    lan.start(1)
    lan.run_for(1.5 * LEASE_S)
    assert lan.nodes[0].inspect.is_free(lan.held[1])
    assert lan.periods(lan.alone(0), 1, fields=("at_most",)) == [True]
