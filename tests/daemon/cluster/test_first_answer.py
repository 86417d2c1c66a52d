"""After a reboot, a node has its peers' options before its first ACK; alone, it still serves."""

import pytest

from ddhcp.core import Node
from ddhcp.core.membership.configuration_delay import FETCHING_S, MEETING_S
from ddhcp.dhcp import constants as c
from ddhcp.sim.disk import Disk
from support.api_host import Host
from support.cluster import KEYED, Cluster, intercept, pass_time
from support.keyed_swarm import lease, message

DNS = bytes((10, 0, 0, 53))
STEP_S = 0.25


class Mesh(Cluster):
    """Three nodes with a key, and a device at node 0."""

    def __init__(self, shared='options.dns-servers = "10.0.0.53"', owner=2):
        super().__init__()
        self.address = lease(self.swarm, owner)
        if shared:
            self.run(2, "config-apply", toml=shared)
        pass_time(self, 5)

    def reboot(self, node, *, keeps_leases=False):
        """Start a node again without the shared configuration."""
        disk = self.swarm.disks[node] if keeps_leases else Disk()
        self.swarm.nodes[node] = Node(KEYED, self.swarm.rng)
        self.swarm.restart(node, disk)
        self.hosts[node] = Host(self.swarm, node)
        self.hosts[node].api.cluster.await_configuration()

    def first_ack(self, within_s):
        self.swarm.answers.clear()
        for _ in range(int(within_s / STEP_S)):
            self.swarm.client_sends(0, message(c.REQUEST, o50=self.address))
            pass_time(self, STEP_S)
        first = self.swarm.answers[0].message
        assert first.message_type == c.ACK
        return first


@pytest.mark.parametrize("keeps_leases", [False, True])
def test_the_first_ack_has_the_shared_options(keeps_leases):
    mesh = Mesh(owner=0 if keeps_leases else 2)
    mesh.reboot(0, keeps_leases=keeps_leases)
    assert mesh.first_ack(2).options.get(6) == DNS


def test_a_peer_that_has_rebooted_too_does_not_end_the_wait():
    mesh = Mesh()
    until = mesh.swarm.now + 3
    intercept(mesh, 2, lambda memo: mesh.swarm.now < until)
    mesh.reboot(0)
    mesh.reboot(1)
    assert mesh.first_ack(5).options.get(6) == DNS


@pytest.mark.slow
def test_peers_that_are_heard_late_are_asked_at_once():
    mesh = Mesh()
    mesh.isolate(0)
    mesh.reboot(0)
    pass_time(mesh, 30)
    mesh.isolate(None)
    assert mesh.first_ack(60).options.get(6) == DNS


def test_a_node_that_is_alone_serves():
    mesh = Mesh(owner=0)
    mesh.isolate(0)
    mesh.reboot(0, keeps_leases=True)
    assert mesh.first_ack(MEETING_S + STEP_S).yiaddr == mesh.address


def test_peers_that_send_no_configuration_do_not_stop_the_service():
    mesh = Mesh()
    mesh.reboot(0)
    intercept(mesh, 0, lambda memo: True)
    assert mesh.first_ack(FETCHING_S + 1).yiaddr == mesh.address


def test_a_mesh_without_a_shared_configuration_waits_briefly():
    mesh = Mesh(shared="")
    mesh.reboot(0)
    assert mesh.first_ack(MEETING_S + 1).yiaddr == mesh.address
