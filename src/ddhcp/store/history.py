"""Lease history: one row per uninterrupted period in which a device held an address at one relay port.

It answers "who had this address then?" (``ddhcpctl history``). In a row, ``heard_at`` is the last recorded sign of the
device, and ``ended_at`` tells three cases apart:

* null: the period is *open*, and lasts until further notice;
* later than ``heard_at``: the end is an *estimate*, which a renewal moves;
* equal to ``heard_at``: the period is *closed*.

In a row of DHCPv6, the address is a *slot*, the number that stands for an IPv6 address or prefix. In place of the MAC
address there is a *holder key*, which also has the DUID (:mod:`ddhcp.core.ipv6.holder`).
"""

from __future__ import annotations

import sqlite3
from collections.abc import Iterable, Iterator
from contextlib import closing, contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from ..core.effects import SavePast
from ..core.ipv6.holder import DUID_AT, MAC_SIZE, around
from ..core.ipv6.prefix import Prefix
from ..core.ipv6.slots import slot_of
from ..core.pool import FIRST_SLOT
from ..primitives.identifiers import Address

MAX_ROWS: Final = 1000  # per query, newest first
EARLIER_ROWS: Final = 8  # periods from before the span of a query that its result includes
LATEST: Final = 1 << 53  # a Unix time after all others
_COLUMNS: Final = "address, mac, began_at, heard_at, ended_at, hostname, circuit_id, remote_id, node"
# The next four statements record an event. These are their parameters, in the order of the values.
_ADDRESS, _MAC, _AT, _UNTIL, _HOSTNAME, _CIRCUIT_ID, _REMOTE_ID, _NODE, _BEGAN_AT = (f"?{n}" for n in range(1, 10))
_IS_END: Final = f"{_UNTIL} is {_AT}"  # otherwise the event's end is null or an estimate
# Continue the device's running period.
_EXTEND: Final = f"""
update past set
    heard_at = max(heard_at, {_AT}),
    ended_at = case
        when {_IS_END} then max(heard_at, {_AT})
        when ended_at is null then {_UNTIL}
        else max(ended_at, {_UNTIL})  -- an estimate only grows, or becomes null
    end,
    hostname = case when {_HOSTNAME} = x'' then hostname else {_HOSTNAME} end,
    circuit_id = max(circuit_id, {_CIRCUIT_ID}),  -- the two are equal, or one is empty
    remote_id = max(remote_id, {_REMOTE_ID}),
    node = case when {_NODE} = x'' and not ({_IS_END}) then {_NODE} else node end  -- this node serves the device now
where address = {_ADDRESS} and mac = {_MAC}
    and (ended_at is null or ended_at >= {_AT} and ended_at > heard_at)  -- open, or with an estimate yet to come
    and (
        {_CIRCUIT_ID} = x'' and {_REMOTE_ID} = x''  -- the event's relay port is unknown,
        or circuit_id = x'' and remote_id = x''  -- or the row's,
        or circuit_id = {_CIRCUIT_ID} and remote_id = {_REMOTE_ID}  -- or both are the same
    )
"""
# End the address's running periods: the same device's at this event, and another's when that device was last heard.
_CLOSE: Final = f"""
update past set
    ended_at = case when mac = {_MAC} then {_AT} else heard_at end,
    heard_at = case when mac = {_MAC} then {_AT} else heard_at end
where address = {_ADDRESS} and (ended_at is null or ended_at > {_AT})
"""
_DETAILS: Final = f"{_HOSTNAME}, {_CIRCUIT_ID}, {_REMOTE_ID}, {_NODE}"
_INSERT: Final = f"insert into past ({_COLUMNS}) values ({_ADDRESS}, {_MAC}, {_AT}, {_AT}, {_UNTIL}, {_DETAILS})"
_SAME_EVENT_S: Final = 5  # two nodes note one event up to this far apart
# Add a whole period from a peer's history, unless a row covers it.
_COPY: Final = f"""
insert into past ({_COLUMNS}) select {_ADDRESS}, {_MAC}, {_BEGAN_AT}, {_AT}, {_UNTIL}, {_DETAILS} where not exists (
    select 1 from past where address = {_ADDRESS} and mac = {_MAC}
        and began_at <= {_BEGAN_AT} + {_SAME_EVENT_S} and heard_at >= max({_BEGAN_AT}, {_AT} - {_SAME_EVENT_S})
        and ({_UNTIL} > {_AT} or ended_at = heard_at)  -- the peer's end is only an estimate, or this row is closed
        and {_CIRCUIT_ID} in (x'', circuit_id) and {_REMOTE_ID} in (x'', remote_id)
)
"""
# Delete the periods that ended before ?1, or all of them if ?1 is beyond ?2, which is LATEST.
_PRUNE: Final = "delete from past where heard_at < ?1 and (ended_at < ?1 or ?1 > ?2)"
# Delete old periods without an end, unless their lease still runs.
_PRUNE_OPEN: Final = f"""
delete from past where heard_at < ? and ended_at is null and not exists (
    select 1 from lease where lease.address = past.address and state = 'leased'
        and (substr(chaddr, 1, 6) = past.mac or past.address >= {FIRST_SLOT})
)
"""
_SELECT: Final = f"select {_COLUMNS} from past where {{}} and began_at < ? + 1 order by began_at desc"
_SELECT_ALL: Final = f"select {_COLUMNS} from past where heard_at >= ? order by rowid limit ? offset ?"

