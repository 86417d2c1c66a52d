"""Persists the shared configuration in a file beside the lease database."""

from __future__ import annotations

import os
from pathlib import Path

from ...console.errors import StartError
from .records import EMPTY, RecordMap, decode, encode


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
                return EMPTY.merged(decode(self._path.read_bytes()))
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
