"""Unrelated subnets of any size: on one node, in a swarm, across reloads and failures."""

from dataclasses import replace

import pytest
from hypothesis import given
from hypothesis import strategies as st

from ddhcp.core import NodeConfig, Pool
from ddhcp.core import effects as f
from ddhcp.core import events as e
from ddhcp.core.clients.conflicts.probed_addresses import REPROBE_S
from ddhcp.core.policy import INFINITE_LEASE_S, AddressRange, ClientClass, Network, Policy, Profile, Reservation, Subnet
from ddhcp.core.state.address_plan import AddressPlan
from ddhcp.dhcp import Message
from ddhcp.dhcp import constants as c
from ddhcp.swarm import Key, KeyRing
from support.segment import Segment, address, discover, mac, option, request, say
from support.virtual_swarm import VirtualSwarm
from support.watched_lan import WatchedLan

HOME = Pool(address("10.0.0.0"), 20, 32)
WEEK_S = 7 * 86400


def relayed(text: str, **more: object) -> Subnet:
    """A subnet whose first address is its relay."""
    first, length = text.split("/")
    return Subnet(Network(address(first), int(length)), relays=(Network(address(first) + 1),), **more)


def config(*subnets: Subnet, **policy: object) -> NodeConfig:
    return NodeConfig(HOME, tentative_timeout_s=3, lease_time_s=WEEK_S, policy=Policy(subnets=subnets, **policy))


def servers(count: int, settings: NodeConfig) -> VirtualSwarm:
    """Failover partners on one uplink."""
    swarm = VirtualSwarm(count, settings)
    for number in range(count):
        swarm.feed(number, e.ClientLinkUp(e.ClientLink("client0", HOME.prefix + 1 + number, 20, mac(900 + number))))
    swarm.run_for(30)
    return swarm


def answer(swarm: VirtualSwarm, node: int, message: Message, tries: int = 4) -> Message | None:
    for _ in range(tries):
        before = len(swarm.answers)
        destination = swarm.client_link(node).address if message.ciaddr else c.BROADCAST_ADDRESS
        swarm.client_sends(node, message, source=message.ciaddr, destination=destination)
        swarm.run_for(3)
        for each in swarm.answers[before:]:
            if each.message.chaddr == message.chaddr:
                return each.message
    return None


def lease(swarm: VirtualSwarm, node: int, client: int, subnet: Subnet, **options: bytes) -> Message | None:
    giaddr = subnet.network.prefix + 1
    offer = answer(swarm, node, discover(client, giaddr=giaddr, **options))
    if offer is None:
        return None
    ack = answer(swarm, node, request(client, giaddr=giaddr, o50=offer.yiaddr, o54=offer.options[54], **options))
    assert ack.message_type == c.ACK
    assert ack.yiaddr in subnet.network
    return ack


def counts(swarm: VirtualSwarm, node: int, subnet: Subnet) -> tuple[int, int, int]:
    usage = swarm.nodes[node].subnets.views(swarm.now, at=subnet.network.prefix + 1)[0].usage
    return usage.size, usage.used, usage.free


LAB = relayed("172.16.5.0/24")
TINY = [relayed(f"192.168.{number}.0/28") for number in range(6)]
OFFSETS = st.integers(0, 1023)


@given(st.lists(st.tuples(OFFSETS, OFFSETS), min_size=1, max_size=4), st.sets(OFFSETS, max_size=4))
def test_scope_size_equals_the_dynamic_addresses_of_its_blocks(
    bounds: list[tuple[int, int]], reserved: set[int]
) -> None:
    base = address("9.0.0.0")  # below the home prefix, where indices wrap around
    ranges = tuple(AddressRange(base + min(pair), base + max(pair)) for pair in bounds)
    policy = Policy(
        subnets=(relayed("9.0.0.0/22", ranges=ranges[1:]),),
        classes=(ClientClass("a", vendor_prefixes=(b"a",), ranges=ranges[:1]),),
        reservations=tuple(Reservation((mac(offset),), address=base + offset) for offset in reserved),
    )
    plan = AddressPlan(HOME.including(policy.spans()), policy)
    for scope in (1, 2):
        expected = [x for x in range(base, base + 1024) if plan.scope_at(x) == scope and plan.is_dynamic(x)]
        found = [x for blocks in plan.blocks_of(scope) for index in blocks for x in plan.dynamic_addresses(index)]
        assert [x for x in found if plan.scope_at(x) == scope] == expected
        assert plan.size_of(scope) == len(expected)


