"""Streaming output of long lists, as text and JSON."""

import json

import pytest
from hypothesis import HealthCheck, given, settings
from hypothesis import strategies as st

from ddhcp.control_protocol.columns import Column, value_of
from ddhcp.ctl.streaming import TABLE_ROWS, print_json, show_rows

PLAIN = st.none() | st.booleans() | st.integers() | st.text(max_size=9)
ANSWERS = st.dictionaries(
    st.text(max_size=5),
    st.recursive(PLAIN, lambda x: st.lists(x, max_size=3) | st.dictionaries(st.text(max_size=5), x, max_size=3)),
    max_size=4,
)


@given(ANSWERS)
@settings(suppress_health_check=[HealthCheck.function_scoped_fixture, HealthCheck.too_slow])
def test_streamed_json_equals_json_dumps(capsys: pytest.CaptureFixture[str], answer: dict[str, object]) -> None:
    print_json(answer)
    assert capsys.readouterr().out == json.dumps(answer, indent=2) + "\n"


def test_short_lists_are_tables_and_long_lists_are_streamed(capsys: pytest.CaptureFixture[str]) -> None:
    tables: list[int] = []

    def shown(count: int) -> list[str]:
        rows = ({"address": f"10.0.0.{number}", "name": "\N{SNOWMAN}" * 200} for number in range(count))
        columns = [Column("address", value_of("address"), 15), Column("name", value_of("name"), 0)]
        found = show_rows(rows, lambda few: tables.append(len(few)), columns)
        assert found == count
        return capsys.readouterr().out.splitlines()

    assert shown(0) == shown(TABLE_ROWS) == []
    assert tables == [0, TABLE_ROWS]
    lines = shown(TABLE_ROWS + 1)
    assert lines[0] == "address          name"
    assert [line.split()[0] for line in lines[1:]] == [f"10.0.0.{number}" for number in range(TABLE_ROWS + 1)]
