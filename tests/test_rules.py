"""Every rule in tests/rules.md is shown by a test, and the source does not cite their numbers."""

from __future__ import annotations

import ast
import re
from pathlib import Path

import pytest

HERE = Path(__file__).parent
RULES, _, KEA = (HERE / "rules.md").read_text().partition("## Cases of Kea's unit tests")
ROWS = re.findall(r"^\| ([A-Z]\d+) \| ([^|]+) \|(?: (RFC [^|]+) \|)?", RULES, re.MULTILINE)
DEMANDED = {rule: sections.split(", ") for rule, _, sections in ROWS if sections}
UNTESTED = {"F7"}  # not supported


def _tests() -> dict[str, str]:
    """Every test's source, by its name. The simulator's have invariants that are called I1 to I11 as well."""
    found: dict[str, str] = {}
    for path in HERE.rglob("test_*.py"):
        if path.parent.name == "sim":
            continue
        text = path.read_text()
        lines = text.splitlines()
        for node in ast.walk(ast.parse(text)):
            if isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef) and node.name.startswith("test_"):
                source = "\n".join(lines[node.lineno - 1 : node.end_lineno])
                found[node.name] = found.get(node.name, "") + source
    return found


TESTS = _tests()


def showing(rule: str) -> list[str]:
    """The tests that say that they show a rule: in their name (test_a1_...) or in their text."""
    by_name = re.compile(rf"_{rule.lower()}(_|$)")
    by_text = re.compile(rf"\b{rule}\b")
    return [name for name, source in TESTS.items() if by_name.search(name) or by_text.search(source)]


def test_every_rule_is_there_once() -> None:
    rules = [rule for rule, *_ in ROWS]
    assert len(rules) == len(set(rules)) > 100


def test_every_rule_is_shown_by_a_test() -> None:
    assert {rule for rule, *_ in ROWS if not showing(rule)} == UNTESTED


@pytest.mark.parametrize("rule", DEMANDED)
def test_each_section_that_demands_it_is_cited_by_a_test(rule: str) -> None:
    text = "\n".join(TESTS[name] for name in showing(rule))
    assert [each for each in DEMANDED[rule] if not re.search(rf"{re.escape(each)}(?!\d|\.\d)", text)] == []


def test_the_source_cites_no_rule_numbers() -> None:
    named = set()
    for path in (HERE.parent / "src").rglob("*.py"):
        for numbers in re.findall(r"\brules? ((?:[A-Z]\d+(?:, | and )?)+)", path.read_text()):
            named |= set(re.findall(r"[A-Z]\d+", numbers))
    assert named == set(), "cite the RFC section instead"


def test_each_case_of_keas_has_a_counterpart_or_a_reason() -> None:
    rows = re.findall(r"^\| (\w+) \| (.+) \|$", KEA, re.MULTILINE)
    assert len(rows) > 30
    for name, here in rows:
        counterparts = re.findall(r"`(test_\w+)`", here)
        assert set(counterparts) <= TESTS.keys(), name
        assert counterparts or here.startswith(("none: ", "the same: ")), name