@pytest.mark.first_case_quick
@pytest.mark.parametrize("dead", [0, 1])
def test_subnets_of_prefix_length_8_to_30_fail_over(dead: int) -> None:
    subnets = [relayed(text) for text in ("192.168.0.0/30", "192.168.0.4/30", "9.0.0.0/8", "172.16.0.16/28")]
    swarm = servers(2, config(*subnets))
    acks = [lease(swarm, client % 2, client, subnet) for client, subnet in enumerate(subnets)]
    assert [ack.lease_time_s for ack in acks] == [WEEK_S] * 4
    assert lease(swarm, 1, 9, subnets[0]) is None, "a /30 has one address beside its router"
    swarm.stopped.add(dead)
    swarm.run_for(30)
    for client, ack in enumerate(acks):
        renewed = answer(swarm, 1 - dead, request(client, ciaddr=ack.yiaddr))
        assert (renewed.yiaddr, renewed.lease_time_s) == (ack.yiaddr, WEEK_S)
    listed, _ = swarm.nodes[1 - dead].inspect.leases(0, 10)
    assert [row.address for row in listed] == sorted(ack.yiaddr for ack in acks)


@pytest.mark.slow
@pytest.mark.parametrize("dead", [0, 1])
def test_a_survivor_serves_relayed_subnets_that_had_no_client_yet(dead: int) -> None:
    swarm = servers(2, config(*TINY))
    swarm.run_for(1000)
    swarm.stopped.add(dead)
    swarm.run_for(30)
    assert all(lease(swarm, 1 - dead, client, subnet) for client, subnet in enumerate(TINY))


@pytest.mark.slow
def test_a_subnet_configured_on_one_node_is_served_without_the_peer() -> None:
    swarm = servers(2, config(LAB))
    swarm.feed(0, e.Reconfigure(config(LAB, *TINY)))
    swarm.run_for(0.1)
    assert not any(node.subnets.differences() for node in swarm.nodes)
    swarm.stopped.add(1)
    swarm.run_for(30)
    assert all(lease(swarm, 0, client, subnet) for client, subnet in enumerate(TINY))


@pytest.mark.slow
@pytest.mark.parametrize("is_first_early", [False, True])
def test_subnets_added_during_a_partition_get_no_duplicates(is_first_early: bool) -> None:
    subnets = [relayed(f"192.168.{number}.0/30") for number in range(6)]
    swarm = servers(2, config(LAB))
    if is_first_early:
        swarm.feed(0, e.Reconfigure(config(LAB, *subnets)))
        swarm.run_for(0.1)
    swarm.cut = lambda sender, receiver: True
    for node in (0, 1):
        swarm.feed(node, e.Reconfigure(config(LAB, *subnets)))
    for number, subnet in enumerate(subnets):
        assert sum(lease(swarm, node, 2 * number + node, subnet) is not None for node in (0, 1)) == 1


@pytest.mark.slow
def test_a_subnet_is_added_resized_and_removed_without_losing_a_lease() -> None:
    swarm = servers(2, config())
    swarm.feed(0, e.Reconfigure(config(LAB)))
    bound = lease(swarm, 0, 1, LAB).yiaddr
    wider = replace(LAB, network=Network(address("172.16.4.0"), 23))
    for subnets in ([LAB], [TINY[0], wider], [], [LAB]):
        for node in (0, 1):
            swarm.feed(node, e.Reconfigure(config(*subnets)))
            swarm.run_for(20)
    swarm.stopped.add(0)
    assert counts(swarm, 1, LAB) == (253, 1, 252)
    assert answer(swarm, 1, request(1, ciaddr=bound)).yiaddr == bound


@pytest.mark.first_case_quick
@pytest.mark.parametrize("key", [None, Key.derive(b"k" * 32)])
def test_nodes_with_different_home_prefixes_share_a_subnet(key: Key | None) -> None:
    settings = replace(config(LAB), keys=key and KeyRing(key, (key,)))
    swarm = VirtualSwarm(2, settings)
    node = swarm.nodes[1]
    swarm.nodes[1] = type(node)(replace(settings, pool=Pool(address("192.168.9.0"), 24, 32)), swarm.rng)
    swarm.feed(1, e.ClientLinkUp(e.ClientLink("client0", address("192.168.9.1"), 24, mac(901))))
    swarm.feed(1, e.Start())
    swarm.feed(1, e.ServerLinkUp(mac(902), swarm.addresses[1]))
    swarm.run_for(30)
    bound = [lease(swarm, client % 2, client, LAB).yiaddr for client in range(40)]
    assert len(set(bound)) == 40
    swarm.stopped.add(0)
    assert answer(swarm, 1, request(0, ciaddr=bound[0])).yiaddr == bound[0]


