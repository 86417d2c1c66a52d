"""A server that joins while another is missing leaves alone what that one may have claimed unheard."""

import random
from dataclasses import replace

import pytest

from ddhcp.core import Node
from ddhcp.core import events as e
from ddhcp.core.policy import Policy, Reservation
from ddhcp.core.pool import Pool
from support.virtual_lan import LEASE_S, RANGE_SIZE, VirtualLan, mac

NEW = 2


def after_unheard_leases(survivor, block_size=8):
    """Return a LAN on which the survivor's partner has claimed blocks unheard, and has died."""
    lan, old = VirtualLan(pool=Pool(0x0A000080, 25, block_size)), 1 - survivor
    lan.arrive(4)
    lan.partition()
    lan.run_for(30)
    assert len(lan.arrive(25, at=old)) > 12
    lan.kill(old)
    lan.partition(False)
    return lan


def join(lan):
    """Add a server as ``ddhcp join`` does: it replicates first, and serves its link once it has the configuration."""
    config = lan.nodes[0].config
    lan.add(Node(replace(config, lease_time_s=300), random.Random(1)))
    lan.feed(NEW, lan.disks[NEW].start_event())
    lan.feed(NEW, e.ServerLinkUp(lan.server_mac(NEW), lan.addresses[NEW]))
    lan.run_for(5)
    lan.feed(NEW, e.Reconfigure(config))
    lan.feed(NEW, e.ClientLinkUp(lan.client_link(NEW)))
    lan.run_for(15)


def perform(lan, survivor, steps):
    """Carry out the steps of a replacement. "kill" and "stop" concern the survivor, and "restart" the new server."""
    old = 1 - survivor
    actions = {
        "retire": lambda: lan.retire(old, at=survivor),
        "join": lambda: join(lan),
        "restart": lambda: lan.start(NEW),
        "kill": lambda: lan.kill(survivor),
        "stop": lambda: lan.stop(survivor),
        "survivor-down": lambda: lan.declare_down(survivor, at=NEW),
        "survivor-retired": lambda: lan.retire(survivor, at=NEW),
        "wait": lambda: lan.run_for(700),
        "old-down": lambda: lan.declare_down(old, at=NEW),
        "end-wait": lambda: lan.feed(NEW, e.EndWaits()),
    }
    for step in steps.split():
        actions[step]()
        lan.run_for(20)


@pytest.mark.slow
@pytest.mark.parametrize("survivor", [0, 1])
@pytest.mark.parametrize("steps", ["retire join", "join retire", "join", "retire join restart", "retire join kill"])
def test_a_replacement_does_not_lease_the_addresses_of_its_predecessor(survivor, steps):
    lan = after_unheard_leases(survivor)
    perform(lan, survivor, steps)
    assert lan.arrive(RANGE_SIZE, at=NEW)
    assert lan.duplicates == []


@pytest.mark.parametrize("survivor", [0, 1])
def test_after_the_wait_a_replacement_uses_the_whole_range_or_its_share_alone(survivor):
    lan = after_unheard_leases(survivor)
    lan.retire(1 - survivor, at=survivor)
    join(lan)
    lan.run_for(700)
    blocks = len(lan.nodes[NEW].block_views(lan.now))
    lan.kill(survivor)
    clients = lan.arrive(RANGE_SIZE)
    assert len(lan.nodes[NEW].block_views(lan.now)) > blocks
    lan.start(survivor)
    assert len(clients + lan.arrive(RANGE_SIZE)) == RANGE_SIZE - 4
    assert lan.duplicates == []


def shown_as_withheld(lan, server):
    views = {x: lan.nodes[server].inspect.wait_for(x, lan.now) for x in range(0x0A000081, 0x0A0000FF)}
    return {address: view for address, view in views.items() if view}


