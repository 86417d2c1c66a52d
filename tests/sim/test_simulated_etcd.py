"""With blocks claimed in etcd, no address is leased twice, however long a partition lasts."""

from dataclasses import replace

import pytest

from ddhcp.sim.families import draw
from ddhcp.sim.scenario_runner import ScenarioRunner
from ddhcp.sim.scenarios import ROOMY
from ddhcp.sim.simulation import Simulation, run

LONG_PARTITIONS = {"fault_length": 10.0, "faults": ("partition",), "nodes": 4}


@pytest.mark.parametrize("seed", range(6))
@pytest.mark.slow
@pytest.mark.first_case_in_ci
def test_every_invariant_holds(seed: int) -> None:
    report = run(Simulation(draw("sites", seed, {}), seed))
    assert report.violations == []
    assert report.allocations


def test_a_stopping_node_hands_its_registered_block_to_a_peer() -> None:
    runner = ScenarioRunner(ROOMY.replaced(nodes=3, has_registry=True), 1, frozenset())
    runner.start(0, 1, 2)
    (client,) = runner.join(0)
    runner.run(30)
    address = client.address
    runner.simulation.stop(0)
    runner.run(10)
    leases = [host.node.inspect.lease(address) for host in list(runner.simulation.hosts.values())[1:]]
    assert [lease.state for lease in leases if lease is not None] == ["leased"]


@pytest.mark.slow
def test_partitions_that_outlast_claims_cause_duplicates_only_without_etcd() -> None:
    seconds = {True: 0.0, False: 0.0}
    for seed in (3, 6, 29, 31):
        setup = draw("sites", seed, LONG_PARTITIONS)
        for has_registry in seconds:
            simulation = Simulation(setup.replaced(has_registry=has_registry), seed)
            for host in simulation.ddhcp_hosts():  # by default, a mesh would wait a week
                host.config = replace(host.config, prefer_availability=True)
            seconds[has_registry] += run(simulation).duplicate_seconds
    assert seconds[True] == 0 < seconds[False]
