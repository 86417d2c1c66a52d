"""``.ci/run`` with a stand-in for ``make``: it goes on after a failure, and fails at its end."""

import os
import re
import shutil
import subprocess
from pathlib import Path

import pytest

ROOT = Path(__file__).resolve().parents[1]
STAND_IN = """#!/bin/sh
echo "   9.00 s CPU   30.00 s real  tests/cheap.py"
echo "  10.00 s CPU   11.00 s real  tests/costly.py"
for word; do echo "made $word"; [ "$word" != "$BROKEN" ] || exit 2; done
"""


def run_ci(checkout: Path, broken: str, *stages: str, repetitions: str = "1") -> subprocess.CompletedProcess[str]:
    shutil.copytree(ROOT / ".ci", checkout / ".ci")
    tools = checkout / "tools"
    tools.mkdir()
    for name in ("make", "as-user", "nice"):
        (tools / name).write_text(STAND_IN)
        (tools / name).chmod(0o755)
    environment = {
        "PATH": f"{tools}:{os.environ['PATH']}",
        "BROKEN": broken,
        "DDHCP_REPETITIONS": repetitions,
        "PYTHON": "any",
    }
    return subprocess.run([checkout / ".ci/run", *stages], env=environment, capture_output=True, text=True, timeout=120)


@pytest.mark.parametrize(("repetitions", "left_out"), [("1", set()), ("0", {"test-flood"})])
def test_a_run_makes_the_targets_of_its_level(tmp_path: Path, repetitions: str, left_out: set[str]) -> None:
    result = run_ci(tmp_path, "", repetitions=repetitions)
    assert (result.returncode, result.stderr) == (0, "")
    targets = set(re.findall(r"^(test[a-z-]*):", (ROOT / "Makefile").read_text(), re.MULTILINE))
    assert targets - set(re.findall(r"made (\S+)", result.stdout)) == {"test-all", "test-slow"} | left_out


def test_a_stage_runs_alone_with_what_it_needs_and_keeps_the_times_of_its_tests(tmp_path: Path) -> None:
    result = run_ci(tmp_path, "", "network")
    assert (result.returncode, result.stderr) == (0, "")
    assert re.findall(r"=== (\w+) starts", result.stdout) == ["venv", "programs", "network"]
    assert re.findall(r"(\w+)\.py", (tmp_path / "build/ci/network.times").read_text()) == ["costly", "cheap"]
    assert "costly" not in (tmp_path / "build/ci/network.log").read_text()


def test_an_unknown_stage_is_refused(tmp_path: Path) -> None:
    result = run_ci(tmp_path, "", "netwrok")
    assert (result.returncode, result.stdout) == (2, "")
    assert re.fullmatch(r"There is no stage 'netwrok'; choose from: .* network .*\n", result.stderr)


@pytest.mark.parametrize(
    ("broken", "failed"),
    [("test", "quick"), ("test-models", "models"), ("compiled", "compile compiled deb models packages")],
)
def test_a_failure_stops_only_the_stages_that_need_the_result(tmp_path: Path, broken: str, failed: str) -> None:
    result = run_ci(tmp_path, broken)
    assert result.returncode == 1
    assert sorted(result.stdout.partition("Failed stages:")[2].split()) == failed.split()
    assert re.search(r"^flood +passed +\d+:\d\d", result.stdout, re.MULTILINE)
