"""The history shows what was granted and by whom, at little cost in writes."""

import sqlite3
from contextlib import closing

import pytest

from ddhcp.core import dotted
from ddhcp.core.policy import Policy, Reservation
from ddhcp.daemon.names.leases import LocalLeases
from ddhcp.store.periods import UNKNOWN_NODE, HistoryRow, combined
from support.api_host import Host
from support.history_lan import DAY_S, POOL, RETENTION_S
from support.history_site import HOUR_S, LEASE_S, MOVED, NIGHT_S, Site, about
from support.virtual_lan import VirtualLan, mac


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


def test_a_new_server_does_not_take_the_wait_after_a_shortened_lease_for_its_length(site):
    lan = site(3, lease_s=4 * HOUR_S)
    came_at = lan.lease(1, at=1)
    lan.set_lease_time(LEASE_S)
    lan.prolong(1, at=1)
    lan.run_for(30)
    lan.crash(2)
    lan.crash(0)
    lan.run_for(4 * HOUR_S)
    lan.new_machine(0, 60)
    lan.start(0)
    (ended_at,) = lan.periods(lan.alone(0), 1, fields=("ended_at",))
    assert ended_at < came_at + 2 * HOUR_S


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


def test_a_running_lease_ends_exactly_when_its_device_takes_another_address(site):
    lan = site(1)
    came_at = lan.lease(1)
    lan.run_for(100)
    lan.reconfigure(policy=MOVED)
    moved_at = lan.lease(1)
    assert lan.periods(0, 1, fields=("began_at", "ended_at", "at_most"))[:3] == about(came_at, moved_at, False)
