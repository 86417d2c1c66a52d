"""Nodes that claim blocks in a registry: no address has two clients, however long they do not hear each other."""

from __future__ import annotations

import pytest

from ddhcp.sim.families import draw
from ddhcp.sim.scenario_runner import ScenarioRunner
from ddhcp.sim.scenarios import ROOMY
from ddhcp.sim.simulation import Simulation, run

LONG_CUTS = {"fault_length": 10.0, "faults": ("partition",), "nodes": 4}


@pytest.mark.parametrize("seed", range(6))
def test_every_invariant_holds(seed: int) -> None:
    report = run(Simulation(draw("sites", seed, {}), seed))
    assert report.violations == []
    assert report.allocations


def test_a_node_that_stops_hands_its_block_to_another_as_whose_it_stands_in_the_registry_then() -> None:
    runner = ScenarioRunner(ROOMY.replaced(nodes=3, has_registry=True), 1, frozenset())
    runner.start(0, 1, 2)
    (client,) = runner.join(0)
    runner.run(30)
    address = client.address
    runner.simulation.stop(0)
    runner.run(10)
    heirs = [host.node.inspect.lease(address) for host in list(runner.simulation.hosts.values())[1:]]
    assert [lease.state for lease in heirs if lease is not None] == ["leased"]


def test_cuts_that_outlast_promises_give_an_address_to_two_clients_only_without_a_registry() -> None:
    seconds = {True: 0.0, False: 0.0}
    for seed in (3, 6):
        setup = draw("sites", seed, LONG_CUTS)
        for has_registry in seconds:
            report = run(Simulation(setup.replaced(has_registry=has_registry), seed))
            seconds[has_registry] += report.duplicate_seconds
    assert seconds[True] == 0 < seconds[False]
