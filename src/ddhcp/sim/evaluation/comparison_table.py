"""Update the README's two comparisons: that of meshes from the evaluation, and that of speed from the benchmark.

A marker between rows would end the Markdown table, so a row is found by its title.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import NamedTuple


class Row(NamedTuple):
    """The cells of one row."""

    title: str
    ddhcp: str
    rival: str


def replace_rows(text: str, rows: Iterable[Row]) -> str:
    """Replace the rows with these titles. Raises ValueError if one is missing, so that no old figure stays unseen."""
    for row in rows:
        before, found, rest = text.partition(f"\n| {row.title} |")
        if not found:
            raise ValueError(f"the README's comparison has no row {row.title!r}; add one")
        after = rest.partition("\n")[2]
        text = f"{before}\n| {' | '.join(row)} |\n{after}"
    return text
