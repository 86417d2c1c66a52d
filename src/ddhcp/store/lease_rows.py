"""Read and validate lease rows. Compiled, because startup waits for it."""

from __future__ import annotations

import sqlite3
from typing import Any, Final

from ..core.records import StoredLease
from ..primitives.identifiers import MAX_SLOT

# Rows are validated here, since doing it in SQL would double the load time. The common state "leased" is selected as 0,
# which is cheaper to construct than a string.
_LEASES = """
select address, identity, chaddr, iif(state = 'leased', 0, state), expires_at, hostname, granted_s, held_until,
    generation, allocator, term_s, is_pending, has_agreed, relay_info, fqdn_flags, stamp, peer_stamps
from lease
"""
_STATES: Final = {name.encode(): name for name in ("kept", "released", "expired", "declined", "free")}
_LEASED: Final = "leased"
_MAX_UINT32: Final = 0xFFFFFFFF
_MAX_TEXT_BYTES: Final = 4096
_CHADDR_BYTES: Final = 16
_NODE_ADDRESS_BYTES: Final = 16
_MAX_UINT8: Final = 0xFF
_MAX_TIMESTAMP: Final = 1e11
_ROWS_READ_AT_ONCE = 1000


def read_leases(db: sqlite3.Connection, to_boot: float) -> list[StoredLease]:
    """Return the valid leases, adding ``to_boot`` to their timestamps."""
    found: list[StoredLease] = []
    interned: dict[Any, Any] = {}  # interns values that many leases share
    db.text_factory = bytearray  # distinguishes text from blobs without decoding it
    try:
        cursor = db.execute(_LEASES)
        while rows := cursor.fetchmany(_ROWS_READ_AT_ONCE):
            for row in rows:
                lease = _parse_row(row, to_boot, interned)
                if lease is not None:
                    found.append(lease)
    finally:
        db.text_factory = str
    return found


def _parse_row(row: tuple[Any, ...], to_boot: float, interned: dict[Any, Any]) -> StoredLease | None:
    """Return the lease in a row, or None if the row is invalid: SQLite stores any type in any column."""
    address, identity, chaddr, state, expires_at, hostname, granted_s, held_until = row[:8]
    generation, allocator, term_s, is_pending, has_agreed, relay_info, fqdn_flags, stamp, peer_stamps = row[8:]
    if isinstance(state, int):
        name: str | None = _LEASED
    else:
        name = _STATES.get(bytes(state)) if isinstance(state, bytearray) else None
    if (
        name is None
        or not isinstance(identity, bytes)
        or not 0 < len(identity) <= _MAX_TEXT_BYTES
        or not isinstance(chaddr, bytes)
        or len(chaddr) != _CHADDR_BYTES
        or not isinstance(hostname, bytes)
        or len(hostname) > _MAX_TEXT_BYTES
        or not isinstance(expires_at, float)
        or not -_MAX_TIMESTAMP < expires_at < _MAX_TIMESTAMP
        or not isinstance(held_until, float)
        or not -_MAX_TIMESTAMP < held_until < _MAX_TIMESTAMP
        or not isinstance(granted_s, int)
        or not 0 <= granted_s <= _MAX_UINT32
        or not isinstance(generation, int)
        or generation < 0
        or not isinstance(allocator, bytes)
        or len(allocator) not in (0, _NODE_ADDRESS_BYTES)
        or not isinstance(term_s, int)
        or not 0 <= term_s <= _MAX_UINT32
        or not isinstance(is_pending, int)
        or not isinstance(has_agreed, int)
        or not isinstance(relay_info, bytes)
        or len(relay_info) > _MAX_TEXT_BYTES
        or not isinstance(fqdn_flags, int)
        or not -1 <= fqdn_flags <= _MAX_UINT8
        or not isinstance(stamp, int)
        or not -1 <= stamp <= _MAX_UINT32
        or not isinstance(peer_stamps, bytes)
        or len(peer_stamps) > _MAX_TEXT_BYTES
        or not 0 <= address <= MAX_SLOT  # a rowid is always an integer
    ):
        return None
    return StoredLease(
        address, identity, chaddr, name, expires_at + to_boot, hostname, interned.setdefault(granted_s, granted_s),
        held_until + to_boot if granted_s else 0.0, 0, generation, interned.setdefault(allocator, allocator),
        interned.setdefault(term_s, term_s), is_pending != 0, has_agreed != 0, relay_info, fqdn_flags,
        held_until + to_boot if held_until and not granted_s and name == "kept" else None, None, stamp, peer_stamps,
    )  # fmt: skip
