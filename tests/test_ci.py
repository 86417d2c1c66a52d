"""``.ci/run`` with a stand-in for ``make``: it goes on after a failure, and fails at its end."""

from __future__ import annotations

import os
import re
import shutil
import subprocess
from pathlib import Path

import pytest

ROOT = Path(__file__).resolve().parents[1]
STAND_IN = '#!/bin/sh\nfor word; do echo "made $word"; [ "$word" != "$BROKEN" ] || exit 2; done\n'


def run_ci(checkout: Path, broken: str) -> subprocess.CompletedProcess[str]:
    shutil.copytree(ROOT / ".ci", checkout / ".ci")
    tools = checkout / "tools"
    tools.mkdir()
    for name in ("make", "need", "as-user", "nice"):
        (tools / name).write_text(STAND_IN)
        (tools / name).chmod(0o755)
    environment = {"PATH": f"{tools}:{os.environ['PATH']}", "BROKEN": broken, "DDHCP_REPETITIONS": "1", "PYTHON": "any"}
    return subprocess.run([checkout / ".ci/run"], env=environment, capture_output=True, text=True, timeout=120)


def test_the_full_run_makes_every_target_of_tests(tmp_path: Path) -> None:
    result = run_ci(tmp_path, "")
    assert (result.returncode, result.stderr) == (0, "")
    targets = set(re.findall(r"^(test[a-z-]*):", (ROOT / "Makefile").read_text(), re.MULTILINE))
    assert targets - set(re.findall(r"made (\S+)", result.stdout)) == {"test-all", "test-slow"}


@pytest.mark.parametrize(
    ("broken", "failed"),
    [("test", "quick"), ("test-models", "models"), ("compiled", "compile compiled deb models packages")],
)
def test_a_failure_stops_only_the_stages_that_need_the_result(tmp_path: Path, broken: str, failed: str) -> None:
    result = run_ci(tmp_path, broken)
    assert result.returncode == 1
    assert sorted(result.stdout.partition("Failed stages:")[2].split()) == failed.split()
    assert re.search(r"^flood +passed +\d+:\d\d", result.stdout, re.MULTILINE)
