"""Writing and loading a lease store."""

import sqlite3
from contextlib import closing
from pathlib import Path

from ddhcp.core.effects import SavePast, StoreEffect
from ddhcp.store.contents import StoreContents
from ddhcp.store.database import SqliteStore
from ddhcp.store.periods import HistoryRow


def committed(path: Path, *effects: StoreEffect) -> None:
    store = SqliteStore(path)
    store.commit(effects)
    store.close()


def past(*fields, is_since_boot: bool = False, **details) -> SavePast:
    """Return the effect that adds a row to the history. The arguments are those of a ``HistoryRow``."""
    return SavePast(HistoryRow(*fields, **details)[:], is_since_boot)


def add_old_periods(path: Path, count: int) -> None:
    """Give a store periods that ended in 1970, each with a long name and another device."""
    committed(path)
    with closing(sqlite3.connect(path)) as db, db:
        db.executemany(
            "insert into past (address, mac, began_at, heard_at, ended_at, hostname) "
            "values (?, randomblob(6), 1, 2, 2, zeroblob(400))",
            [(0x0A400000 + number,) for number in range(count)],
        )


def count_periods(path: Path) -> int:
    with closing(sqlite3.connect(path)) as db:
        return db.execute("select count(*) from past").fetchone()[0]


def load_store(path: Path) -> StoreContents:
    store = SqliteStore(path)
    try:
        return store.load()
    finally:
        store.close()
