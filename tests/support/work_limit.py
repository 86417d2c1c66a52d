"""A pytest plugin that limits the work of a quick test, and makes the tests in tests/costly.txt slow.

Work is counted in steps: calls of Python functions, and jumps such as the rounds of a loop. Unlike a time, that count
does not depend on the machine or its load. A fixture that tests share does not count.
"""

import os
import re
import subprocess
import sys
from collections.abc import Generator
from functools import cache, lru_cache
from pathlib import Path
from typing import Any

import pytest

LIMIT = 300_000  # about a fifth of a second
# The first test to need a module or a cached result has more steps, so the list leaves a wide margin.
LISTED_FROM = LIMIT // 4
PYTHON_PROCESS = 200_000  # the steps of another process are out of sight
LIST = "tests/costly.txt"
HEADING = "# These tests are slow without a marker. `make costly-tests` adds to this list.\n"
_TOOL = 4  # an identifier of sys.monitoring that debuggers and profilers leave free
_EVENTS = (sys.monitoring.events.PY_START, sys.monitoring.events.JUMP)

_count = lru_cache(maxsize=0)(slice)  # counts its calls as misses, in a fraction of the time of a Python function
_correction = 0
_BEGAN = pytest.StashKey[int]()
_STEPS = pytest.StashKey[int]()


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption(
        "--costly",
        choices=("refuse", "refuse-changed", "list", "quick"),
        help="refuse: fail quick tests with too many steps; refuse-changed: only in files that differ from git's HEAD; "
        f"list: add such tests to {LIST}; quick: ignore that list",
    )


@cache
def _listed(root: Path) -> set[str]:
    return set((root / LIST).read_text("utf-8").removeprefix(HEADING).split())


@cache
def _promised(root: Path) -> set[str]:
    """Return the names of the tests that the safety page or a promise calls quick."""
    promises = (root / "tests/rules.md").read_text("utf-8").partition("## Promises of durability")[2]
    text = promises.partition("## Cases of Kea")[0] + (root / "docs/development/safety.md").read_text("utf-8")
    return set(re.findall(r"`(test_\w+)`", text))


@cache
def _changed(root: Path) -> str:
    """Return git's list of the files that differ from the last commit."""
    command = "git status --porcelain --untracked-files=all"
    return subprocess.run(command, shell=True, cwd=root, capture_output=True, text=True, check=False).stdout


def _function(nodeid: str) -> str:
    return nodeid.partition("[")[0]


def _is_exempt(item: pytest.Item) -> bool:
    is_promised = _function(item.name) in _promised(item.config.rootpath)
    return is_promised or any(map(item.get_closest_marker, ("always_quick", "netns", "slow")))


def pytest_itemcollected(item: pytest.Item) -> None:
    if item.config.option.costly == "quick":
        return
    if _function(item.nodeid) in _listed(item.config.rootpath) and not _is_exempt(item):
        item.add_marker("slow")


def _is_counting(config: pytest.Config) -> bool:
    return config.option.costly in ("refuse", "refuse-changed", "list")


def _is_counted(item: pytest.Item) -> bool:
    """Counting adds a quarter to a test's time, and would nearly double that of the exempt ones."""
    config = item.config
    if config.option.costly == "refuse-changed" and item.nodeid.partition("::")[0] not in _changed(config.rootpath):
        return False
    return _is_counting(config) and not _is_exempt(item)


def pytest_collection_finish(session: pytest.Session) -> None:
    if not _is_counting(session.config):
        return
    sys.monitoring.use_tool_id(_TOOL, __name__)
    for event in _EVENTS:
        sys.monitoring.register_callback(_TOOL, event, _count)
    sys.addaudithook(_note_process)


def _note_process(event: str, arguments: tuple[Any, ...]) -> None:
    global _correction
    if event == "subprocess.Popen" and os.path.dirname(arguments[0]) == os.path.dirname(sys.executable):
        _correction += PYTHON_PROCESS


def _steps() -> int:
    return _count.cache_info().misses + _correction


@pytest.hookimpl(wrapper=True)
def pytest_fixture_setup(fixturedef: pytest.FixtureDef[object]) -> Generator[None, object, object]:
    global _correction
    before = _steps()
    try:
        return (yield)
    finally:
        if fixturedef.scope != "function":
            _correction -= _steps() - before


@pytest.hookimpl(tryfirst=True)
def pytest_runtest_protocol(item: pytest.Item) -> None:
    if _is_counting(item.config):
        sys.monitoring.set_events(_TOOL, sum(_EVENTS) if _is_counted(item) else 0)
    item.stash[_BEGAN] = _steps()


@pytest.hookimpl(wrapper=True)
def pytest_runtest_call(item: pytest.Item) -> Generator[None]:
    modules = len(sys.modules)
    yield
    if not _is_counted(item):
        return
    steps = item.stash[_STEPS] = _steps() - item.stash[_BEGAN]
    # Which test is the first to import a module, or to need Hypothesis's tables of characters, is a matter of chance.
    may_be_first = len(sys.modules) > modules or item.get_closest_marker("hypothesis") is not None
    if steps > LIMIT and item.config.option.costly != "list" and not may_be_first:
        pytest.fail(
            f"{steps:,} steps are too many for a quick test, which may take {LIMIT:,}. Make it cheaper, mark it slow, "
            f"or run `make costly-tests PYTEST_ARGS={item.location[0]}`.",
            pytrace=False,
        )


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport(item: pytest.Item) -> Generator[None, pytest.TestReport, pytest.TestReport]:
    report = yield
    report.steps = item.stash.get(_STEPS, 0)  # the report takes them out of the worker
    return report


def pytest_terminal_summary(terminalreporter: pytest.TerminalReporter, config: pytest.Config) -> None:
    if config.option.costly != "list" or hasattr(config, "workerinput"):
        return
    root = config.rootpath
    found = {_function(each.nodeid) for each in terminalreporter.stats.get("passed", ()) if each.steps > LISTED_FROM}
    kept = {name for name in _listed(root) if _exists(root, name)}
    (root / LIST).write_text(HEADING + "".join(f"{name}\n" for name in sorted(kept | found)), "utf-8")
    terminalreporter.write_line(f"Tests added to {LIST}: {len(found)}")


def _exists(root: Path, name: str) -> bool:
    file, outermost, *_ = name.split("::")
    return (root / file).exists() and bool(re.search(rf"\b{outermost}\b", (root / file).read_text("utf-8")))
