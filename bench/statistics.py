"""Quantiles and summaries of benchmark measurements."""

import math
import statistics
from collections.abc import Iterable, Sequence
from typing import NamedTuple


class Spread(NamedTuple):
    """The median and the extremes of one figure in several runs."""

    median: float
    low: float
    high: float
    runs: int


def quantile_ms(values_ns: Sequence[int], share: float) -> float | None:
    """Return the nearest-rank quantile ``share`` of nanosecond values in milliseconds, or None without values."""
    if not values_ns:
        return None
    rank = max(0, math.ceil(share * len(values_ns)) - 1)
    return round(sorted(values_ns)[rank] / 1e6, 4)


def spread(values: Iterable[float | None]) -> Spread | None:
    """Summarise the values that are not None; return None without any."""
    known = [value for value in values if value is not None]
    return Spread(statistics.median(known), min(known), max(known), len(known)) if known else None


def ratios(ours: Iterable[float | None], theirs: Iterable[float | None]) -> Spread | None:
    """Divide each of our results by theirs of the same round, in which the machine was about equally fast."""
    return spread(one / other for one, other in zip(ours, theirs, strict=False) if one is not None and other)
