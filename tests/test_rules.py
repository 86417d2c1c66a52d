"""Every requirement in tests/rules.md is covered by a test, and the source cites no rule numbers."""

import ast
import re
from functools import cache
from pathlib import Path

import pytest

pytestmark = pytest.mark.always_quick

HERE = Path(__file__).parent
RULES, _, KEA = (HERE / "rules.md").read_text().partition("## Cases of Kea's unit tests")
ROWS = re.findall(r"^\| ([A-Z]\d+) \| ([^|]+) \|(?: (RFC [^|]+) \|)?", RULES, re.MULTILINE)
RFC_SECTIONS = {rule: sections.split(", ") for rule, _, sections in ROWS if sections}
UNTESTED = {"F7"}  # not supported


@cache
def sources() -> dict[str, str]:
    """Return each test's source by name, except the simulator's, whose invariants are also numbered I1 to I11."""
    found: dict[str, str] = {}
    for path in HERE.rglob("test_*.py"):
        if path.parent.name == "sim":
            continue
        text = path.read_text()
        lines = text.splitlines()
        marks = "".join(f"{line}\n" for line in lines if line.startswith("pytestmark"))
        statements = ast.parse(text).body
        methods = [each for node in statements if isinstance(node, ast.ClassDef) for each in node.body]
        for node in (*statements, *methods):
            if isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef) and node.name.startswith("test_"):
                first = min(each.lineno for each in (node, *node.decorator_list))
                source = "\n".join(lines[first - 1 : node.end_lineno])
                found[node.name] = found.get(node.name, "") + marks + source
    return found


@cache
def covering_tests() -> dict[str, set[str]]:
    """Return, for each rule, the tests that cite it in their name (test_a1_...) or body."""
    found: dict[str, set[str]] = {}
    for name, source in sources().items():
        for rule in (*re.findall(r"_([A-Z]\d+)(?=_|$)", name.upper()), *re.findall(r"\b[A-Z]\d+\b", source)):
            found.setdefault(rule, set()).add(name)
    return found


def test_rule_numbers_are_unique() -> None:
    rules = [rule for rule, *_ in ROWS]
    assert len(rules) == len(set(rules)) > 100


def test_every_rule_is_covered_by_a_test() -> None:
    assert {rule for rule, *_ in ROWS if rule not in covering_tests()} == UNTESTED


@pytest.mark.parametrize("rule", RFC_SECTIONS)
def test_a_rules_tests_cite_its_rfc_sections(rule: str) -> None:
    text = "\n".join(sources()[name] for name in covering_tests()[rule])
    assert [each for each in RFC_SECTIONS[rule] if not re.search(rf"{re.escape(each)}(?!\d|\.\d)", text)] == []


def test_the_source_cites_no_rule_numbers() -> None:
    named = set()
    for path in (HERE.parent / "src").rglob("*.py"):
        for numbers in re.findall(r"\brules? ((?:[A-Z]\d+(?:, | and )?)+)", path.read_text()):
            named |= set(re.findall(r"[A-Z]\d+", numbers))
    assert named == set(), "cite the RFC section instead"


def test_each_promise_has_quick_tests() -> None:
    rows = re.findall(r"^\| (?!promise|---).+", RULES.partition("## Promises of durability")[2], re.MULTILINE)
    named = [re.findall(r"`(test_\w+)`", row) for row in rows]
    quick = {name for name, source in sources().items() if not re.search(r"mark\.(slow|repetition)", source)}
    assert len(rows) > 40
    assert all(named)
    assert set().union(*named) - quick == set()


def test_each_kea_test_has_a_counterpart_or_a_reason() -> None:
    rows = re.findall(r"^\| (\w+) \| (.+) \|$", KEA, re.MULTILINE)
    assert len(rows) > 30
    for name, here in rows:
        counterparts = re.findall(r"`(test_\w+)`", here)
        assert set(counterparts) <= sources().keys(), name
        assert counterparts or here.startswith(("none: ", "the same: ")), name
