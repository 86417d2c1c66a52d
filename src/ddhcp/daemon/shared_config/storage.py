"""Persists the shared configuration in a file beside the lease database."""

from __future__ import annotations

import os
import time
from pathlib import Path

from ...console.errors import StartError
from .records import EMPTY, Record, RecordMap, decode, encode, is_plausible


class ConfigFile:
    """The shared configuration file ``STORE.config``. With ``store`` None, nothing is persisted."""

    def __init__(self, store: Path | None) -> None:
        self._path = store and store.with_name(f"{store.name}.config")
        self.set_aside: Path | None = None  # where a corrupt file was moved

    def load(self) -> RecordMap:
        """Read the shared configuration file.

        A corrupt one is renamed, and peers supply its content again. Raises :class:`StartError`.
        """
        if self._path is None:
            return EMPTY
        try:
            try:
                return EMPTY.merged(map(_within_reach, decode(self._path.read_bytes())))
            except ValueError:
                self.set_aside = self._path.replace(f"{self._path}.corrupt")
        except (FileNotFoundError, NotADirectoryError):
            pass
        except OSError as error:
            raise StartError(f"cannot read {self._path}: {error.strerror}; check its owner and mode") from None
        return EMPTY

    def save(self, shared: RecordMap) -> None:
        """Replace the shared configuration file atomically and durably. Raises OSError."""
        if self._path is None:
            return
        temporary = Path(f"{self._path}.new")
        with open(temporary, "wb", opener=lambda path, flags: os.open(path, flags | os.O_NOFOLLOW, 0o600)) as file:
            file.write(encode(shared.records.values()))
            file.flush()
            os.fsync(file.fileno())
        temporary.replace(self._path)
        directory = os.open(self._path.parent, os.O_RDONLY | os.O_DIRECTORY)
        try:
            os.fsync(directory)
        finally:
            os.close(directory)


def _within_reach(record: Record) -> Record:
    """Lower a version that no edit could outrank, which version 0.3 accepted from peers, to the time of its edit."""
    now = int(time.time())
    return record if is_plausible(record, now) else record._replace(version=max(1, min(record.edited_at, now)))
