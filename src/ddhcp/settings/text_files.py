"""Turn the bytes of a file that a user has written into text."""

from __future__ import annotations

import io
import json


class NotText(ValueError):
    """A file is in no Unicode encoding. The message has the line and the cure, and is to follow "FILE:"."""


def decode(data: bytes, errors: str = "strict") -> str:
    """Return UTF-8, UTF-16 or UTF-32 as text without a byte order mark, with Unix line ends. Raises NotText."""
    try:
        return io.TextIOWrapper(io.BytesIO(data), json.detect_encoding(data), errors).read()
    except UnicodeDecodeError as error:
        line = error.object.count(b"\n", 0, error.start) + 1
        raise NotText(f"{line}: this is not UTF-8 text; save the file as UTF-8") from None
