"""Quantiles and summaries of benchmark measurements."""

from __future__ import annotations

import math
import statistics
from collections.abc import Mapping, Sequence

WORST_OF = frozenset({"failed", "retries", "most_retries", "naks", "duplicates"})  # summarised by the maximum
LEAST_OF = frozenset({"bound"})


def quantile_ms(values_ns: Sequence[int], share: float) -> float | None:
    """Return the nearest-rank quantile ``share`` of nanosecond values in milliseconds, or None without values."""
    if not values_ns:
        return None
    rank = max(0, math.ceil(share * len(values_ns)) - 1)
    return round(sorted(values_ns)[rank] / 1e6, 4)


def summarise(runs: Sequence[Mapping[str, float | int | None]]) -> dict[str, float | int | None]:
    """Combine benchmark runs: the worst value of each error count, and the median of the rest. None is ignored."""
    result: dict[str, float | int | None] = {}
    for name in dict.fromkeys(name for run in runs for name in run):
        values = [value for run in runs if (value := run.get(name)) is not None]
        pick = max if name in WORST_OF else min if name in LEAST_OF else statistics.median
        result[name] = pick(values) if values else None
    return result


def ratio(ours: float | None, theirs: float | None) -> float | None:
    """Return ``ours / theirs``, or None if a value is missing or ``theirs`` is zero."""
    return ours / theirs if ours is not None and theirs else None
