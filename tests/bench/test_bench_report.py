"""Benchmark statistics, the order and time limit of the runs, and the servers' files."""

from __future__ import annotations

import sys
from pathlib import Path
from types import SimpleNamespace

import pytest
from bench.configurations import STARTS, Place
from bench.machine import describe, machine
from bench.run import ALONE, Job, JobError, measure, plan, run_job
from bench.scenarios import KEA, SCENARIOS, SINGLE
from bench.statistics import Spread, quantile_ms, ratios, spread

from bench import run

MS = 10**6


@pytest.mark.parametrize(("share", "expected"), [(0.5, 50.0), (0.95, 95.0), (0.99, 99.0), (1.0, 100.0), (0.0, 1.0)])
def test_quantiles(share: float, expected: float) -> None:
    assert quantile_ms([number * MS for number in range(100, 0, -1)], share) == expected
    assert quantile_ms([], share) is None


def test_a_spread_leaves_out_failed_runs() -> None:
    assert spread([30.0, None, 10.0, 14.0]) == Spread(14.0, 10.0, 30.0, 3)
    assert spread([None]) is None


def test_ratios_are_taken_within_a_round() -> None:
    assert ratios([10.0, 40.0, None, 5.0, 5.0, 7.0], [5.0, 10.0, 1.0, None, 0.0]) == Spread(3.0, 2.0, 4.0, 2)


def test_rivals_alternate_and_every_row_comes_before_the_third_round() -> None:
    rows = [[job.key for job in jobs] for jobs in plan([*SCENARIOS, *ALONE], 3, is_tiny=False)]
    ours_first = ["pair ddhcp", "pair kea"]
    assert [row for row in rows if "pair kea" in row] == [ours_first, ours_first[::-1], ours_first]
    early = {key for row in rows[: -len(SCENARIOS)] for key in row}
    assert early == {key for row in rows for key in row} >= set(ALONE)


def test_a_failing_row_is_given_up_and_the_others_fill_the_time(monkeypatch: pytest.MonkeyPatch) -> None:
    now = [0.0]

    def take_ten_seconds(job: Job, limit_s: float) -> str:
        now[0] += 10
        if job.key == "pair kea":
            raise JobError("no offer")
        return "result"

    monkeypatch.setattr(run, "time", SimpleNamespace(monotonic=lambda: now[0]))
    done = [job.key for job, _ in measure(plan(["pair", "dns"], 9, is_tiny=False), 135.0, take_ten_seconds)]
    assert (done.count("pair kea"), done.count("dns ddhcp"), done.count("dns dnsmasq"), now[0]) == (2, 4, 4, 120)


def test_a_job_that_fails_or_hangs_says_so() -> None:
    with pytest.raises(JobError, match="No module named"):
        run_job(Job("absent", "bench.absent", ()), 60.0)
    with pytest.raises(JobError, match="not finished"):
        run_job(Job("slow", "timeit", ("import time; time.sleep(600)",)), 0.1)


def test_a_busy_machine_is_flagged(tmp_path: Path) -> None:
    found = machine(tmp_path)
    assert isinstance(found["sync_p50_ms"], float)
    assert list(tmp_path.iterdir()) == []
    assert "busy" in describe({**found, "load_before": 999.0})
    assert "busy" not in describe({**found, "load_before": 0.0})


@pytest.mark.parametrize("program", [each for each in STARTS if each != KEA])  # only `make bench` unpacks Kea
def test_every_server_starts_within_its_directory(tmp_path: Path, program: str) -> None:
    start = STARTS[program](Place(SINGLE, 0, tmp_path, "5a" * 32))
    files = [part for part in start.command[1:] if part != sys.executable]  # a checkout may lie in /tmp as well
    assert start.command
    assert [part for part in files if part.startswith("/tmp") and not part.startswith(str(tmp_path))] == []
