"""The benchmarks over real links, with few clients."""

import pytest
from bench.rounds import ALONE, Job
from bench.run import run_job
from bench.scenarios import CEILING, DDHCP

pytestmark = [pytest.mark.netns, pytest.mark.slow]
LIMIT_S = 360.0


@pytest.mark.first_case_in_ci
@pytest.mark.parametrize(
    ("scenario", "program"), [("pair", DDHCP), ("routed-pair", DDHCP), ("ipv6", DDHCP), ("single", CEILING)]
)
def test_every_client_is_served(scenario: str, program: str) -> None:
    found = run_job(Job("", "bench.throughput", (scenario, program, "--clients", "300", "--seconds", "60")), LIMIT_S)
    done = found["ramp"]["done"], found["acquire"]["done"], found["renew"]["done"]
    assert done == (100, 200, 300)
    assert found["acquire"]["duplicates"] == 0
    assert scenario != "ipv6" or found["first"]["waited_ms"] > 0


@pytest.mark.repetition
@pytest.mark.parametrize("options", [("--pair", "--relayed", "--returning"), ("--ipv6", "--relayed")])
def test_every_device_of_a_rush_is_bound(options: tuple[str, ...]) -> None:
    found = run_job(Job("", "bench.rush", (DDHCP, "--devices", "100", *options)), LIMIT_S)
    assert (found["bound"], found["duplicates"], found["renewals_lost"]) == (100, 0, 0)


@pytest.mark.repetition
def test_a_client_is_renewed_during_every_command() -> None:
    found = run_job(Job("", "bench.pauses", ALONE["pauses"]), LIMIT_S)
    assert min(*found["ipv4"].values(), *found["ipv6"].values()) > 0


@pytest.mark.repetition
def test_every_management_command_succeeds() -> None:
    found = run_job(Job("", "bench.management", ALONE["management"]), LIMIT_S)
    assert found["leases"] == 200
    assert all(found[row]["seconds"] > 0 for row in ("first_rows", "browser_clients", "browser_reservations"))
