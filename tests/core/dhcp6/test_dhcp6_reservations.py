"""DHCPv6 hosts get what is reserved for them, and are bound only once."""

from dataclasses import replace

import pytest

from ddhcp.core.clients.dhcp6.retries import WITHDRAWN_RETRY_S
from ddhcp.core.ipv6.slots import slot_of
from ddhcp.core.policy import Policy, PrefixPool, Reservation
from ddhcp.dhcp6 import Ia
from ddhcp.dhcp6 import constants as c
from support.dhcp6 import NA, SUBNET, Lan6, address, addresses, prefix, valid, withdrawn
from support.virtual_lan import LEASE_S, mac

ADDRESS, PREFIX = "2001:db8:1::77", "2001:db8:2000::/56"


def host():
    return Reservation((mac(1),), address6=address(ADDRESS), prefix6=prefix(PREFIX))


def test_a_reload_without_a_change_takes_nothing_away():
    lan = Lan6(policy=Policy(subnets6=(SUBNET,), reservations=(host(),)))
    client = lan.client()
    assert client.boot() == [ADDRESS, PREFIX]
    lan.edit(reservations=(host(),))
    assert client.renew() == client.boot() == [ADDRESS, PREFIX]


def test_a_repeated_renew_does_not_undo_the_move_to_a_reserved_address():
    """The client acts on the first Reply alone."""
    lan = Lan6()
    client = lan.client(kinds=(NA,))
    client.boot()
    lan.edit(reservations=(host(),))
    assert [valid(client.send(c.RENEW), NA) for _ in range(2)] == [[ADDRESS]] * 2


@pytest.mark.slow
@pytest.mark.parametrize("edited", [0, 1])
def test_partners_with_different_ranges_do_not_both_commit(edited):
    """The second binding would end the first, which the client may use."""
    subnet = replace(SUBNET, ranges=(addresses("2001:db8:1::100", "2001:db8:1::1ff"),))
    lan = Lan6(policy=Policy(subnets6=(subnet,), rapid_commit=True))
    lan.edit(edited, subnets6=(replace(subnet, ranges=(addresses("2001:db8:1::200", "2001:db8:1::2ff"),)),))
    for _ in range(8):
        lan.client(kinds=(NA,), options={c.OPT_RAPID_COMMIT: b""}).send(c.SOLICIT)
        lan.run_for(2)
        assert sum(message.kind == c.REPLY for _, message in lan.answers6) <= 1


@pytest.mark.first_case_quick
@pytest.mark.parametrize("edited", [0, 1])
def test_what_one_partner_extends_is_not_released_by_the_other(edited):
    """Both answer a Rebind, and the client may act on either Reply."""
    subnet = replace(SUBNET, ranges=(addresses("2001:db8:1::100", "2001:db8:1::1ff"),))
    lan = Lan6(policy=Policy(subnets6=(subnet,)))
    clients = [lan.client(kinds=(NA,)) for _ in range(6)]
    held = [client.boot() for client in clients]
    lan.edit(edited, subnets6=(replace(subnet, ranges=(addresses("2001:db8:1::200", "2001:db8:1::2ff"),)),))
    for client, (before,) in zip(clients, held, strict=True):
        client.send(c.REBIND)
        lan.run_for(5)
        assert any(valid(message, NA) == [before] for _, message in lan.answers6)
        assert lan.storing(slot_of(address(before), 128)) == [0, 1]


@pytest.mark.first_case_quick
@pytest.mark.parametrize("seed", range(4))
def test_servers_that_claim_its_block_together_all_offer_a_reserved_address(seed):
    hosts = [Reservation((mac(n),), address6=address(ADDRESS) + n) for n in (1, 2)]
    lan = Lan6(3, seed=seed, policy=Policy(subnets6=(SUBNET,), reservations=tuple(hosts)))
    lan.jitter_s = 0.1
    assert lan.client(kinds=(NA,)).boot() == ["2001:db8:1::78"]
    lan.run_for(60)
    second = lan.client(kinds=(NA,))
    for second.at in range(3):
        assert valid(second.send(c.SOLICIT), NA) == ["2001:db8:1::79"]


@pytest.mark.parametrize(("servers", "order"), [(1, 1), (2, -1)])
@pytest.mark.parametrize("is_renumbered", [False, True], ids=["reservation", "new-pool"])
def test_a_router_that_keeps_naming_withdrawn_leases_gets_one_short_t1(servers, is_renumbered, order):
    """OpenWrt's odhcp6c names in each Renew whatever the last Reply named, also with lifetimes of 0."""
    lan = Lan6(servers)
    router = lan.client()
    former = router.boot()
    lan.run_for(60)
    router.renew()
    if is_renumbered:
        lan.edit(subnets6=(replace(SUBNET, prefix_pools=(PrefixPool(prefix("2001:db8:3000::/40"), 56),)),))
        former = former[1:]
    else:
        lan.edit(reservations=(host(),))
    lan.run_for(60)
    timers = []
    for _ in range(4):
        reply = router.send(c.RENEW)
        assert withdrawn(reply) == former
        router.ias = [Ia(each.kind, each.iaid, leases=each.leases[::order]) for each in reply.ias]
        timers.append(min(each.t1_s for each in reply.ias))
        lan.run_for(WITHDRAWN_RETRY_S)
    assert timers[0] == WITHDRAWN_RETRY_S
    assert min(timers[1:]) > LEASE_S / 4


def test_a_host_gets_its_reserved_address_from_a_node_that_forwards_the_request():
    """A forwarded request has no MAC address, so the owner cannot check the reservation itself."""
    lan = Lan6(replicas=0, policy=Policy(subnets6=(SUBNET,), reservations=(host(),)))
    client = lan.client(kinds=(NA,), at=0)
    assert client.boot() == [ADDRESS]
    lan.run_for(60)
    client.send(c.RELEASE)
    lan.run_for(60)
    client.at = 1
    assert client.boot() == [ADDRESS]
