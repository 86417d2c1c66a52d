"""A RELEASE that a replica missed holds until the client gets the address again, and no longer."""

from dataclasses import replace
from functools import partial

import pytest

from ddhcp.core import events as e
from ddhcp.core.bindings.late_ends import KEPT_FOR_S
from ddhcp.dhcp import constants as c
from support.short_leases import suspend_and_resume
from support.virtual_lan import FIRST_SERVER, LEASE_S, VirtualLan


def released_beyond_a_cut(servers=2):
    """Return a LAN, and a client that released its lease at server 0 just after the last server was cut off."""
    lan = VirtualLan(servers)
    (client,) = lan.arrive(1, at=0)
    lan.run_for(60)
    lan.cut = lambda sender, receiver: servers - 1 in (sender, receiver)
    lan.give_back(client, at=0)
    lan.run_for(100)
    return lan, client


def heal(lan):
    lan.partition(False)
    lan.run_for(130)


def is_withheld(lan, client):
    """Return whether new clients get every address but this client's."""
    return len(lan.arrive(126)) == 125 and list(lan.held.values()).count(lan.held[client]) == 1


def test_a_release_outlasts_a_restart():
    lan, client = released_beyond_a_cut()
    lan.start(0)
    heal(lan)
    assert lan.storing(lan.held[client]) == []


STEPS = {
    "restart": lambda lan: lan.start(0),
    "peer-down": lambda lan: lan.declare_down(1, at=0),
    "return": lambda lan: lan.start(1),
    "lead-time": lambda lan: lan.run_for(620),
}


def released_after_a_crash(lan):
    """Let a client of each server release its lease at server 0, after server 1 has lost its power."""
    clients = list(lan.held) or lan.arrive(1, at=0) + lan.arrive(1, at=1)
    lan.run_for(60)
    lan.kill(1)
    for client in clients:
        lan.give_back(client, at=0)


@pytest.mark.slow
@pytest.mark.first_case_in_ci
@pytest.mark.parametrize(
    "steps", ["return", "restart return", "peer-down return", "restart peer-down restart return", "peer-down lead-time"]
)
def test_an_address_released_while_the_partner_has_no_power_becomes_free(steps):
    lan = VirtualLan()
    released_after_a_crash(lan)
    for step in steps.split():
        STEPS[step](lan)
    assert len(lan.arrive(126)) == 126


@pytest.mark.slow
def test_leases_from_before_an_upgrade_are_freed_like_the_others():
    lan = VirtualLan()
    lan.arrive(1, at=0), lan.arrive(1, at=1)
    for number, disk in enumerate(lan.disks):
        lan.stop(number)
        disk.leases.update({address: replace(row, stamp=-1, peer_stamps=b"") for address, row in disk.leases.items()})
        lan.start(number)
    released_after_a_crash(lan)
    lan.start(1)
    assert len(lan.arrive(126)) == 126


def test_peer_down_frees_no_address_that_was_released_while_the_partner_was_heard():
    lan = VirtualLan()
    (client,) = lan.arrive(1, at=0)
    lan.partition(splits_lan=False)
    lan.run_for(100)
    lan.give_back(client, at=0)
    assert lan.reboot([client], at=1) == {LEASE_S}
    lan.kill(1)
    lan.run_for(200)
    lan.declare_down(1, at=0)
    lan.run_for(620)
    assert is_withheld(lan, client)


@pytest.mark.slow
def test_a_stored_release_frees_nothing_early_since_the_wall_clock_dates_it():
    lan, client = released_beyond_a_cut()
    assert lan.reboot([client], at=1) == {LEASE_S}
    lan.run_for(60)
    lan.disks[0].leases[lan.held[client]].released_at += 600  # the clock is set back while the server is off
    lan.start(0)
    heal(lan)
    assert is_withheld(lan, client)


def test_a_release_outlasts_the_objection_of_a_member_that_missed_it():
    lan, client = released_beyond_a_cut(3)
    lan.cut = lambda sender, receiver: {sender, receiver} == {0, 2}  # it first meets the member that has agreed
    lan.run_for(130)
    heal(lan)
    assert lan.storing(lan.held[client]) == []


