"""On a LAN, a device that is away for longer than its lease finds its address again, though visitors have come."""

import random
from dataclasses import replace

import pytest

from ddhcp.core import Node, Pool
from ddhcp.core import effects as f
from ddhcp.core import events as e
from ddhcp.core.policy import AddressRange, Network, Policy, Subnet
from support.dhcp6 import Lan6
from support.virtual_lan import RANGE_SIZE, VirtualLan

LEASE_S = 600


def make_lan(servers=1, **settings):
    return VirtualLan(servers, lease_time_s=LEASE_S, **settings)


def visit(lan, devices):
    """Let new devices come and go, and return their addresses."""
    served = lan.arrive(devices)
    assert len(served) == devices
    lan.run_for(4 * LEASE_S)
    return {client: lan.held[client] for client in served}


def come_back(lan, clients):
    """Boot devices that request no particular address, and return what they get."""
    return {client: lan.held[client] for client in clients if lan.boot(client)}


def restart(lan):
    for number in lan.running():
        lan.stop(number)
        lan.run_for(120)
        lan.start(number)


@pytest.mark.parametrize("servers", [1, 2])
@pytest.mark.parametrize("restarts", [False, True])
@pytest.mark.first_case_quick
def test_visitors_get_the_addresses_that_were_never_used(servers, restarts):
    lan = make_lan(servers)
    household = visit(lan, 6)
    for _ in range(4):
        visit(lan, 20)
        if restarts:
            restart(lan)
    assert come_back(lan, household) == household


@pytest.mark.parametrize("servers", [1, 2])
@pytest.mark.first_case_quick
def test_once_all_addresses_were_used_visitors_get_those_of_the_longest_absent(servers):
    lan = make_lan(servers)
    for _ in range(5):
        visit(lan, 30)
    household = visit(lan, 6)
    for _ in range(3):
        visit(lan, 20)
    assert come_back(lan, household) == household


def shrink_range(lan):
    lan.reconfigure(policy=Policy(ranges=(AddressRange(0x0A000081, 0x0A0000FD),)))


@pytest.mark.parametrize("servers", [1, 2])
@pytest.mark.parametrize("change", [restart, shrink_range])
@pytest.mark.first_case_quick
def test_the_order_of_departures_outlasts_a_change(servers, change):
    lan = make_lan(servers)
    household = dict(sorted(visit(lan, RANGE_SIZE).items(), key=lambda pair: pair[1])[::16])
    assert come_back(lan, household) == household
    lan.run_for(4 * LEASE_S)
    change(lan)
    visit(lan, 80)
    assert come_back(lan, household) == household


@pytest.mark.parametrize("servers", [1, 2])
@pytest.mark.first_case_quick
def test_absent_devices_keep_no_address_from_a_present_one(servers):
    lan = make_lan(servers)
    visit(lan, 100)
    assert len(lan.arrive(RANGE_SIZE)) == RANGE_SIZE


@pytest.mark.slow
def test_a_large_pool_is_not_filled_with_absent_devices():
    lan = make_lan(pool=Pool(0x0A000000, 18, 32))
    for _ in range(4):
        visit(lan, 500)
    assert 1024 <= 32 * len(lan.disks[0].blocks) <= 1024 + 96


@pytest.mark.parametrize("settings", [{"is_mesh_node": True}, {"expects_mesh": True}])
def test_a_lone_mesh_node_leaves_the_blocks_to_nodes_that_come_later(settings):
    lan = make_lan(**settings)
    visit(lan, 100)
    assert len(lan.disks[0].blocks) == 1


@pytest.mark.slow
@pytest.mark.parametrize("dead", [0, 1])
def test_a_survivor_serves_new_devices_at_their_first_attempt(dead):
    lan = make_lan(2)
    visit(lan, 60)
    lan.kill(dead)
    assert all(lan.boot(client) for client in range(1000, 1050))


@pytest.mark.slow
def test_a_server_that_joins_learns_of_the_absent_devices():
    lan = make_lan()
    household = visit(lan, 6)
    visit(lan, 40)
    lan.join()
    visit(lan, 40)
    assert come_back(lan, household) == household


