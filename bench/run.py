"""Measure ddhcp beside other servers within a time limit, and save the results for `make performance`."""

import argparse
import contextlib
import json
import os
import signal
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator, Sequence
from pathlib import Path
from typing import Any

from bench.document import RESULTS, report
from bench.machine import machine, other_cpu_s
from bench.network import ROOT
from bench.rounds import MAX_OTHER_LOAD, MIN_ROUNDS, NAMES, Job, Results, Row, rows, shortcomings
from bench.servers import compiled_environment, package

JOB_LIMIT_S = 360.0
MAX_FAILURES = 3  # of one row, which then is not tried again


class JobError(Exception):
    """A benchmark has failed or taken too long."""


def run_job(job: Job, limit_s: float) -> Any:
    """Run a benchmark in a process group of its own, and return what it prints. Raises :class:`JobError`."""
    # The browser of a job that is killed writes for a moment longer.
    directory = tempfile.TemporaryDirectory(prefix="ddhcp-job-", ignore_cleanup_errors=True)
    with directory as name, open(Path(name, "errors"), "w+b") as errors:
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


def run_with_load(job: Job, limit_s: float) -> Any:
    """Run a job, and add to its result which share of the machine went to other work. Raises :class:`JobError`."""
    before_s, began = other_cpu_s(), time.monotonic()
    result = run_job(job, limit_s)
    used_s = sum(max(0.0, cpu_s - before_s.get(pid, 0.0)) for pid, cpu_s in other_cpu_s().items())
    share = used_s / (time.monotonic() - began) / (os.cpu_count() or 1)
    return {**result, "other_load": round(share, 3)}


def measure(
    wanted: Sequence[Row], results: Results, most_rounds: int, within_s: float,
    run: Callable[[Job, float], Any] = run_with_load,
) -> Iterator[tuple[Job, Any]]:  # fmt: skip
    """Add rounds to ``results``, and yield each job with its result or :class:`JobError`.

    Rows that lack rounds come first. No round begins that would not end ``within_s``.
    """
    ends_at = time.monotonic() + within_s
    took_s: dict[Row, float] = {}

    def is_due(row: Row) -> bool:
        is_wanted = row.counted(results) < (most_rounds if row.needed > 1 else 1)
        return is_wanted and row.failures(results) < MAX_FAILURES and time.monotonic() + took_s.get(row, 0) < ends_at

    while due := list(filter(is_due, wanted)):
        row = min(due, key=lambda each: (each.counted(results) >= each.needed, each.tried(results)))
        began, number = time.monotonic(), row.tried(results)
        jobs = [job.repeated() if row.counted(results) else job for job in row.jobs]
        for job in jobs[:: -1 if number % 2 else 1]:
            try:
                result = run(job, max(0.0, min(JOB_LIMIT_S, ends_at - time.monotonic())))
            except JobError as error:
                result = error
            runs = results["runs"].setdefault(job.key, [])
            runs += [None] * (number - len(runs))  # an interrupted round must not pair runs of different rounds
            runs.append(None if isinstance(result, JobError) else result)
            yield job, result
        took_s[row] = time.monotonic() - began


def _outcome(result: Any) -> str:
    if isinstance(result, JobError):
        return f"FAILED: {result}"
    load = result["other_load"]
    return f"{'done' if load <= MAX_OTHER_LOAD else 'the machine was BUSY'}, other load {load:.0%}"


def _parse(arguments: Sequence[str] | None) -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="python -m bench", description=__doc__)
    add = parser.add_argument
    add("--minutes", type=float, default=32, metavar="N", help="begin no round that would end later (%(default)s)")
    add("--runs", type=int, default=5, metavar="N", help="the most rounds of each comparison (%(default)s)")
    add("--only", action="append", choices=NAMES, metavar="ROW",
        help="measure this row (%(choices)s) anew and keep the others' results; repeatable")  # fmt: skip
    add("--resume", action="store_true", help="keep all results, and add the rounds that they lack")
    add("--tiny", action="store_true", help="only show that the rows work, with a few clients")
    add("--json", type=Path, default=RESULTS, metavar="PATH", help="results file")
    return parser.parse_args(arguments)


def _kept_runs(options: argparse.Namespace) -> dict[str, list[Any]]:
    """Return the earlier results that the options keep, without those of another size."""
    earlier = json.loads(options.json.read_text()) if options.json.exists() else {}
    if not (options.only or options.resume) or earlier.get("is_tiny") != options.tiny:
        return {}
    return {key: found for key, found in earlier["runs"].items() if key.split()[0] not in (options.only or ())}


def main(arguments: Sequence[str] | None = None) -> int:
    """Run the command line. Returns 0 if every row has enough rounds."""
    options, began = _parse(arguments), time.monotonic()
    if os.geteuid() != 0:
        print("bench: needs root, for network namespaces and packet sockets", file=sys.stderr)
        return 2
    with tempfile.TemporaryDirectory(prefix="ddhcp-bench-") as directory:
        results = {"machine": machine(Path(directory)), "is_tiny": options.tiny, "runs": _kept_runs(options)}
    options.json.parent.mkdir(parents=True, exist_ok=True)
    print(f"measuring {package()}", file=sys.stderr)
    wanted = rows(options.only or NAMES, is_tiny=options.tiny)
    most_rounds = 1 if options.tiny else MIN_ROUNDS if options.resume else options.runs
    for job, result in measure(wanted, results, most_rounds, 60 * options.minutes):
        options.json.write_text(json.dumps(results, indent=1) + "\n")
        print(f"{time.monotonic() - began:5.0f} s  {job.key}: {_outcome(result)}", file=sys.stderr, flush=True)
    print(report(results))
    if options.tiny:
        return int(not all(row.counted(results) for row in wanted))
    if lacking := shortcomings(results, wanted):
        print("bench: too few rounds; --resume adds them", *lacking, sep="\n  ", file=sys.stderr)
    return int(bool(lacking))
