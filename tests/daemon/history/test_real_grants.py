"""The history shows what was granted, through restarts, outages and unset clocks, and at little cost in writes."""

import sqlite3
from contextlib import ExitStack, closing
from dataclasses import replace

import pytest

from ddhcp.core import dotted
from ddhcp.core import events as e
from ddhcp.core.policy import Policy, Reservation
from ddhcp.daemon.cluster.history_exchange import HistoryExchange
from ddhcp.daemon.names.leases import LocalLeases
from ddhcp.dhcp import Message
from ddhcp.dhcp import constants as c
from ddhcp.store import history_writer
from ddhcp.store.history import CLOCK, EARLIER_ROWS, PRESENT, HistoryQuery, read_periods
from ddhcp.store.periods import UNKNOWN_NODE, HistoryRow, combined
from support.api_host import Host
from support.history_lan import DAY_S, EPOCH, POOL, RETENTION_S, HistoryLan
from support.virtual_lan import FIRST_SERVER, VirtualLan, mac

HOUR_S = 3600
NIGHT_S = 12 * HOUR_S
LEASE_S = 600
MOVED = Policy(reservations=(Reservation((mac(1),), address=POOL.prefix + 20),))


class Site(HistoryLan):
    def time(self):
        return EPOCH + self.now

    def start(self, *numbers):
        for number in numbers:
            self.launch(number, self.nodes[number].config)
        self.run_for(30)

    def reboot_servers(self):
        """Boot all servers, whose new rows are then recent."""
        numbers = self.running()
        for number in numbers:
            self.stop(number)
            self.power_on(number)
        self.start(*numbers)

    def lease(self, device, at=None):
        """Let a device get a lease, and return when that was."""
        assert self.boot(device, at) or self.boot(device, at)
        return EPOCH + self.answers[0].at

    def prolong(self, device, at=0):
        assert 0 not in self.renew_by_unicast([device], at)
        return self.time()

    def release_after_a_wait(self, device, at):
        """Give a server a RELEASE that has waited in its socket."""
        options = {c.OPT_MESSAGE_TYPE: bytes((c.RELEASE,))}
        release = Message(chaddr=mac(device).ljust(16, b"\0"), ciaddr=self.held[device], options=options)
        self.feed(at, e.DhcpReceived("client0", release.encode(), 0, FIRST_SERVER + at, waited_s=0.3))
        self.release(self.held[device])

    def periods(self, number, device, *, fields=("began_at", "ended_at")):
        """Return some fields of a device's periods, oldest first, in one list."""
        return [row[field] for row in reversed(self.history(number, mac(device).hex(":"))) for field in fields]

    def alone(self, number):
        """Let the other servers die, so that only one history answers."""
        for other in set(self.running()) - {number}:
            self.crash(other)
        self.run_for(200)
        return number


def about(*times):
    return pytest.approx(list(times), abs=3)


@pytest.fixture
def site(tmp_path, monkeypatch):
    with ExitStack() as stack:
        yield lambda servers, lease_s=LEASE_S, **settings: stack.enter_context(
            closing(Site(tmp_path, monkeypatch, servers, lease_time_s=lease_s, **settings))
        )


@pytest.mark.parametrize("asked", [0, 1])
def test_without_an_outage_each_server_knows_the_exact_ends(site, asked):
    lan = site(2)
    came_at = [lan.lease(1, at=0), lan.lease(2, at=0)]
    lan.run_for(300)
    renewed_at = lan.prolong(1)
    lan.give_back(2, at=0)
    lan.run_for(2 * LEASE_S)
    lan.alone(asked)
    lan.stop(asked)
    lan.start(asked)
    assert lan.periods(asked, 1) == about(came_at[0], renewed_at + LEASE_S)
    assert lan.periods(asked, 2) == about(came_at[1], renewed_at)


