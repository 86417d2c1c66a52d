"""Find the default lease store, including one that an earlier version named after its pool."""

from __future__ import annotations

import contextlib
import os
import re
import sqlite3
from pathlib import Path

from ..core.pool import Pool


def find_store(directory: Path, name: str, pool: Pool | None) -> Path:
    """Return the lease database's path in ``directory``: ``name.sqlite``, unless only earlier versions' files exist.

    Of those, the one for ``pool`` is preferred, then the most recently written.
    """
    path = directory / f"{name}.sqlite"
    earlier = re.compile(rf"{re.escape(name)}-\d+(\.\d+){{3}}-\d+-\d+\.sqlite")
    exact = f"{name}-{pool}-{pool.block_size}.sqlite".replace("/", "-") if pool is not None else ""
    try:
        if os.path.lexists(path):
            return path.resolve() if path.is_symlink() else path
        found = [each for each in directory.iterdir() if earlier.fullmatch(each.name)]
        return max(found, key=lambda each: (each.name == exact, _written_at(each)), default=path)
    except OSError:  # opening the store reports what is wrong with the directory
        return path


def _written_at(path: Path) -> float:
    return max((each.stat().st_mtime for each in (path, Path(f"{path}-wal")) if each.exists()), default=0.0)


def link_legacy_store(path: Path, name: str) -> None:
    """Link ``name.sqlite`` to a lease database that an earlier version named after its pool, which may change.

    A symbolic link does that atomically. Renaming could separate the database from its write-ahead log and its lock.
    """
    if path.name.startswith(f"{name}-"):
        with contextlib.suppress(OSError):
            path.with_name(f"{name}.sqlite").symlink_to(path.name)


def stored_pool(path: Path) -> Pool | None:
    """Read the pool prefix and block size of the previous run from the lease database; None on failure."""
    try:
        with contextlib.closing(sqlite3.connect(f"{path.absolute().as_uri()}?mode=rw", uri=True)) as db:
            return Pool(*db.execute("select prefix, prefix_len, block_size from pool").fetchone())
    except (sqlite3.Error, ValueError, TypeError):
        return None