@pytest.mark.slow
@pytest.mark.first_case_in_ci
@pytest.mark.parametrize(
    ("other", "words"),
    [
        (replace(LAB, ranges=(AddressRange(LAB.network.prefix + 10, LAB.network.prefix + 19),)), "10 addresses in"),
        (relayed("172.16.5.0/25"), "172.16.5.0/25 there is part of 172.16.5.0/24 here"),
        (replace(LAB, profile=Profile(lease_time_s=60)), "604800 s here, 60 s there"),
    ],
)
def test_a_subnet_mismatch_is_reported_across_a_lossy_link(other: Subnet, words: str) -> None:
    many = [relayed(f"100.64.{number}.0/24") for number in range(100)]
    swarm = servers(2, config(*many, LAB))
    swarm.loss = 1
    swarm.feed(1, e.Reconfigure(config(*many, other)))
    swarm.loss = 0.2
    swarm.run_for(60)
    ((text,),) = swarm.nodes[0].subnets.differences().values()
    assert words in text


def test_a_joining_server_that_serves_nobody_yet_has_time_to_fetch_the_subnets() -> None:
    swarm = VirtualSwarm(2, config())
    swarm.feed(1, e.ClientLinkDown("client0"))
    swarm.run_for(30)
    swarm.feed(0, e.Reconfigure(config(ranges=(AddressRange(HOME.prefix + 100, HOME.prefix + 199),))))
    swarm.run_for(5)
    assert not swarm.nodes[0].subnets.differences()
    swarm.run_for(15)
    assert swarm.nodes[0].subnets.differences()


@pytest.mark.parametrize("count", [2, 6])
def test_every_node_counts_the_dynamic_leases_of_the_swarm(count: int) -> None:
    host = Reservation((mac(0),), address=LAB.network.prefix + 9)
    swarm = VirtualSwarm(count, replace(config(LAB, reservations=(host,)), replicas=1))
    swarm.run_for(30)
    assert all(lease(swarm, client % count, client, LAB) for client in range(13))
    swarm.run_for(10)
    assert {counts(swarm, node, LAB) for node in range(count)} == {(252, 12, 240)}


def test_an_option_82_reservation_and_class_apply_to_a_renewal_at_the_partner() -> None:
    host = Reservation(circuit_ids=(b"1",), remote_ids=(b"sw",), address=LAB.network.prefix + 9)
    group = ClientClass("a", circuit_ids=(b"1",), profile=Profile(lease_time_s=INFINITE_LEASE_S))
    swarm = servers(2, config(LAB, reservations=(host,), classes=(group,)))
    assert lease(swarm, 0, 2, LAB, o82=option(1, b"1") + option(2, b"other")).yiaddr != host.address
    assert lease(swarm, 0, 1, LAB, o82=option(1, b"1") + option(2, b"sw")).yiaddr == host.address
    swarm.stopped.add(0)
    renewed = answer(swarm, 1, request(1, ciaddr=host.address))
    assert (renewed.yiaddr, renewed.lease_time_s) == (host.address, INFINITE_LEASE_S)
    assert 58 not in renewed.options


def test_a_subnet_may_have_only_reservations() -> None:
    host = Reservation((mac(1),), address=LAB.network.prefix + 9)
    swarm = servers(1, config(replace(LAB, is_dynamic=False), reservations=(host,)))
    assert lease(swarm, 0, 1, LAB).yiaddr == host.address
    assert lease(swarm, 0, 2, LAB) is None


def test_hosts_and_classes_may_be_limited_to_subnets() -> None:
    host = Reservation((mac(1),), subnets=(LAB.network, TINY[0].network), classes=("a",))
    group = ClientClass("a", subnets=(LAB.network,), profile=Profile(lease_time_s=99))
    subnets = [replace(each, only=("known",)) for each in (LAB, *TINY[:2])]
    swarm = servers(1, config(*subnets, reservations=(host,), classes=(group,)))
    assert [(ack := lease(swarm, 0, 1, each)) and ack.lease_time_s for each in subnets] == [99, WEEK_S, None]


@pytest.mark.parametrize(
    ("t1_s", "t2_s", "expected"), [(100, 200, (100, 200)), (950, None, (950, 975)), (None, 100, (50, 100))]
)
def test_configured_t1_and_t2_stay_in_order(t1_s: int | None, t2_s: int | None, expected: tuple[int, int]) -> None:
    segment = Segment(Policy(everyone=Profile(renewal_time_s=t1_s, rebinding_time_s=t2_s)), lease_time_s=1000)
    options = segment.ask(request(1, ciaddr=segment.lease(1))).message.options
    assert tuple(int.from_bytes(options[code], "big") for code in (58, 59)) == expected


