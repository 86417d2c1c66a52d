"""Benchmark statistics, the order and time limit of the runs, and the servers' files."""

import os
import sys
from pathlib import Path
from types import SimpleNamespace

import pytest
from bench.configurations import STARTS, Place
from bench.machine import describe, machine, other_cpu_s
from bench.rounds import NAMES, Job, rows, shortcomings
from bench.run import JobError, measure, run_job
from bench.scenarios import DDHCP, KEA, KEA_SYNCED, NO_HISTORY, PURE, SINGLE, UNWRITTEN
from bench.statistics import Spread, quantile_ms, ratios, spread

from bench import run
from ddhcp.settings import schema
from ddhcp.settings.loader import parse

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


class Machine:
    """Runs each job in ten seconds of virtual time. ``outcomes``: by key, the loads or errors of its first runs."""

    def __init__(self, monkeypatch, **outcomes):
        self.now, self.outcomes = 0.0, {key.replace("_", " "): list(each) for key, each in outcomes.items()}
        self.results = {"is_tiny": False, "runs": {}}
        self.repeats = []
        monkeypatch.setattr(run, "time", SimpleNamespace(monotonic=lambda: self.now))

    def run(self, job, limit_s):
        self.now += 10
        self.repeats.append("--repeat" in job.arguments)
        outcome = (self.outcomes.get(job.key) or [0.0]).pop(0)
        if isinstance(outcome, JobError):
            raise outcome
        return {"other_load": outcome}

    def measure(self, names, most_rounds, within_s):
        return [job.key for job, _ in measure(rows(names), self.results, most_rounds, within_s, self.run)]


def test_rivals_alternate_and_every_row_comes_before_the_second_round(monkeypatch: pytest.MonkeyPatch) -> None:
    machine = Machine(monkeypatch)
    done = machine.measure(NAMES, 3, 1e6)
    ours_first = ["pair ddhcp", "pair kea"]
    assert [key for key in done if key in ours_first] == [*ours_first, *ours_first[::-1], *ours_first]
    assert len(set(done[: len(set(done))])) == len(set(done))
    assert shortcomings(machine.results, rows()) == []


def test_a_failing_row_is_given_up_and_the_others_fill_the_time(monkeypatch: pytest.MonkeyPatch) -> None:
    machine = Machine(monkeypatch, ipv6_kea=[JobError("no offer")] * 9)
    done = machine.measure(["ipv6", "dns"], 9, 155.0)
    assert (done.count("ipv6 kea"), done.count("dns ddhcp"), done.count("dns dnsmasq"), machine.now) == (3, 4, 4, 140)
    [line] = shortcomings(machine.results, rows(["ipv6", "dns"]))
    assert line == "ipv6 ddhcp: 0 of 3 rounds; 3 runs failed, and 0 were on a busy machine"


def test_a_disturbed_round_is_repeated_before_any_spare_round(monkeypatch: pytest.MonkeyPatch) -> None:
    machine = Machine(monkeypatch, dns_dnsmasq=[0.5, 0.0, 0.2], roam=[0.9])
    done = machine.measure(["ipv6", "dns", "roam"], 9, 185.0)
    assert (done.count("ipv6 kea"), done.count("dns ddhcp"), done.count("roam")) == (3, 5, 2)
    assert shortcomings(machine.results, rows(["ipv6", "dns", "roam"])) == []


def test_the_slow_parts_are_left_out_only_after_a_round_that_counts(monkeypatch: pytest.MonkeyPatch) -> None:
    machine = Machine(monkeypatch, ipv6_kea=[0.5])
    machine.measure(["ipv6"], 3, 1e6)
    assert machine.repeats == [False] * 4 + [True] * 4


def test_an_interrupted_round_does_not_shift_the_later_ones(monkeypatch: pytest.MonkeyPatch) -> None:
    machine = Machine(monkeypatch)
    machine.results["runs"]["ipv6 ddhcp"] = [{"other_load": 0.0}]
    machine.measure(["ipv6"], 3, 1e6)
    assert [len(runs) for runs in machine.results["runs"].values()] == [4, 4]