@pytest.mark.slow
@pytest.mark.parametrize("asked", [0, 1])
def test_a_lease_whose_address_stays_a_regulars_ends_at_its_expiry(site, asked):
    lan = site(2, HOUR_S)
    lan.sent_names = {1: b"laptop"}
    came_at = lan.lease(1, at=0)
    residents = range(2, 17)  # they fill half of the range
    assert all(lan.lease(device, at=1) for device in residents)
    lan.reboot_servers()  # after which every device counts as a regular
    ends_at = lan.prolong(1) + HOUR_S
    hooks = []
    lan.machines[0].daemon.runner.listeners.append(lambda call: hooks.append((*call[:2], lan.time())))
    names = LocalLeases(lan.nodes[asked], lambda lease: b"", lambda: lan._enter(asked)[1])
    lan.run_for(HOUR_S - 10)
    assert any(page.leases for page in names.pages(0))
    lan.run_for(20)
    assert not any(page.leases for page in names.pages(0))
    assert lan.periods(asked, 1) == about(came_at, ends_at)
    lan.run_for(HOUR_S)
    assert lan.nodes[asked].inspect.is_kept(lan.held[1])
    assert lan.periods(lan.alone(asked), 1) == about(came_at, ends_at)
    address = dotted(lan.held[1])
    assert [call for call in hooks if address in call] == [("release", address, pytest.approx(ends_at, abs=3))]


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


@pytest.mark.slow
@pytest.mark.parametrize("is_restarted", [False, True])
def test_the_join_of_a_new_server_is_no_renewal(site, is_restarted):
    lan = site(2, lease_s=DAY_S)
    came_at = lan.lease(1, at=1)
    lan.run_for(HOUR_S)
    lan.crash(1)
    if is_restarted:
        lan.stop(0)
        lan.start(0)
    lan.new_machine(1, 60)
    lan.launch(1, lan.nodes[1].config, retention_s=0)
    lan.run_for(30)
    lan.set_retention(1, RETENTION_S)
    lan.run_for(30)
    fields = ("began_at", "heard_at", "ended_at")
    assert lan.periods(0, 1, fields=fields) == about(came_at, came_at, None)
    assert lan.periods(lan.alone(1), 1, fields=fields) == about(came_at, came_at, None)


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
@pytest.mark.parametrize("servers", [1, 2])
def test_renewals_cause_no_commits_for_the_history(tmp_path, monkeypatch, servers):
    def commits(retention_s):
        (tmp_path / str(retention_s)).mkdir()
        with closing(Site(tmp_path / str(retention_s), monkeypatch, servers, lease_time_s=HOUR_S)) as lan:
            for number in range(servers):
                lan.set_retention(number, retention_s)
            devices = lan.arrive(10, at=0)
            for _ in range(6):
                lan.run_for(28 * 60)
                lan.renew_by_unicast(devices, 0)
            return sum(machine.daemon.store.commits for machine in lan.machines.values())

    prunings = 3 * servers
    assert commits(RETENTION_S) <= commits(0) + prunings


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


@pytest.mark.parametrize("granter", [0, 1])
def test_explain_doubts_an_end_only_until_the_next_renewal(granter):
    lan = VirtualLan(lease_time_s=60)
    assert lan.boot(1, at=0)
    lan.run_for(5)
    lan.stopped.update((0, 1))
    lan.run_for(5)
    lan.start(0, 1)
    host = Host(lan, granter)
    assert "may have ended sooner" in str(host.ask("explain", subject=dotted(lan.held[1])))
    assert lan.renew_by_unicast([1], granter) == {60}
    assert "may have ended sooner" not in str(host.ask("explain", subject=dotted(lan.held[1])))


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


def test_a_period_keeps_the_name_of_a_reservation_that_is_removed(site):
    lan = site(2, policy=Policy(reservations=(Reservation((mac(1),), hostname=b"printer"),)))
    lan.lease(1, at=0)
    lan.give_back(1, at=0)
    lan.reconfigure(policy=Policy())
    assert lan.periods(lan.alone(1), 1, fields=("hostname",)) == ["printer"]


