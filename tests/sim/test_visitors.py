"""A mesh node's memory follows the devices that are present, and a bounded number of absent ones."""

import pytest

from ddhcp.sim.evaluation.mesh import Mesh, Run
from support.object_sizes import reachable_bytes

LEASE_S = 3600
RUNNING_LEASE_BYTES = 1600


def bytes_after_visits(mesh: Mesh, rounds: int) -> int:
    for _ in range(rounds):
        for client in mesh.clients.values():
            mesh.engine.after(3 * client.number, mesh.replace_device, client, client.number % 3)
        mesh.run_for(0.7 * LEASE_S)
        assert all(client.holds_address for client in mesh.clients.values())
    for client in mesh.clients.values():
        client.go_off()
    mesh.run_for(86400)
    return reachable_bytes([host.node for host in mesh.ddhcp_hosts()])


@pytest.mark.repetition
@pytest.mark.interpreted
def test_all_nodes_together_keep_less_of_a_departed_visitor_than_one_keeps_of_a_lease() -> None:
    mesh = Mesh(Run("ours", 3, clients=10), pool_prefix_len=17, lease_s=LEASE_S, block_timeout_s=LEASE_S)
    mesh.start()
    before = bytes_after_visits(mesh, 25)  # until each node has filled its kept addresses, and reused them
    rounds = 40  # so many that it does not matter in which of them a hash table doubles
    assert bytes_after_visits(mesh, rounds) - before < rounds * len(mesh.clients) * RUNNING_LEASE_BYTES
