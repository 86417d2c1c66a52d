"""Read a text file that may be missing."""

from __future__ import annotations

from pathlib import Path

MAX_FILE_SIZE = 32 << 20  # characters; enough for a full record of which client owns which host name


def read_text(path: Path, max_size: int = MAX_FILE_SIZE) -> str:
    """Return up to ``max_size`` characters of a file, or "" if it cannot be read."""
    try:
        with path.open(encoding="utf-8", errors="replace") as file:
            return file.read(max_size)
    except OSError:
        return ""
