"""Read a file that the user named, up to a size limit."""

from __future__ import annotations

from pathlib import Path


def read_bounded(path: Path, max_bytes: int) -> bytes:
    """Return a file's contents. Raises ValueError with a one-line message if it is unreadable or too large."""
    try:
        with path.open("rb") as file:
            data = file.read(max_bytes + 1)
    except OSError as error:
        raise ValueError(f"{path}: {error.strerror}; check the path and its permissions") from None
    if len(data) > max_bytes:
        raise ValueError(f"{path} is larger than {max_bytes >> 20} MiB; is it the right file?")
    return data