def test_a_reservation_outside_the_pool_gets_the_mask_of_the_secondary_interface_address() -> None:
    host = Reservation((mac(1),), address=address("192.168.1.20"))
    link = e.ClientLink("client0", address("10.9.0.2"), 16, mac(99), more=((address("192.168.1.2"), 24),))
    segment = Segment(Policy(reservations=(host,)), pool=Pool(address("192.168.1.128"), 25, 32), link=link)
    (offer,) = segment.send(discover(1), wait_s=5)
    assert (offer.address, offer.message.options[1]) == (host.address, b"\xff\xff\xff\0")
    assert offer.message.server_identifier == address("192.168.1.2")


def test_only_a_new_address_is_pinged_behind_a_relay() -> None:
    segment = Segment(Policy(subnets=(LAB,)))
    offers = [segment.send(discover(1, giaddr=LAB.network.prefix + 1), wait_s=5)[0].address for _ in range(2)]
    assert [x.address for x in segment.effects if isinstance(x, f.ProbeAddress) and not x.link].count(offers[1]) == 1


@pytest.mark.first_case_quick
@pytest.mark.parametrize("delay_s", [0, 0.1])
@pytest.mark.parametrize("kept", [[], [TINY[-1]]])
def test_a_reload_renumbers_scopes_while_a_client_waits(delay_s: float, kept: list[Subnet]) -> None:
    swarm = servers(2, config(*TINY, relayed("9.0.0.0/8")))
    for client, giaddr in enumerate((TINY[-1].network.prefix + 1, address("9.0.0.1"))):
        swarm.feed(0, e.DhcpReceived("client0", discover(client, giaddr=giaddr).encode(), giaddr, 0))
    if delay_s:
        swarm.run_for(delay_s)
    swarm.feed(0, e.Reconfigure(config(*kept)))
    swarm.run_for(120)
    assert swarm.nodes[0].statistics()["dhcp.waiting"] == 0
    assert (lease(swarm, 0, 0, TINY[-1]) is not None) == bool(kept)


def test_a_reload_renumbers_scopes_during_a_probe() -> None:
    segment = Segment(Policy(subnets=(*TINY, LAB)))
    segment.send(discover(1, giaddr=LAB.network.prefix + 1), wait_s=5)
    segment.pass_time(REPROBE_S)  # so that no address is probed ahead
    message = discover(2, giaddr=LAB.network.prefix + 1).encode()
    effects = segment.node.handle(e.DhcpReceived(segment.link.name, message, 0, 0), segment.now)
    probe = next(each for each in effects if isinstance(each, f.ProbeAddress))
    segment.feed(e.Reconfigure(replace(segment.config, policy=Policy(subnets=(LAB,)))))
    segment.feed(e.AddressProbed("", probe.address, True, mac(2)))
    assert segment.replies[-1].address == probe.address


def test_a_reload_renumbers_scopes_while_an_ack_waits_for_the_partner() -> None:
    swarm, giaddr = servers(2, config(*TINY, LAB)), LAB.network.prefix + 1
    lease(swarm, 0, 1, LAB)
    swarm.run_for(5)
    offer = answer(swarm, 0, discover(2, giaddr=giaddr))
    swarm.answers.clear()
    selecting = request(2, giaddr=giaddr, o50=offer.yiaddr, o54=offer.server_identifier)
    swarm.feed(0, e.DhcpReceived("client0", selecting.encode(), giaddr, swarm.client_link(0).address))
    assert not swarm.answers
    swarm.feed(0, e.Reconfigure(config(LAB)))
    swarm.run_for(1)
    assert [(x.message.message_type, x.message.yiaddr) for x in swarm.answers] == [(c.ACK, offer.yiaddr)]


@pytest.mark.parametrize("asked", [0, 1])
def test_a_reload_renumbers_scopes_while_the_last_address_is_probed_for_a_partner(asked) -> None:
    swarm, subnet = WatchedLan(policy=Policy(subnets=(*TINY,))), TINY[-1]
    giaddr = subnet.network.prefix + 1
    *_, last = [lease(swarm, 0, client, subnet) for client in range(13)]
    answer(swarm, 0, say(c.RELEASE, 12, ciaddr=last.yiaddr, o54=last.server_identifier), tries=1)
    swarm.release(last.yiaddr)
    swarm.run_for(60)
    swarm.client_sends(asked, discover(99, giaddr=giaddr))
    swarm.run_for(0.19)  # the last retransmission has arrived
    swarm.edit(Policy(subnets=(subnet,)), at=1 - asked)
    swarm.edit(Policy(subnets=(subnet,)), at=asked)
    assert lease(swarm, asked, 99, subnet).yiaddr == last.yiaddr