@pytest.mark.parametrize("survivor", [0, 1])
def test_a_replacement_explains_the_same_waits_as_the_survivor(survivor):
    lan = after_unheard_leases(survivor)
    lan.retire(1 - survivor, at=survivor)
    join(lan)
    old, new = shown_as_withheld(lan, survivor), shown_as_withheld(lan, NEW)
    assert old
    assert {x: view.reason for x, view in new.items()} == {x: view.reason for x, view in old.items()}
    assert all(view.ends_s == pytest.approx(old[x].ends_s, abs=5) for x, view in new.items())
    assert not new.keys() & {lan.held[client] for client in lan.arrive(RANGE_SIZE)}
    lan.run_for(700)
    assert shown_as_withheld(lan, NEW) == {}


@pytest.mark.parametrize("survivor", [0, 1])
def test_only_the_old_servers_share_is_shown_as_withheld(survivor):
    lan = after_unheard_leases(survivor)
    lan.retire(1 - survivor, at=survivor)
    withheld = shown_as_withheld(lan, survivor).keys()
    leased = {lan.held[client] for client in lan.arrive(RANGE_SIZE)}
    assert withheld
    assert len(leased) > 12
    assert not withheld & leased


@pytest.mark.parametrize("block_size", [8, 32])
@pytest.mark.parametrize("survivor", [0, 1])
def test_a_replacement_that_is_left_alone_renews_the_unknown_leases_of_its_predecessor(survivor, block_size):
    lan = after_unheard_leases(survivor, block_size)
    lan.retire(1 - survivor, at=survivor)
    join(lan)
    lan.kill(survivor)
    lan.declare_down(survivor, at=NEW)
    assert 0 not in lan.renew(list(lan.held))
    lan.arrive(RANGE_SIZE)
    assert lan.duplicates == []


@pytest.mark.parametrize("survivor_is_down", [False, True])
@pytest.mark.parametrize("survivor", [0, 1])
def test_an_old_server_keeps_its_share_until_it_is_declared_down(survivor, survivor_is_down):
    lan, old = VirtualLan(pool=Pool(0x0A000080, 25, 8)), 1 - survivor
    lan.arrive(4)
    lan.kill(old)
    join(lan)
    lan.run_for(30)
    if survivor_is_down:
        lan.kill(survivor)
        lan.declare_down(survivor, at=NEW)
    lan.partition()
    lan.start(old)
    lan.run_for(700)
    assert lan.arrive(RANGE_SIZE, at=NEW)
    assert lan.arrive(RANGE_SIZE, at=old)
    assert lan.duplicates == []


@pytest.mark.parametrize("has_timer", [False, True])
@pytest.mark.parametrize("survivor", [0, 1])
def test_a_replacement_that_outlives_both_old_servers_gets_the_whole_range(survivor, has_timer):
    lan = after_unheard_leases(survivor)
    join(lan)
    lan.run_for(30)
    lan.kill(survivor)
    if not has_timer:
        for old in (0, 1):
            lan.declare_down(old, at=NEW)
    lan.run_for((5 if has_timer else 1.1) * LEASE_S)
    for client in list(lan.held):
        lan.release(lan.held.pop(client))
    assert len(lan.arrive(RANGE_SIZE)) == RANGE_SIZE


def after_service_alone(survivor):
    """Return a LAN on which the survivor was off while its partner granted leases of full length, and died."""
    lan = VirtualLan(pool=Pool(0x0A000080, 25, 8))
    lan.arrive(4)
    lan.stop(survivor)
    assert lan.renew(lan.arrive(60)) == {LEASE_S}
    lan.kill(1 - survivor)
    lan.start(survivor)
    lan.run_for(120)
    return lan


@pytest.mark.slow
@pytest.mark.parametrize("survivor", [0, 1])
@pytest.mark.parametrize(
    "steps",
    [
        "retire join",
        "join retire",
        "retire join kill",
        "retire join stop",
        "retire join kill survivor-down",
        "join retire restart kill survivor-down",
        "join kill survivor-down old-down",
        "retire join kill survivor-retired",
        "retire wait wait join kill survivor-down",
        "join stop survivor-retired wait restart",
    ],
)
def test_a_replacement_waits_as_long_as_a_survivor_that_has_missed_leases(survivor, steps):
    lan = after_service_alone(survivor)
    perform(lan, survivor, steps)
    lan.run_for(700)
    lan.arrive(RANGE_SIZE)
    assert lan.duplicates == []


