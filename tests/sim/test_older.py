"""Nodes of another ddhcp in the same swarm, loaded from a directory."""

from __future__ import annotations

import subprocess
from pathlib import Path

import pytest

import ddhcp
from ddhcp.sim.campaign import Campaign
from ddhcp.sim.families import draw
from ddhcp.sim.main import main
from ddhcp.sim.simulation import Simulation, run

PACKAGE = Path(ddhcp.__file__).parent


def test_nodes_loaded_from_a_directory_take_part_like_any_other() -> None:
    """The very same release, so that the run has to be the same, crashes at commits and frozen machines included."""
    for family, seed in (("rush", 1), ("paused", 0)):
        setup = draw(family, seed, {"nodes": 3})
        mixed = Simulation(setup.replaced(older=str(PACKAGE), older_share=0.4), seed)
        report = run(mixed)
        nodes = {host.number: type(host.node).__module__ for host in mixed.ddhcp_hosts()}
        strangers = {number for number, module in nodes.items() if module != "ddhcp.core.node"}
        assert strangers == mixed.older
        assert len(strangers) == 2
        assert report.as_dict()["older"] == sorted(strangers)
        assert report.digest == run(Simulation(setup, seed)).digest


@pytest.mark.parametrize("release", ["7812f38", "9f28d78"])
def test_a_rolling_upgrade_costs_no_client_its_address(release: str, tmp_path: Path) -> None:
    archive = subprocess.check_output(["git", "archive", release, "src"], cwd=Path(__file__).parents[2])
    subprocess.run(["tar", "-x", "-C", tmp_path], input=archive, check=True)
    for family, lease_s in (("upgrade", 3600), ("update", 60)):
        fixed = {"older": str(tmp_path), "older_share": 1.0, "nodes": 3, "clients": 12, "lease_s": lease_s}
        report, _ = Campaign(family, fixed).run(0)
        assert report.older == [0, 1, 2]
        assert report.violations == []
        assert report.figures.kept >= 0.8 * report.figures.moved


def test_a_directory_without_ddhcp_is_refused(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    assert main(["--older", str(tmp_path)]) == 2
    assert f"{tmp_path} holds no ddhcp; name a directory with a checkout of it" in capsys.readouterr().err
