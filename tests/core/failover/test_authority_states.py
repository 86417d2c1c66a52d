"""States of a block's authority whose absence clients would notice in just one sequence."""

from dataclasses import replace

import pytest

from ddhcp.core import events as e
from ddhcp.core.config import NEVER
from ddhcp.core.policy import Policy, Reservation
from ddhcp.dhcp import constants as c
from ddhcp.sim.disk import Disk
from support.failover_steps import LEAD_S, LONG_S, POOL, SIZE, notice
from support.roaming_helpers import chaddr, claimed, lease, message, replies_to
from support.short_leases import CLAIM_LIFETIME_S, CONFIG, serve, suspend_and_resume
from support.watched_lan import WatchedLan


def pair():
    return WatchedLan(pool=POOL, lease_time_s=LONG_S, peer_down_after_s=NEVER, heartbeat_s=20)


@pytest.mark.slow
def test_fenced_a_resumed_replica_that_hears_the_claim_but_cannot_compare_honours_no_old_reservation():
    swarm = claimed(2, CONFIG)
    address = lease(swarm, 1) ^ 1
    reserving = replace(CONFIG, policy=Policy(reservations=(Reservation((chaddr(2)[:6],), address=address),)))
    for number in (0, 1):
        swarm.feed(number, e.Reconfigure(reserving))
    swarm.run_for(60)

    def reassign_then_cut_one_way():
        swarm.feed(1, e.Reconfigure(CONFIG))
        assert address in {x for _ in range(8) for x in serve(swarm, range(101, 181, 2)).values()}
        swarm.cut = lambda sender, receiver: sender == 0

    suspend_and_resume(swarm, 2 * CLAIM_LIFETIME_S, meanwhile=reassign_then_cut_one_way)
    for _ in range(CLAIM_LIFETIME_S // 5):
        assert c.ACK not in [reply[0] for reply in replies_to(swarm, 0, message(c.REQUEST, 2, o50=address), 5)]


def test_settling_a_server_that_returns_compares_before_it_renews_a_lease_that_was_released():
    lan = pair()
    (former,) = lan.arrive(1, at=0)
    lan.kill(0)
    lan.declare_down(0, at=1)
    lan.give_back(former, at=1)
    lan.feed(1, e.EndWaits())
    lan.run_for(LEAD_S / 4)
    assert len(lan.arrive(SIZE)) == SIZE
    lan.delay_s, lan.is_lan_split = 0.05, True
    lan.restart(0)
    assert lan.reboot([former], at=0) == {0}


def test_syncing_a_server_that_restarts_allocates_nothing_before_a_slow_comparison():
    lan = pair()
    lan.arrive(2)
    lan.kill(0)
    lan.declare_down(0, at=1)
    lan.feed(1, e.EndWaits())
    lan.arrive(SIZE)
    lan.delay_s, lan.is_lan_split = 1.5, True
    lan.restart(0)
    lan.run_for(1.1)
    assert not lan.arrive(1, at=0)


def test_left_to_partner_a_server_that_cannot_commit_renews_only_while_its_partner_is_silent():
    lan = pair()
    clients = lan.arrive(2, at=0)
    lan.feed(0, e.StoreHealth(False))
    notice(lan)
    assert lan.renew_by_unicast(clients, at=0) == {0}
    lan.kill(1)
    lan.run_for(200)
    assert 0 not in lan.renew_by_unicast(clients, at=0)


@pytest.mark.slow
def test_unclaimed_a_replica_allocates_nothing_under_a_claim_that_expired_while_it_was_suspended():
    swarm = claimed(3, CONFIG)
    serve(swarm, range(0, 12, 3))

    def exhaust_then_cut():
        for _ in range(8):
            serve(swarm, [client for client in range(100, 200) if client % 3])
        swarm.cut = lambda sender, receiver: True

    suspend_and_resume(swarm, 0.99 * CLAIM_LIFETIME_S, meanwhile=exhaust_then_cut)
    serve(swarm, range(300, 360, 3))
    assert not swarm.duplicates


@pytest.mark.slow
def test_recovering_a_server_that_lost_its_disk_waits_for_the_leases_that_only_it_had():
    lan = pair()
    lan.arrive(2)
    lan.partition()
    notice(lan)
    assert lan.arrive(SIZE, at=0)
    lan.partition(False)
    lan.restart(0, Disk())
    for _ in range(4):
        lan.run_for(LEAD_S / 8)
        lan.arrive(SIZE)
    assert not lan.duplicates
