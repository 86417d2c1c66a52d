"""With any one safeguard disabled, the simulator finds the failure that it prevents."""

import pytest

from ddhcp.sim.main import main
from ddhcp.sim.scenarios import SCENARIOS, Scenario
from ddhcp.sim.setup import SAFEGUARD_NAMES


def test_every_safeguard_has_a_script() -> None:
    assert {scenario.safeguard for scenario in SCENARIOS} == set(SAFEGUARD_NAMES)


@pytest.mark.slow
@pytest.mark.parametrize("scenario", SCENARIOS, ids=lambda scenario: f"{scenario.name}-{scenario.safeguard}")
def test_a_scenario_fails_only_without_its_safeguard(scenario: Scenario) -> None:
    assert scenario.fails(has_safeguard=False), "the simulator does not find the failure"
    assert not scenario.fails(has_safeguard=True), "the safeguard does not prevent the failure"


@pytest.mark.slow
def test_the_command_runs_a_scenario(capsys: pytest.CaptureFixture[str]) -> None:
    assert main(["--scenario", "S9"]) == 0
    assert capsys.readouterr().out == "S9: holds with monotonic-time, fails without (without replication, probing)\n"
    assert main(["--scenario", "S99"]) == 2
