"""Give the lease table its column for when a device has left.

The format keeps its number, since version 0.16 can use a store that has it.
"""

import sqlite3


def add_left_column(db: sqlite3.Connection) -> None:
    """Add the column, unless the store has it."""
    if not db.execute("select 1 from pragma_table_info('lease') where name = 'left_at'").fetchone():
        db.execute("alter table lease add column left_at real")
