"""Open SQLite databases so that they need no directory but their own."""

import sqlite3
from pathlib import Path
from typing import Any

# A commit logs each changed page whole, and a lone new lease changes two or three. An existing file keeps its size.
PAGE_BYTES = 2048


def connect(database: Path | str, **options: Any) -> sqlite3.Connection:
    """Like :func:`sqlite3.connect`, but without temporary files, for which a read-only container has no place."""
    db: sqlite3.Connection = sqlite3.connect(database, **options)
    db.execute("pragma temp_store = memory")
    db.execute("pragma secure_delete = fast")  # overwrites a deleted name where that costs no further write
    db.execute(f"pragma page_size = {PAGE_BYTES}")
    return db
