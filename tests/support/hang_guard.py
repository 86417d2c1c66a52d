"""A pytest plugin that ends the process of a test which hangs, after printing the stacks of its threads.

An exception would not do: a test could catch it, and compiled code would not notice it. pytest's own timeout needs a
thread, with which a process cannot enter a user namespace. Under xdist, a new worker goes on with the other tests.
"""

import faulthandler
import os
import signal
import sys
from collections.abc import Generator

import pytest

# Far more than a test needs on a busy machine.
QUICK_S = 300
SLOW_S = 1800


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--patience", type=int, metavar="SECONDS", help="end a test after this time; 0 waits for ever")


def pytest_configure() -> None:
    terminal = os.dup(sys.__stderr__.fileno())  # pytest redirects the original during a test
    faulthandler.register(signal.SIGALRM, terminal, chain=True)


@pytest.hookimpl(wrapper=True)
def pytest_collection(session: pytest.Session) -> Generator[None, object, object]:
    return (yield from _within(SLOW_S, session.config))


@pytest.hookimpl(wrapper=True)
def pytest_runtest_protocol(item: pytest.Item) -> Generator[None, object, object]:
    return (yield from _within(SLOW_S if item.get_closest_marker("slow") else QUICK_S, item.config))


def pytest_enter_pdb() -> None:
    signal.alarm(0)


def _within(default_s: int, config: pytest.Config) -> Generator[None, object, object]:
    signal.alarm(default_s if config.option.patience is None else config.option.patience)
    try:
        return (yield)
    finally:
        signal.alarm(0)
