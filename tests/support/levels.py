"""A pytest plugin that derives each test's level from its markers, and collects only the modules that a run needs.

CONTRIBUTING.md describes the levels. With DDHCP_REPETITIONS=0, as in CI, the repetitions are left out.
"""

import os
import re
import zlib
from functools import cache
from pathlib import Path

import pytest

_NAMESPACE_WORDS = re.compile(r"mark\.netns|\b(isolated|make_mesh)\b")


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--part", default="1/1", metavar="N/OF", help="divide the modules into parts, and run only one")


def _is_in_part(path: Path, config: pytest.Config) -> bool:
    number, count = map(int, config.option.part.split("/"))
    return zlib.crc32(path.name.encode()) % count == number - 1


def has_repetitions() -> bool:
    return os.environ.get("DDHCP_REPETITIONS") != "0"


def pytest_ignore_collect(collection_path: Path, config: pytest.Config) -> bool | None:
    """Every worker imports all the modules that it collects, which can take longer than the selected tests."""
    if collection_path.match("test_*.py") and not _is_in_part(collection_path, config):
        return True
    if not collection_path.match("test_*.py") or re.search(r"\bor\b|\(", config.option.markexpr):
        return None
    terms = config.option.markexpr.split(" and ")
    if not has_repetitions() or "not slow" in terms:
        terms.append("not repetition")
    if any(f"not {mark}" in terms for mark in _module_marks(collection_path)):
        return True
    if "netns" in terms and not _mentions_namespaces(collection_path):
        return True
    if "interpreted" in terms and "mark.interpreted" not in collection_path.read_text("utf-8"):
        return True
    return None


def _module_marks(path: Path) -> list[str]:
    line = re.search(r"^pytestmark = .*", path.read_text("utf-8"), re.MULTILINE)
    return re.findall(r"pytest\.mark\.(\w+)", line[0]) if line else []


@cache
def _mentions_namespaces(path: Path) -> bool:
    return bool(_NAMESPACE_WORDS.search(path.read_text("utf-8")))


@pytest.hookimpl(trylast=True)
def pytest_itemcollected(item: pytest.Item) -> None:
    for marker, level in (("first_case_quick", "slow"), ("first_case_in_ci", "repetition")):
        if item.get_closest_marker(marker) and any(item.callspec.indices.values()):
            item.add_marker(level)
    if item.get_closest_marker("repetition"):
        item.add_marker("slow")
    if "isolated" in getattr(item, "fixturenames", ()):
        item.add_marker("netns")
    if item.get_closest_marker("netns") and not _mentions_namespaces(item.path):
        raise pytest.UsageError(f"{item.nodeid} would never run; mark it with pytest.mark.netns")


def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    items[:] = [item for item in items if _is_in_part(item.path, config)]  # a module that is named is always collected
    if not has_repetitions():
        config.hook.pytest_deselected(items=[item for item in items if item.get_closest_marker("repetition")])
        items[:] = [item for item in items if not item.get_closest_marker("repetition")]
