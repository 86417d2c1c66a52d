"""A returning client must not get its former address if the owner has reassigned it beyond a partition.

The block was last announced as empty, so its claim expires early on the client's side.
"""

import pytest

from ddhcp.sim.scenarios import TINY, ScenarioRunner

NODES = 6
SETUP = TINY.replaced(
    nodes=NODES, lease_s=60, needless_timeout_s=3600, pool_prefix_len=26, spare_leases=1, block_timeout_s=20
)


@pytest.mark.parametrize("node", range(1, NODES))
@pytest.mark.slow
@pytest.mark.first_case_in_ci
def test_a_former_client_does_not_get_an_address_leased_beyond_a_partition(node):
    runner = ScenarioRunner(SETUP, 1, frozenset())
    runner.start(*range(NODES))
    for other in range(1, NODES):
        runner.join(other, 7)  # so that empty blocks are announced for a short time
    runner.run(20)
    (former,) = runner.join(0)
    runner.run(10)
    address = former.address
    former.go_off()
    runner.run(330)  # its lease has expired and its address is free
    runner.split(0, *range(1, NODES))
    newcomers = runner.join(0, 4)
    runner.run(15)
    former.join(runner.simulation.hosts[node])
    runner.run(30)
    assert address in [client.address for client in newcomers]
    assert former.address not in (None, address)
    assert runner.duplicate_seconds() == 0
