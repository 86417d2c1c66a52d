"""Persist which client names may be in DNS, so that they are still removed after a restart."""

from __future__ import annotations

import contextlib
import sqlite3
from collections.abc import Iterable, Iterator
from pathlib import Path

from .records import Registration, UpdateError

_COLUMNS = "fqdn, address, mac, client_id, forward, reverse"
_SCHEMA = f"CREATE TABLE IF NOT EXISTS registrations ({_COLUMNS}, PRIMARY KEY ({_COLUMNS})) WITHOUT ROWID"


class Journal:
    """A set of client DNS registrations in SQLite; with ``path`` None nothing is kept.

    Methods raise :class:`UpdateError`.
    """

    def __init__(self, path: Path | None) -> None:
        self._path = path

    def load(self) -> list[Registration]:
        """Return all journalled client names that may be in DNS."""
        with self._transaction() as database:
            return [Registration(*row) for row in database.execute(f"SELECT {_COLUMNS} FROM registrations")]

    def write(self, added: Iterable[Registration], removed: Iterable[Registration]) -> None:
        """Add and remove client DNS registrations in the journal, in one durable transaction."""
        with self._transaction() as database:
            database.executemany(f"DELETE FROM registrations WHERE ({_COLUMNS}) = (?, ?, ?, ?, ?, ?)", removed)
            database.executemany("INSERT OR IGNORE INTO registrations VALUES (?, ?, ?, ?, ?, ?)", added)

    @contextlib.contextmanager
    def _transaction(self) -> Iterator[sqlite3.Connection]:
        try:
            if self._path is not None:
                self._path.touch(0o600)
            with contextlib.closing(sqlite3.connect(self._path or ":memory:")) as database, database:
                database.execute(_SCHEMA)
                yield database
        except (OSError, sqlite3.Error) as error:
            cure = "check the disk, or delete the file if it is damaged"
            raise UpdateError(f"cannot use {self._path} ({error}); {cure}") from None