def test_a_renewal_just_before_the_expiry_reaches_the_partner_in_time(site):
    lan = site(2)
    came_at = lan.lease(1, at=0)
    lan.run_for(came_at + LEASE_S - 8 - lan.time())
    lan.prolong(1)
    lan.run_for(30)
    assert lan.periods(lan.alone(1), 1) == about(came_at, None)


def test_explain_does_not_doubt_an_end_that_was_stored_exactly():
    lan = VirtualLan(1, lease_time_s=3600, renewal_slack_s=0)
    assert lan.boot(1)
    lan.stop(0)
    lan.start(0)
    said = str(Host(lan, 0).ask("explain", subject=dotted(lan.held[1])))
    assert "is leased to" in said
    assert "sooner" not in said


@pytest.mark.parametrize("asked", [0, 1])
def test_a_reserved_address_is_served_by_the_server_that_sent_the_ack(site, asked):
    lan = site(2)
    lan.lease(2, at=0)
    address = lan.held[2] ^ 1  # in the same block
    lan.reconfigure(policy=Policy(reservations=(Reservation((mac(1),), address=address),)))
    lan.run_for(30)
    lan.lease(1, at=1)
    lan.run_for(30)
    assert lan.periods(lan.alone(asked), 1, fields=("address", "node")) == [dotted(address), "server1"]


def test_a_server_does_not_claim_the_leases_of_a_peer_whose_name_it_has_forgotten(site):
    lan = site(1)
    row = HistoryRow(POOL.prefix, mac(1), lan.time() - 90, lan.time() - 30, lan.time() - 30)
    lan.machines[0].daemon.recorder.copy(bytes(range(16)), [row], 0.0)
    lan.wake(0)
    assert lan.periods(0, 1, fields=("node",)) == [None]


def test_a_new_server_does_not_take_the_bearer_of_a_shortened_lease_for_its_granter(site):
    lan = site(2, lease_s=DAY_S)
    lan.lease(1, at=1)
    lan.set_lease_time(NIGHT_S)
    lan.prolong(1, at=1)
    lan.run_for(30)
    lan.set_retention(lan.alone(0), 0)
    lan.new_machine(1, 60)
    lan.start(1)
    assert lan.periods(1, 1, fields=("node",)) == [None]


@pytest.mark.parametrize(("began_at", "until"), [(100.04, 900), (50, 100.04)])
def test_a_period_of_under_a_second_does_not_end_one_that_a_peer_has_heard_in_that_second(began_at, until):
    rows = [HistoryRow(1, b"m", min(100, began_at - 1e-3), 100, 900), HistoryRow(1, b"m", began_at, 100.04, 100.04)]
    assert [row.until for row in combined(rows)] == [until]


def test_an_entry_that_names_no_server_does_not_hide_one():
    rows = [HistoryRow(1, b"m", 0, 0, 99, node=b"attic"), HistoryRow(1, b"m", 9, 9, 99, node=UNKNOWN_NODE)]
    assert combined(rows)[0].node == b"attic"


def test_two_servers_that_have_served_a_device_name_the_same_one():
    def named(*reports):
        rows = (HistoryRow(1, b"m", *times, None, node=name) for name, *times in reports)
        return combined(rows)[0].node

    # A peer reports whole seconds, so its row seems to begin first.
    assert named((b"p", 1.5, 9.5), (b"q", 1, 9)) == named((b"p", 1, 9), (b"q", 1.5, 9.5))
    assert named((b"p", 1.5, 20), (b"q", 1, 9)) == b"p"


@pytest.fixture
def phone(site):
    """A pair with an address for the name "phone", which devices 1 and 2 send."""
    lan = site(2, HOUR_S, policy=Policy(reservations=(Reservation(address=POOL.prefix + 20, hostnames=(b"phone",)),)))
    lan.sent_names = {1: b"phone", 2: b"phone"}
    lan.expects_duplicates = True
    return lan


@pytest.mark.slow
def test_a_partners_grant_to_the_former_mac_address_does_not_date_the_next(phone):
    first = phone.lease(1, at=1)
    phone.run_for(300)
    second = phone.lease(2, at=0)
    phone.run_for(300)
    phone.crash(0)
    phone.run_for(30)
    phone.new_machine(0, HOUR_S)
    phone.start(0)
    assert phone.periods(0, 1) + phone.periods(0, 2) == about(first, second, second, None)


