"""In a mesh, a device that returns gets an answer at once, and its former address while the pool has room."""

from dataclasses import replace

import pytest

from ddhcp.core import Pool
from ddhcp.core import effects as f
from ddhcp.core.bindings.late_ends import MESH_PERIOD_S
from ddhcp.core.policy import AddressRange, Policy
from ddhcp.dhcp import constants as c
from ddhcp.swarm import decode, read_extension
from ddhcp.swarm.sync import Sync
from support.virtual_lan import VirtualLan

PREFIX = 0x0A000000
ABSENCE_S = 1200 + MESH_PERIOD_S  # the lease ends, and an unused block is released


class Mesh(VirtualLan):
    """Nodes with ddhcpd's flags, and one client address."""

    def __init__(self, nodes, prefix_len=17, block_size=4, **settings):
        self.unicast_bytes = 0
        pool = Pool(PREFIX, prefix_len, block_size)
        super().__init__(nodes, pool=pool, lease_time_s=300, tentative_timeout_s=15, expects_mesh=True, **settings)

    def client_link(self, number):
        return replace(super().client_link(number), address=PREFIX + 2, prefix_len=16)

    def _perform(self, number, effect):
        self.unicast_bytes += len(effect.data) if isinstance(effect, f.SendUnicast) else 0
        super()._perform(number, effect)

    def visit(self, devices, at=0):
        """Let new devices come one by one and vanish, and return their addresses."""
        served = []
        for _ in range(devices):
            served += self.arrive(1, at)
            self.run_for(10)
        assert len(served) == devices
        self.run_for(ABSENCE_S)
        return {client: self.held[client] for client in served}

    def come_back(self, clients, at=0):
        return {client: self.held[client] for client in clients if self.boot(client, at)}

    def blocks(self):
        return [len(disk.blocks) for disk in self.disks]


@pytest.mark.first_case_quick
@pytest.mark.parametrize(("nodes", "returns_at"), [(2, 0), (5, 4)])
def test_a_device_finds_its_address_although_visitors_have_come(nodes, returns_at):
    mesh = Mesh(nodes)
    household = mesh.visit(5)
    mesh.visit(12)
    assert mesh.come_back(household, returns_at) == household


@pytest.mark.slow
def test_an_aged_node_keeps_a_bounded_number_and_gives_up_the_longest_absent():
    mesh = Mesh(2)
    mesh.visit(150)
    crowd = {client: mesh.held[client] for client in mesh.arrive(40, at=0)}
    mesh.run_for(ABSENCE_S)
    assert 24 <= mesh.blocks()[0] <= 28
    assert mesh.come_back(crowd) == crowd


@pytest.mark.slow
def test_an_aged_node_serves_further_visitors_without_new_claims():
    mesh = Mesh(2)
    mesh.visit(130)
    mesh.logs.clear()
    for _ in range(10):
        mesh.visit(3)
    assert not mesh.logged("blocks-claimed")


@pytest.mark.slow
def test_kept_blocks_return_as_the_pool_fills():
    mesh = Mesh(2, prefix_len=23)
    mesh.visit(60)
    assert mesh.blocks()[0] >= 8
    mesh.keep_renewing(mesh.arrive(130, at=1), ABSENCE_S, at=1)
    assert mesh.blocks()[0] == 1


def test_room_is_judged_by_the_range_and_not_by_the_prefix():
    mesh = Mesh(1, policy=Policy(ranges=(AddressRange(PREFIX + 64, PREFIX + 127),)))
    mesh.visit(40)
    assert mesh.blocks()[0] <= 4


@pytest.mark.slow
def test_a_first_node_leaves_most_of_the_pool_to_later_ones():
    mesh = Mesh(1, prefix_len=24, block_size=32)
    for visitor in range(260):
        assert mesh.boot(visitor)
        if visitor % 20:
            mesh.give_back(visitor, 0)
    assert mesh.blocks()[0] <= 3


@pytest.mark.slow
def test_kept_blocks_cost_an_idle_mesh_few_messages():
    mesh = Mesh(3)
    mesh.visit(130)
    mesh.run_for(3600)
    mesh.unicast_bytes = 0
    mesh.logs.clear()
    mesh.run_for(6 * 3600)
    assert 0 < mesh.unicast_bytes < 40_000
    assert not mesh.logged("blocks-claimed")


def unclaimed_address(swarm):
    pool = swarm.nodes[0].config.pool
    claimed = {index for disk in swarm.disks for index in disk.blocks}
    return pool.first_address(max(set(range(pool.block_count)) - claimed)) + 1


@pytest.mark.parametrize("learning_phase", [True, False])
def test_a_silent_node_delays_no_answer_to_a_rebooting_device(learning_phase):
    mesh = Mesh(3, learning_phase=learning_phase)
    assert mesh.arrive(1, at=2)
    mesh.kill(2)
    mesh.run_for(150)
    address = unclaimed_address(mesh)
    assert mesh.exchange(c.REQUEST, 100, 0, options=[(50, address)]).message_type == c.NAK
    assert mesh.exchange(c.REQUEST, 101, 0, ciaddr=address) is None  # the silent node may have leased the address


