"""Give the lease table its columns for running periods.

The format keeps its number, so the columns themselves show whether this is done.
"""

import sqlite3

from ..schema import RUNNING_PERIODS


def add_period_columns(db: sqlite3.Connection) -> None:
    """Add the columns and their view, unless the store has them."""
    if not db.execute("select 1 from sqlite_schema where name = 'running'").fetchone():
        db.executescript(f"begin; {RUNNING_PERIODS}; commit")
