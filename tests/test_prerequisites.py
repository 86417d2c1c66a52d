"""On a machine without programs, ``make test`` skips what needs them and says so. In CI, nothing may skip."""

import os
import subprocess
import sys
from pathlib import Path

SAMPLE = """
import subprocess, pytest
def test_needs_nothing(): pass
def test_starts_a_program(): subprocess.run(["etcd"])
@pytest.mark.needs("radvd")
def test_is_marked(): assert False
def test_skips_itself(): pytest.skip("no history")
def test_has_a_bug(): subprocess.run(["misspelt"])
"""


def run(directory: Path, required: str, *arguments: str) -> subprocess.CompletedProcess[str]:
    (directory / "test_sample.py").write_text(SAMPLE)
    environment = os.environ | {
        "PATH": str(directory),
        "PYTHONPATH": str(Path(__file__).parent),
        "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1",
        "DDHCP_REQUIRE_ALL": required,
    }
    command = [sys.executable, "-m", *arguments]
    return subprocess.run(command, cwd=directory, env=environment, capture_output=True, text=True, check=False)


def test_only_what_lacks_a_prerequisite_is_skipped(tmp_path: Path) -> None:
    result = run(tmp_path, "", "pytest", "-p", "support.prerequisites", "--skips-to=skips", "--tb=no")
    assert "1 failed, 1 passed, 3 skipped" in result.stdout
    etcd, radvd, other = (tmp_path / "skips").read_text().splitlines()
    assert "install etcd-server" in etcd
    assert "install radvd" in radvd
    assert other == "no history"


def test_in_ci_every_skip_fails(tmp_path: Path) -> None:
    result = run(tmp_path, "1", "pytest", "-p", "support.prerequisites", "--tb=no")
    assert "3 failed, 1 passed" in result.stdout
    assert "skipped" not in result.stdout


def test_in_ci_a_missing_program_stops_the_run_before_any_test(tmp_path: Path) -> None:
    result = run(tmp_path, "1", "support.quick_tests", "1", "1")
    assert (result.returncode, result.stdout) == (1, "")
    assert "etcd is missing" in result.stderr
