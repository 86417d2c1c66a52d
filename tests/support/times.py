"""A pytest plugin that lists each test's CPU time and real time, which decide the test's level.

A shared fixture counts for the first test that uses it. A child process counts once the test has waited for its end.
"""

import os
import time
from collections.abc import Generator

import pytest

_BEGAN = pytest.StashKey[tuple[float, float]]()


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--times", action="store_true", help="list each test's CPU time and real time, costliest first")


def _cpu_s() -> float:
    times = os.times()
    return time.process_time() + times.children_user + times.children_system


@pytest.hookimpl(tryfirst=True)
def pytest_runtest_protocol(item: pytest.Item) -> None:
    item.stash[_BEGAN] = _cpu_s(), time.perf_counter()


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport(item: pytest.Item) -> Generator[None, pytest.TestReport, pytest.TestReport]:
    report = yield
    if report.when == "teardown":
        cpu_s, real_s = item.stash[_BEGAN]
        report.times = _cpu_s() - cpu_s, time.perf_counter() - real_s  # the report takes them out of the worker
    return report


def pytest_terminal_summary(terminalreporter: pytest.TerminalReporter, config: pytest.Config) -> None:
    if not config.option.times:
        return
    reports = [each for kind in terminalreporter.stats.values() for each in kind if hasattr(each, "times")]
    for report in sorted(reports, key=lambda each: each.times, reverse=True):
        cpu_s, real_s = report.times
        terminalreporter.write_line(f"{cpu_s:7.2f} s CPU {real_s:7.2f} s real  {report.nodeid}")