@pytest.mark.parametrize("survivor", [0, 1])
@pytest.mark.parametrize("steps", ["retire join", "join retire"])
def test_a_replacement_does_not_vouch_for_a_survivor_whose_power_was_cut(survivor, steps):
    lan = VirtualLan(pool=Pool(0x0A000080, 25, 8))
    lan.arrive(4)
    lan.kill(survivor)
    lan.kill(1 - survivor)
    lan.forget_absence(survivor)
    lan.start(survivor)
    lan.run_for(120)
    perform(lan, survivor, steps)
    assert max(wait.ends_s for wait in lan.nodes[survivor].inspect.redundancy(lan.now).waits) > 0.9 * LEASE_S
    lan.run_for(1.1 * LEASE_S)
    assert {node.inspect.redundancy(lan.now).standing for node in (lan.nodes[survivor], lan.nodes[NEW])} == {"current"}
    assert len(lan.arrive(RANGE_SIZE)) == RANGE_SIZE


@pytest.mark.slow
@pytest.mark.parametrize("survivor", [0, 1])
@pytest.mark.parametrize(
    ("steps", "wait_s"),
    [
        ("retire join kill survivor-down", 700),
        ("join retire kill survivor-down", 700),
        ("join kill survivor-down old-down end-wait", 0),
    ],
)
def test_a_replacement_that_is_left_alone_waits_no_longer_than_it_must(survivor, steps, wait_s):
    lan = VirtualLan(pool=Pool(0x0A000080, 25, 8))
    lan.arrive(4)
    lan.kill(1 - survivor)
    perform(lan, survivor, steps)
    lan.run_for(wait_s)
    assert len(lan.arrive(RANGE_SIZE)) == RANGE_SIZE - 4


def reserve(lan, addresses):
    """Reserve each address for a new host on the running servers, and return the hosts with their addresses."""
    hosts = dict(enumerate(addresses, 900))
    policy = Policy(reservations=tuple(Reservation((mac(host),), address=x) for host, x in hosts.items()))
    for number in set(range(len(lan.nodes))) - lan.stopped:
        lan.feed(number, e.Reconfigure(replace(lan.nodes[number].config, policy=policy)))
    lan.run_for(20)
    return hosts


@pytest.mark.slow
@pytest.mark.parametrize("survivor", [0, 1])
@pytest.mark.parametrize(
    ("before", "after"),
    [
        ("retire join", ""),
        ("retire", "join"),
        ("retire join", "restart"),
        ("join", "kill"),
        ("join", "kill survivor-down old-down"),
    ],
)
def test_a_reservation_takes_no_address_from_a_client_of_the_predecessor(survivor, before, after):
    lan = after_unheard_leases(survivor)
    perform(lan, survivor, before)
    hosts = reserve(lan, list(lan.held.values())[4::7])
    perform(lan, survivor, after)
    for host in hosts:
        assert lan.boot(host) or lan.boot(host)
        lan.boot(host, at=NEW)
    assert lan.duplicates == []


@pytest.mark.parametrize("survivor", [0, 1])
@pytest.mark.parametrize("wait_s", [0, 700])
def test_hosts_that_the_predecessor_knew_get_their_addresses_after_a_replacement(survivor, wait_s):
    lan = VirtualLan(pool=Pool(0x0A000080, 25, 8))
    lan.arrive(4)
    hosts = reserve(lan, sorted(set(range(0x0A000083, 0x0A0000FF, 5)).difference(lan.held.values())))
    lan.run_for(120)
    lan.kill(1 - survivor)
    perform(lan, survivor, "retire join")
    lan.run_for(wait_s)
    for host, address in hosts.items():
        assert lan.boot(host) or lan.boot(host)
        assert lan.held[host] == address
