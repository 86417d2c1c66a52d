"""Read a text file that may be missing."""

from __future__ import annotations

from pathlib import Path

MAX_FILE_SIZE = 32 << 20  # characters; enough for a full record of which client owns which host name


def read_text(path: Path) -> str:
    """Return a file's content, or "" if it cannot be read."""
    try:
        with path.open(encoding="utf-8", errors="replace") as file:
            return file.read(MAX_FILE_SIZE)
    except OSError:
        return ""
