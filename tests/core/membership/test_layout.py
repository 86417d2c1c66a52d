"""Which peers are failover partners, and which are nodes of a mesh."""

import random
from dataclasses import replace

import pytest

from ddhcp.core import Node, Pool
from ddhcp.core import events as e
from ddhcp.dhcp import constants as c
from support.ailing_swarm import AilingLan
from support.repetitions import repeated_after
from support.swarm_helpers import message
from support.virtual_lan import VirtualLan
from support.virtual_mesh import MESH, VirtualMesh

DECLARED = replace(MESH, is_mesh_node=True)


class Mesh(VirtualMesh):
    """Nodes whose client addresses end in ``hosts``."""

    def __init__(self, hosts, config=MESH, *, seed=0):
        self.hosts = list(hosts)
        super().__init__(len(hosts), config, seed=seed)

    def client_link(self, number):
        return replace(super().client_link(number), address=0x0A000000 + self.hosts[number])

    def join(self, host=1):
        self.hosts.append(host)
        self.add(Node(self.nodes[0].config, random.Random(self.rng.random())))
        self._boot(len(self.nodes) - 1)


def partners(swarm):
    """Return the partners of each running node that has any."""
    found = {
        number: {swarm.addresses.index(peer.address) for peer in node.inspect.peers(swarm.now) if peer.is_partner}
        for number, node in enumerate(swarm.nodes)
        if number not in swarm.stopped
    }
    return {number: others for number, others in found.items() if others}


@pytest.mark.first_case_quick
@pytest.mark.parametrize(
    ("hosts", "config", "expected"),
    [((2, 1, 1), MESH, {}), ((1, 2, 3, 1), MESH, {1: {2}, 2: {1}}), ((1, 2), DECLARED, {}), ((1, 2, 3), DECLARED, {})],
)
def test_a_mesh_node_is_no_partner_whatever_the_order_of_starts(hosts, config, expected):
    mesh = Mesh(hosts, config)
    mesh.arrive(*range(len(hosts)))
    for number in range(len(hosts)):
        assert partners(mesh) == expected
        mesh.reboot(number, 5, has_disk=number % 2)
        mesh.live(20)
    assert partners(mesh) == expected
    assert len(mesh.held()) == len(hosts)


@pytest.mark.slow
def test_the_word_of_one_node_is_enough():
    mesh = Mesh((1, 2))
    mesh.nodes[0] = Node(DECLARED, random.Random(0))
    mesh.restart(0)
    mesh.live(10)
    assert partners(mesh) == {}


@pytest.mark.slow
@pytest.mark.parametrize("is_clean", [True, False])
def test_a_corrected_address_ends_the_partnership_and_devices_keep_their_addresses(is_clean):
    mesh = Mesh((1, 2))
    mesh.arrive(0, 1, gap_s=5)
    held = mesh.held()
    assert partners(mesh) == {0: {1}, 1: {0}}
    mesh.hosts[1] = 1
    mesh.reboot(1, 30, is_clean=is_clean)
    mesh.arrive(*[0, 1] * 6, gap_s=3)
    mesh.live(20)
    assert partners(mesh) == {}
    assert not any(disk.start_event().node.has_partner for disk in mesh.disks)
    assert len(mesh.held()) == 14
    assert held.items() <= mesh.held().items()


@pytest.mark.slow
def test_a_former_partners_longer_leases_are_waited_for():
    mesh = Mesh((1, 2))
    mesh.arrive(0, 1, gap_s=5)
    mesh.join()
    mesh.live(20)
    for number in range(3):
        mesh.feed(number, e.Reconfigure(replace(MESH, lease_time_s=3600)))
    mesh.live(300)
    mesh.stopped.add(1)
    mesh.run_for(1200)
    (dead,) = [peer for peer in mesh.nodes[0].inspect.redundancy(mesh.now).peers if peer.state != "up"]
    assert dead.ends_s > 3600


