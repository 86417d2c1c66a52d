"""A node is judged by what its clients get, and ordinary traffic raises no alarm."""

from dataclasses import replace

import pytest

from ddhcp.core import events as e
from ddhcp.core.inspection.service import RECENT_S
from ddhcp.core.policy import Reservation
from ddhcp.core.state.outcomes import MAX_CLIENTS
from ddhcp.dhcp import constants as c
from support.roaming_helpers import CONFIG, SERVER_ID, claimed, lease, message, replies_to
from support.virtual_lan import FIRST_SERVER, LEASE_S, RANGE_SIZE, VirtualLan, mac

FOREIGN = 0xC0A80105


def views(lan):
    return [node.service.view(lan.now) for number, node in enumerate(lan.nodes) if number not in lan.stopped]


def is_ok(lan):
    return all(view.is_ok for view in views(lan))


def configure(lan, **policy):
    config = lan.nodes[0].config
    lan.feed(0, e.Reconfigure(replace(config, policy=replace(config.policy, **policy))))


def keep_discovering(lan, client, times=5):
    for _ in range(times):
        lan.exchange(c.DISCOVER, client)
        lan.run_for(2)


def test_a_survivor_without_addresses_fails_until_its_partner_returns():
    lan = VirtualLan()
    lan.arrive(2)
    lan.kill(1)
    assert 0 < len(lan.arrive(RANGE_SIZE)) < RANGE_SIZE - 2
    lan.run_for(RECENT_S)
    keep_discovering(lan, 900)
    found = views(lan)[0].unanswered
    assert (found.clients, found.reason, found.chaddr[:6], found.is_failing) == (1, "no-free-address", mac(900), True)
    lan.restart(1)
    lan.run_for(20)
    assert lan.boot(900)
    assert is_ok(lan)


def test_a_client_that_gives_up_is_forgotten():
    lan = VirtualLan(1)
    lan.feed(0, e.StoreHealth(False))
    keep_discovering(lan, 1)
    assert not is_ok(lan)
    lan.run_for(RECENT_S)
    assert is_ok(lan)


def test_clients_that_the_partner_serves_raise_no_alarm():
    lan = VirtualLan()
    lan.feed(0, e.StoreHealth(False))
    for _ in range(6):
        assert lan.boot(1)
        lan.run_for(4)
        assert is_ok(lan)


@pytest.mark.parametrize("servers", [1, 2])
def test_a_client_that_ignores_offers_raises_no_alarm(servers):
    lan = VirtualLan(servers)
    for _ in range(20):
        keep_discovering(lan, 1, times=1)
        assert is_ok(lan)


def test_a_denied_client_raises_no_alarm():
    lan = VirtualLan(1)
    configure(lan, denied=frozenset({mac(1)}))
    keep_discovering(lan, 1)
    assert not lan.answers
    assert is_ok(lan)


def test_the_first_seconds_raise_no_alarm():
    lan = VirtualLan(1, tentative_timeout_s=30)
    lan.disks[0] = type(lan.disks[0])()
    lan.restart(0)
    while lan.exchange(c.DISCOVER, 1) is None:
        assert is_ok(lan)


def test_a_roaming_client_may_be_refused_on_each_visit():
    lan = VirtualLan()
    for _ in range(5):
        assert lan.exchange(c.REQUEST, 1, options=[(50, FOREIGN)]).message_type == c.NAK
        assert is_ok(lan)
        assert lan.boot(1)
        lan.run_for(5)


def test_a_client_that_insists_on_a_foreign_address_is_no_failure_of_the_node():
    lan = VirtualLan(1)
    for _ in range(3):
        lan.exchange(c.REQUEST, 1, options=[(50, FOREIGN)])
        lan.run_for(4)
    found = views(lan)[0].refused
    assert (found.reason, found.is_failing) == ("wrong-network", False)
    assert lan.boot(1)
    assert is_ok(lan)


@pytest.mark.parametrize(("others_served", "is_failing"), [(0, True), (5, False)])
def test_a_node_that_refuses_its_own_offers_is_not_ok(others_served, is_failing):
    lan = VirtualLan(1)
    lan.arrive(others_served)
    for _ in range(3):
        assert is_ok(lan)
        address = lan.exchange(c.DISCOVER, 900).yiaddr
        configure(lan, reservations=(Reservation((mac(901),), address=address),))
        assert lan.exchange(c.REQUEST, 900, options=[(50, address), (54, FIRST_SERVER)]).message_type == c.NAK
    assert views(lan)[0].refused.is_failing == is_failing


def test_a_flood_takes_bounded_room():
    lan = VirtualLan(1)
    decisions = lan.nodes[0].decisions
    for number in range(2 * MAX_CLIENTS):
        for second in (0, 4, 12):
            decisions.note(number.to_bytes(16, "big"), lan.now + second, "DISCOVER", "waiting", "no-free-address")
    assert lan.nodes[0].service.view(lan.now + 12).unanswered.clients == MAX_CLIENTS


@pytest.fixture
def joined():
    """Return two servers that met after each had leased most of the range, and the addresses with two clients."""
    lan = VirtualLan()
    lan.expects_duplicates = True
    lan.partition()
    for number in (0, 1):
        lan.restart(number, type(lan.disks[0])())
    lan.run_for(30)
    first, second = ({lan.held[client] for client in lan.arrive(80, at)} for at in (0, 1))
    lan.partition(False)
    lan.restart(0)
    lan.run_for(30)
    assert first & second
    return lan, first & second


@pytest.mark.slow
def test_both_servers_know_the_contested_addresses_until_the_clients_renew(joined):
    lan, twice = joined
    for view in views(lan):
        assert {each.address for each in view.contested} == twice
    losers = [int.from_bytes(each.chaddr[4:6], "big") for each in views(lan)[0].contested]
    assert lan.renew([client for client in lan.held if client not in losers], at=0) == {LEASE_S}
    assert len(views(lan)[0].contested) == len(twice)
    for client in losers:
        assert lan.renew([client], at=1) == {0}
        lan.exchange(c.DISCOVER, client)
    lan.run_for(1)  # the server whose turn it is not answers later
    assert not any(view.contested for view in views(lan))


@pytest.mark.slow
def test_a_contest_ends_with_the_leases(joined):
    lan, _ = joined
    lan.run_for(LEASE_S)
    assert is_ok(lan)


def test_an_owner_that_confirms_offers_and_grants_none_is_reported():
    swarm = claimed(2, replace(CONFIG, replicas=0))
    held = lease(swarm, 0)
    for xid in range(10, 16):
        swarm.cut = lambda sender, receiver: False
        ((_, offered, _),) = replies_to(swarm, 1, message(c.DISCOVER, xid=xid, o50=held), 1)
        swarm.cut = lambda sender, receiver: True
        assert replies_to(swarm, 1, message(c.REQUEST, xid=xid, o50=offered, o54=SERVER_ID), 5) == []
        assert offered == held
        assert xid < 13 or not swarm.nodes[1].service.view(swarm.now).is_ok
