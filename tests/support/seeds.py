"""A pytest plugin that derives Hypothesis's examples, the daemons' choices and MAC addresses from DDHCP_SEED.

Each test and each shared fixture has draws of its own, so it gets the same ones alone as among others.
"""

from __future__ import annotations

import contextlib
import os
import random
import sysconfig
import tempfile
import zlib
from collections.abc import Generator, Iterator
from pathlib import Path

import pytest
from hypothesis.internal.conjecture import providers

from support import seeded_processes
from support.seeded_processes import DRAWS, HOST

SEED = os.environ.get("DDHCP_SEED") or "1"
_ROOT = Path(__file__).resolve().parents[2]
_START_UP = f"import os; {DRAWS!r} in os.environ and __import__('seeded_processes').install()\n"


def new_mac() -> str:
    """Return another locally administered MAC address. Outside pytest, it is random."""
    seed = seeded_processes.next_seed("mac") if DRAWS in os.environ else None
    return (b"\x06" + random.Random(seed).randbytes(5)).hex(":")


def variables(host: str) -> dict[str, str]:
    """Return the variables that pass the seed to a host which does not inherit the environment."""
    return {name: os.environ[name] for name in (DRAWS, "PYTHONHASHSEED") if name in os.environ} | {HOST: host}


@contextlib.contextmanager
def draws_of(name: str) -> Iterator[None]:
    """Let all draws within the block follow from the seed and ``name``."""
    with tempfile.TemporaryDirectory(ignore_cleanup_errors=True) as parent, pytest.MonkeyPatch.context() as patch:
        directory = Path(parent, f"{SEED}-{zlib.crc32(name.encode())}")
        directory.mkdir()
        patch.setenv(DRAWS, str(directory))
        yield


@pytest.hookimpl(tryfirst=True)
def pytest_configure(config: pytest.Config) -> None:
    if not SEED.isdecimal() or int(SEED) >= 2**32:
        raise pytest.UsageError(f"DDHCP_SEED is {SEED!r}; give a number from 0 to {2**32 - 1}")
    config.option.hypothesis_seed = SEED
    # Hypothesis mixes in the literals of all modules that are loaded, and those depend on a worker's earlier tests.
    no_literals = providers._local_constants
    pytest.MonkeyPatch().setattr(providers, "_get_local_constants", lambda: no_literals)
    os.environ["PYTHONHASHSEED"] = SEED  # the order of sets in workers and daemons
    _add_to_venv("seeded_processes.py", Path(seeded_processes.__file__).read_text())
    _add_to_venv("seeded_processes.pth", _START_UP)


def _add_to_venv(name: str, text: str) -> None:
    """PYTHONPATH would not do, because the testbed replaces it. A Python outside the checkout is left alone."""
    path = Path(sysconfig.get_path("purelib"), name).resolve()
    is_current = path.exists() and path.read_text() == text
    if not is_current and path.is_relative_to(_ROOT):
        draft = path.with_name(f"{name}.{os.getpid()}")  # another run may be starting processes
        draft.write_text(text)
        draft.replace(path)


def pytest_report_header() -> str:
    return f"DDHCP_SEED={SEED}"


@pytest.hookimpl(wrapper=True)
def pytest_runtest_protocol(item: pytest.Item) -> Generator[None, object, object]:
    with _draws_if(item.get_closest_marker("netns") is not None, item.nodeid):
        return (yield)


@pytest.hookimpl(wrapper=True)
def pytest_fixture_setup(fixturedef: pytest.FixtureDef[object]) -> Generator[None, object, object]:
    with _draws_if(DRAWS in os.environ and fixturedef.scope != "function", fixturedef.argname):
        return (yield)


def _draws_if(is_needed: bool, name: str) -> contextlib.AbstractContextManager[None]:
    return draws_of(name) if is_needed else contextlib.nullcontext()
