"""A partner has an edit only once it has said so, and a reserved address changes hosts only with its agreement."""

from dataclasses import replace

import pytest

from ddhcp.core import Pool
from ddhcp.core import events as e
from ddhcp.core.host_table import host_table
from ddhcp.core.policy import AddressRange, Network, Policy, Reservation, Subnet
from support.failover_steps import LEAD_S, either, notice
from support.virtual_lan import VirtualLan, mac

HOUR_S = 3600
PRINTER = 900
NAS = 901
FIXED = 0x0A000020  # outside the range
FIRST = 0x0A000081
LAST = 0x0A000090

shared_or_local = pytest.mark.parametrize("is_shared", [True, False])


def host(address, *devices, is_shared=True):
    return Reservation(tuple(map(mac, devices)), address=address, is_shared=is_shared)


def policy(*hosts, last=LAST):
    return Policy(subnets=(Subnet(Network(0x0A000000, 24), ranges=(AddressRange(FIRST, last),)),), reservations=hosts)


def site(*hosts):
    return VirtualLan(pool=Pool(0x0A000080, 27, 8), lease_time_s=HOUR_S, heartbeat_s=120, policy=policy(*hosts))


def split(lan):
    lan.partition()
    notice(lan)


def gets(lan, device, at):
    return (lan.boot(device, at) or lan.boot(device, at)) and lan.held[device]


def of_partner(lan):
    """Return a free address that server 1 allocates."""
    lan.run_for(130)
    return next(x for x in range(FIRST, LAST + 1) if lan.nodes[0].inspect.allocator(x))


@pytest.mark.first_case_quick
@shared_or_local
@pytest.mark.parametrize("in_two_steps", [False, True])
def test_in_a_split_a_reserved_address_goes_to_no_other_host(is_shared, in_two_steps):
    lan = site(host(FIXED, PRINTER, is_shared=is_shared))
    split(lan)
    assert gets(lan, PRINTER, at=1) == FIXED
    if in_two_steps:
        lan.reconfigure([0], policy=policy())
        lan.start(0)
        lan.run_for(120)
    swapped = policy(host(FIXED, NAS, is_shared=is_shared))
    lan.reconfigure([0], policy=swapped)
    assert gets(lan, NAS, at=0) not in (0, FIXED)
    lan.partition(False)
    lan.reconfigure([1], policy=swapped)
    lan.run_for(HOUR_S + 300)
    assert gets(lan, NAS, at=0) == FIXED


@pytest.mark.parametrize("is_declared_first", [False, True])
def test_peer_down_and_release_give_it_to_the_new_host(is_declared_first):
    lan = site(host(FIXED, PRINTER))
    lan.kill(1)
    if is_declared_first:
        lan.declare_down(1, at=0)
    lan.reconfigure([0], policy=policy(host(FIXED, NAS)))
    assert gets(lan, NAS, at=0) != FIXED
    lan.declare_down(1, at=0)
    lan.feed(0, e.EndLease(FIXED))
    lan.run_for(LEAD_S + 30)
    assert gets(lan, NAS, at=0) == FIXED


@shared_or_local
def test_a_host_that_gains_an_interface_in_a_split_keeps_its_address(is_shared):
    lan = site(host(FIXED, PRINTER, is_shared=is_shared))
    split(lan)
    lan.reconfigure([0], policy=policy(host(FIXED, PRINTER, NAS, is_shared=is_shared)))
    assert gets(lan, PRINTER, at=0) == FIXED


@either
@shared_or_local
def test_partners_in_contact_give_it_to_the_new_host_at_once(a, b, is_shared):
    lan = site(host(FIXED, PRINTER, is_shared=is_shared))
    for number in (a, b):
        lan.reconfigure([number], policy=policy(host(FIXED, NAS, is_shared=is_shared)))
        lan.run_for(1)
    split(lan)
    assert gets(lan, NAS, at=a) == gets(lan, NAS, at=b) == FIXED


@shared_or_local
def test_a_partner_that_is_heard_for_long_may_still_lack_the_new_host(is_shared):
    lan = site(host(FIXED, PRINTER, is_shared=is_shared))
    lan.reconfigure([0], policy=policy(host(FIXED, NAS, is_shared=is_shared)))
    lan.run_for(HOUR_S)
    split(lan)
    assert gets(lan, PRINTER, at=1) == FIXED
    assert gets(lan, NAS, at=0) != FIXED


def test_the_new_host_waits_for_a_partner_whose_failure_is_not_noticed_yet():
    lan = site(host(FIXED, PRINTER), host(FIXED + 1, 902))
    assert gets(lan, 902, at=0)
    lan.partition()
    assert gets(lan, PRINTER, at=1) == FIXED
    lan.reconfigure([0], policy=policy(host(FIXED, NAS), host(FIXED + 1, 902)))
    assert gets(lan, NAS, at=0) != FIXED


@pytest.mark.first_case_quick
@shared_or_local
@pytest.mark.parametrize("is_told", [True, False])
@pytest.mark.parametrize("restarts", [False, True])
def test_a_survivor_gives_a_host_its_partners_address_only_if_that_has_acknowledged(is_shared, is_told, restarts):
    lan = site()
    address = of_partner(lan)
    lan.reconfigure([0], policy=policy(host(address, NAS, is_shared=is_shared)))
    lan.run_for(300)
    if is_told:
        lan.reconfigure([1], policy=lan.nodes[0].config.policy)
    lan.run_for(1)
    lan.kill(1)
    if restarts:
        lan.start(0)
        lan.run_for(120)
    assert (gets(lan, NAS, at=0) == address) is is_told


def test_a_partner_that_is_unheard_since_the_start_acknowledges_nothing():
    lan = site()
    address = of_partner(lan)
    lan.kill(1)
    lan.start(0)
    lan.run_for(120)
    lan.reconfigure([0], policy=policy(host(address, NAS, is_shared=False)))
    assert gets(lan, NAS, at=0) != address


def test_a_range_that_the_partner_has_kept_is_still_its_own():
    lan = site()
    address = of_partner(lan)
    shrunk = replace(policy().subnets[0], ranges=(AddressRange(LAST + 1, LAST + 8),))
    lan.reconfigure([0], policy=Policy(subnets=(shrunk,)))
    lan.run_for(HOUR_S)
    split(lan)
    lan.reconfigure([0], policy=Policy(subnets=(shrunk,), reservations=(host(address, NAS),)))
    assert gets(lan, NAS, at=0) != address


def test_the_digest_of_an_edited_table_is_that_of_a_new_one_and_tells_hosts_apart():
    before = (host(FIXED, PRINTER), host(FIXED + 1, NAS))
    swapped = (host(FIXED, NAS), host(FIXED + 1, PRINTER))
    edited = host_table(before).replacing(before, swapped, swapped)
    assert edited.digest == host_table(swapped[::-1]).digest != host_table(before).digest