@pytest.mark.first_case_quick
@pytest.mark.parametrize("restarts", [False, True])
def test_a_release_at_a_silent_server_does_not_end_a_later_lease(restarts):
    lan = VirtualLan(3)
    (client,) = lan.arrive(1, at=0)
    lan.feed(0, e.StoreHealth(False))
    lan.give_back(client, at=0)
    lan.run_for(4000 if restarts else 100)  # a restart leaves only the expiry to date a grant, less the slack
    assert lan.renew([client]) == {LEASE_S}  # by both others, so that neither counts as the client's server
    lan.run_for(30)
    if restarts:
        lan.start(1, 2)
    lan.feed(0, e.StoreHealth(True))
    lan.run_for(130)
    assert lan.storing(lan.held[client]) == [0, 1, 2]


@pytest.mark.first_case_quick
@pytest.mark.parametrize("returns", [False, True])
def test_a_crashed_server_shows_by_its_stored_row_whether_the_client_returned_after_its_release(returns):
    lan = VirtualLan()
    (client,) = lan.arrive(1, at=0)
    lan.run_for(60)
    lan.partition()
    lan.keep_renewing([client], LEASE_S, at=0)  # until the lease has expired at the other server
    lan.give_back(client, at=0)
    lan.run_for(600)
    if returns:
        assert lan.reboot([client], at=1) == {LEASE_S}
    lan.run_for(600)
    lan.start(1)
    heal(lan)
    assert lan.storing(lan.held[client]) == ([0, 1] if returns else [])


@pytest.mark.parametrize("returns", [False, True])
def test_a_crash_does_not_hide_that_a_client_returned_within_the_renewal_slack(returns):
    lan, client = released_beyond_a_cut()
    lan.run_for(300)
    if returns:
        assert lan.boot(client, at=1)
    lan.start(1)
    heal(lan)
    assert lan.storing(lan.held[client]) == ([0, 1] if returns else [])


@pytest.mark.parametrize("is_released_last", [False, True])
def test_a_crash_does_not_confuse_a_grant_with_a_release_that_was_seconds_apart(is_released_last):
    lan = VirtualLan()
    (client,) = lan.arrive(1, at=0)
    lan.partition()
    lan.run_for(100)
    steps = [partial(lan.give_back, client, at=0), partial(lan.boot, client, at=1)]
    for step in steps[::-1] if is_released_last else steps:
        step()
        lan.run_for(5)
    lan.start(1)
    heal(lan)
    assert lan.storing(lan.held[client]) == ([] if is_released_last else [0, 1])


@pytest.mark.slow
def test_a_release_in_doubt_is_not_undone_by_a_member_that_was_off():
    lan = VirtualLan(3)
    (client,) = lan.arrive(1, at=0)
    lan.run_for(60)
    lan.stop(2)
    lan.cut = lambda sender, receiver: True
    lan.reboot([client], at=1)
    lan.run_for(5)
    lan.give_back(client, at=0)
    lan.start(1)  # it cannot prove that its grant came first
    heal(lan)
    lan.start(2)
    lan.run_for(60)
    assert lan.storing(lan.held[client]) == []
    assert is_withheld(lan, client)


@pytest.mark.slow
@pytest.mark.parametrize("at", [0, 1])
def test_a_release_in_doubt_outlasts_the_expiry_whichever_member_frees_the_address(at):
    lan = VirtualLan(3)
    (client,) = lan.arrive(1, at=0)
    lan.run_for(60)
    lan.kill(2)
    lan.cut = lambda sender, receiver: True
    lan.reboot([client], at=1 - at)
    lan.run_for(5)
    lan.give_back(client, at=at)
    lan.start(1 - at)  # it cannot prove that its grant came first
    heal(lan)
    lan.declare_down(2, at=0)
    lan.run_for(off_s := 2 * LEASE_S + KEPT_FOR_S)
    lan.disks[2].leases[lan.held[client]].expires_at += off_s  # it returns with its clock behind
    lan.start(2)
    lan.run_for(60)
    assert lan.storing(lan.held[client]) == []


