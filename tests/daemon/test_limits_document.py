"""The manual states the limits that the code has."""

from pathlib import Path

import pytest

from ddhcp.control_protocol import json_limits
from ddhcp.daemon.http import budgeting, middleware
from ddhcp.daemon.runtime import budgets
from ddhcp.daemon.shared_config import change_log, records
from ddhcp.settings import expansion, toml_limits

LINES = (Path(__file__).parents[2] / "docs/reference/limits.md").read_text().splitlines()
FIGURES = {
    "body of an upload": [middleware.MAX_CONFIG_BODY >> 20],
    "requests in progress": [budgets.REQUESTS._most >> 20, budgets.READERS_REQUESTS._most >> 20],
    "answers that are": [budgets.ANSWERS._most >> 20],
    "one value": [json_limits.MAX_STRING >> 10],
    "nesting": [json_limits.MAX_DEPTH, toml_limits.MAX_KEY_PARTS],
    "a JSON request": [json_limits.MAX_VALUES],
    "a CSV file": [budgeting.MAX_CELLS],
    "an uploaded TOML": [toml_limits.SHARED.values, toml_limits.SHARED.tables],
    "a server's own file": [toml_limits.FILE.values, toml_limits.FILE.tables],
    "the shared configuration": [records.MAX_ENTRIES, records.MAX_SIZES["bytes"] >> 20],
    "its change log": [change_log.MAX_VERSIONS, change_log.MAX_BYTES >> 20],
    "reservations with": [expansion.MAX_COMBINATIONS],
    "IPv6 ranges": [expansion.MAX_PAGES],
}


@pytest.mark.parametrize("subject", FIGURES)
def test_a_limit_has_one_row_with_its_figures(subject):
    (row,) = [line for line in LINES if line.startswith(f"| {subject}")]
    assert {f"{figure:,}" for figure in FIGURES[subject]} <= set(row.split())
