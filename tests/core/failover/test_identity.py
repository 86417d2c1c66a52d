"""A server keeps its identity when its addresses change, a clone gets its own, and partners meet over a route."""

import pytest

from ddhcp.core import Pool
from ddhcp.core import events as e
from ddhcp.core.effects import SendUnicast
from ddhcp.core.policy import AddressRange, Network, Policy, Subnet
from ddhcp.swarm import Key, KeyRing
from support.moving_lan import RELAY, MovingLan, RoutedLan, link_local
from support.virtual_lan import RANGE_SIZE

POOL = Pool(0x0A000080, 26, 16)
SIZE = 62
LEASE_S = 1800  # longer than the lead time, so that a full lease shows replication
KEY = Key.derive(b"0123456789abcdef")
RING = KeyRing(KEY, (KEY,))
SETTINGS = {"pool": POOL, "lease_time_s": LEASE_S, "heartbeat_s": 30}
RELAYED = Subnet(Network(0x0A000000, 24), ranges=(AddressRange(0x0A000081, 0x0A0000BE),), relays=(Network(RELAY, 32),))

setups = pytest.mark.parametrize(("a", "keys"), [(0, None), (1, RING)], ids=["first", "second-with-key"])


def assert_healthy(lan, staying):
    """All running servers are partners, each renews every lease, and new clients get all other addresses."""
    running = [number for number in range(len(lan.nodes)) if number not in lan.stopped]
    for number in running:
        assert lan.phases(number) == ["normal"] * (len(running) - 1)
        assert lan.renew(staying, at=number) == {LEASE_S}
    assert len(lan.arrive(SIZE)) == SIZE - len(staying)
    assert not lan.duplicates
    assert not lan.logged("store-outdated")


def known(lan, number):
    return len(lan.nodes[number].inspect.known_peers(lan.now))


@pytest.mark.first_case_quick
@setups
@pytest.mark.parametrize("in_order", [False, True])
def test_both_servers_return_with_new_addresses(a, keys, in_order):
    lan = MovingLan(keys=keys, **SETTINGS)
    staying = lan.arrive(10)
    for number in (a, 1 - a):
        lan.stop(number) if in_order else lan.stopped.add(number)
        lan.replace_interface(number)
    lan.start(a)
    assert 0 not in lan.renew(staying)
    lan.start(1 - a)
    assert_healthy(lan, staying)


@pytest.mark.first_case_quick
@setups
def test_the_servers_return_with_each_others_addresses(a, keys):
    lan = MovingLan(keys=keys, **SETTINGS)
    staying = lan.arrive(10)
    lan.macs = {0: lan.server_mac(1), 1: lan.server_mac(0)}
    lan.addresses.reverse()
    lan.stopped.update((0, 1))
    lan.start(a)
    lan.start(1 - a)
    assert_healthy(lan, staying)


@pytest.mark.first_case_quick
@setups
def test_a_datagram_that_leaves_after_a_change_of_address_is_no_new_peer(a, keys):
    lan = MovingLan(keys=keys, **SETTINGS)
    staying = lan.arrive(10)
    waiting = []
    while not any(isinstance(effect, SendUnicast) for effect in waiting):
        lan.run_until(lan.nodes[a].deadline() - 0.001)
        lan.now += 0.001
        waiting = lan.nodes[a].handle(e.Wake(), lan.now + 1e-6)
    lan.move(a, link_local(0xF1))
    for effect in waiting:  # their commit ends only now
        lan._perform(a, effect)
    lan.run_for(15)
    assert known(lan, 1 - a) == 1
    assert_healthy(lan, staying)


@pytest.mark.slow
@setups
def test_a_clone_starts_before_its_original(a, keys):
    lan = MovingLan(keys=keys, **SETTINGS)
    staying = lan.arrive(10)
    lan.stop(a)
    clone = lan.clone(a)
    lan.run_for(15)
    staying += lan.arrive(5, at=clone)
    lan.start(a)
    staying += lan.arrive(5, at=a)
    assert (len(staying), len(lan.logged("clone-detected"))) == (20, 1)
    assert_healthy(lan, staying)


@pytest.mark.first_case_quick
@setups
def test_a_new_address_at_each_start_leaves_no_phantom(a, keys):
    lan = MovingLan(keys=keys, **SETTINGS)
    staying = []
    for turn in range(5):
        staying += lan.arrive(2, at=a)
        if turn % 2:
            lan.stop(a)
        lan.replace_interface(a)
        lan.start(a)
    assert (len(staying), known(lan, 0), known(lan, 1)) == (10, 1, 1)
    assert_healthy(lan, staying)


@setups
def test_a_survivor_with_a_new_address_still_serves(a, keys):
    lan = MovingLan(keys=keys, **SETTINGS)
    staying = lan.arrive(10)
    lan.kill(1 - a)
    lan.replace_interface(a)
    lan.start(a)
    assert lan.renew(staying) == {LEASE_S}
    assert not lan.arrive(1)  # it may be a clone whose server link passes nothing yet
    lan.run_for(100)
    assert len(lan.arrive(15)) == 15