def add_stray(lan, *, has_clients):
    """Start a node that is nobody's partner, and return its number."""
    number = len(lan.nodes)
    lan.add(Node(replace(lan.shared_config(), is_mesh_node=True, serves_clients=has_clients), random.Random(1)))
    lan.feed(number, lan.disks[number].start_event())
    lan.feed(number, e.ServerLinkUp(lan.server_mac(number), lan.addresses[number]))
    if has_clients:
        lan.feed(number, e.ClientLinkUp(lan.client_link(number)))
    lan.run_for(60)
    return number


@pytest.mark.slow
@pytest.mark.parametrize(("servers", "has_clients"), [(2, False), (2, True), (1, False)])
def test_a_stray_peer_does_not_end_the_rule(servers, has_clients):
    lan = make_lan(servers)
    stray = add_stray(lan, has_clients=has_clients)
    if has_clients:
        lan.kill(stray)
        lan.run_for(7 * 86400 + 8 * LEASE_S)  # until it has lost its share
    household = visit(lan, 6)
    for _ in range(2):
        visit(lan, 10)
    assert come_back(lan, household) == household


@pytest.mark.slow
def test_partners_in_a_tight_mesh_keep_no_blocks_for_absent_devices():
    lan = make_lan(2, pool=Pool(0x0A000080, 26, 4))
    add_stray(lan, has_clients=True)
    for _ in range(10):
        for client in lan.arrive(4, at=0):
            lan.give_back(client, 0)
    assert sum(len(disk.blocks) for disk in lan.disks) < 10


@pytest.mark.slow
def test_a_pair_with_the_flags_of_a_mesh_keeps_the_order_of_departures():
    lan = make_lan(2, pool=Pool(0x0A000080, 27, 8), expects_mesh=True)
    assert not any(node.inspect.is_mesh_node for node in lan.nodes)
    household = dict(sorted(visit(lan, 30).items(), key=lambda pair: pair[1])[::8])
    assert come_back(lan, household) == household
    lan.run_for(4 * LEASE_S)
    restart(lan)
    visit(lan, 12)
    assert come_back(lan, household) == household


class GuestsAndManagement(VirtualLan):
    """One server with a second, small network, which has no devices. ``written_at``: when it stored its claims."""

    def __init__(self):
        self.written_at = set()
        policy = Policy(subnets=(Subnet(Network(0xC0A80100, 27)),))
        pool = Pool(0x0A000080, 25, 32)
        super().__init__(1, lease_time_s=86400, policy=policy, pool=pool.including(policy.spans(pool.spans)))
        self.feed(0, e.ClientLinkUp(e.ClientLink("client1", 0xC0A80101, 27, bytes(6))))

    def _perform(self, number, effect):
        if isinstance(effect, f.SaveBlock):
            self.written_at.add(self.now)
        super()._perform(number, effect)


def test_kept_blocks_do_not_make_an_idle_server_write_more_often():
    lan = GuestsAndManagement()
    for client in lan.arrive(RANGE_SIZE)[5:]:
        lan.give_back(client, 0)
    lan.written_at.clear()
    lan.run_for(900)
    assert len(lan.disks[0].blocks) == 5
    assert len(lan.written_at) <= 7


def test_a_lone_server_releases_the_blocks_when_a_mesh_node_comes():
    lan = make_lan()
    visit(lan, 100)
    lan.add(Node(replace(lan.shared_config(), is_mesh_node=True), random.Random(1)))
    lan.start(1)
    lan.run_for(2 * LEASE_S)
    assert [len(disk.blocks) for disk in lan.disks] == [1, 1]


@pytest.mark.first_case_quick
@pytest.mark.parametrize("servers", [1, 2])
def test_ipv6_addresses_and_prefixes_outlast_a_holiday_too(servers):
    lan = Lan6(servers, lease_time_s=LEASE_S)
    household = {client: client.boot() for client in [lan.client() for _ in range(6)]}
    for _ in range(3):
        lan.run_for(4 * LEASE_S)
        assert {len(lan.client().boot()) for _ in range(20)} == {2}
    assert {client: client.boot() for client in household} == household


@pytest.mark.parametrize("is_retired", [False, True])
def test_a_survivor_remembers_absent_devices_however_long_it_was_off(is_retired):
    lan = make_lan(2)
    lan.kill(1)
    (lan.retire if is_retired else lan.declare_down)(1, at=0)
    lan.run_for(20 * LEASE_S)
    household = visit(lan, 10)
    lan.stop(0)
    lan.run_for(3600)
    lan.start(0)
    lan.run_for(120)
    visit(lan, 10)
    assert come_back(lan, household) == household
