"""Prefix pools follow the provider's prefix, and those that cannot are reported."""

import math
from dataclasses import replace

import pytest

from ddhcp.core import events as e
from ddhcp.core.inspection.prefix_pools import prefix_pool_faults
from ddhcp.core.ipv6.slots import slot_of
from ddhcp.core.policy import PrefixPool, Profile
from ddhcp.dhcp6 import Ia, IaLease
from ddhcp.dhcp6 import constants as c
from support.dhcp6 import FOLLOWED, NA, PD, FollowingLan, address, prefix, withdrawn

OLD, NEW, LOCAL = "2001:db8:1::", "2001:db8:2:a01::", "fd00:1::"
FOREVER = (math.inf, math.inf)
WHOLE = PrefixPool(prefix("::/56"), 60, within=56)


def lan_with(servers, *pools):
    return FollowingLan(servers, followed6=(replace(FOLLOWED, prefix_pools=pools),))


def problems(lan):
    return str(prefix_pool_faults(lan.nodes[0].config.policy))


def test_a_delegation_lasts_as_long_as_the_providers_prefix():
    lan = lan_with(2, PrefixPool(prefix("0:0:0:80::/60"), 60, within=56))
    router = lan.client(kinds=[PD])
    old, new = "2001:db8:1:80::/60", "2001:db8:2:a80::/60"
    assert router.boot() == [old]
    lan.set_prefixes({OLD: (0, 600), NEW: (300, 400), LOCAL: FOREVER})
    assert router.renew() == [new, old]
    lifetimes = [seconds for x in router.reply.ias[0].leases for seconds in (x.preferred_s, x.valid_s)]
    assert lifetimes == pytest.approx([300, 400, 0, 600], rel=0.1)
    lan.set_prefixes({NEW: FOREVER})
    assert (router.renew(), withdrawn(router.reply)) == ([new], [old])
    assert problems(lan) == "[]"


@pytest.mark.slow
@pytest.mark.first_case_in_ci
@pytest.mark.parametrize("site", range(2, 8))
@pytest.mark.parametrize("dead", [0, 1])
def test_routers_follow_while_a_server_is_dead_and_keep_their_prefixes_when_it_returns(dead, site):
    lan = lan_with(2, WHOLE)
    routers = [lan.client(kinds=[PD]) for _ in range(3)]
    assert all(router.boot() for router in routers)
    lan.kill(dead)
    lan.run_for(20)
    lan.set_prefixes({f"2001:db8:{site}::": FOREVER})
    held = [each for router in routers for each in router.rebind()]
    assert len({each for each in held if each.startswith(f"2001:db8:{site}:")}) == len(routers)
    lan.start(dead)
    lan.run_for(30)
    lan.kill(1 - dead)
    assert [each for router in routers for each in router.rebind()] == held


def fill(lan, at):
    """Boot routers at a server until two in a row get nothing, and return the others."""
    routers = []
    while (router := lan.client(kinds=[PD], at=at)).boot() or router.boot():
        routers.append(router)
    return routers


def distinct(routers):
    held = [each for router in routers for each in router.held]
    assert len(set(held)) == len(held)
    return held


@pytest.mark.slow
@pytest.mark.first_case_in_ci
@pytest.mark.parametrize("site", [2, 4])
@pytest.mark.parametrize("event", ["none", "restart", "written-out"])
def test_both_sides_of_a_partition_delegate_their_own_half_of_a_new_pool(site, event):
    lan = lan_with(2, WHOLE)
    lan.partition()
    if event == "written-out":
        pool = PrefixPool(prefix(f"2001:db8:{site}::/56"), 60)
        lan.edit(1, followed6=(replace(FOLLOWED, prefix_pools=(pool,)),))
    lan.set_prefixes({f"2001:db8:{site}::": FOREVER})
    first = [lan.client(kinds=[PD], at=at) for at in (0, 1)]
    assert all(router.boot() for router in first)
    if event == "restart":
        lan.start(0)
        lan.start(1)
        lan.run_for(120)
    sides = [[first[at], *fill(lan, at)] for at in (0, 1)]
    assert sorted(map(len, sides)) == [7, 8]
    routers = sides[0] + sides[1]
    held = distinct(routers)
    lan.partition(False)
    lan.run_for(60)
    assert not fill(lan, None)
    for router in routers:
        router.at = 1 - router.at
    assert [each for router in routers for each in router.rebind()] == held


