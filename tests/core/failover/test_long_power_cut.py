"""After a power cut that outlasts the leases, a pair's first server serves known devices while it awaits the other."""

from dataclasses import replace

import pytest

from ddhcp.core.authority.partners import AFTER_DECLARATION
from ddhcp.core.config import DEFAULT_LEAD_TIME_S
from ddhcp.core.events import ClockStoodStill
from ddhcp.core.policy import Conflicts, Network, Policy, Probe, Subnet
from ddhcp.core.state.lease import LeaseState
from ddhcp.dhcp import constants as c
from support.watched_lan import WatchedLan

LEASE_S = 900
NIGHT_S = 8 * 3600
STRANGER = 999


def in_a_power_cut(**settings):
    lan = WatchedLan(lease_time_s=LEASE_S, heartbeat_s=5, **settings)
    clients = lan.arrive(8)
    lan.run_for(30)
    lan.stopped.update((0, 1))
    lan.run_for(NIGHT_S)
    return lan, clients


@pytest.mark.parametrize("first", [0, 1])
def test_known_devices_get_their_addresses_within_15_seconds_and_keep_them(first):
    lan, clients = in_a_power_cut()
    had = dict(lan.held)
    lan.restart(first)
    lan.run_for(12)
    assert {lan.boot(client) for client in clients[:4]} | lan.reboot(clients[4:]) == {DEFAULT_LEAD_TIME_S}
    assert lan.held == had
    assert lan.arrive(1) == []
    lan.start(1 - first)
    assert lan.renew(clients, at=1 - first) == {LEASE_S}
    assert len(lan.arrive(10)) == 10


def test_a_lease_is_renewed_after_the_clock_was_set():
    lan, clients = in_a_power_cut()
    lan.start(0)
    assert lan.boot(clients[0])
    lan.feed(0, ClockStoodStill(NIGHT_S))
    lan.run_for(12)
    assert lan.renew(clients[:1]) != {0}


def test_an_address_that_another_device_uses_is_not_given_back():
    lan, clients = in_a_power_cut()
    lan.users = {lan.held[client]: STRANGER for client in clients}
    lan.start(0)
    assert lan.kinds(c.DISCOVER, clients[0]) == set()
    assert lan.kinds(c.REQUEST, clients[1], o50=lan.held[clients[1]]) == {c.NAK}


def test_without_probes_known_devices_wait_too():
    lan, clients = in_a_power_cut(policy=Policy(conflicts=Conflicts(probe=Probe.NEVER)))
    lan.start(0)
    assert not lan.boot(clients[0])
    lan.run_for(110)
    assert lan.boot(clients[0])


def test_a_partner_that_has_booted_too_is_asked_first():
    lan, clients = in_a_power_cut()
    lan.restart(0)
    lan.run_for(2)
    assert lan.kinds(c.DISCOVER, clients[0], wait_s=1) == set()


@pytest.mark.first_case_quick
@pytest.mark.parametrize("doubt", [None, "demoted", "lost store", "takeover", "fenced", "unsynchronised", "free"])
def test_any_doubt_beyond_the_absence_keeps_the_wait(doubt):
    lan, clients = in_a_power_cut()
    lan.start(0)
    parts, address = lan.nodes[0]._components, lan.held[clients[0]]
    lease, replicas = parts.leases.at(address), parts.replica_sets.at(address)
    if doubt == "demoted":
        parts.standing.demote(lan.now)
    elif doubt == "lost store":
        parts.standing.note_forgotten(lan.now)
    elif doubt == "takeover":
        (partner,) = parts.peers.partners.values()
        parts.partners.was_taken_over = True
        partner.takeover_rank, partner.alone_at, partner.takeover_told_at = AFTER_DECLARATION, lan.now, lan.now
    elif doubt == "fenced":
        replicas.is_fenced = True
    elif doubt == "unsynchronised":
        replicas.syncing_since = lan.now - 5
    elif doubt == "free":
        lease.state = LeaseState.EXPIRED
    assert parts.authority.may_resume_alone(lease, lan.now) == (doubt is None)


@pytest.mark.slow
def test_a_server_whose_partner_runs_without_it_gives_no_ended_lease_back():
    lan = WatchedLan(lease_time_s=LEASE_S, heartbeat_s=5)
    clients = lan.arrive(4)
    lan.kill(0)
    lan.declare_down(0, at=1)
    lan.run_for(4 * LEASE_S)
    lan.partition(splits_lan=False)
    lan.start(0)
    assert lan.nodes[0].inspect.redundancy(lan.now).standing == "demoted"
    assert not lan.boot(clients[0], at=0)


def test_behind_a_relay_the_address_is_pinged():
    relay = 0xAC100501
    lan = WatchedLan(
        lease_time_s=LEASE_S,
        heartbeat_s=5,
        policy=Policy(subnets=(Subnet(Network(relay - 1, 24), relays=(Network(relay),)),)),
    )
    had = {client: lan.join(client, giaddr=relay) for client in (1, 2)}
    lan.run_for(30)
    lan.stopped.update((0, 1))
    lan.run_for(NIGHT_S)
    lan.users = {had[2]: STRANGER}
    lan.start(0)
    assert [lan.join(client, giaddr=relay) for client in had] == [had[1], 0]


@pytest.mark.slow
def test_a_device_that_had_left_before_the_power_cut_waits_like_a_new_one():
    """Its address is free, and may be the partner's to lease."""
    lan = WatchedLan(lease_time_s=LEASE_S, heartbeat_s=5)
    clients = lan.arrive(2)
    lan.run_for(2 * LEASE_S)
    lan.stopped.update((0, 1))
    lan.run_for(NIGHT_S)
    lan.start(0)
    assert not any(lan.boot(client) for client in clients)


def test_a_lease_whose_end_this_server_has_agreed_to_is_not_given_back():
    """The partner may have freed and leased the address just before the power cut."""
    lan, clients = in_a_power_cut()
    rows, address = lan.disks[0].leases, lan.held[clients[0]]
    rows[address] = replace(rows[address], state="kept", has_agreed=True)
    lan.start(0)
    assert lan.reboot(clients[:1]) == {0}