@pytest.mark.slow
def test_a_dead_partner_keeps_its_waits_when_a_mesh_forms():
    mesh = Mesh((1, 2))
    mesh.stopped.add(1)
    mesh.live(30)
    mesh.join()
    mesh.live(20)
    assert partners(mesh) == {0: {1}}


@pytest.mark.slow
def test_a_replacement_with_its_predecessors_address_is_a_partner():
    pair = Mesh((2, 3))
    pair.stopped.add(1)
    pair.join(3)
    pair.live(30)
    assert partners(pair) == {0: {1, 2}, 2: {0}}


def test_a_second_server_with_a_partners_address_on_the_lan_makes_no_mesh():
    lan = VirtualLan(3)
    lan.feed(2, e.ClientLinkUp(replace(lan.client_link(2), address=lan.client_link(1).address)))
    lan.restart(0)
    lan.run_for(30)
    assert partners(lan)[0] == {1, 2}


@pytest.mark.slow
def test_two_mesh_nodes_on_one_client_network_serve_through_a_death():
    lan = AilingLan(2, is_mesh_node=True, lease_time_s=300)
    assert max(device.waited_s for device in lan.come(20, gap_s=3, then_s=30)) < 20
    lan.stopped.add(0)
    lan.come(4, then_s=900)
    assert all(device.lease for device in lan.devices.values())
    assert lan.losses() == 0


@pytest.mark.slow
@pytest.mark.first_case_in_ci
@pytest.mark.parametrize("seed", range(3))
@pytest.mark.parametrize("hosts", [(1, 1, 1, 2), (2, 3, 1, 1)])
def test_a_node_that_joins_in_a_split_gives_no_duplicate_beside_differing_addresses(hosts, seed):
    mesh = Mesh(hosts, replace(MESH, pool=Pool(0x0A000000, 24, 4)), seed=seed)
    mesh.split(2, 3)
    mesh.arrive(*[2, 3] * 12, gap_s=2)
    mesh.join()
    mesh.arrive(*[4] * 12, gap_s=4)
    mesh.live(60)
    assert len(set(mesh.held().values())) == 36


@pytest.mark.first_case_quick
@pytest.mark.parametrize("seed", repeated_after(3, range(8)))
def test_a_spare_that_joins_after_a_death_serves_the_dead_nodes_devices(seed):
    mesh = Mesh((1, 1, 1, 1), DECLARED, seed=seed)
    renewing, discovering = mesh.arrive(3, 3, gap_s=5)
    mesh.stopped.add(3)
    mesh.join()
    mesh.live(25)
    mesh.answers.clear()
    mesh.client_sends(4, message(c.DISCOVER, discovering.number, 1000, o50=discovering.address))
    mesh.run_for(10)
    mesh.client_sends(4, message(c.REQUEST, renewing.number, 1001, ciaddr=renewing.address))
    mesh.run_for(3)
    answers = [(each.message.message_type, each.message.yiaddr) for each in mesh.answers]
    assert answers == [(c.OFFER, discovering.address), (c.ACK, renewing.address)]


@pytest.mark.slow
def test_a_copy_with_its_originals_address_leases_nothing_until_it_has_its_own():
    mesh = Mesh((1, 1), DECLARED)
    mesh.arrive(1, gap_s=5)
    mesh.hosts.append(1)
    mesh.add(Node(DECLARED, random.Random(0)))
    mesh.disks[2] = mesh.disks[1].copy()
    mesh.split(2)
    mesh.restart(2, has_carrier=False)
    mesh.feed(2, e.ServerLinkDown(is_address_taken=True))
    mesh.arrive(1, 1, 1, 2, 2, 2, gap_s=15)
    assert len(mesh.held()) == 4
    mesh.split()
    mesh.feed(2, e.ServerLinkUp(mesh.server_mac(2), mesh.addresses[2]))
    mesh.live(40)
    assert len(set(mesh.held().values())) == 7
