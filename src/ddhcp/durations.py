"""Times as people write them: seconds, or text such as "5m", "1 hour" and "1h30m"; and as they read them."""

from __future__ import annotations

import re

_MAX_DIGITS = 10  # as many as the largest number of 32 bits has
_MAX_TEXT = 40
_UNITS_S = {
    name: seconds
    for seconds, names in (
        (1, "s sec secs second seconds"),
        (60, "m min mins minute minutes"),
        (3600, "h hr hrs hour hours"),
        (86400, "d day days"),
        (604800, "w wk wks week weeks"),
    )
    for name in names.split()
}
_PART = re.compile(r"\s*([0-9]{1,10}(?:\.[0-9]{1,6})?)\s*([A-Za-z]{1,7})\s*(?:,|and\b)?", re.ASCII)


def whole_number(text: str) -> int | None:
    """The number that ``text`` is, None if it is anything but plain digits. Zeros in front mean nothing."""
    digits = text.strip().lstrip("0") or text.strip()[-1:]
    return int(digits) if digits.isascii() and digits.isdigit() and len(digits) <= _MAX_DIGITS else None


def read_seconds(text: str) -> int | None:
    """The whole seconds that ``text`` is, with units or without; None if it is anything else."""
    seconds = whole_number(text)
    if seconds is not None or len(text) > _MAX_TEXT:
        return seconds
    total, position = 0.0, 0
    while position < len(text.rstrip()):
        found = _PART.match(text, position)
        # "M" are months to some programs and minutes to others.
        if found is None or found[2] == "M" or found[2].lower() not in _UNITS_S:
            return None
        total += float(found[1]) * _UNITS_S[found[2].lower()]
        position = found.end()
    return int(total) if position and total == int(total) else None


def duration(seconds: float | None) -> str:
    """A span of time in two units at most: ``4m 20s``."""
    if seconds is None:
        return "-"
    left = round(abs(seconds))
    sign = "-" if seconds < 0 and left else ""
    for unit, size, smaller, smaller_size in (("d", 86400, "h", 3600), ("h", 3600, "m", 60), ("m", 60, "s", 1)):
        if left >= size:
            return f"{sign}{left // size}{unit} {left % size // smaller_size:02d}{smaller}"
    return f"{sign}{left}s"
