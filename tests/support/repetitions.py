"""Marks further seeds as repetitions, and as a pytest plugin also the models that are unchanged since a release."""

import re
import subprocess
from collections.abc import Iterable
from functools import cache

import pytest

from support import releases

_MODEL_TESTS = releases.ROOT / "tests/model"


def repeated_after(count: int, cases: Iterable[object]) -> list[object]:
    """Return the cases of a parametrized test, with all but the first ``count`` marked as repetitions."""
    listed = list(cases)
    return [*listed[:count], *(pytest.param(case, marks=pytest.mark.repetition) for case in listed[count:])]


def pytest_itemcollected(item: pytest.Item) -> None:
    """SPIN has verified the models of the latest release, and its search is exhaustive."""
    if item.path.parent == _MODEL_TESTS:
        model = item.path.stem.removeprefix("test_").removesuffix("_model")
        inputs = (f"model/{model}.pml", "model/check", f"tests/model/{item.path.name}", "tests/support/models.py")
        if all(map(_is_as_released, inputs)):
            item.add_marker("repetition")


@cache
def _is_as_released(path: str) -> bool:
    command = ["git", "show", f"{releases.COMMITS[releases.LATEST]}:{path}"]
    try:
        released = subprocess.run(command, cwd=releases.ROOT, capture_output=True, check=True).stdout
    except OSError, subprocess.CalledProcessError:  # a new file, or no history
        return False
    return _without_names(released) == _without_names((releases.ROOT / path).read_bytes())


def _without_names(source: bytes) -> bytes:
    """A test that is only renamed verifies nothing new."""
    return re.sub(rb"\bdef test_\w+", b"", source)
