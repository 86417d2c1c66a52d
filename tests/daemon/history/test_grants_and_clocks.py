"""The history has the right times despite unset clocks and paused machines."""

import pytest

from ddhcp.core import dotted
from ddhcp.store import history_writer
from ddhcp.store.history import CLOCK, PRESENT
from ddhcp.store.periods import HistoryRow
from support.history_lan import DAY_S, EPOCH, POOL
from support.history_site import HOUR_S, LEASE_S, NIGHT_S, about
from support.virtual_lan import mac


def test_a_server_that_returns_with_the_time_of_its_power_cut_invents_no_ack(site):
    lan = site(2, HOUR_S)
    came_at = lan.lease(1, at=0)
    lan.run_for(10)
    lan.crash(0)
    lan.run_for(30)
    lan.declare_down(0, at=1)
    lan.run_for(NIGHT_S)
    lan.power_on(0, -NIGHT_S)
    lan.start(0)
    lan.set_clock(0)
    lan.run_for(30)
    assert lan.periods(0, 1, fields=("began_at",)) == [pytest.approx(came_at, abs=3)]


@pytest.mark.first_case_quick
@pytest.mark.parametrize("is_restarted", [False, True])
@pytest.mark.parametrize("error_s", [-NIGHT_S, -EPOCH], ids=["the time of the power cut", "1970"])
def test_setting_the_clock_corrects_this_boots_entries(site, error_s, is_restarted):
    lan = site(1)
    evening = lan.lease(1)
    lan.crash(0)
    lan.run_for(NIGHT_S)
    lan.power_on(0, error_s)
    lan.start(0)
    morning = [lan.lease(1), lan.lease(2)]
    if is_restarted:
        lan.stop(0)
        lan.start(0)
    lan.set_clock(0)
    lan.run_for(1)
    lan.crash(0)
    lan.power_on(0)
    lan.start(0)
    assert lan.periods(0, 1) == about(evening, evening + LEASE_S + HOUR_S, morning[0], None)
    assert lan.periods(0, 2) == about(morning[1], None)


def test_a_release_before_the_clock_is_set_ends_an_older_period_at_the_right_time(site):
    lan = site(1, lease_s=DAY_S)
    came_at = lan.lease(1)
    lan.crash(0)
    lan.run_for(NIGHT_S)
    lan.power_on(0, -NIGHT_S)
    lan.start(0)
    left_at = lan.time()
    lan.give_back(1, at=0)
    lan.set_clock(0)
    lan.run_for(1)
    assert lan.periods(0, 1) == about(came_at, left_at)


@pytest.mark.slow
def test_a_renewal_at_the_partner_just_before_the_clock_is_set_is_recorded(site):
    lan = site(2, lease_s=DAY_S)
    lan.lease(1, at=0)
    lan.run_for(HOUR_S + 30)
    lan.crash(1)
    lan.power_on(1, -NIGHT_S)
    lan.start(1)
    renewed_at = lan.prolong(1)
    lan.set_clock(1)
    lan.run_for(30)
    assert lan.periods(lan.alone(1), 1, fields=["heard_at"]) == about(renewed_at)


@pytest.mark.slow
def test_a_stored_release_that_an_unset_clock_has_moved_does_not_end_the_next_lease(site):
    lan = site(2, lease_s=HOUR_S)
    lan.lease(1, at=0)
    lan.alone(0)
    lan.give_back(1, at=0)
    lan.crash(0)
    lan.start(1)
    lan.run_for(200)
    lan.lease(1, at=1)
    lan.run_for(300)
    lan.power_on(0, -EPOCH)
    lan.start(0)
    lan.stop(0)
    lan.start(0)
    lan.set_clock(0)
    lan.run_for(30)
    now = int(lan.time())
    assert [len(lan.history(number, dotted(lan.held[1]), at=now - 5)) for number in (0, 1)] == [1, 1]


def test_a_replica_that_an_unset_clock_has_prolonged_hides_no_renewal(site):
    lan = site(2)
    lan.lease(1, at=0)
    lan.run_for(300)
    lan.prolong(1)
    lan.run_for(30)
    lan.crash(0)
    lan.crash(1)
    lan.run_for(NIGHT_S)
    for number in (0, 1):
        lan.power_on(number, -NIGHT_S)
    lan.start(0, 1)
    for number in (0, 1):
        lan.set_clock(number)
    renewed_at = lan.prolong(1)
    lan.run_for(30)
    assert lan.periods(lan.alone(1), 1)[2:] == about(renewed_at, None)


@pytest.mark.slow
def test_a_copy_from_a_board_whose_clock_is_unset_gets_the_right_times(site):
    lan = site(2)
    lan.crash(0)
    lan.crash(1)
    lan.run_for(NIGHT_S)
    lan.power_on(0, -NIGHT_S)
    lan.start(0)
    lan.run_for(200)
    came_at = lan.lease(1)
    lan.give_back(1, at=0)
    lan.run_for(2 * HOUR_S)
    lan.power_on(1)
    lan.start(1)
    assert lan.periods(lan.alone(1), 1) == about(came_at, came_at)


def test_a_pause_of_a_machine_that_has_run_for_days_moves_no_period(site):
    lan = site(1, lease_s=DAY_S)
    came_at = lan.lease(1)
    lan.set_clock(0, 2 * DAY_S)
    lan.run_for(1)
    renewed_at = lan.prolong(1) + 2 * DAY_S
    assert lan.periods(0, 1) == about(came_at, came_at + DAY_S + HOUR_S, renewed_at, None)


def test_the_leases_that_a_partner_stores_again_after_its_pause_are_no_renewals(site):
    lan = site(2, lease_s=DAY_S)
    came_at = lan.lease(1, at=0)
    lan.run_for(30)
    lan.set_clock(lan.alone(0), 2 * DAY_S)
    lan.run_for(1)
    assert lan.periods(0, 1) == about(came_at, came_at + DAY_S + HOUR_S)


def test_setting_the_clock_moves_a_limited_number_of_rows(site, monkeypatch):
    monkeypatch.setattr(history_writer, "MAX_RECENT", 2)
    lan = site(1)
    lan.crash(0)
    lan.power_on(0, -NIGHT_S)
    lan.start(0)
    came_at = []
    for device in range(1, 4):
        came_at.append(lan.lease(device))
        lan.give_back(device, at=0)
    lan.set_clock(0)
    lan.run_for(1)
    assert lan.periods(0, 1)[:1] == about(came_at[0])
    assert lan.periods(0, 3)[:1] == about(came_at[2] - NIGHT_S)


@pytest.mark.parametrize(("error_s", "late_s"), [(0, 0), (DAY_S, 2), (-DAY_S, -1)], ids=["set", "ahead", "behind"])
def test_a_late_page_of_a_peers_recent_rows_is_dated_by_its_clock_if_that_can_be_right(site, error_s, late_s):
    lan = site(1)
    daemon, now = lan._enter(0)
    entries = []
    daemon.runner.row_listeners.append(lambda row: entries.append(HistoryRow(*row.row)))
    clock = HistoryRow(CLOCK, bytes(6), PRESENT, 1000 * (lan.time() - 2 + error_s), None)
    daemon.recorder.copy(bytes(16), [clock, HistoryRow(POOL.prefix, mac(1), PRESENT, PRESENT, PRESENT + 9000)], now - 3)
    assert [each.began_at for each in entries] == [pytest.approx(now - 2 + late_s, abs=0.01)]
