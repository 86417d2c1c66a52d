"""Keep the history's period of a running lease in the lease's own row, so that an ACK writes only one page.

An ACK that plainly continues that period only prolongs it. Any other entry of the address first moves the period to the
table ``past``, whose rules (``periods.py``) then apply to both. Readers join the view ``running`` with that table.

Example: a phone comes at 8:00, and renews at 10:00. Its lease's row says "from 8:00, heard at 10:00". It releases the
lease at 11:00. The row's period moves to ``past``, and the release ends it there.
"""

import json
import math
import sqlite3
from typing import Final

from ..core.records import StoredPast
from ..primitives.identifiers import Address
from .history import COLUMNS, IS_VALID, LATEST, MAY_REACH
from .lease_rows import ROWS_PER_STATEMENT
from .periods import BREAK_S, SAME_EVENT_S, UNKNOWN_NODE
from .schema import PERIOD_COLUMNS

_READ: Final = f"""
select {COLUMNS}, is_recent from json_each(?) cross join running on address = value where {IS_VALID}
"""
# The addresses that have no lease's row, or a period in ``past`` that may still run at ?2; and whether they have a row.
_NEEDED_IN_PAST: Final = f"""
select value, address is not null from json_each(?1) left join lease on address = value
where address is null or exists (
    select 1 from past where address = value and {MAY_REACH.format(address="value", time="?2")}
        and coalesce(ended_at, {LATEST}) >= ?2
)
"""
_NO_PERIOD: Final = [None for _ in PERIOD_COLUMNS]
_VALUES: Final = f"({', '.join('?' * (1 + len(PERIOD_COLUMNS)))})"
_ASSIGNMENTS: Final = ", ".join([f"{name} = column{number}" for number, name in enumerate(PERIOD_COLUMNS, 2)])
_UPDATES: Final = [  # by the number of rows
    f"update lease set {_ASSIGNMENTS} from (values {','.join([_VALUES] * rows)}) where address = column1"
    for rows in range(ROWS_PER_STATEMENT + 1)
]
_EMPTY: Final = bytearray()


def absorb(db: sqlite3.Connection, entries: list[StoredPast], to_wall: float) -> list[StoredPast]:
    """Write this node's ACKs into their leases' rows. Returns, in order, what the table ``past`` has to record."""
    own = [entry for entry in entries if _is_own(entry)]
    if not own:
        return entries
    stored = _read(db, [entry.address for entry in own])
    unplain = [entry for entry in own if entry.kind != "ack" or entry.address not in stored]
    has_row = _needed_in_past(db, unplain, to_wall)
    in_past = set(has_row)
    changed: dict[Address, StoredPast | None] = {}
    passed: list[StoredPast] = []
    for entry in entries:
        address = entry.address
        if _is_own(entry) and has_row.get(address, True):
            period = changed[address] if address in changed else stored.get(address)
            if period is not None and _prolong(period, entry, to_wall):
                changed[address] = period
                continue
            if period is not None:
                passed.append(_as_entry(period, to_wall))
                in_past.add(address)
            if entry.is_ack or period is not None:
                changed[address] = _begun_by(entry, to_wall) if entry.is_ack else None
            if address not in in_past:
                continue
        in_past.add(address)
        passed.append(entry)
    _write(db, changed)
    return passed


def take(db: sqlite3.Connection, addresses: list[Address], to_wall: float) -> list[StoredPast]:
    """Remove the periods from some leases' rows, and return them as entries for the table ``past``."""
    periods = _read(db, addresses)
    _write(db, dict.fromkeys(addresses))
    return [_as_entry(period, to_wall) for period in periods.values()]


def _is_own(entry: StoredPast) -> bool:
    return entry.is_since_boot and entry.began_at is None


# Within this module, a period is a ``StoredPast`` in Unix time, whose ``is_since_boot`` says that this boot began it.


def _begun_by(ack: StoredPast, to_wall: float) -> StoredPast:
    at = ack.at + to_wall
    until = ack.until
    return StoredPast(
        ack.address, ack.mac, at, None if until is None else until + to_wall, ack.hostname, ack.circuit_id,
        ack.remote_id, ack.node, at, True, "period",
    )  # fmt: skip


def _prolong(period: StoredPast, entry: StoredPast, to_wall: float) -> bool:
    """Add an entry to a period if it is a later ACK to the same device at the same port, and return whether it is."""
    if entry.kind != "ack" or not period.is_since_boot or entry.mac != period.mac:
        return False
    at = entry.at + to_wall
    former_end = period.until
    end = entry.until
    if former_end is None or end is None or not period.at <= at <= former_end - 1:
        return False
    is_same_port = entry.circuit_id == period.circuit_id and entry.remote_id == period.remote_id
    if not is_same_port and (entry.circuit_id or entry.remote_id):
        return False
    period.until = end + to_wall if at > period.at else max(end + to_wall, former_end)
    period.at = at
    period.hostname = entry.hostname or period.hostname
    if period.node and entry.node != UNKNOWN_NODE:
        period.node = entry.node
    return True


def _as_entry(period: StoredPast, to_wall: float) -> StoredPast:
    """Put a period of this boot back on the core's clock, so that the journal can still correct it."""
    began_at = period.began_at
    until = period.until
    if period.is_since_boot and began_at is not None:
        period.began_at = began_at - to_wall
        period.at -= to_wall
        period.until = None if until is None else until - to_wall
    return period


def _read(db: sqlite3.Connection, addresses: list[Address]) -> dict[Address, StoredPast]:
    periods: dict[Address, StoredPast] = {}
    for row in db.execute(_READ, (json.dumps(addresses),)):
        address, mac, began_at, heard_at, ended_at, hostname, circuit_id, remote_id, node, is_recent = row
        periods[address] = StoredPast(
            address, mac, heard_at, ended_at, hostname, circuit_id, remote_id, node, began_at, is_recent == 1, "period"
        )
    return periods


def _needed_in_past(db: sqlite3.Connection, entries: list[StoredPast], to_wall: float) -> dict[Address, bool]:
    if not entries:
        return {}
    first_at = math.inf
    for entry in entries:
        first_at = min(first_at, entry.at)
    addresses = json.dumps([entry.address for entry in entries])
    found = db.execute(_NEEDED_IN_PAST, (addresses, first_at + to_wall - BREAK_S - SAME_EVENT_S))
    return {row[0]: row[1] == 1 for row in found}


def _write(db: sqlite3.Connection, periods: dict[Address, StoredPast | None]) -> None:
    addresses = list(periods)
    for start in range(0, len(addresses), ROWS_PER_STATEMENT):
        some = addresses[start : start + ROWS_PER_STATEMENT]
        values: list[object] = []
        for address in some:
            values.append(address)
            period = periods[address]
            if period is None:
                values += _NO_PERIOD
                continue
            # sqlite3 binds a bytearray faster than bytes.
            values += (
                bytearray(period.mac), period.began_at, period.at, period.until,
                bytearray(period.hostname) if period.hostname else _EMPTY,
                bytearray(period.circuit_id) if period.circuit_id else _EMPTY,
                bytearray(period.remote_id) if period.remote_id else _EMPTY,
                bytearray(period.node) if period.node else _EMPTY,
                1,
            )  # fmt: skip
        db.execute(_UPDATES[len(some)], values)
