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
    return sorted((x for each in by_lease.values() for x in each), key=lambda each: each.row.began_at, reverse=True)


def _continues(first: HistoryRow, second: HistoryRow) -> bool:
    ports = [(row.circuit_id, row.remote_id) for row in (first, second)]
    has_moved = all(map(any, ports)) and ports[0] != ports[1]
    is_repeat = int(second.began_at) == int(first.began_at)  # peers report whole seconds
    return not has_moved and (first.ended_at is None or second.began_at < first.ended_at or is_repeat)


def _joined(first: Period, second: Period) -> Period:
    """Join two overlapping periods.

    If the newer row has a recorded end (``ended_at == heard_at``), that end counts. Otherwise the ends are estimates,
    and the later one counts.
    """
    older, newer = sorted((first.row, second.row), key=lambda row: (int(row.heard_at), row.ended_at == row.heard_at))
    ends = [newer.ended_at] if newer.ended_at == newer.heard_at else [older.ended_at, newer.ended_at]
    ended_at = None if None in ends else max(end or 0.0 for end in ends)
    server = second if second.is_first_hand and not first.is_first_hand else first
    row = replace(
        newer, began_at=first.row.began_at, ended_at=ended_at, hostname=newer.hostname or older.hostname,
        circuit_id=newer.circuit_id or older.circuit_id, remote_id=newer.remote_id or older.remote_id,
    )  # fmt: skip
    return replace(server, row=row)
