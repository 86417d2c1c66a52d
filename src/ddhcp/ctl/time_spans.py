"""Parses the time or day that an operator asks about, in local time."""

from __future__ import annotations

import argparse
import re
from datetime import date, datetime, time, timedelta

_WEEKDAYS = ("monday", "tuesday", "wednesday", "thursday", "friday", "saturday", "sunday")
_UNITS_S = {"seconds": 1, "minutes": 60, "hours": 3600, "days": 86400, "weeks": 604800}
_CLOCK = re.compile(r"(?:(.+?)[ ,]+(?:at )?)?(\d{1,2}):(\d\d)(?::(\d\d))?", re.ASCII)
_AGO = re.compile(r"(\d{1,9}) ?([a-z]+) ago", re.ASCII)


def parse_span(text: str, now: datetime | None = None) -> tuple[int, int]:
    """Return the first and last Unix second of a day, or one instant twice. ``now`` is in naive local time.

    A time of day or a weekday means its most recent occurrence.
    """
    try:
        first, last = _span(" ".join(text.lower().split()), now or datetime.now())
        return max(0, int(first.timestamp())), max(0, int(last.timestamp()))
    except (ValueError, OverflowError, OSError):
        examples = '14:12, yesterday, "monday 9:30", "2h ago" or "2026-05-01 14:12"'
        raise argparse.ArgumentTypeError(f"{text[:30]!r} is not a time such as {examples}") from None


def _span(text: str, now: datetime) -> tuple[datetime, datetime]:
    if text == "now":
        at = now
    elif match := _AGO.fullmatch(text):
        units = [size for name, size in _UNITS_S.items() if name.startswith(match[2].removesuffix("s") or "s")]
        if not units:
            raise ValueError(text)
        at = datetime.fromtimestamp(now.timestamp() - int(match[1]) * units[0])
    elif (match := _CLOCK.fullmatch(text)) and (day := _day(match[1] or "today", now.date())):
        at = datetime.combine(day, time(int(match[2]), int(match[3]), int(match[4] or 0)))
        if at > now and (not match[1] or match[1] in _WEEKDAYS):
            at -= timedelta(days=7 if match[1] else 1)
    elif day := _day(text, now.date()):
        return datetime.combine(day, time.min), datetime.combine(day, time(23, 59, 59))
    else:
        at = datetime.fromisoformat(text.upper())
    return at, at


def _day(text: str, today: date) -> date | None:
    if text in ("today", "yesterday"):
        return today - timedelta(days=text == "yesterday")
    if text in _WEEKDAYS:
        return today - timedelta(days=(today.weekday() - _WEEKDAYS.index(text)) % 7)
    try:
        return date.fromisoformat(text)
    except ValueError:
        return None
