"""What a column of a table is. One definition serves the terminal, CSV files and the sort keys of the API."""

from collections.abc import Callable, Iterable, Sequence
from operator import methodcaller
from typing import Any, NamedTuple

Cell = Callable[[Any], Any]  # takes a row of the API; None stands for no value


class Column(NamedTuple):
    heading: str
    cell: Cell
    width: int | None = None  # in a list that is printed row by row; None: such a list lacks the column
    is_number: bool = False  # aligned to the right
    min_terminal: int = 0  # narrower terminals do not show the column
    is_optional: bool = False  # only shown if some row has a value
    gives_way: bool = False  # to an optional column, in a narrow terminal
    sort: tuple[str, Cell] | None = None  # the value of "sort" that selects the column, and the key
    in_csv: tuple[Column, ...] = ()  # the columns that replace it in a CSV file, if any


WIDE, VERY_WIDE = 100, 115  # of a terminal, in characters


def value_of(field: str) -> Cell:
    """Return the cell that shows a field of a row as it is."""
    return methodcaller("get", field)


def sort_keys(columns: Iterable[Column]) -> dict[str, Cell]:
    """Return the sort keys by name. Rows without a value come last in both directions."""
    return dict(column.sort for column in columns if column.sort)


def filled(columns: Iterable[Column], rows: Sequence[object]) -> list[Column]:
    """Leave out the optional columns in which no row has a value."""
    return [column for column in columns if not column.is_optional or any(map(column.cell, rows))]
