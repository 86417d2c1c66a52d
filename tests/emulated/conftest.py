"""One emulated machine for all tests here, emptied after each."""

from __future__ import annotations

from contextlib import closing
from pathlib import Path

import pytest

from ddhcp.testbed.emulated.machine import Machine


@pytest.fixture(scope="session")
def booted():
    with closing(Machine(Path(__file__).resolve().parents[2] / "tools" / "vm")) as machine:
        yield machine


@pytest.fixture
def machine(booted):
    yield booted
    print(booted.logs())  # pytest shows them if the test failed
    booted.reset()
