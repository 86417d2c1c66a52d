"""SQLite keeps any value in any column. A lease with a valid value is loaded, and one with another is skipped."""

import contextlib
import sqlite3

import pytest

from ddhcp.core.definitions.domain_tags import MAX_FQDN_FLAGS
from ddhcp.core.records import StoredLease
from ddhcp.primitives.identifiers import MAX_SLOT
from ddhcp.store.lease_rows import insert_leases, read_leases
from ddhcp.store.migrations.left_column import add_left_column
from ddhcp.store.migrations.period_columns import add_period_columns
from ddhcp.store.schema import MIGRATIONS

UINT32 = ([0, 0xFFFFFFFF], [-1, 1 << 32, "text"])
TEXT = ([b"", bytes(4096)], [bytes(4097), "text"])
TIME = ([-1e10, 1e10], [-1e11, 1e11, "text"])
FLAG = ([False, True], ["text"])
VALID_AND_INVALID = {
    "address": ([0, MAX_SLOT], [-1, MAX_SLOT + 1]),
    "identity": ([b"\0", bytes(4096)], [b"", bytes(4097), "text"]),
    "chaddr": ([b"x" * 16], [bytes(15), bytes(17), "x" * 16]),
    "state": (["leased", "kept", "released", "expired", "declined", "free"], ["offered", b"kept"]),
    "expires_at": TIME,
    "hostname": TEXT,
    "granted_s": UINT32,
    "held_until": TIME,
    "generation": ([0, 0xFFFFFFFF], [-1, "text"]),
    "allocator": ([b"", bytes(16)], [b"x", "x" * 16]),
    "term_s": UINT32,
    "is_pending": FLAG,
    "has_agreed": FLAG,
    "relay_info": TEXT,
    "fqdn_flags": ([-1, MAX_FQDN_FLAGS], [-2, MAX_FQDN_FLAGS + 1, "text"]),
    "stamp": ([-1, 0xFFFFFFFF], [-2, 1 << 32, "text"]),
    "peer_stamps": TEXT,
}


@pytest.fixture(scope="module")
def db():
    with contextlib.closing(sqlite3.connect(":memory:")) as connection:
        connection.executescript("".join(MIGRATIONS))
        add_period_columns(connection)
        add_left_column(connection)
        yield connection


def stored(db: sqlite3.Connection, **values: object) -> StoredLease:
    usual = {"address": 1, "identity": b"\0a", "chaddr": bytes(16), "state": "leased", "expires_at": 5.0}
    row = StoredLease(**usual | {"granted_s": 60} | values)
    db.execute("delete from lease")
    insert_leases(db, [row], 100.0, now=0.0)
    return row


@pytest.mark.parametrize("column", VALID_AND_INVALID)
def test_the_bounds_of_a_column(db: sqlite3.Connection, column: str) -> None:
    valid, invalid = VALID_AND_INVALID[column]
    for value in valid:
        assert [stored(db, **{column: value})] == read_leases(db, -100.0)
    for value in invalid:
        db.execute(f"update lease set {column} = ?", (value,))
        assert read_leases(db, -100.0) == [], value


@pytest.mark.parametrize("released_at", [None, 3.0])
def test_only_a_released_row_returns_with_the_time_of_a_release(db: sqlite3.Connection, released_at: float) -> None:
    assert [stored(db, state="kept", granted_s=0, released_at=released_at)] == read_leases(db, -100.0)
