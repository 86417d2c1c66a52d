"""A pytest plugin that fails a test which leaves a thread running, since that thread would disturb later tests.

A thread that a shared fixture starts may run until that fixture ends.
"""

import sys
import threading
import time
import traceback
from collections.abc import Generator

import pytest

PATIENCE_S = 10.0  # a thread that was told to stop may need a while on a busy machine

_of_fixtures: dict[pytest.FixtureDef[object], set[threading.Thread]] = {}
_ignored: set[threading.Thread] = set()  # those of pytest itself, and those that were reported


def _running() -> set[threading.Thread]:
    # Python cannot tell when a thread ends that it did not start.
    return {each for each in threading.enumerate() if not isinstance(each, threading._DummyThread)}


def pytest_collection_finish() -> None:
    _ignored.update(_running())


@pytest.hookimpl(wrapper=True)
def pytest_fixture_setup(fixturedef: pytest.FixtureDef[object]) -> Generator[None, object, object]:
    before = _running()
    try:
        return (yield)
    finally:
        _of_fixtures[fixturedef] = _running() - before


def pytest_fixture_post_finalizer(fixturedef: pytest.FixtureDef[object]) -> None:
    _of_fixtures.pop(fixturedef, None)


@pytest.hookimpl(wrapper=True)
def pytest_runtest_teardown() -> Generator[None]:
    try:
        yield
    finally:
        left = _running().difference(_ignored, *_of_fixtures.values())
        _ignored.update(left)
    deadline = time.monotonic() + PATIENCE_S
    for thread in left:
        if thread.is_alive():
            thread.join(deadline - time.monotonic())
    frames = sys._current_frames()
    leaks = [
        f"the thread {thread.name} still runs after the test:\n{''.join(traceback.format_stack(frames[thread.ident]))}"
        for thread in left
        if thread.is_alive()
    ]
    if leaks:
        pytest.fail("\n".join(leaks), pytrace=False)