@pytest.mark.first_case_quick
@setups
@pytest.mark.parametrize("is_first_address", [False, True])
def test_an_address_moves_between_the_servers(a, keys, is_first_address):
    lan = MovingLan(keys=keys, **SETTINGS)
    staying = lan.arrive(10)
    floating = lan.addresses[a] if is_first_address else link_local(0xF1)
    for master in (1 - a, a, 1 - a):
        lan.move(1 - master, link_local(0x100 + master))
        lan.move(master, floating)
        lan.run_for(15)
        staying += lan.arrive(1, at=0) + lan.arrive(1, at=1)
        assert {lan.granted[client] for client in staying} == {LEASE_S}
    assert (len(staying), known(lan, 0), known(lan, 1)) == (16, 1, 1)
    assert_healthy(lan, staying)


@pytest.mark.slow
@setups
def test_a_clone_beside_its_original_becomes_a_third_server(a, keys):
    lan = MovingLan(keys=keys, **SETTINGS)
    staying = lan.arrive(10)
    clone = lan.clone(a)
    staying += lan.arrive(3, at=a)
    lan.run_for(15)
    staying += lan.arrive(3, at=clone)
    assert (len(staying), lan.logged("clone-detected")) == (16, {clone})
    lan.start(clone)
    assert_healthy(lan, staying)


@pytest.mark.slow
@setups
def test_a_clone_of_the_survivor_replaces_its_dead_partner(a, keys):
    lan = MovingLan(keys=keys, **SETTINGS)
    staying, dead = lan.arrive(10), lan.addresses[1 - a]
    lan.kill(1 - a)
    lan.clone(a, onto=1 - a)
    lan.run_for(15)
    staying += lan.arrive(5, at=a) + lan.arrive(5, at=1 - a)
    assert (len(staying), lan.logged("clone-detected")) == (20, {1 - a})
    lan.feed(a, e.RetirePeer(dead))
    lan.run_for(700)
    assert_healthy(lan, staying)


@setups
def test_a_clone_whose_port_forwards_late_becomes_the_partner(a, keys):
    lan = MovingLan(keys=keys, **SETTINGS)
    lan.arrive(10)
    lan.kill(1 - a)
    lan.partition()
    lan.clone(a, onto=1 - a)
    lan.run_for(30)
    lan.partition(False)
    assert len(lan.arrive(8)) == 8
    lan.run_for(lan.nodes[a].config.tentative_timeout_s)  # the first claim of a new node is not hurried
    assert len(lan.arrive(12)) == 12
    assert not lan.duplicates
    assert lan.phases(0) == lan.phases(1) == ["interrupted", "normal"]


@pytest.mark.slow
def test_a_clone_does_not_inherit_an_earlier_outage_of_its_original():
    lan = MovingLan()
    lan.arrive(40)
    lan.stop(1)
    lan.start(1)
    dead = lan.addresses[0]
    lan.kill(0)
    lan.clone(1, onto=0)
    lan.run_for(15)
    lan.feed(1, e.RetirePeer(dead))
    lan.run_for(700)
    assert len(lan.arrive(RANGE_SIZE)) == RANGE_SIZE - 40


@pytest.mark.slow
@setups
def test_a_server_is_retired_on_all_nodes_for_good(a, keys):
    lan = MovingLan(4, keys=keys, **SETTINGS)
    staying = lan.arrive(10)
    lan.kill(3)
    lan.stop(2)
    lan.feed(a, e.RetirePeer(lan.addresses[3]))
    lan.run_for(30)
    assert (known(lan, 0), known(lan, 1)) == (2, 2)
    lan.start(0, 1)
    lan.start(2)
    lan.run_for(30)
    assert [known(lan, number) for number in range(3)] == [2, 2, 2]
    lan.run_for(700)
    lan.start(0, 1, 2)
    assert [known(lan, number) for number in range(3)] == [2, 2, 2]
    assert_healthy(lan, staying)


@pytest.mark.first_case_quick
@setups
def test_a_retired_server_that_is_started_again_leases_nothing_twice(a, keys):
    lan = MovingLan(keys=keys, **SETTINGS)
    staying = lan.arrive(4)
    lan.kill(a)
    lan.feed(1 - a, e.RetirePeer(lan.addresses[a]))
    lan.run_for(700)
    staying += lan.arrive(40)
    lan.start(a)
    assert_healthy(lan, staying)


def sites(names):
    return RoutedLan(names, keys=RING, policy=Policy(subnets=(RELAYED,)), **SETTINGS)


@pytest.mark.first_case_quick
@pytest.mark.parametrize("names", [[[1], [0]], [[1], []], [[], [0]], [[0, 1], [0, 1]], [[], [0], [0]]], ids=str)
def test_naming_one_member_makes_all_routed_servers_partners(names):
    lan = sites(names)
    staying = lan.arrive(10)
    lan.run_for(15)
    lan.start(0)
    assert_healthy(lan, staying)


@pytest.mark.slow
@pytest.mark.first_case_in_ci
@pytest.mark.parametrize("a", [0, 1])
@pytest.mark.parametrize("restarts", [False, True])
def test_a_long_cut_between_sites_gives_no_duplicate(a, restarts):
    lan = sites([[1], []])
    staying = lan.arrive(10)
    lan.run_for(15)
    lan.partition()
    if restarts:
        lan.start(a)
    for _ in range(7):
        assert lan.renew(staying, at=a) == {LEASE_S}
        assert len(lan.arrive(2, at=a) + lan.arrive(2, at=1 - a)) == 4
        lan.run_for(0.45 * LEASE_S)
    lan.arrive(SIZE, at=a)
    lan.arrive(SIZE, at=1 - a)
    assert lan.phases(0) == lan.phases(1) == ["interrupted"]
    lan.partition(False)
    lan.run_for(800)
    assert_healthy(lan, staying)