@pytest.mark.parametrize("at", [0, 1])
def test_a_client_with_a_lease_from_each_side_of_a_partition_is_offered_the_one_that_it_names(at):
    lan = VirtualLan()
    lan.partition()
    held = [lan.boot(1, side) and lan.held[1] for side in (0, 1)]
    heal(lan)
    assert [lan.exchange(c.DISCOVER, 1, at, options=[(50, address)]).yiaddr for address in held] == held


@pytest.mark.slow
def test_a_release_in_doubt_frees_nothing_once_the_partner_has_stopped():
    lan, client = released_beyond_a_cut()
    assert lan.reboot([client], at=1) == {LEASE_S}
    lan.start(1)
    heal(lan)
    lan.stop(1)
    lan.start(0)
    assert lan.held[client] not in {lan.held[each] for each in lan.arrive(126)}
    lan.start(1)
    assert len(lan.held) + len(lan.arrive(126)) == 126


@pytest.mark.slow
@pytest.mark.first_case_in_ci
@pytest.mark.parametrize("renewed_for_s", [1, 4 * LEASE_S], ids=["interrupted", "declared down"])
@pytest.mark.parametrize("servers", [2, 3])
def test_a_server_that_was_suspended_does_not_undo_a_release(servers, renewed_for_s):
    lan = VirtualLan(servers)
    (client,) = lan.arrive(1, at=0)
    lan.run_for(60)
    lan.kill(0)

    def renew_and_release():
        lan.keep_renewing([client], renewed_for_s, at=1)
        lan.give_back(client, at=1)
        lan.run_for(600)

    suspend_and_resume(lan, 0, meanwhile=renew_and_release)
    lan.run_for(130)
    assert lan.storing(lan.held[client]) == []


@pytest.mark.slow
@pytest.mark.parametrize("at", [1, 2])
def test_a_member_that_passes_on_a_suspended_servers_lease_does_not_undo_a_release(at):
    lan = VirtualLan(3)
    (client,) = lan.arrive(1, at=at)
    lan.run_for(60)
    lan.kill(0)

    def release_and_wait():
        lan.give_back(client, at=at)
        lan.run_for(1.2 * LEASE_S)  # the lease expires at the third member

    suspend_and_resume(lan, 0, meanwhile=release_and_wait)
    lan.run_for(130)
    assert lan.storing(lan.held[client]) == []


@pytest.mark.slow
@pytest.mark.first_case_in_ci
@pytest.mark.parametrize("seed", range(40))
def test_members_agree_on_a_release_in_whatever_order_they_hear_of_a_restored_lease(seed):
    lan = VirtualLan(3, seed=seed, lease_time_s=300)
    (client,) = lan.arrive(1, at=1)
    lan.kill(0)
    lan.renew([client], at=1)
    lan.give_back(client, at=1)
    lan.run_for(250)
    lan.loss = 0.2  # a retransmitted segment still has the restored lease
    lan.start(0)
    lan.loss = 0
    lan.run_for(30)
    assert lan.storing(lan.held[client]) == []


@pytest.mark.slow
def test_a_step_of_the_wall_clock_does_not_let_a_release_end_a_later_lease():
    lan, client = released_beyond_a_cut()
    assert lan.reboot([client], at=1) == {LEASE_S}
    lan.feed(1, e.ClockStoodStill(3000))
    heal(lan)
    assert is_withheld(lan, client)
    assert lan.renew([client]) == {LEASE_S}


def test_a_suspension_does_not_make_a_release_look_later_than_the_clients_return():
    lan, client = released_beyond_a_cut()
    assert lan.reboot([client], at=1) == {LEASE_S}
    suspend_and_resume(lan, 1000)
    heal(lan)
    assert lan.storing(lan.held[client]) == [0, 1]


@pytest.mark.slow
@pytest.mark.parametrize(("servers", "renewed_at"), [(2, 0), (3, 0), (3, 2)])
def test_a_step_of_the_wall_clock_does_not_undo_a_release(servers, renewed_at):
    lan = VirtualLan(servers)
    (client,) = lan.arrive(1, at=servers - 1)
    lan.run_for(60)
    lan.renew_by_unicast([client], at=renewed_at)
    lan.run_for(60)
    lan.kill(1)
    lan.give_back(client, at=0)
    lan.feed(0, e.ClockStoodStill(3000))
    lan.run_for(60)
    lan.start(1)
    assert lan.storing(lan.held[client]) == []
    assert len(lan.arrive(126)) == 126


