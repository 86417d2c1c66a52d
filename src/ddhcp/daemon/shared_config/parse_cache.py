"""Keep the parsed form of shared entries, so that a change parses only what it changes."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, Final

from .records import MAX_ENCODED_BYTES, Values

_ENTRY_BYTES: Final = 256  # what an entry counts besides its text
_PRUNE_AFTER_BYTES: Final = 256 << 10  # so that small changes do not each look at all entries


class ParseCache:
    """Wraps ``parse``. Threads may overlap: a lost entry only costs time."""

    def __init__(self, parse: Callable[[str, str], Any]) -> None:
        self._parse = parse
        self._parsed: dict[tuple[str, str], Any] = {}
        self._added_bytes = 0

    def __call__(self, key: str, value: str) -> Any:
        found = self._parsed.get((key, value))
        if found is None:
            if self._added_bytes > MAX_ENCODED_BYTES:
                self.prune({})
            found = self._parsed[key, value] = self._parse(key, value)
            self._added_bytes += _ENTRY_BYTES + len(value)
        return found

    def prune(self, in_force: Values) -> None:
        """Forget the entries of earlier configurations and of dry runs, once there may be many."""
        if self._added_bytes > _PRUNE_AFTER_BYTES:
            self._parsed = {at: found for at, found in self._parsed.copy().items() if in_force.get(at[0]) == at[1]}
            self._added_bytes = 0
