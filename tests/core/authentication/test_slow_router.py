"""A slow router rejoins a mesh with a key. Few nodes stand for 300: reading a datagram of each takes as long."""

import pytest

from ddhcp.sim.evaluation.mesh import Mesh, Run
from ddhcp.sim.evaluation.slow_router import SlowReader
from support.repetitions import repeated_after

pytestmark = pytest.mark.slow


def heard_by(host) -> int:
    return sum(peer.state == "up" for peer in host.node.inspect.peers(host.now()))


@pytest.mark.parametrize("seed", repeated_after(1, range(1, 10)))
def test_a_slow_router_hears_all_peers_before_it_claims_and_keeps_up_afterwards(seed: int) -> None:
    mesh = Mesh(Run("ours", 20, seed=seed, clients=1, has_key=True), block_timeout_s=300)
    mesh.start()
    mesh.populate()
    router = mesh.hosts[0]
    mesh.stop(0)
    mesh.run_for(20)
    mesh.boot_diskless(0)
    mesh.network.attach(SlowReader(router, cost_s=0.3, buffer=33))
    mesh.run_for(30)
    assert heard_by(router) < 19
    assert router.node.inspect.totals().is_learning
    for seconds in (90, 180):
        mesh.run_for(seconds)
        assert heard_by(router) == 19
    assert not mesh.addresses.duplicates


def test_slow_routers_that_boot_together_find_each_other() -> None:
    mesh = Mesh(Run("ours", 10, clients=0, has_key=True))
    for host in mesh.ddhcp_hosts():
        host.start()
        mesh.network.attach(SlowReader(host, cost_s=0.3, buffer=33))
    mesh.run_for(300)
    assert [heard_by(host) for host in mesh.ddhcp_hosts()] == [9] * 10
