"""Keep free pages in the database file, so that commits go on when the disk fills up.

SQLite reuses its log only after a whole checkpoint, which fails if the database file cannot grow. So the file grows
ahead of its rows. Space allocated beyond the last page would not last, because a checkpoint truncates the file.
"""

from __future__ import annotations

import sqlite3
from pathlib import Path

from . import disk_space

MIN_PAGES = 64  # of 4 KiB; a page holds about 15 leases with their history
MAX_PAGES = 256  # they pass through the log, and should fit into its preallocated part
LAST_PAGES = 16  # left to renewals, which can lengthen a row
ROWS_PER_CHECK = 32  # the longest rows take about half of LAST_PAGES between two checks
_ROOM_FACTOR = 4  # new pages need space in both files, and other programs write meanwhile


def replenish(db: sqlite3.Connection, store: Path) -> bool:
    """Add free pages if half of them are used up. Returns whether there is room for new leases."""
    pages, free, page_bytes = db.execute(
        "select * from pragma_page_count, pragma_freelist_count, pragma_page_size"
    ).fetchone()
    wanted = min(MAX_PAGES, MIN_PAGES + pages // 2)
    grows = free < wanted // 2 and disk_space.has_room(store, _ROOM_FACTOR * wanted * page_bytes)
    if grows:
        db.executescript(f"begin; create table pad as select zeroblob({wanted * page_bytes}); drop table pad; commit")
    if grows or store.stat().st_size < pages * page_bytes:
        db.execute("pragma wal_checkpoint(passive)").fetchall()
    return free >= LAST_PAGES or disk_space.has_room(store, LAST_PAGES * page_bytes)
