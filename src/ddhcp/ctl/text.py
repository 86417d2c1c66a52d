"""Values as people read them. Whatever came from the network is made harmless here: a host name can neither move the
cursor of a terminal nor colour anything."""

from __future__ import annotations

import os
import sys
import time
from typing import TYPE_CHECKING

from ..durations import duration

if TYPE_CHECKING:
    from rich.console import Console, Group, RenderableType
    from rich.table import Table
    from rich.text import Text
else:
    try:
        from rich.console import Console, Group, RenderableType
        from rich.table import Table
        from rich.text import Text
    except ModuleNotFoundError:
        from .plain import Console, Group, RenderableType, Table, Text

__all__ = [
    "Console",
    "Group",
    "RenderableType",
    "Table",
    "Text",
    "clock",
    "console",
    "count",
    "duration",
    "moment",
    "safe",
    "table",
    "text",
]


def safe(value: object) -> str:
    """A value with every character that is not plainly printable (control characters, direction marks) escaped."""
    if value is None:
        return "-"
    plain = str(value)
    if plain.isprintable():
        return plain
    return "".join(char if char.isprintable() else char.encode("unicode_escape").decode("ascii") for char in plain)


def text(value: object, style: str = "") -> Text:
    """A value as it stands: unlike a plain string, rich finds no markup in it."""
    return Text(safe(value), style=style)


def clock(at: float) -> str:
    """The time of day of a Unix time, with the date if that is not today's."""
    then, now = time.localtime(at), time.localtime()
    is_today = (then.tm_year, then.tm_yday) == (now.tm_year, now.tm_yday)
    return time.strftime("%H:%M:%S" if is_today else "%Y-%m-%d %H:%M:%S", then)


def moment(at: float) -> str:
    """Date and time of a Unix time."""
    return time.strftime("%Y-%m-%d %H:%M", time.localtime(at))


def count(value: object) -> str:
    """A number with thousands set apart."""
    return f"{value:,}".replace(",", " ") if isinstance(value, int) else safe(value)


class _Screen(Console):
    def on_broken_pipe(self) -> None:
        """Leave it to the caller, where rich would end the program with a status of its own."""
        raise BrokenPipeError


def console() -> Console:
    """Standard output. Colour only on a terminal, and not where NO_COLOR is set; a line that does not fit is folded,
    never cut."""
    width = None if sys.stdout.isatty() or "COLUMNS" in os.environ else 80
    return _Screen(highlight=False, markup=False, emoji=False, soft_wrap=False, width=width)


def table(*columns: str, right: tuple[str, ...] = ()) -> Table:
    """An empty table. ``right``: the columns whose values are numbers."""
    made = Table(box=None, pad_edge=False, header_style="bold", padding=(0, 2, 0, 0))
    for column in columns:
        made.add_column(column, justify="right" if column in right else "left", overflow="fold")
    return made
