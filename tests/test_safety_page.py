"""Each rule of docs/development/safety.md names a quick test, and that test fails without the rule."""

import ast
import os
import re
import shutil
import subprocess
import sys
import tomllib
from functools import cache
from pathlib import Path
from typing import NamedTuple
from xml.etree import ElementTree

import pytest

pytestmark = pytest.mark.always_quick

ROOT = Path(__file__).resolve().parents[1]
CORE = Path("src/ddhcp/core")
CHANGES = tomllib.loads((ROOT / "tests/safety_changes.toml").read_text("utf-8"))


class Row(NamedTuple):
    rule: str
    function: str
    models: list[str]
    test: str


def read_rows() -> list[Row]:
    rows = []
    page = (ROOT / "docs/development/safety.md").read_text("utf-8")
    for table in re.findall(r"(?:^\|.*\n)+", page, re.MULTILINE):
        for line in table.splitlines()[2:]:
            rule, *_, function, models, test = (cell.strip(" `") for cell in line.strip("|").split("|"))
            rows.append(Row(rule, function, re.findall(r"\w+\.pml", models), test))
    return rows


ROWS = read_rows()
for_each_row = pytest.mark.parametrize("row", ROWS, ids=[row.rule for row in ROWS])


@cache
def core_tests() -> dict[Path, str]:
    return {path: path.read_text("utf-8") for path in (ROOT / "tests/core").rglob("test_*.py")}


def file_of(test: str) -> Path:
    paths = [path for path, text in core_tests().items() if f"\ndef {test}(" in text]
    assert len(paths) == 1, f"tests/core must have one {test}"
    return paths[0]


def without_rule(row: Row) -> str:
    """Return the source of the rule's module with the change that disables the rule."""
    change = CHANGES[row.rule]
    source = (ROOT / CORE / change["file"]).read_text("utf-8")
    node = ast.parse(source)
    for name in row.function.split("."):
        node = next((child for child in node.body if getattr(child, "name", "") == name), None)
        assert node is not None, f"{change['file']} has no {row.function}"
    lines = source.splitlines(keepends=True)
    found = [number for number in range(node.lineno, node.end_lineno) if change["old"] in lines[number]]
    assert len(found) == 1, f"one line of {row.function} must have {change['old']!r}; see tests/safety_changes.toml"
    lines[found[0]] = lines[found[0]].replace(change["old"], change["new"])
    return "".join(lines)


def test_each_row_has_one_change() -> None:
    assert [row.rule for row in ROWS] == list(CHANGES)


@for_each_row
def test_a_row_names_its_code_its_models_and_a_quick_test(row: Row) -> None:
    ast.parse(without_rule(row))
    assert all((ROOT / "model" / model).exists() for model in row.models)
    before = core_tests()[file_of(row.test)].partition(f"def {row.test}(")[0]
    decorators = before.rpartition("\n\n\n")[2]
    assert not re.search(r"@pytest\.mark\.(slow|repetition)", decorators)
    assert not re.search(r"^pytestmark = .*mark\.(slow|repetition)", before, re.MULTILINE)


@pytest.mark.slow
@pytest.mark.repetition
@for_each_row
def test_the_named_test_fails_without_the_rule(row: Row, tmp_path: Path) -> None:
    shutil.copytree(ROOT / "src", tmp_path / "src", copy_function=os.symlink)
    changed = tmp_path / CORE / CHANGES[row.rule]["file"]
    changed.unlink()
    changed.write_text(without_rule(row), "utf-8")
    report = tmp_path / "report.xml"
    command = [
        sys.executable, "-m", "pytest", f"{file_of(row.test)}::{row.test}", "-m", "not slow", "--exitfirst",
        "--tb=line", "-p", "no:cacheprovider", "-p", "no:schemathesis", f"--basetemp={tmp_path / 'temp'}",
        "-o", f"pythonpath='{tmp_path / 'src'}' tests", f"--junitxml={report}",
    ]  # fmt: skip
    result = subprocess.run(command, cwd=ROOT, capture_output=True, text=True, check=False)
    assert result.returncode == pytest.ExitCode.TESTS_FAILED, result.stdout + result.stderr
    # Any other exception shows only that the change has broken the code.
    failure = ElementTree.parse(report).find(".//failure")
    assert failure is not None, result.stdout
    assert failure.get("message", "").startswith(("assert ", "AssertionError")), result.stdout