@pytest.mark.slow
@pytest.mark.parametrize("off_s", [300, 2 * HOUR_S], ids=["running", "over"])
def test_an_outdated_record_of_the_former_mac_address_neither_ends_a_period_nor_begins_one(phone, off_s):
    phone.crash(1)
    for device in (1, 2, 1):  # so that this server's record is of a later generation
        last = phone.lease(device, at=0)
    phone.crash(0)
    phone.start(1)
    phone.run_for(off_s)
    phone.lease(2, at=1)
    phone.start(0)
    phone.run_for(60)
    phone.crash(0)
    phone.new_machine(0, HOUR_S)
    phone.start(0)
    assert phone.periods(1, 1, fields=("began_at", "heard_at"))[-2:] == about(last, last)
    assert phone.history(1, dotted(phone.held[2]), at=int(phone.time()) - 5)[0]["mac"] == mac(2).hex(":")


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


@pytest.mark.parametrize("servers", [1, 2])
def test_a_lease_is_in_its_row_while_it_runs_and_then_is_one_row_of_the_history(site, servers):
    def periods():
        with closing(sqlite3.connect(lan.machines[0].path)) as db:
            return [db.execute(f"select count(*) from {table}").fetchone()[0] for table in ("running", "past")]

    lan = site(servers, renewal_slack_s=0)
    lan.run_for(100)
    came_at = lan.lease(1, at=0)
    lan.run_for(200)
    renewed_at = lan.prolong(1)
    lan.run_for(30)
    assert periods() == [1, 0]
    assert lan.periods(0, 1, fields=("began_at", "heard_at", "ended_at")) == about(came_at, renewed_at, None)
    lan.give_back(1, at=0)
    lan.run_for(30)
    assert periods() == [0, 1]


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


@pytest.mark.parametrize("asked", [0, 1])
def test_a_release_that_has_waited_is_dated_by_its_arrival(site, asked):
    lan = site(2)
    began_at = lan.lease(1, at=0)
    lan.run_for(100)
    lan.release_after_a_wait(1, at=0)
    released_at = lan.time()
    lan.run_for(100)
    assert lan.periods(asked, 1) == about(began_at, released_at)


@pytest.mark.parametrize(("error_s", "late_s"), [(0, 0), (DAY_S, 2), (-DAY_S, -1)], ids=["set", "ahead", "behind"])
def test_a_late_page_of_a_peers_recent_rows_is_dated_by_its_clock_if_that_can_be_right(site, error_s, late_s):
    lan = site(1)
    daemon, now = lan._enter(0)
    entries = []
    daemon.runner.row_listeners.append(lambda row: entries.append(HistoryRow(*row.row)))
    clock = HistoryRow(CLOCK, bytes(6), PRESENT, 1000 * (lan.time() - 2 + error_s), None)
    daemon.recorder.copy(bytes(16), [clock, HistoryRow(POOL.prefix, mac(1), PRESENT, PRESENT, PRESENT + 9000)], now - 3)
    assert [each.began_at for each in entries] == [pytest.approx(now - 2 + late_s, abs=0.01)]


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


def test_a_running_lease_ends_exactly_when_its_device_takes_another_address(site):
    lan = site(1)
    came_at = lan.lease(1)
    lan.run_for(100)
    lan.reconfigure(policy=MOVED)
    moved_at = lan.lease(1)
    assert lan.periods(0, 1, fields=("began_at", "ended_at", "at_most"))[:3] == about(came_at, moved_at, False)


def test_a_devices_own_release_is_exact_after_a_restart_too(site):
    lan = site(1)
    lan.lease(1)
    lan.reboot_servers()
    left_at = lan.time()
    lan.give_back(1, at=0)
    assert lan.periods(0, 1, fields=("ended_at", "at_most")) == about(left_at, False)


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
