"""The model of ddhcpd does what the C source does, where that changes the evaluation's figures."""

import pytest

from ddhcp.core.events import SwarmReceived
from ddhcp.sim.evaluation.mesh import Mesh, Run
from ddhcp.swarm import SwarmCodec


def classic_mesh(nodes, clients, devices="plain"):
    mesh = Mesh(Run("classic", nodes, devices=devices, pool_prefix_len=17, block_timeout_s=300), clients=clients)
    mesh.start()
    mesh.populate()
    return mesh


def test_a_lone_node_inquires_as_its_learning_ends_and_owns_a_block_three_housekeepings_later():
    mesh = Mesh(Run("classic", 1, pool_prefix_len=17))
    inquired_at = []
    mesh.observer.on_inquire.append(lambda *_: inquired_at.append(mesh.now))
    mesh.restart(0)
    mesh.run_for(83)
    assert inquired_at == [60, 67.5, 75]
    assert len(mesh.hosts[0].owned_blocks()) == 1


def test_an_offer_starts_no_inquiry():
    mesh = Mesh(Run("classic", 1, pool_prefix_len=17))
    mesh.restart(0)
    mesh.run_for(91)
    mesh.take_traffic()
    mesh.let_arrive(mesh.clients.values(), 1)
    mesh.run_for(2)
    assert all(client.is_served for client in mesh.clients.values())
    assert not mesh.take_traffic().packets


def test_an_objection_announces_all_blocks():
    mesh = classic_mesh(1, 6)
    blocks = mesh.hosts[0].owned_blocks()
    announced = []
    mesh.observer.on_claims.append(lambda _, claims: announced.append({index for index, _ in claims}))
    pool = mesh.setup.pool
    inquiry = SwarmCodec(bytes(8), pool.prefix, pool.prefix_len, pool.block_size).inquire([min(blocks)])
    mesh.hosts[0].receive_swarm(SwarmReceived(inquiry, bytes(16), True))
    assert len(blocks) > 1
    assert announced == [blocks]


@pytest.mark.parametrize(("leaving", "is_forwarded"), [(1, True), (2, False)])
def test_a_peers_block_is_freed_when_the_last_of_its_entries_ends(leaving, is_forwarded):
    mesh = classic_mesh(2, 4)
    guests = mesh.clients_at(0)
    for guest in guests:
        mesh.connect(guest, 1)
    mesh.run_for(1)
    for guest in guests[:leaving]:
        guest.go_off()
    mesh.run_for(280)
    mesh.network.multicast_faults.loss = 1  # no further claim restores the block
    mesh.run_for(40)
    mesh.take_traffic()
    mesh.connect(guests[0], 1)
    mesh.run_for(1)
    assert ("RENEWLEASE" in mesh.take_traffic().packets) == is_forwarded


@pytest.mark.parametrize(("devices", "is_refused"), [("iphone", False), ("android", True)])
def test_an_iphone_ignores_the_nak(devices, is_refused):
    mesh = classic_mesh(1, 2, devices)
    phone, other = mesh.clients.values()
    phone.address = other.address
    phone.wake(mesh.now)
    mesh.run_for(1)
    assert mesh.naks == is_refused
