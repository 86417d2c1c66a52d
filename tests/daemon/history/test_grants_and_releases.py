"""A release ends a period, at its own time, also for a server that has missed it."""

import pytest

from ddhcp.core import dotted
from ddhcp.dhcp import Message
from ddhcp.dhcp import constants as c
from support.history_lan import DAY_S
from support.history_site import HOUR_S, LEASE_S, about
from support.virtual_lan import FIRST_SERVER, mac


@pytest.mark.slow
@pytest.mark.parametrize(("splits_lan", "back_to"), [(False, 0), (False, 1), (True, 0)])
def test_a_lease_that_was_released_beyond_a_cut_is_not_joined_with_the_next(site, splits_lan, back_to):
    lan = site(2, lease_s=DAY_S)
    came_at = lan.lease(1, at=0)
    lan.run_for(30)
    lan.partition(splits_lan=splits_lan)
    lan.run_for(200)
    left_at = lan.time()
    lan.give_back(1, at=0)
    lan.run_for(2 * HOUR_S)
    back_at = lan.lease(1, at=back_to)
    lan.partition(False)
    lan.run_for(200)
    assert lan.periods(1, 1) == about(came_at, left_at, back_at, None)


@pytest.mark.slow
def test_while_one_of_three_is_missing_the_others_learn_of_each_others_releases(site):
    lan = site(3, lease_s=DAY_S)
    came_at = lan.lease(1, at=0)
    lan.run_for(30)
    lan.crash(2)
    lan.run_for(HOUR_S)
    left_at = lan.time()
    lan.give_back(1, at=0)
    lan.run_for(100)
    assert lan.periods(lan.alone(1), 1) == about(came_at, left_at)


def release_while_one_is_down(lan):
    """Let a device come, and leave once server 1 has stopped. Returns both times."""
    came_at = lan.lease(1, at=0)
    lan.run_for(30)
    lan.stop(1)
    left_at = lan.time()
    lan.give_back(1, at=0)
    return came_at, left_at


@pytest.mark.slow
def test_a_lease_that_was_released_while_a_server_was_down_is_not_joined_with_the_next(site):
    lan = site(2, lease_s=DAY_S)
    came_at, left_at = release_while_one_is_down(lan)
    lan.run_for(2 * HOUR_S)
    back_at = lan.lease(1, at=0)
    lan.start(1)
    lan.run_for(HOUR_S + 100)
    assert lan.periods(lan.alone(1), 1) == about(came_at, left_at, back_at, None)


@pytest.mark.slow
@pytest.mark.parametrize("is_rebooted", [False, True])
def test_a_server_that_has_missed_a_release_and_returns_alone_does_not_hide_it(site, is_rebooted):
    lan = site(2, lease_s=DAY_S)
    came_at, left_at = release_while_one_is_down(lan)
    lan.run_for(HOUR_S)
    lan.stop(0)
    lan.start(1)
    back_at = lan.prolong(1, at=1)
    lan.run_for(HOUR_S)
    if is_rebooted:
        lan.crash(1)
        lan.power_on(1)
        lan.start(1)
    lan.start(0)
    for asked in (0, 1):
        assert lan.periods(asked, 1) == about(came_at, left_at, back_at, None)
        assert lan.history(asked, dotted(lan.held[1]), int(left_at) + 600) == []


def test_a_release_and_a_new_lease_within_seconds_are_two_periods(site):
    lan = site(1)
    lan.stop(0)
    lan.power_on(0)
    lan.start(0)
    came_at = lan.lease(1)
    lan.run_for(60)
    left_at = lan.time()
    options = {c.OPT_MESSAGE_TYPE: bytes((c.RELEASE,)), 54: FIRST_SERVER.to_bytes(4, "big")}
    lan.client_sends(0, Message(chaddr=mac(1).ljust(16, b"\0"), ciaddr=lan.held[1], options=options))
    lan.run_for(1.5)
    back_at = lan.lease(1)
    assert lan.periods(0, 1) == about(came_at, left_at, back_at, None)


@pytest.mark.parametrize("asked", [0, 1])
def test_a_release_that_has_waited_is_dated_by_its_arrival(site, asked):
    lan = site(2)
    began_at = lan.lease(1, at=0)
    lan.run_for(100)
    lan.release_after_a_wait(1, at=0)
    released_at = lan.time()
    lan.run_for(100)
    assert lan.periods(asked, 1) == about(began_at, released_at)


def test_a_release_beyond_a_cut_is_not_dated_by_the_end_of_the_cut(site):
    lan = site(2, lease_s=DAY_S)
    came_at = lan.lease(1, at=0)
    lan.run_for(100)
    lan.partition()
    lan.run_for(100)
    left_at = lan.time()
    lan.give_back(1, at=0)
    lan.run_for(200)
    lan.partition(False)
    lan.run_for(100)
    assert lan.periods(1, 1, fields=("began_at", "ended_at", "at_most")) == about(came_at, left_at, False)


def test_a_release_in_a_servers_absence_is_not_dated_by_its_return(site):
    lan = site(2)
    lan.lease(1, at=0)
    lan.crash(1)
    lan.run_for(100)
    lan.give_back(1, at=0)
    lan.lease(1, at=0)
    lan.run_for(100)
    left_at = lan.time()
    lan.give_back(1, at=0)
    lan.run_for(2 * LEASE_S)
    lan.start(1)
    assert lan.periods(1, 1, fields=("ended_at", "at_most"))[-2:] == about(left_at, False)


def test_a_devices_own_release_is_exact_after_a_restart_too(site):
    lan = site(1)
    lan.lease(1)
    lan.reboot_servers()
    left_at = lan.time()
    lan.give_back(1, at=0)
    assert lan.periods(0, 1, fields=("ended_at", "at_most")) == about(left_at, False)


@pytest.mark.parametrize("at", [0, 1])
def test_a_release_ends_a_period_that_a_new_server_has_only_copied(site, at):
    lan = site(2, lease_s=DAY_S)
    came_at = lan.lease(1, at=0)
    lan.reboot_servers()  # so the new server learns of no ACK
    lan.crash(1)
    lan.new_machine(1, HOUR_S)
    lan.start(1)
    lan.run_for(200)
    left_at = lan.time()
    lan.give_back(1, at=at)
    assert lan.periods(lan.alone(1), 1, fields=("began_at", "ended_at", "at_most")) == about(came_at, left_at, at == 0)


@pytest.mark.parametrize("verdict", ["retire", "declare_down"])
def test_a_release_that_waits_for_a_dead_partner_is_not_dated_by_the_operators_verdict(site, verdict):
    lan = site(3, lease_s=HOUR_S)
    came_at = lan.lease(1, at=0)
    lan.run_for(100)
    lan.crash(1)
    lan.run_for(200)
    left_at = lan.time()
    lan.give_back(1, at=0)
    lan.run_for(200)
    getattr(lan, verdict)(1, at=0)
    lan.run_for(100)
    assert lan.periods(2, 1) == about(came_at, left_at)
