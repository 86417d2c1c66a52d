"""A server that joins while another is missing leaves alone what that one may have claimed unheard."""

import random

import pytest

from ddhcp.core import Node
from ddhcp.core.pool import Pool
from support.virtual_lan import LEASE_S, RANGE_SIZE, VirtualLan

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
    lan.add(Node(lan.nodes[0].config, random.Random(1)))
    lan.start(NEW)


@pytest.mark.slow
@pytest.mark.parametrize("survivor", [0, 1])
@pytest.mark.parametrize("steps", ["retire join", "join retire", "join", "retire join restart", "retire join kill"])
def test_a_replacement_does_not_lease_the_addresses_of_its_predecessor(survivor, steps):
    lan = after_unheard_leases(survivor)
    actions = {
        "retire": lambda: lan.retire(1 - survivor, at=survivor),
        "join": lambda: join(lan),
        "restart": lambda: lan.start(NEW),
        "kill": lambda: lan.kill(survivor),
    }
    for step in steps.split():
        actions[step]()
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
