"""Read a text file that may be missing, and append to one without following a symbolic link."""

from __future__ import annotations

import os
from pathlib import Path

MAX_FILE_SIZE = 32 << 20  # characters; enough for a full record of which client owns which host name


def read_text(path: Path) -> str:
    """Return a file's content, or "" if it cannot be read."""
    try:
        with path.open(encoding="utf-8", errors="replace") as file:
            return file.read(MAX_FILE_SIZE)
    except OSError:
        return ""


def append_text(path: Path, text: str, mode: int) -> None:
    """Append to a file, which gets ``mode`` if it is new. Raises OSError."""
    handle = os.open(path, os.O_WRONLY | os.O_CREAT | os.O_APPEND | os.O_NOFOLLOW, mode)
    with os.fdopen(handle, "w", encoding="utf-8") as file:
        file.write(text)
