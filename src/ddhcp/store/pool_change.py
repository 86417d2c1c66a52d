"""A pool that was changed while the daemon was stopped. The store knows blocks by their numbers, which stand for other
addresses then."""

from __future__ import annotations

import contextlib
import sqlite3
from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from itertools import islice
from typing import Final

from ..core.pool import Pool, PoolError

PoolRow = tuple[int, int, int]  # prefix, its length, addresses in a block
MAX_CLOSED: Final = 65536  # blocks of others that are remembered, as many as a node writes down of its own accord
_NOBODY: Final = (bytes(8), bytes(16))


@dataclass(slots=True)
class _Held:
    """What of a block is held: so many of its addresses, ``until`` then, by ``holder``, None if there are several."""

    count: int
    until: float
    holder: tuple[bytes, bytes] | None


def row_of(pool: Pool) -> PoolRow:
    """A pool as the store says it."""
    return pool.prefix, pool.prefix_len, pool.block_size


def save_pool(db: sqlite3.Connection, row: PoolRow) -> None:
    """Say what the numbers of the blocks stand for."""
    db.execute("insert or replace into pool values (1, ?, ?, ?)", row)


def follow_pool(db: sqlite3.Connection, row: PoolRow) -> None:
    """Number the blocks as in the pool of ``row``. A store that says nothing of its pool is taken to have that one."""
    former = db.execute("select prefix, prefix_len, block_size from pool").fetchone()
    if former == row:
        return
    db.execute("begin immediate")
    if former is not None:
        with contextlib.suppress(PoolError, TypeError):  # no daemon wrote that
            _renumber(db, Pool(*former), Pool(*row))
    save_pool(db, row)
    db.execute("commit")


def _renumber(db: sqlite3.Connection, old: Pool, new: Pool) -> None:
    """A block stays its owner's if all of it was. Else nobody knows all leases in it, and it is closed to everybody
    until they have ended."""
    own = _held(db.execute("select block_index, promised_until, null, null from block"), old, new)
    claims = _held(db.execute("select block_index, closed_until, owner_id, owner from claim"), old, new)
    whole = min(new.block_size, old.address_count)
    blocks = {index: held.until for index, held in own.items() if held.count == whole}
    closed = {index: (*_NOBODY, held.until) for index, held in own.items() if index not in blocks}
    for index, held in claims.items():
        if held.holder is not None and (held.count == whole or index in blocks):
            closed[index] = (*held.holder, held.until)
        elif index not in blocks:
            closed[index] = (*_NOBODY, max(held.until, closed[index][2]) if index in closed else held.until)
    db.execute("delete from block")
    db.executemany("insert into block values (?, ?)", blocks.items())
    db.execute("delete from claim")
    rows = ((index, *claim) for index, claim in islice(closed.items(), MAX_CLOSED))
    db.executemany("insert into claim values (?, ?, ?, ?)", rows)


def _held(rows: Iterable[tuple[int, float, bytes, bytes]], old: Pool, new: Pool) -> dict[int, _Held]:
    """By block of ``new``, what is held of it according to rows of ``old``."""
    found: dict[int, _Held] = {}
    for index, until, owner_id, owner in rows:
        for at, count in _parts(index, old, new):
            held = found.get(at)
            if held is None:
                found[at] = _Held(count, until, (owner_id, owner))
                continue
            held.count += count
            held.until = max(held.until, until)
            if held.holder != (owner_id, owner):
                held.holder = None
    return found


def _parts(index: int, old: Pool, new: Pool) -> Iterator[tuple[int, int]]:
    """The blocks of ``new`` that share addresses with block ``index`` of ``old``, and how many."""
    if not 0 <= index < old.block_count:
        return
    first, step = old.first_address(index), min(old.block_size, new.block_size)
    for address in range(first, first + old.block_size, step):
        if address in new:
            yield new.index_of(address), step
