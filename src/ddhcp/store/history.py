"""Lease history: one row per uninterrupted period in which a device held an address."""

from __future__ import annotations

import sqlite3
from collections.abc import Iterable
from contextlib import closing
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from ..core.effects import SavePast

MAX_ROWS: Final = 1000  # per query, newest first
_EXTEND: Final = """
update past set heard_at = ?1, ended_at = ?2 where address = ?3 and mac = ?4 and (ended_at is null or ended_at >= ?1)
"""
_CLOSE: Final = "update past set ended_at = heard_at where address = ? and ended_at is null"
_INSERT: Final = "insert into past values (?, ?, ?, ?, ?)"
_SELECT: Final = """
select address, mac, began_at, heard_at, ended_at from past
where {subject} = ?1 and (?2 is null or began_at <= ?2 and (ended_at is null or ended_at >= ?2))
order by began_at desc limit ?3
"""


@dataclass(slots=True, frozen=True)
class HistoryRow:
    """A period in which a device held an address, in Unix time. ``ended_at`` is None while it lasts."""

    address: int
    mac: bytes
    began_at: float
    heard_at: float
    ended_at: float | None


def write_history(db: sqlite3.Connection, changes: Iterable[SavePast]) -> None:
    """Record lease history entries and prune old ones, within the caller's transaction."""
    kept_since = 0.0
    for change in changes:
        past, kept_since = change.past, change.kept_since
        if past is None:
            continue
        is_known = db.execute(_EXTEND, (past.at, past.until, past.address, past.mac)).rowcount > 0
        if not is_known and past.until != past.at:
            db.execute(_CLOSE, (past.address,))  # close the previous holder's period
            db.execute(_INSERT, (past.address, past.mac, past.at, past.at, past.until))
    if kept_since:
        db.execute("delete from past where heard_at < ?", (kept_since,))


def read_history(path: Path, subject: int | bytes, at: float | None) -> list[HistoryRow]:
    """Return the lease history of an IPv4 or MAC address, newest first, optionally at one time only. Raises OSError."""
    column = "address" if isinstance(subject, int) else "mac"
    try:
        with closing(sqlite3.connect(f"{path.absolute().as_uri()}?mode=ro", uri=True)) as db:
            return [HistoryRow(*row) for row in db.execute(_SELECT.format(subject=column), (subject, at, MAX_ROWS))]
    except sqlite3.Error as error:
        raise OSError(f"the store cannot be read: {error}") from None
