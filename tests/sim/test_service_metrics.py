"""The service metrics of simulation runs, and their comparison with earlier runs."""

import json
from pathlib import Path

import pytest

from ddhcp.sim.client_behaviour import Behaviour
from ddhcp.sim.fault import MOVE, Fault
from ddhcp.sim.main import main
from ddhcp.sim.setup import Setup
from ddhcp.sim.simulation import Simulation, run


def test_metrics_cover_only_clients_that_arrive_within_the_window() -> None:
    """Five clients arrive before the window. Within it, two of them roam and two new ones arrive."""
    script = (
        Fault(MOVE, 100.0, 110.0, (0,), clients=(0, 1, 2, 3, 4)),
        Fault(MOVE, 200.0, 210.0, (1,), clients=(0, 1, 5, 6)),
    )
    setup = Setup(
        nodes=2, clients=7, acts_randomly=False, behaviour=Behaviour(), join_s=float("inf"),
        safety_s=300.0, script=script,
        window=(150.0, 250.0), looks_for_leaks=False,
    )  # fmt: skip
    simulation = Simulation(setup, 1)
    figures = run(simulation).figures
    assert len(figures.waits_s) == figures.leases == 4
    assert (figures.moved, figures.kept, figures.waiting) == (2, 2, 0)
    assert 0 < figures.messages < simulation.network.multicasts + simulation.network.unicasts


@pytest.mark.slow
def test_compare_matches_earlier_runs_by_seed(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    before = tmp_path / "before"
    some = ["--nodes", "2", "--clients", "3", "--hours", "0.05", "--faults", "none", "--quiet"]
    assert main([*some, "--seed", "1", "--seeds", "2", "--json", str(before)]) == 0
    row = json.loads(before.read_text().splitlines()[1])
    row["figures"]["waits_s"] = [77.0]
    row["violations"] = [{"invariant": "I1"}]
    before.write_text(json.dumps(row) + "\n")
    capsys.readouterr()
    assert main([*some, "--seed", "2", "--seeds", "2", "--compare", str(before)]) == 0
    lines = capsys.readouterr().out.splitlines()
    assert lines[1] == "1 runs that are in both:"
    assert [line.split() for line in lines if line.startswith("violations")] == [
        ["violations", "I1", "in", "1", "none"]
    ]
    (median,) = (line.split() for line in lines if "median" in line)
    assert median[3:5] == ["77.000", "s"]
    assert median[5] != "77.000"
    assert main([*some, "--seed", "9", "--compare", str(before)]) == 0
    assert "none of these runs is in the earlier file" in capsys.readouterr().out


@pytest.mark.parametrize("text", ["no json", "{}", "[]", '{"seed": 1, "violations": 5}'])
def test_compare_rejects_an_invalid_file(text: str, tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    path = tmp_path / "before"
    path.write_text(text + "\n")
    assert main(["--compare", str(path)]) == 2
    assert f"{path}, line 1, is not output of ddhcp-sim --json" in capsys.readouterr().err


@pytest.mark.slow
def test_text_goes_to_stderr_when_json_goes_to_stdout(capsys: pytest.CaptureFixture[str]) -> None:
    arguments = "--family full --nodes 2 --without durable-store --without promise --seed 3 --json - --quiet"
    assert main(arguments.split()) == 1
    output = capsys.readouterr()
    assert json.loads(output.out)["seed"] == 3
    assert "to reproduce" in output.err
