"""Give the lease table its columns for running periods, and end the periods that earlier versions left open.

The format keeps its number, so the columns themselves show whether this is done.
"""

import contextlib
import sqlite3
from typing import Final

from ...core.pool import FIRST_SLOT
from ..history_writer import ITS_LEASE
from ..schema import RUNNING_PERIODS

# Each gets the end that its stored lease allows. An address that a host has registered has no such row, and stays open.
_END_OPEN: Final = f"""
update past set ended_at = max(heard_at, coalesce((select max(expires_at, held_until) {ITS_LEASE}), 0))
where ended_at is null and (+address < {FIRST_SLOT} or +address in (select address from lease))
"""


def add_period_columns(db: sqlite3.Connection) -> None:
    """Add the columns and their view, unless the store has them."""
    if not db.execute("select 1 from sqlite_schema where name = 'running'").fetchone():
        with contextlib.suppress(sqlite3.DatabaseError):  # a full disk or a damaged history must not cost the leases
            db.execute(_END_OPEN)
        db.executescript(f"begin; {RUNNING_PERIODS}; commit")