@pytest.mark.first_case_quick
@pytest.mark.parametrize("dead", [0, 1])
def test_the_half_of_a_server_that_is_down_waits_for_what_it_delegated_unheard(dead):
    lan = lan_with(2, WHOLE)
    lan.partition()
    lan.set_prefixes({NEW: FOREVER}, dead)
    unheard = fill(lan, dead)
    lan.kill(dead)
    lan.run_for(20)
    lan.declare_down(dead, at=1 - dead)
    lan.set_prefixes({NEW: FOREVER})
    routers = fill(lan, 1 - dead)
    assert len(distinct(routers + unheard)) == 15
    for _ in range(3):
        lan.run_for(lan.nodes[1 - dead].config.lead_time_s / 2)
        assert all(router.renew() for router in routers)
    assert len(distinct(routers + fill(lan, 1 - dead))) == 15


@pytest.mark.slow
@pytest.mark.first_case_in_ci
@pytest.mark.parametrize(("dead", "site"), [(0, 2), (0, 3), (1, 4)])
@pytest.mark.parametrize("steps", ["follow retire join", "retire join follow", "join follow"])
def test_a_replacement_leaves_alone_the_half_that_its_predecessor_took_unheard(dead, site, steps):
    lan, new = lan_with(2, WHOLE), {f"2001:db8:{site}::": FOREVER}
    lan.partition()
    lan.set_prefixes(new, dead)
    unheard = fill(lan, dead)
    lan.kill(dead)
    lan.partition(False)
    for step in steps.split():
        if step == "join":
            lan.join()
        elif step == "retire":
            lan.retire(dead, at=1 - dead)
        else:
            lan.set_prefixes(new)
    routers = fill(lan, 2) + fill(lan, None)
    lan.run_for(10)
    routers += fill(lan, None)
    assert len(distinct(routers + unheard)) > len(unheard) > 0
    lan.retire(dead, at=1 - dead)
    for _ in range(3):
        lan.run_for(lan.nodes[0].config.lead_time_s / 2)
        assert all(router.renew() for router in routers)
    assert len(distinct(routers + fill(lan, None))) == 15


@pytest.mark.slow
@pytest.mark.first_case_in_ci
@pytest.mark.parametrize("restarts", [False, True])
@pytest.mark.parametrize(("dead", "site"), [(0, 2), (0, 3), (1, 4)])
@pytest.mark.parametrize("steps", ["retire join kill", "fill retire join kill down", "join kill down"])
def test_a_replacement_that_is_left_alone_takes_nothing_of_its_predecessors_half(dead, site, steps, restarts):
    lan, new, survivor = lan_with(2, WHOLE), {f"2001:db8:{site}::": FOREVER}, 1 - dead
    lan.partition()
    lan.set_prefixes(new)
    unheard, routers = fill(lan, dead), []
    lan.kill(dead)
    lan.partition(False)
    for step in steps.split():
        if step == "join":
            lan.join()
        elif step == "fill":
            routers += fill(lan, survivor)
        elif step == "kill":
            lan.kill(survivor)
        elif step == "retire":
            lan.retire(dead, at=survivor)
        else:
            lan.declare_down(survivor, at=2)
        lan.run_for(20)
    if restarts:
        lan.start(2)
        lan.run_for(120)
    assert len(distinct(routers + fill(lan, 2) + unheard)) >= len(unheard) > 0


@pytest.mark.slow
def test_the_blocks_of_former_prefixes_are_given_up():
    lan = FollowingLan(2, followed6=(replace(FOLLOWED, prefix_pools=(WHOLE,), profile=Profile(lease_time_s=120)),))
    router = lan.client()
    router.boot()
    former = [slot_of(lease.address, lease.length) for each in router.ias for lease in each.leases]
    lan.set_prefixes({NEW: FOREVER})
    assert len(router.rebind()) == len(former) == 2
    lan.run_for(5500)
    assert not [
        slot
        for node in lan.nodes
        for slot in former
        if node._components.leases.has_block(node.config.pool.index_of(slot))
    ]
    lan.set_prefixes({OLD: FOREVER})
    assert len(distinct(fill(lan, None))) == 15


