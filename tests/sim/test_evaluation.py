"""The evaluation: its scenario, and the page that reports it."""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path

from ddhcp.sim.evaluation.document import write
from ddhcp.sim.evaluation.measurement import calm_phases, measure, setup_for
from ddhcp.sim.simulation import Simulation


def test_the_page_shows_a_bad_run_among_good_ones(tmp_path: Path) -> None:
    good = measure("ours", 3, 0.0, seed=1)
    assert (good.kept_after_death, good.duplicate_address_seconds) == (1, 0)
    bad = replace(good, seed=2, kept_after_death=0.5, duplicate_address_seconds=7)
    write([good, bad, replace(good, seed=3)], tmp_path / "page.md", [])
    assert "| 50% to 100% | 0 to 7 |" in (tmp_path / "page.md").read_text()


def test_a_lease_costs_few_messages_and_no_more_in_a_larger_mesh() -> None:
    costs = []
    for nodes in (8, 24):
        simulation = Simulation(setup_for("ours", nodes, 0.0, 4), 1)
        _, arrival, _ = calm_phases(simulation)
        assert simulation.allocations == 4 * nodes
        costs.append(arrival.total / simulation.allocations)
    assert costs[1] < min(14, 1.1 * costs[0])
