"""Measure ddhcp beside other servers within a time limit, and save the results for `make performance`."""

from __future__ import annotations

import argparse
import contextlib
import json
import os
import signal
import subprocess
import sys
import tempfile
import time
from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from bench.document import RESULTS, report
from bench.machine import machine
from bench.network import ROOT
from bench.scenarios import DDHCP, SCENARIOS
from bench.servers import compiled_environment, package

JOB_LIMIT_S = 75.0
MAX_FAILURES = 2  # of one row, which then is not tried again
# The benchmarks of ddhcp alone, with the arguments for --tiny.
ALONE = {
    "management": ("--leases", "200", "--reservations", "100", "--subnets", "5"),
    "startup": ("--leases", "100"),
    "recovery": ("--leases", "200"),
    "roam": ("--clients", "20", "--rounds", "2"),
    "mesh": ("--nodes", "2", "--clients", "20", "--within", "1"),
}
_TINY = ("--clients", "300", "--seconds", "0.3")


class JobError(Exception):
    """A benchmark has failed or taken too long."""


@dataclass(frozen=True, slots=True)
class Job:
    """One run of a benchmark module that prints JSON. ``key`` names its results."""

    key: str
    module: str
    arguments: tuple[str, ...]


def run_job(job: Job, limit_s: float) -> Any:
    """Run a benchmark in a process group of its own, and return what it prints. Raises :class:`JobError`."""
    with tempfile.TemporaryDirectory(prefix="ddhcp-job-") as name, open(Path(name, "errors"), "w+b") as errors:
        with subprocess.Popen(
            [sys.executable, "-m", job.module, *job.arguments], cwd=ROOT, stdout=subprocess.PIPE, stderr=errors,
            env={**os.environ, **compiled_environment(), "TMPDIR": name}, start_new_session=True,
        ) as process:  # fmt: skip
            try:
                output = process.communicate(timeout=limit_s)[0]
            except subprocess.TimeoutExpired:
                raise JobError(f"not finished after {limit_s:.0f} s") from None
            finally:
                with contextlib.suppress(ProcessLookupError):  # servers that are left would slow the next job
                    os.killpg(process.pid, signal.SIGKILL)
        if process.returncode:
            errors.seek(0)
            raise JobError("".join(errors.read().decode(errors="replace").splitlines()[-1:]))
        return json.loads(output)


def plan(names: Sequence[str], runs: int, *, is_tiny: bool) -> Iterator[list[Job]]:
    """Yield the rows to measure, the most important first. The jobs of a row run back to back, in alternating order."""

    def job(name: str, program: str) -> Job:
        return Job(f"{name} {program}", "bench.throughput", (name, program, *(_TINY if is_tiny else ())))

    scenarios = [SCENARIOS[name] for name in names if name in SCENARIOS]
    for number in range(runs):
        for each in scenarios:
            yield [job(each.name, program) for program in (DDHCP, each.rival)][:: -1 if number % 2 else 1]
        if number == min(1, runs - 1):
            yield from ([Job(x, f"bench.{x}", ALONE[x] if is_tiny else ())] for x in names if x in ALONE)
            yield from ([job(each.name, program)] for each in scenarios for program in each.others)


def measure(
    rows: Iterator[list[Job]], within_s: float, run: Callable[[Job, float], Any] = run_job
) -> Iterator[tuple[Job, Any]]:
    """Yield each job with its result or :class:`JobError`. Rows that would not end ``within_s`` are left out."""
    ends_at = time.monotonic() + within_s
    took_s: dict[str, float] = {}
    failures: Counter[str] = Counter()
    for jobs in rows:
        is_late = time.monotonic() + sum(took_s.get(job.key, 0.0) for job in jobs) >= ends_at
        if is_late or any(failures[job.key] >= MAX_FAILURES for job in jobs):
            continue
        for job in jobs:
            began = time.monotonic()
            try:
                result = run(job, max(0.0, min(JOB_LIMIT_S, ends_at - began)))
            except JobError as error:
                failures[job.key] += 1
                result = error
            took_s[job.key] = time.monotonic() - began
            yield job, result


def _parse(arguments: Sequence[str] | None) -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="python -m bench", description=__doc__)
    add = parser.add_argument
    add("--minutes", type=float, default=12.5, metavar="N", help="begin no row that would end later (%(default)s)")
    add("--runs", type=int, default=5, metavar="N", help="the most runs of each comparison (%(default)s)")
    add("--only", action="append", choices=[*SCENARIOS, *ALONE], metavar="ROW",
        help="measure this row (%(choices)s) and keep the others' results; repeatable")  # fmt: skip
    add("--tiny", action="store_true", help="only show that the rows work, with a few clients")
    add("--json", type=Path, default=RESULTS, metavar="PATH", help="results file")
    return parser.parse_args(arguments)


def main(arguments: Sequence[str] | None = None) -> int:
    """Run the command line. Returns 0 if no benchmark failed."""
    options, began = _parse(arguments), time.monotonic()
    if os.geteuid() != 0:
        print("bench: needs root, for network namespaces and packet sockets", file=sys.stderr)
        return 2
    names = options.only or [*SCENARIOS, *ALONE]
    earlier = json.loads(options.json.read_text()).get("runs", {}) if options.only and options.json.exists() else {}
    runs = {key: found for key, found in earlier.items() if key.split()[0] not in names}
    with tempfile.TemporaryDirectory(prefix="ddhcp-bench-") as directory:
        results = {"machine": machine(Path(directory)), "runs": runs}
    options.json.parent.mkdir(parents=True, exist_ok=True)
    print(f"measuring {package()}", file=sys.stderr)
    status = 0
    for job, result in measure(plan(names, options.runs, is_tiny=options.tiny), 60 * options.minutes):
        has_failed = isinstance(result, JobError)
        status |= has_failed
        runs.setdefault(job.key, []).append(None if has_failed else result)
        options.json.write_text(json.dumps(results, indent=1) + "\n")
        outcome = f"FAILED: {result}" if has_failed else "done"
        print(f"{time.monotonic() - began:5.0f} s  {job.key}: {outcome}", file=sys.stderr, flush=True)
    print(report(results))
    return status