@pytest.mark.first_case_quick
@pytest.mark.parametrize(("nodes", "at"), [(2, 1), (4, 1), (4, 2), (4, 3)])
def test_an_address_that_a_stopped_node_has_kept_is_refused_and_a_running_lease_is_not(nodes, at):
    mesh = Mesh(nodes)
    (absent,) = mesh.visit(1)
    (present,) = mesh.arrive(1, at=0)
    mesh.stop(0)
    for client, expected in ((present, c.ACK), (absent, c.NAK)):
        mesh.exchange(c.REQUEST, client, at, options=[(50, mesh.held[client])])
        mesh.run_for(1.5)
        assert [answer.message.message_type for answer in mesh.answers] == [expected]


def test_a_rebooting_device_hurries_the_claim_of_its_block():
    mesh = Mesh(2)
    address = unclaimed_address(mesh)
    mesh.exchange(c.REQUEST, 100, 0, ciaddr=address + 1)  # a neighbour's renewal begins the claim
    assert mesh.exchange(c.REQUEST, 101, 0, options=[(50, address)]).yiaddr == address


def test_a_partner_does_not_refuse_what_its_silent_partner_may_have_leased():
    lan = VirtualLan(2, pool=Pool(PREFIX, 24, 4), expects_mesh=True)
    lan.partition()
    lan.run_for(1500)
    clients = lan.arrive(20, at=0)
    replies = [lan.exchange(c.REQUEST, client, 1, options=[(50, lan.held[client])]) for client in clients]
    assert len(replies) == 20
    assert c.NAK not in [reply.message_type for reply in replies if reply]


def test_a_renewing_device_is_not_refused_while_its_owner_restarts_and_the_replicas_are_silent():
    mesh = Mesh(4)
    (present,) = mesh.arrive(1, at=0)
    members = set(mesh.storing(mesh.held[present]))
    (other,) = set(range(4)) - members
    mesh.cut = lambda sender, receiver: sender != 0 and receiver == other
    mesh.stop(0)
    mesh.exchange(c.REQUEST, present, other, ciaddr=mesh.held[present])
    mesh.run_for(5)
    assert not mesh.answers
    mesh.start(0)
    assert mesh.renew([present], other) == {300}


def rebooted_without_a_disk():
    """Return a mesh, a device that has left node 0, and one that has stayed, after a reboot of that node."""
    mesh = Mesh(3)
    absent, present = mesh.arrive(2, at=0)
    mesh.give_back(absent, 0)
    mesh.run_for(20)
    mesh.stop(0)
    mesh.restart_with_new_disk(0)
    mesh.run_for(30)
    return mesh, absent, present


@pytest.mark.parametrize("at", [0, 1])
def test_an_address_that_a_rebooted_node_withholds_is_refused_at_once(at):
    mesh, absent, present = rebooted_without_a_disk()
    assert mesh.exchange(c.REQUEST, 99, at, ciaddr=mesh.held[absent]) is None  # its lease may be a forgotten one
    assert mesh.exchange(c.REQUEST, absent, at, options=[(50, mesh.held[absent])]).message_type == c.NAK
    assert mesh.reboot([present], at) == {300}
    assert not mesh.nodes[0]._components.authority.is_unobtainable(mesh.held[present], mesh.now)


def test_an_address_of_a_node_that_is_down_is_not_refused_before_the_takeover():
    mesh = Mesh(2)
    absent, _ = mesh.arrive(2, at=0)
    mesh.give_back(absent, 0)
    mesh.run_for(20)
    mesh.stop(0)
    mesh.declare_down(0, at=1)
    assert mesh.exchange(c.REQUEST, absent, 1, options=[(50, mesh.held[absent])]) is None


def test_a_partner_without_its_disk_does_not_refuse_a_lease_that_it_has_forgotten():
    lan = VirtualLan(2)
    lan.partition()
    (client,) = lan.arrive(1, at=0)
    lan.partition(is_cut=False)
    lan.restart_with_new_disk(0)
    lan.run_for(30)
    assert lan.exchange(c.REQUEST, client, 0, options=[(50, lan.held[client])]) is None


def test_a_withheld_address_is_not_refused_while_a_replica_is_unheard():
    mesh, absent, _ = rebooted_without_a_disk()
    mesh.stop(2)
    assert mesh.exchange(c.REQUEST, absent, 0, options=[(50, mesh.held[absent])]) is None


@pytest.mark.slow
def test_the_nodes_divide_the_room_for_absent_devices():
    mesh = Mesh(4, prefix_len=24)
    mesh.visit(30)
    assert 1 < mesh.blocks()[0] <= 4  # a quarter of the 64 blocks, for four nodes


class CountsComparisons(VirtualLan):
    comparisons = 0

    def _perform(self, number, effect):
        if isinstance(effect, f.SendUnicast) and isinstance(message := read_extension(decode(effect.data)[1]), Sync):
            self.comparisons += sum(bool(section.asks) for section in message.sections)
        super()._perform(number, effect)


def test_partners_compare_a_block_with_a_running_lease_every_hour():
    mesh = CountsComparisons(2, lease_time_s=300)
    clients = mesh.arrive(1, at=0)
    mesh.keep_renewing(clients, 600, at=0)
    for _ in range(2):
        mesh.comparisons = 0
        mesh.keep_renewing(clients, 3600, at=0)
        assert mesh.comparisons