def test_a_job_that_fails_or_hangs_says_so() -> None:
    with pytest.raises(JobError, match="No module named"):
        run_job(Job("absent", "bench.absent", ()), 60.0)
    with pytest.raises(JobError, match="not finished"):
        run_job(Job("slow", "timeit", ("import time; time.sleep(600)",)), 0.1)


def test_describing_the_machine_leaves_no_file(tmp_path: Path) -> None:
    assert "A small synced write took" in describe(machine(tmp_path))
    assert list(tmp_path.iterdir()) == []


def test_other_load_is_that_of_other_programs_and_the_hypervisor(tmp_path: Path) -> None:
    def process(pid, parent, own, children, state="S", flags=0):
        (tmp_path / str(pid)).mkdir()
        fields = [state, parent, 0, 0, 0, 0, flags, 0, 0, 0, 0, own, own, children, children, 20]
        (tmp_path / f"{pid}/stat").write_text(f"{pid} (a) b) {' '.join(map(str, fields))}")

    top = os.getpid() + 1
    (tmp_path / "stat").write_text("cpu 9 9 9 9 9 9 9 1 0 0")
    process(top, 0, own=10, children=7777)
    process(os.getpid(), top, own=0, children=7777)
    process(top + 1, top, own=100, children=1000)  # such as a build
    process(top + 2, top, own=7777, children=0, state="Z")
    process(top + 3, 0, own=7777, children=0, flags=0x200040)
    assert sum(other_cpu_s(tmp_path).values()) == pytest.approx(2221 / os.sysconf("SC_CLK_TCK"))


def test_a_result_has_the_share_of_other_work(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(run, "time", SimpleNamespace(monotonic=iter((0.0, 10.0)).__next__))
    before, after = {1: 5.0, 2: 900.0}, {1: 5.0 + os.cpu_count(), 3: os.cpu_count()}  # one ends, and one begins
    monkeypatch.setattr(run, "other_cpu_s", iter((before, after)).__next__)
    monkeypatch.setattr(run, "run_job", lambda job, limit_s: {"per_s": 1})
    assert run.run_with_load(Job("", "", ()), 60.0) == {"per_s": 1, "other_load": 0.2}


@pytest.mark.parametrize(("scenario", "has_slack"), [(SINGLE, False), (UNWRITTEN, True)])
def test_only_the_rows_of_written_renewals_have_no_slack(tmp_path: Path, scenario, has_slack: bool) -> None:
    STARTS[DDHCP](Place(scenario, 0, tmp_path, "5a" * 32))
    settings = parse((tmp_path / "ddhcp.toml").read_bytes(), "ddhcp.toml")
    assert (settings[schema.RENEWAL_SLACK] > 0) == has_slack


@pytest.mark.parametrize(("program", "has_history"), [(DDHCP, True), (PURE, True), (NO_HISTORY, False)])
def test_only_one_variant_lacks_the_lease_history(tmp_path: Path, program: str, has_history: bool) -> None:
    STARTS[program](Place(SINGLE, 0, tmp_path, "5a" * 32))
    settings = parse((tmp_path / "ddhcp.toml").read_bytes(), "ddhcp.toml")
    assert (settings[schema.HISTORY] > 0) == has_history


@pytest.mark.parametrize("program", sorted(STARTS.keys() - {KEA, KEA_SYNCED}))  # only `make bench` unpacks Kea
def test_every_server_starts_within_its_directory(tmp_path: Path, program: str) -> None:
    start = STARTS[program](Place(SINGLE, 0, tmp_path, "5a" * 32))
    files = [part for part in start.command[1:] if part != sys.executable]  # a checkout may lie in /tmp as well
    assert start.command
    assert [part for part in files if part.startswith("/tmp") and not part.startswith(str(tmp_path))] == []
