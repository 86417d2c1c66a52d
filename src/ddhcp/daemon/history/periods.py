"""Combines what several nodes recorded about the same leases into one row per period.

A period is the time for which one device held one address without a break.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass, replace

from ...store.history import HistoryRow


@dataclass(frozen=True, slots=True)
class Period:
    """A row of the lease history and the name of the node that served the client.

    ``is_first_hand``: that node reported the row itself.
    """

    row: HistoryRow
    node: str | None
    is_first_hand: bool


def combined(periods: Iterable[Period]) -> list[Period]:
    """Join the overlapping periods of one device, address and relay port. Returns them newest first."""
    by_lease: dict[tuple[int, bytes], list[Period]] = {}
    for period in sorted(periods, key=lambda each: each.row.began_at):
        earlier = by_lease.setdefault((period.row.address, period.row.mac), [])
        if earlier and _continues(earlier[-1].row, period.row):
            earlier[-1] = _joined(earlier[-1], period)
        else:
            earlier.append(period)
    joined = [period for of_one_lease in by_lease.values() for period in of_one_lease]
    return sorted(joined, key=lambda each: each.row.began_at, reverse=True)


def _continues(first: HistoryRow, second: HistoryRow) -> bool:
    """Return whether ``second``, which began no earlier than ``first``, belongs to the same period."""
    ports = [(row.circuit_id, row.remote_id) for row in (first, second)]
    has_moved = all(map(any, ports)) and ports[0] != ports[1]  # both rows name a switch port, and the ports differ
    is_repeat = int(second.began_at) == int(first.began_at)  # peers report whole seconds
    overlaps = first.ended_at is None or second.began_at < first.ended_at
    return not has_moved and (overlaps or is_repeat)


def _has_recorded_end(row: HistoryRow) -> bool:
    return row.ended_at == row.heard_at


def _authority(period: Period) -> tuple[bool, int, str]:
    """Rank the reports of who has served a device, in the same way whichever node is asked."""
    return period.is_first_hand, int(period.row.heard_at), period.node or ""


def _joined(first: Period, second: Period) -> Period:
    """Join two overlapping periods.

    The newer row is the one with the later entry (``heard_at``). If that entry recorded the end of the lease, that end
    counts. Otherwise both ends are estimates, and the later one counts. None means that the period still lasts.
    """
    older, newer = sorted((first.row, second.row), key=lambda row: (int(row.heard_at), _has_recorded_end(row)))
    ends = [newer.ended_at] if _has_recorded_end(newer) else [older.ended_at, newer.ended_at]
    ended_at = None if None in ends else max(end or 0.0 for end in ends)
    best_source = max(first, second, key=_authority)
    row = replace(
        newer, began_at=first.row.began_at, ended_at=ended_at, hostname=newer.hostname or older.hostname,
        circuit_id=newer.circuit_id or older.circuit_id, remote_id=newer.remote_id or older.remote_id,
    )  # fmt: skip
    return replace(best_source, row=row)
