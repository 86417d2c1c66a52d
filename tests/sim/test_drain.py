"""Stories of a split, at whose end a crowd takes every address that either side may lease."""

import pytest

from ddhcp.core.state.replica_sets import ReplicaSets
from ddhcp.sim.campaign import Campaign
from ddhcp.sim.families import draw
from ddhcp.sim.fault import LATE_CLOCK, PERMANENT, SPLIT, Fault
from ddhcp.sim.simulation import run, world_for
from support.repetitions import repeated_after

SMALL_PAIR = 1  # a seed of the bare command with two nodes
IN_CI = [("drain", 0), ("drain", 1), ("drain", 22), ("drain", 912251), ("drain-lan", 0)]
STORIES = [*IN_CI, *(("drain", seed) for seed in range(1000, 1040)), *(("drain-lan", seed) for seed in range(4, 18))]


@pytest.mark.slow
@pytest.mark.parametrize("story", repeated_after(len(IN_CI), STORIES), ids=lambda story: f"{story[0]}-{story[1]}")
def test_a_crowd_on_both_sides_gets_no_address_twice(story):
    family, seed = story
    report, _ = Campaign(family).run(seed)
    assert report.violations == []
    assert report.crowd_addresses > 0


def play(*faults, **changes):
    """Play a story of two nodes, of which the first has a resident."""
    arrival = Fault("move", 120, 121, (0,), clients=(0,))
    setup = draw("drain", SMALL_PAIR, {"devices": "plain"}).replaced(nodes=2, script=(arrival, *faults), **changes)
    return run(world_for(setup)(setup, SMALL_PAIR))


@pytest.mark.slow
def test_the_crowd_finds_addresses_that_both_sides_may_lease():
    report = play(Fault(SPLIT, 200, 9000, (1,)), crowd_at=240, without=frozenset({"keepers"}))
    assert "I1" in report.invariants()


@pytest.mark.slow
@pytest.mark.interpreted
def test_a_node_that_does_not_serve_again_is_found(monkeypatch):
    monkeypatch.setattr(ReplicaSets, "_fenced_until", lambda *_: float("inf"))
    death = Fault("crash", 200, 200, (1,), PERMANENT)
    report = play(death, Fault("crash", 200, 1100, (0,)), Fault(LATE_CLOCK, 1099, 1300, (0,), 900), crowd_at=1400)
    assert "I23" in report.invariants()
