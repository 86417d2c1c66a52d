"""Hosts register the addresses that they have made themselves (RFC 9686)."""

from dataclasses import replace

import pytest

from ddhcp.core import events as e
from ddhcp.core.clients.dhcp6.registrations import STATIC_S
from ddhcp.core.ipv6.prefix import Range6
from ddhcp.core.policy import Limits, Policy, Profile, Reservation, Subnet6
from ddhcp.dhcp6 import Relay
from ddhcp.dhcp6 import constants as c
from support.dhcp6 import NA, SUBNET, Lan6, address, prefix

OWN = "2001:db8:1:0:a:b:c:d"
ASKING = {c.OPT_ORO: c.OPT_ADDR_REG_ENABLE.to_bytes(2, "big")}


def listed(lan, number=0, limit=100):
    """Return the DUID of each IPv6 address in a node's list of leases."""
    found, first = [], 0
    while first is not None:
        rows, first = lan.nodes[number].inspect.leases(first, limit, lambda row: row.state == "leased", ipv6=True)
        found += [row.ipv6 for row in rows]
    assert len({each.text for each in found}) == len(found)
    return {each.text: each.duid for each in found}


@pytest.mark.parametrize(
    "policy",
    [Policy(subnets6=(replace(SUBNET, is_dynamic=False),)), Policy(serves_options6=True)],
    ids=["subnet", "none"],
)
def test_every_server_lists_a_registered_address_until_it_ends(policy):
    lan = Lan6(policy=policy)
    host = lan.client(options=ASKING)
    assert host.send(c.INFORMATION_REQUEST, []).options[c.OPT_ADDR_REG_ENABLE] == b""
    (reply, _) = host.register(OWN, 100)
    assert (reply.kind, reply.registered.address, reply.registered.valid_s) == (c.ADDR_REG_REPLY, address(OWN), 100)
    assert listed(lan, 0) == listed(lan, 1) == {OWN: host.duid}
    lan.run_for(90)
    host.register(OWN, 100)
    lan.run_for(90)
    assert listed(lan)
    lan.run_for(20)
    assert not listed(lan)
    host.register(OWN, c.INFINITY)
    assert lan.nodes[0].inspect.leases(0, 1, ipv6=True)[0][0].granted_s == STATIC_S
    lan.client().register(OWN, 0)
    assert listed(lan), "only its host ends it"
    assert host.register(OWN, 0)
    assert not listed(lan)


def test_an_address_must_be_the_senders_and_of_its_link_or_its_prefix():
    lan = Lan6(1)
    router, other = lan.client(), lan.client()
    leased, delegated = router.boot()
    inside = delegated.replace("/56", "1")
    assert not other.register(OWN, 100, source="fe80::5")
    assert not other.register("2001:db8:9::1", 100)
    assert not other.register(inside, 100)
    assert not other.register(leased, 100)
    assert router.register(inside, 100)
    relayed = lan.client(relays=[Relay(0, address("2001:db8:1::fe"), address(OWN))])
    assert relayed.register(OWN, 100, source="2001:db8:1::fe")
    assert listed(lan) == dict.fromkeys((leased, delegated, inside), router.duid) | {OWN: relayed.duid}


def test_a_machine_keeps_its_latest_registrations_and_pages_list_each_once():
    lan = Lan6(1, policy=Policy(subnets6=(SUBNET,), limits=Limits(identities_per_mac=5)))
    held = [each for _ in range(3) for each in lan.client().boot()]
    host, made = lan.client(), [f"2001:db8:1::{number}:0:1" for number in range(1, 9)]
    assert all(host.register(each, 100) for each in made)
    assert listed(lan, limit=2).keys() == {*held, *made[-5:]}
    lan.feed(0, e.EndLease(lan.nodes[0].inspect.slots.find(prefix(made[-1]))[0]))
    assert made[-1] not in listed(lan)


ONE_ADDRESS = replace(SUBNET, ranges=(Range6(address(OWN), address(OWN)),))


@pytest.mark.parametrize("is_range_new", [False, True])
def test_a_registered_address_is_not_offered_until_its_registration_ends(is_range_new):
    lan = Lan6(1, policy=Policy(subnets6=(SUBNET if is_range_new else ONE_ADDRESS,)))
    assert lan.client().register(OWN, 100)
    if is_range_new:
        lan.edit(0, subnets6=(ONE_ADDRESS,))
    lan.run_for(20)
    assert not lan.client(kinds=[NA]).boot()
    lan.run_for(100)
    assert lan.client(kinds=[NA]).boot() == [OWN]


def test_a_registration_does_not_keep_a_host_from_its_reservation():
    lan = Lan6(1, policy=Policy(subnets6=(ONE_ADDRESS,)))
    host = lan.client(kinds=[NA])
    assert lan.client().register(OWN, 100)
    lan.edit(0, reservations=(Reservation((host.mac,), address6=address(OWN)),))
    assert host.boot() == [OWN]


def test_an_empty_value_turns_registration_off():
    lan = Lan6(1, policy=Policy(Profile(options6={c.OPT_ADDR_REG_ENABLE: b""}), subnets6=(SUBNET,)))
    host = lan.client(options=ASKING)
    assert c.OPT_ADDR_REG_ENABLE not in host.send(c.INFORMATION_REQUEST, []).options
    assert not host.register(OWN, 100)


def test_every_prefix_of_the_link_counts_beside_its_subnet():
    lan = Lan6(1)
    link = lan.client_link6(0)
    lan.feed(0, e.ClientLink6Up(replace(link, addresses=(*link.addresses, (address("fd00:4::1"), 60)))))
    assert lan.client().register("fd00:4::a", 100)
    assert not lan.client().register("fd00:4:0:1::a", 100)
    neighbour = lan.client(relays=[Relay(0, address("2001:db8:1::fe"), address("fd00:4::b"))])
    assert neighbour.register("fd00:4::b", 100, source="2001:db8:1::fe")


@pytest.mark.parametrize(("own", "is_registered"), [("fd00:7::a", True), ("2001:db8:7::a", True), (OWN, False)])
def test_behind_a_relay_the_relays_prefix_counts_but_not_the_servers(own, is_registered):
    remote = Subnet6(prefix("fd00:7::/64"), relays=(prefix("2001:db8:7::1"),))
    lan = Lan6(1, policy=Policy(subnets6=(SUBNET, remote)))
    host = lan.client(relays=[Relay(0, address("2001:db8:7::1"), address(own))])
    assert bool(host.register(own, 100, source="2001:db8:1::fe")) == is_registered
