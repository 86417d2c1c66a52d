"""Render rows of the API as a table of those columns that fit the terminal."""

from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass

from rich.cells import cell_len
from rich.console import ConsoleOptions
from rich.segment import Segment

from ..control_protocol.columns import WIDE, Column, filled
from .formatting import Console, RenderableType, Table, Text, console, count, table

_GAP = 2  # between columns


def column_table[Row](
    columns: Sequence[Column],
    rows: Sequence[Row],
    row_style: Callable[[Row], str] = lambda _: "",
    cell_styles: Mapping[str, Callable[[str], str]] | None = None,
) -> RenderableType:
    """Render a table. ``cell_styles``: by heading, what chooses a style for the text of a cell."""
    width = console().width
    shown = [column for column in filled(columns, rows) if column.min_terminal <= width]
    optional = [column for column in shown if column.is_optional]
    if optional and width < WIDE:
        shown = [column for column in shown if not column.gives_way]
    result = table(*(each.heading for each in shown), right=tuple(each.heading for each in shown if each.is_number))
    styles = [(cell_styles or {}).get(column.heading, lambda _: "") for column in shown]
    for row in rows:
        texts = (count(column.cell(row)) for column in shown)
        result.add_row(
            *(Text(each, style(each)) for each, style in zip(texts, styles, strict=True)), style=row_style(row)
        )
    if not optional:
        return result
    for column, rendered in zip(shown, result.columns, strict=True):
        rendered.no_wrap = column.is_optional
    return _Overhanging(result, sum(_width_of(column, rows) + _GAP for column in optional))


def _width_of(column: Column, rows: Sequence[object]) -> int:
    return max(map(cell_len, (column.heading, *(count(column.cell(row)) for row in rows))))


@dataclass(frozen=True, slots=True)
class _Overhanging:
    """A table whose optional columns may run past the terminal's edge. A folded port could not be copied."""

    table: Table
    overhang: int

    def __rich_console__(self, screen: Console, options: ConsoleOptions) -> Iterable[Segment]:
        for line in screen.render_lines(self.table, options.update_width(options.max_width + self.overhang), pad=False):
            while line and not line[-1].text.strip():  # or the terminal would wrap short rows too
                line.pop()
            yield from line
            yield Segment.line()