Subject = int | bytes | str | Prefix


@dataclass(slots=True, frozen=True)
class HistoryRow:
    """A period in which a device held an address, in Unix time.

    ``ended_at`` is None while it lasts, or an estimate that is later than ``heard_at``. ``node``: the name of the node
    that served the device, empty for the one that recorded the row.
    """

    address: Address
    mac: bytes
    began_at: float
    heard_at: float
    ended_at: float | None
    hostname: bytes = b""
    circuit_id: bytes = b""
    remote_id: bytes = b""
    node: bytes = b""


@dataclass(slots=True, frozen=True)
class HistoryQuery:
    """Asks for the periods of a subject that overlap a span of whole Unix seconds.

    The subject is an IPv4 address, a MAC address or DUID, a host name, or an IPv6 address or prefix. An IPv6 subject
    also finds the delegated prefixes that contain it.

    A query without a subject asks for all rows written since the start of the span, in the order of their creation.
    """

    subject: Subject | None
    since: int = 0
    until: int = LATEST

    @property
    def is_of_ipv6(self) -> bool:
        """Whether the subject is an IPv6 address, a prefix or a DUID."""
        return isinstance(self.subject, Prefix) or (isinstance(self.subject, bytes) and len(self.subject) != MAC_SIZE)

    def matches(self, row: HistoryRow) -> bool:
        """Whether a period overlaps the span."""
        return row.began_at < self.until + 1 and (row.ended_at is None or row.ended_at >= self.since)


def write_history(db: sqlite3.Connection, changes: Iterable[SavePast]) -> None:
    """Record lease history entries and prune old ones, within the caller's transaction."""
    for change in changes:
        past = change.past
        if past is None:  # the change only prunes
            db.execute(_PRUNE, (change.kept_since, LATEST))
            db.execute(_PRUNE_OPEN, (change.kept_since,))
            continue
        values = (
            past.address,
            past.mac,
            past.at,
            past.until,
            past.hostname,
            past.circuit_id,
            past.remote_id,
            past.node,
        )
        if past.began_at is not None:  # a whole period, from a peer
            db.execute(_COPY, (*values, past.began_at))
            continue
        was_extended = db.execute(_EXTEND, values).rowcount > 0
        is_end = past.until == past.at
        if not was_extended and not is_end:
            db.execute(_CLOSE, (past.address, past.mac, past.at))  # the period of the previous holder, or port
            db.execute(_INSERT, values)


def read_periods(path: Path, query: HistoryQuery, skip: int = 0, limit: int = MAX_ROWS) -> list[HistoryRow]:
    """Return the periods that match a query, newest first. Raises OSError.

    A few periods that ended before the span are included. Another node may have missed such an end, and would report
    the period as still running.
    """
    with _reading(path) as db:
        if query.subject is None:
            return [HistoryRow(*fields) for fields in db.execute(_SELECT_ALL, (query.since, limit, skip))]
        periods: list[HistoryRow] = []
        earlier = 0
        condition, values = _condition(query.subject)
        for fields in db.execute(_SELECT.format(condition), (*values, query.until)):
            row = HistoryRow(*fields)
            earlier += not query.matches(row)
            if earlier <= EARLIER_ROWS or query.matches(row):
                periods.append(row)
            if len(periods) >= min(skip + limit, MAX_ROWS):
                break
        return periods[skip:]


def _condition(subject: Subject) -> tuple[str, tuple[object, ...]]:
    """Return the SQL condition, with its values, that selects a subject's rows."""
    if isinstance(subject, Prefix):
        slots = tuple(slot_of(around(subject.first, length).first, length) for length in range(1, subject.length + 1))
        return f"address in ({', '.join('?' * len(slots))})", slots
    if isinstance(subject, int):
        return f"address = ? and address < {FIRST_SLOT}", (subject,)
    if isinstance(subject, str):
        return "lower(cast(hostname as text)) = lower(?)", (subject,)
    if len(subject) != MAC_SIZE:
        return f"address >= {FIRST_SLOT} and substr(mac, {DUID_AT + 1}) = ?", (subject,)
    # The range also finds the holder keys that begin with this MAC address. Zeros there mean an unknown address, and
    # must not match.
    last = subject + b"\xff" if any(subject) else subject
    return "mac between ? and ?", (subject, last)


def last_entry_before(path: Path, at: float) -> float:
    """Return the Unix time of the last history entry before ``at``, or 0. Raises OSError."""
    with _reading(path) as db:
        return float(db.execute("select max(heard_at) from past where heard_at < ?", (at,)).fetchone()[0] or 0)


@contextmanager
def _reading(path: Path) -> Iterator[sqlite3.Connection]:
    try:
        with closing(sqlite3.connect(f"{path.absolute().as_uri()}?mode=ro", uri=True)) as db:
            yield db
    except sqlite3.Error as error:
        raise OSError(f"the store cannot be read: {error}") from None
