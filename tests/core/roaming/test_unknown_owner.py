"""A device brings an address from a block that was claimed beyond a split, which has just healed."""

from dataclasses import replace

import pytest

from ddhcp.core.roaming.request_forwarding import INQUIRY_BURST
from ddhcp.dhcp import constants as c
from ddhcp.swarm import Inquire
from support.swarm_helpers import message
from support.virtual_mesh import MESH, VirtualMesh

CONFIG = replace(MESH, lease_time_s=1800, replicas=1)


def reboot_at(mesh, node, client, address):
    """Let a client ask for its address in the state INIT-REBOOT, and return the kinds of the answers."""
    before = len(mesh.answers)
    mesh.client_sends(node, message(c.REQUEST, client, 900 + client, o50=address))
    mesh.run_for(1)
    return [answer.message.message_type for answer in mesh.answers[before:]]


@pytest.mark.interpreted
def test_the_owner_is_found_although_no_likely_replica_knows_of_its_claim():
    mesh = VirtualMesh(2, CONFIG)
    mesh.split(1)
    *_, roamer = mesh.arrive(*[1] * 6, gap_s=10)
    mesh.split()
    # As in a large mesh, the unicasts go to other nodes than the owner.
    mesh.nodes[0]._components.placement._ddhcp_nodes._points.clear()
    assert mesh.nodes[0].inspect.block_at(roamer.address, mesh.now) is None
    assert reboot_at(mesh, 0, roamer.number, roamer.address) == [c.ACK]


@pytest.mark.parametrize(("is_pair", "floods"), [(False, INQUIRY_BURST), (True, 0)])
def test_devices_with_unknown_addresses_cause_a_few_floods_and_only_in_a_mesh(is_pair, floods):
    mesh = VirtualMesh(2, CONFIG)
    mesh.nodes[0]._context.has_had_partner = is_pair
    claimed = {index for disk in mesh.disks for index in disk.blocks}
    free = [index for index in range(100, 200) if index not in claimed]
    mesh.take_packets()
    answers = [reboot_at(mesh, 0, client, CONFIG.pool.first_address(free[client])) for client in range(8)]
    assert answers == [[c.NAK]] * 8
    assert sum(isinstance(each.message, Inquire) for each in mesh.take_packets()) == floods
