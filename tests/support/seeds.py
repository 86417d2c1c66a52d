"""A pytest plugin that derives Hypothesis's examples, the daemons' choices and MAC addresses from DDHCP_SEED.

Each test and each shared fixture has draws of its own, so it gets the same ones alone as among others.
"""

import contextlib
import os
import random
import subprocess
import sys
import sysconfig
import tempfile
import zlib
from collections.abc import Generator, Iterator
from pathlib import Path
from types import ModuleType

import pytest
from hypothesis.internal.conjecture import providers

from support import cached_dataclasses, seeded_processes
from support.seeded_processes import DRAWS, HOST

SEED = os.environ.get("DDHCP_SEED") or "1"
_ROOT = Path(__file__).resolve().parents[2]


def new_mac() -> str:
    """Return another locally administered MAC address. Outside pytest, it is random."""
    seed = seeded_processes.next_seed("mac") if DRAWS in os.environ else None
    return (b"\x06" + random.Random(seed).randbytes(5)).hex(":")


def variables(host: str) -> dict[str, str]:
    """Return the variables that pass the seed to a host which does not inherit the environment."""
    return {name: os.environ[name] for name in (DRAWS, "PYTHONHASHSEED") if name in os.environ} | {HOST: host}


def assignments() -> list[str]:
    """Return the arguments of ``env`` that pass the seed to a machine whose network namespaces have names."""
    return [f"{name}={value}" for name, value in variables("").items()]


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
    _install_at_start(seeded_processes)
    if _install_at_start(cached_dataclasses):
        subprocess.run([sys.executable, "-m", "cached_dataclasses"], check=False)  # the tests report broken sources


def _install_at_start(module: ModuleType) -> bool:
    """Let each seeded process call the module's ``install``. Returns whether the module is new or changed."""
    source = Path(str(module.__file__))
    is_new = _add_to_venv(source.name, source.read_text())
    start_up = f"import os; {DRAWS!r} in os.environ and __import__({source.stem!r}).install()\n"
    _add_to_venv(f"{source.stem}.pth", start_up)
    return is_new


def _add_to_venv(name: str, text: str) -> bool:
    """PYTHONPATH would not do, because the testbed replaces it. A Python outside the checkout is left alone."""
    path = Path(sysconfig.get_path("purelib"), name).resolve()
    is_current = path.exists() and path.read_text() == text
    if is_current or not path.is_relative_to(_ROOT):
        return False
    draft = path.with_name(f"{name}.{os.getpid()}")  # another run may be starting processes
    draft.write_text(text)
    draft.replace(path)
    return True


def pytest_report_header() -> str:
    return f"DDHCP_SEED={SEED}"


@pytest.hookimpl(wrapper=True)
def pytest_runtest_protocol(item: pytest.Item) -> Generator[None, object, object]:
    with _draws_if(any(map(item.get_closest_marker, ("netns", "emulated"))), item.nodeid):
        return (yield)


@pytest.hookimpl(wrapper=True)
def pytest_fixture_setup(fixturedef: pytest.FixtureDef[object]) -> Generator[None, object, object]:
    with _draws_if(DRAWS in os.environ and fixturedef.scope != "function", fixturedef.argname):
        return (yield)


def _draws_if(is_needed: bool, name: str) -> contextlib.AbstractContextManager[None]:
    return draws_of(name) if is_needed else contextlib.nullcontext()
