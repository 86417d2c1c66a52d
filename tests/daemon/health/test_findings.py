"""The catalogue of findings agrees with the code that reports them."""

import ast
from graphlib import TopologicalSorter
from pathlib import Path

from ddhcp.daemon.health import findings
from ddhcp.daemon.health.findings import CHECK_FINDINGS, FINDINGS, STATUS_FINDINGS

CATALOGUE = Path(findings.__file__)
SOURCES = [text for path in CATALOGUE.parents[1].rglob("*.py") if "finding(" in (text := path.read_text())]
NODES = [node for text in SOURCES for node in ast.walk(ast.parse(text))]


def test_every_reported_finding_is_defined_with_its_severity() -> None:
    calls = [node for node in NODES if isinstance(node, ast.Call) and ast.unparse(node.func) == "finding"]
    named = [(call.args[0].value, call) for call in calls if isinstance(call.args[0], ast.Constant)]
    assert named
    assert {name for name, _ in named} <= set(FINDINGS)
    escalating = {name for name, call in named if any(each.arg == "is_failing" for each in call.keywords)}
    assert escalating == {each.name for each in FINDINGS.values() if each.failing_if}


def test_every_finding_is_defined_once_and_reported() -> None:
    assert len(FINDINGS) == len(STATUS_FINDINGS) + len(CHECK_FINDINGS)
    assert set(FINDINGS) <= {node.value for node in NODES if isinstance(node, ast.Constant)}


def test_no_finding_follows_from_itself() -> None:
    order = TopologicalSorter({each.name: each.follows for each in FINDINGS.values()}).static_order()
    assert set(order) == set(FINDINGS)
