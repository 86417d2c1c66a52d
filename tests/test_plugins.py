"""The plugins that choose the tests of a level, measure and limit their cost, and catch leaked threads and hangs."""

import os
import re
import subprocess
import sys
from pathlib import Path

import pytest

pytestmark = pytest.mark.slow

LEVELS = """
import pytest
def test_quick(): pass
@pytest.mark.slow
def test_slow(): pass
@pytest.mark.repetition
def test_repeated(): pass
@pytest.mark.first_case_quick
@pytest.mark.parametrize("case", [0, 1])
def test_a(case): pass
@pytest.mark.slow
@pytest.mark.first_case_in_ci
@pytest.mark.parametrize("case", [0, 1])
def test_b(case): pass
"""
THREADS = """
import threading, pytest, support.thread_guard
support.thread_guard.PATIENCE_S = 0
def start(): threading.Thread(target=threading.Event().wait, daemon=True).start()
@pytest.fixture(scope="module")
def server(): start()
def test_shares_a_server(server): pass
def test_leaks(): start()
def test_follows(): pass
def test_ends_the_server(): pass
"""
CHILD = """
import subprocess, sys
def test_idle(): pass
def test_busy(): subprocess.run([sys.executable, "-c", "import time\\nwhile time.process_time() < 0.25: pass"])
"""
HANGS = """
import itertools, threading, pytest, support.hang_guard
support.hang_guard.QUICK_S = 1
@pytest.mark.slow
def test_waits(): threading.Event().wait(1.5)
def test_waits_for_ever(): threading.Event().wait()
def test_computes_outside_python(): sum(itertools.repeat(0))
@pytest.mark.slow
def test_follows(): pass
"""
WORK = """
import subprocess, sys, pytest
def work(steps):
    for _ in range(steps): pass
@pytest.fixture(scope="module")
def shared(): work(500_000)
@pytest.fixture
def own(): work(500_000)
def test_cheap(shared): work(50_000)
@pytest.mark.parametrize("steps", [0, 250_000])
def test_near_the_limit(steps): work(steps)
def test_loops(): work(500_000)
def test_fixture(own): pass
def test_starts_python():
    for _ in range(2): subprocess.run([sys.executable, "-Sc", ""])
@pytest.mark.always_quick
def test_invariants(): work(500_000)
def test_promise(): work(500_000)
def test_safety(): work(500_000)
def test_listed(): work(500_000)
"""


def run(directory: Path, sample: str, plugin: str, *arguments: str, **variables: str) -> str:
    (directory / "test_sample.py").write_text(sample)
    environment = os.environ | variables | {"PYTHONPATH": str(Path(__file__).parent)}
    command = [sys.executable, "-m", "pytest", "--disable-plugin-autoload", "-rA", "-p", plugin, *arguments]
    result = subprocess.run(command, cwd=directory, env=environment, capture_output=True, text=True, check=False)
    return result.stdout + result.stderr


@pytest.mark.parametrize(
    ("marks", "repetitions", "expected"),
    [("not slow", "1", "quick a[0]"), ("slow", "0", "slow a[1] b[0]"), ("slow", "1", "slow repeated a[1] b[0] b[1]")],
)
def test_the_markers_decide_the_level(tmp_path: Path, marks: str, repetitions: str, expected: str) -> None:
    output = run(tmp_path, LEVELS, "support.levels", "-m", marks, DDHCP_REPETITIONS=repetitions)
    assert re.findall(r"PASSED \S+::test_(\S+)", output) == expected.split()


def test_each_module_runs_in_exactly_one_part(tmp_path: Path) -> None:
    outputs = [run(tmp_path, LEVELS, "support.levels", "test_sample.py", f"--part={number}/3") for number in (1, 2, 3)]
    assert sum("test_quick" in output for output in outputs) == 1


def test_a_thread_fails_the_test_that_leaked_it_or_the_last_one_of_its_fixture(tmp_path: Path) -> None:
    output = run(tmp_path, THREADS, "support.thread_guard")
    assert re.findall(r"ERROR \S+::(\w+)", output) == ["test_leaks", "test_ends_the_server"]


def test_the_time_of_a_test_in_a_worker_includes_its_children(tmp_path: Path) -> None:
    output = run(tmp_path, CHILD, "support.times", "--times", "-p", "xdist", "-n", "1")
    times = {name: float(cpu_s) for cpu_s, name in re.findall(r"(\S+) s CPU .*::(\w+)", output)}
    assert list(times) == ["test_busy", "test_idle"]
    assert times["test_busy"] > 0.2


def test_a_test_that_hangs_fails_and_the_others_go_on(tmp_path: Path) -> None:
    output = run(tmp_path, HANGS, "support.hang_guard", "-p", "xdist", "-n", "1")
    assert re.findall(r"^PASSED \S+::test_(\w+)", output, re.MULTILINE) == ["waits", "follows"]
    assert re.findall(r"^FAILED \S+::test_(\w+)", output, re.MULTILINE) == ["waits_for_ever", "computes_outside_python"]
    assert re.search(r"test_sample.py\", line \d+ in test_waits_for_ever", output)


def test_a_quick_test_with_too_many_steps_fails_until_it_is_listed(tmp_path: Path) -> None:
    for name, text in {
        "tests/costly.txt": "test_sample.py::test_listed test_sample.py::test_gone gone.py::test_a",
        "tests/rules.md": "`test_loops` ## Promises of durability `test_promise` ## Cases of Kea `test_loops`",
        "docs/development/safety.md": "`test_safety`",
    }.items():
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).write_text(text)

    def outcomes(mode: str, outcome: str, *arguments: str) -> list[str]:
        output = run(tmp_path, WORK, "support.work_limit", "-m", "not slow", f"--costly={mode}", *arguments)
        return re.findall(rf"^{outcome} \S+::test_(\w+)", output, re.MULTILINE)

    assert outcomes("refuse", "FAILED") == ["loops", "fixture", "starts_python"]
    subprocess.run(["git", "init", "-q"], cwd=tmp_path, check=True)
    assert outcomes("refuse-changed", "FAILED") == ["loops", "fixture", "starts_python"]
    (tmp_path / ".gitignore").write_text("test_sample.py")
    assert outcomes("refuse-changed", "FAILED") == []
    assert outcomes("list", "FAILED", "-p", "xdist", "-n", "1") == []
    listed = re.findall(r"::test_(\w+)", (tmp_path / "tests/costly.txt").read_text())
    assert listed == ["fixture", "listed", "loops", "near_the_limit", "starts_python"]
    assert outcomes("refuse", "PASSED") == ["cheap", "invariants", "promise", "safety"]
    assert "listed" in outcomes("quick", "PASSED")