@pytest.mark.parametrize("trips", range(1, 10))
def test_a_lease_outlasts_a_release_whose_news_it_crosses(trips):
    lan = VirtualLan()
    (client,) = lan.arrive(1, at=0)
    lan.run_for(60)
    lan.kill(1)
    lan.give_back(client, at=0)
    lan.run_for(30)
    lan.delay_s = 0.05
    lan.restart(1)
    lan.run_for(trips * lan.delay_s)
    assert lan.reboot([client], at=1) == {LEASE_S}
    lan.run_for(60)
    assert lan.storing(lan.held[client]) == [0, 1]


def released_during_a_stop(servers=2):
    """Return a LAN whose server 1 is stopped, and a client that has released its lease since."""
    lan = VirtualLan(servers)
    (client,) = lan.arrive(1, at=1)
    lan.run_for(60)
    lan.stop(1)
    lan.give_back(client, at=0)
    lan.run_for(30)
    return lan, client


@pytest.mark.slow
@pytest.mark.first_case_in_ci
@pytest.mark.parametrize("stopped_s", [0, LEASE_S / 2])
@pytest.mark.parametrize("servers", [2, 3])
def test_an_address_released_during_a_clean_stop_is_free_once_the_partner_is_back(servers, stopped_s):
    lan, _ = released_during_a_stop(servers)
    lan.run_for(stopped_s)
    lan.start(1)
    assert len(lan.arrive(126)) == 126


@pytest.mark.slow
@pytest.mark.parametrize(("has_carrier", "crashes"), [(True, False), (True, True), (False, True)])
def test_a_release_during_a_clean_stop_frees_nothing_if_the_partner_has_served_the_client_alone(has_carrier, crashes):
    lan, client = released_during_a_stop()
    lan.partition()
    lan.restart(1, has_carrier=has_carrier)
    lan.run_for(15)
    assert lan.reboot([client], at=1) == {LEASE_S}
    if crashes:
        row = lan.disks[1].leases[lan.held[client]]
        row.expires_at -= 600  # the clock is ahead at the next start, so the grant looks older than the release
        row.held_until -= 600
        lan.partition(False)
        lan.start(1)
    heal(lan)
    assert is_withheld(lan, client)


def test_the_first_renewal_after_a_clean_stop_is_stored_even_if_it_shortens_the_lease():
    lan, client = released_during_a_stop()
    lan.partition()
    lan.start(1)
    lan.feed(1, e.SetOption(c.OPT_LEASE_TIME, (LEASE_S // 2).to_bytes(4, "big")))
    stamp = lan.disks[1].leases[lan.held[client]].stamp
    assert lan.renew([client], at=1) == {LEASE_S // 2}
    assert lan.disks[1].leases[lan.held[client]].stamp != stamp


@pytest.mark.slow
def test_a_clean_stop_does_not_vouch_for_the_process_after_a_later_crash():
    lan = VirtualLan()
    (client,) = lan.arrive(1, at=1)
    lan.run_for(60)
    lan.stop(1)
    lan.start(1)
    lan.renew([client], at=1)  # the row covers the next renewal
    lan.partition()
    lan.give_back(client, at=0)
    lan.run_for(30)
    assert lan.reboot([client], at=1) == {LEASE_S}
    lan.start(1)
    heal(lan)
    assert is_withheld(lan, client)


@pytest.mark.first_case_quick
@pytest.mark.parametrize("returns", [False, True])
def test_a_declined_address_is_not_reclaimed_if_the_partner_has_leased_it_since(returns):
    lan = VirtualLan()
    (client,) = lan.arrive(1, at=0)
    lan.partition()
    lan.exchange(c.DECLINE, client, 0, options=[(50, lan.held[client]), (54, FIRST_SERVER)])
    lan.release(lan.held[client])
    lan.run_for(20)
    if returns:
        assert lan.reboot([client], at=1) == {LEASE_S}
    heal(lan)
    assert len(lan.arrive(126)) == (125 if returns else 126)
