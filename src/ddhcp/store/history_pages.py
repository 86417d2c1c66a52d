"""Read a node's whole lease history in pages, by address and then by time (``ddhcpctl history --csv``)."""

import math
from pathlib import Path
from typing import Final

from .history import COLUMNS, IS_VALID, reading
from .periods import HistoryRow, combined

Cursor = tuple[int, float]  # the address and the beginning of a page's first row
FIRST: Final[Cursor] = (0, -math.inf)

_SELECT: Final = f"""
select * from (
    select {COLUMNS} from past where (address, began_at) >= (?1, ?2) and {IS_VALID} order by address, began_at limit ?3
)
union all select * from (
    select {COLUMNS} from running where (address, began_at) >= (?1, ?2) and {IS_VALID} order by address limit ?3
)
order by address, began_at limit ?3
"""


def read_page(path: Path, cursor: Cursor, limit: int) -> tuple[list[HistoryRow], Cursor | None]:
    """Return the periods in up to ``limit`` rows, and the next cursor, which is None at the end. Raises OSError."""
    with reading(path) as db:
        rows = [HistoryRow(*fields) for fields in db.execute(_SELECT, (*cursor, limit))]
    periods = sorted(combined(rows, bridges=True), key=_cursor_of)
    if len(rows) < limit:
        return periods, None
    # A later row may prolong or end the last period, so the next page begins with that.
    if periods and _cursor_of(periods[-1]) > cursor:
        following = _cursor_of(periods[-1])
        return [each for each in periods if _cursor_of(each) < following], following
    return periods, (rows[-1].address, math.nextafter(rows[-1].began_at, math.inf))


def _cursor_of(row: HistoryRow) -> Cursor:
    return row.address, row.began_at