def test_an_address_of_length_60_gives_its_64_and_leaves_the_rest_to_routers():
    lan = lan_with(1, PrefixPool(prefix("::/60"), 62, within=60))
    link = replace(lan.client_link6(0), addresses=((address("2001:db8:2:10::1"), 60),), lifetimes=())
    lan.feed(0, e.ClientLink6Up(link))
    lan.run_for(8)
    assert address(lan.client(kinds=[NA]).boot()[0]) in prefix("2001:db8:2:10::/64")
    held = [each for _ in range(4) for each in lan.client(kinds=[PD]).boot()]
    assert sorted(held) == [f"2001:db8:2:{x}::/62" for x in ("14", "18", "1c")]


def test_a_relative_pool_that_overlaps_another_or_has_no_prefix_is_reported():
    lan = lan_with(1, WHOLE, PrefixPool(prefix("2001:db8:1:80::/64"), 64))
    assert [lan.client(kinds=[PD]).boot() for _ in range(2)] == [["2001:db8:1:80::/64"], []]
    assert "overlaps another pool" in problems(lan)
    lan.set_prefixes({LOCAL: FOREVER})
    assert "no global prefix" in problems(lan)


@pytest.mark.parametrize(
    ("pool", "is_lost"),
    [("2001:db8:1::/56", True), ("2001:db8:1:80::/57", True), ("2001:db8:1000::/40", False), ("fd00::/56", False)],
)
def test_a_written_pool_that_has_lost_its_prefix_is_reported_also_after_a_restart(pool, is_lost):
    lan = lan_with(1, PrefixPool(prefix(pool), 60))
    assert pool not in problems(lan)
    for first in ("2001:db8:1:100::", NEW):
        lan.set_prefixes({first: FOREVER})
        assert (pool in problems(lan)) == is_lost
    lan.start(0)
    assert (pool in problems(lan)) == is_lost


def test_a_former_prefix_is_withdrawn_from_a_router_that_no_longer_names_it():
    lan = lan_with(1, WHOLE)
    router = lan.client(kinds=[PD])
    old = router.boot()
    lan.set_prefixes({NEW: FOREVER})
    router.ias[0].leases.clear()
    assert router.renew()
    assert withdrawn(router.reply) == old


def sites(held):
    return [int(each.split(":")[2]) for each in held]


@pytest.mark.first_case_quick
@pytest.mark.parametrize(("old", "new"), [(2, 3), (3, 2)])
def test_a_new_prefix_is_delegated_first_although_the_former_was_never_deprecated(old, new):
    lan = lan_with(2, WHOLE)
    lan.set_prefixes({f"2001:db8:{old}::": (14400, 86400)})
    router = lan.client(kinds=[PD])
    (former,) = router.boot()
    lan.set_prefixes({f"2001:db8:{old}::": (14000, 86000), f"2001:db8:{new}::": (7200, 86400)})
    held = router.renew()
    assert (sites(held), held[-1]) == ([new, old], former)
    newcomer = lan.client(kinds=[PD])
    assert sites(newcomer.boot()) == [new, old]
    distinct([router, newcomer])
    assert [each.status for each in newcomer.send(c.RELEASE).ias] == [c.STATUS_SUCCESS]
    lan.kill(0)
    assert router.rebind() == held
    lan.set_prefixes({f"2001:db8:{new}::": FOREVER})
    assert (router.renew(), withdrawn(router.reply)) == (held[:1], [former])


def test_a_length_hint_applies_to_each_prefix_and_a_restart_finds_the_newest():
    lan = lan_with(1, PrefixPool(prefix("::/57"), 60, within=56), PrefixPool(prefix("0:0:0:80::/57"), 62, within=56))
    lan.set_prefixes({OLD: (9000, 81000), NEW: (14400, 86400)})
    lan.start(0)
    lan.run_for(30)
    (offered,) = lan.client(kinds=[PD]).send(c.SOLICIT, [Ia(PD, 1, leases=[IaLease(0, 62)])]).ias
    assert [each.length for each in offered.leases] == [62, 62]
    assert offered.leases[0].address in prefix("2001:db8:2::/48")


def test_beside_a_second_prefix_only_the_routers_of_relative_pools_get_another():
    lan = lan_with(1, PrefixPool(prefix("fd00:9::/60"), 60), WHOLE)
    local, following = lan.client(kinds=[PD]), lan.client(kinds=[PD])
    assert local.boot() == ["fd00:9::/60"]
    assert sites(following.boot()) == [1]
    lan.set_prefixes({OLD: FOREVER, NEW: FOREVER})
    assert local.renew() == ["fd00:9::/60"]
    assert sites(following.renew()) == [2, 1]
