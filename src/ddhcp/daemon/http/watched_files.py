"""Reload tokens and certificates when their files change, so that rotating them needs no restart."""

from __future__ import annotations

import os
from collections.abc import Callable, Sequence
from typing import Generic, TypeVar

from ...console.errors import StartError

T = TypeVar("T")


class Watched(Generic[T]):
    """The latest valid result of ``load``, which reads ``paths`` and raises :class:`StartError` if they are invalid.

    Only the first load, on construction, raises. Later errors go to ``on_error``, once per change of the files.
    """

    def __init__(self, load: Callable[[], T], paths: Sequence[str] = ()) -> None:
        self._load = load
        self._paths = paths
        self._versions = self._stat()
        self._value = load()
        self.on_error: Callable[[StartError], None] = lambda error: None

    def get(self) -> T:
        """Return the files' content, after reloading it if they have changed."""
        versions = self._stat()
        if versions != self._versions:
            self._versions = versions
            try:
                self._value = self._load()
            except StartError as error:
                self.on_error(error)
        return self._value

    def _stat(self) -> list[tuple[int, int, int]]:
        try:
            return [(each.st_ino, each.st_size, each.st_ctime_ns) for each in map(os.stat, self._paths)]
        except OSError:
            return []
