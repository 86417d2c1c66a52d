"""Who had which address when, in the store: a row for each time that a device had an address without a break."""

from __future__ import annotations

import sqlite3
from collections.abc import Iterable
from contextlib import closing
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from ..core.effects import SavePast

MAX_ROWS: Final = 1000  # of one answer, the latest
_AGAIN: Final = """
update past set heard_at = ?1, ended_at = ?2 where address = ?3 and mac = ?4 and (ended_at is null or ended_at >= ?1)
"""
_LOST: Final = "update past set ended_at = heard_at where address = ? and ended_at is null"
_BEGUN: Final = "insert into past values (?, ?, ?, ?, ?)"
_FOUND: Final = """
select address, mac, began_at, heard_at, ended_at from past
where {subject} = ?1 and (?2 is null or began_at <= ?2 and (ended_at is null or ended_at >= ?2))
order by began_at desc limit ?3
"""


@dataclass(slots=True, frozen=True)
class HistoryRow:
    """That a device had an address. Instants are seconds of the wall clock; ``ended_at``: None while it has not been
    seen to end."""

    address: int
    mac: bytes
    began_at: float
    heard_at: float
    ended_at: float | None


def write_past(db: sqlite3.Connection, changes: Iterable[SavePast]) -> None:
    """Write what was seen, within a transaction."""
    kept_since = 0.0
    for change in changes:
        past, kept_since = change.past, change.kept_since
        if past is None:
            continue
        is_known = db.execute(_AGAIN, (past.at, past.until, past.address, past.mac)).rowcount > 0
        if not is_known and past.until != past.at:
            db.execute(_LOST, (past.address,))  # whoever had it before
            db.execute(_BEGUN, (past.address, past.mac, past.at, past.at, past.until))
    if kept_since:
        db.execute("delete from past where heard_at < ?", (kept_since,))


def read_past(path: Path, subject: int | bytes, at: float | None) -> list[HistoryRow]:
    """Who had an address, or which ones a device had, the latest first; with ``at``, at that instant. Raises
    OSError."""
    column = "address" if isinstance(subject, int) else "mac"
    try:
        with closing(sqlite3.connect(f"{path.absolute().as_uri()}?mode=ro", uri=True)) as db:
            return [HistoryRow(*row) for row in db.execute(_FOUND.format(subject=column), (subject, at, MAX_ROWS))]
    except sqlite3.Error as error:
        raise OSError(f"the store cannot be read: {error}") from None
