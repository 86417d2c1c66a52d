"""The benchmark over real links."""

from __future__ import annotations

import json
import subprocess
import sys
from pathlib import Path

import pytest
from bench.servers import CEILING

pytestmark = pytest.mark.netns
ROOT = Path(__file__).parents[2]


@pytest.mark.slow
def test_a_pair_with_default_settings_serves_every_client_of_the_headline() -> None:
    program = (
        "import json; from bench import headline; from ddhcp.testbed import kernel; kernel.isolate();"
        "print(json.dumps(headline.measure_setup(headline.PAIR, 300)))"
    )
    found = json.loads(subprocess.check_output([sys.executable, "-c", program], cwd=ROOT, timeout=180))
    assert (found["burst"]["bound"], found["acquire"]["done"], found["renew"]["done"]) == (200, 300, 300)
    assert found["acquire"]["duplicates"] == 0


@pytest.mark.slow
def test_measure_the_generator_itself(tmp_path: Path) -> None:
    path = tmp_path / "results" / "bench.json"
    command = [sys.executable, "-m", "bench", "--only", CEILING, "--clients", "60", "--rounds", "2", "--runs", "1"]
    finished = subprocess.run([*command, "--json", path], cwd=ROOT, capture_output=True, text=True, timeout=120)
    assert finished.returncode == 0, finished.stderr
    assert CEILING in finished.stdout
    result = json.loads(path.read_text())["servers"][CEILING]
    phases = {name: (result[name]["done"], result[name]["failed"]) for name in ("unloaded", "acquire", "renew")}
    assert phases == {"unloaded": (30, 0), "acquire": (60, 0), "renew": (120, 0)}
    assert result["check"] == {"duplicates": 0, "foreign_replies": 0}
