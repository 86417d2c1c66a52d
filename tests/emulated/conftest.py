"""One emulated machine for all tests here, emptied after each."""

from contextlib import closing
from pathlib import Path

import pytest

from support import seeds
from support.emulated.machine import Machine


@pytest.fixture(scope="session")
def booted():
    tool = Path(__file__).resolve().parents[2] / "tools" / "vm"
    with seeds.draws_of("the emulated machine"), closing(Machine(tool, variables=seeds.assignments())) as machine:
        yield machine


@pytest.fixture
def machine(booted):
    yield booted
    print(booted.logs())  # pytest shows them if the test failed
    booted.reset()


def pytest_collection_modifyitems(items):
    """Tests with a machine of their own come first: the clock of the shared one would race while it is idle."""
    items.sort(key=lambda item: "booted" in getattr(item, "fixturenames", ()))
