"""The times and days that ``history --at`` takes."""

import argparse
from datetime import datetime

import pytest

from ddhcp.ctl.time_spans import parse_span

FRIDAY_NOON = datetime.fromisoformat("2026-05-08 12:00")


@pytest.mark.parametrize(
    ("text", "first", "last"),
    [
        ("yesterday", "05-07 00:00", "05-07 23:59:59"),
        ("Monday", "05-04 00:00", "05-04 23:59:59"),
        ("2026-05-01", "05-01 00:00", "05-01 23:59:59"),
        ("9:05", "05-08 09:05", "05-08 09:05:59"),
        ("14:12", "05-07 14:12", "05-07 14:12:59"),
        (" Yesterday  at 9:30", "05-07 09:30", "05-07 09:30:59"),
        ("friday 14:00", "05-01 14:00", "05-01 14:00:59"),
        ("2026-05-01 14:12", "05-01 14:12", "05-01 14:12:59"),
        ("2026-05-01T14:12", "05-01 14:12", "05-01 14:12:59"),
        ("9:05:00", "05-08 09:05", None),
        ("2026-05-01T14:12:07", "05-01 14:12:07", None),
        ("2h ago", "05-08 10:00", None),
        ("90 mins ago", "05-08 10:30", None),
        ("3 days ago", "05-05 12:00", None),
    ],
)
def test_a_day_or_minute_is_a_span_and_any_other_time_an_instant(text: str, first: str, last: str | None) -> None:
    expected = tuple(datetime.fromisoformat(f"2026-{each}").timestamp() for each in (first, last or first))
    assert parse_span(text, FRIDAY_NOON) == expected


@pytest.mark.parametrize("text", ["", "soon", "25:00", "2 months ago", "999999999w ago", "someday 9:00"])
def test_anything_else_is_refused_with_examples(text: str) -> None:
    with pytest.raises(argparse.ArgumentTypeError, match="yesterday"):
        parse_span(text, FRIDAY_NOON)
