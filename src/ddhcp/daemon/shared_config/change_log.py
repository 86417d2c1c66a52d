"""The change log: who changed the shared configuration, when, where and how.

Each change is one more shared record, so it is saved and replicated together with the entries that it describes.
"""

from __future__ import annotations

import json
from collections.abc import Mapping
from dataclasses import dataclass
from functools import cached_property
from typing import Final

from .records import CHANGE, Changes, Record, RecordMap, operators_value

MAX_VERSIONS: Final = 50
MAX_BYTES: Final = 16 << 20  # of all versions together: about 125,000 changed reservations

Difference = Mapping[str, tuple[str | None, str | None]]  # the values before and after, by key


@dataclass(frozen=True, slots=True)
class Origin:
    """Who asked for a configuration change (a UNIX user or a token), and by which command; "" if unknown."""

    by: str = ""
    command: str = ""


@dataclass(frozen=True)
class Change:
    """One change of the shared configuration. A malformed ``record`` reads as a change of nothing."""

    record: Record

    @cached_property
    def _content(self) -> tuple[Origin, Difference]:
        try:
            by, command, rows = json.loads(self.record.value or "")[:3]
            difference = _edited({key: (_text(before), _text(after)) for key, (before, after) in rows.items()})
            return Origin(str(by), str(command)), difference
        except (ValueError, TypeError, LookupError, AttributeError, RecursionError):
            return Origin(), {}

    @property
    def origin(self) -> Origin:
        """Who made the change."""
        return self._content[0]

    @property
    def difference(self) -> Difference:
        """The entries and labels that the change added, altered or removed."""
        return self._content[1]


def _text(value: object) -> str | None:
    if value is None or isinstance(value, str):
        return value
    raise TypeError


def _edited(rows: Difference) -> Difference:
    """Keep only the changes to entries and labels. A name that a device has sent is treated as an absent label."""
    pairs = {key: (operators_value(key, before), operators_value(key, after)) for key, (before, after) in rows.items()}
    return {key: pair for key, pair in pairs.items() if pair != (None, None)}


def changes_of(shared: RecordMap) -> list[Change]:
    """List the recorded changes of the shared configuration, newest first."""
    return [Change(record) for record in _kept(completed(shared))]


def _kept(shared: RecordMap) -> list[Record]:
    return sorted(shared.changes.values(), key=lambda record: record.rank, reverse=True)


def _key(version: int, author: str) -> str:
    return f"{CHANGE}{version} {author}"


def describe(edit: Record, origin: Origin, difference: Difference) -> Record:
    """Build the change log's record of the edit to which the record ``edit`` belongs."""
    # An unknown user sorts first, so the author's own record outranks one that :func:`completed` derived.
    value = json.dumps([origin.by, origin.command, dict(sorted(difference.items()))])
    return Record(_key(edit.version, edit.author), value, edit.version, edit.author, edit.author_name, edit.edited_at)


def completed(shared: RecordMap) -> RecordMap:
    """Return the records with an up-to-date change log.

    Nodes of version 0.3 keep no log, so their changes are added here. The oldest changes beyond the limit are dropped.
    """
    kept = _kept(shared)
    since = kept[-1].version if kept else shared.version  # edits before the log's oldest are partly overwritten
    unlogged = {
        _key(*edit): records
        for edit in shared.edits_since(since)
        if _key(*edit) not in shared.records and (records := [x for x in shared.records_of(*edit) if x.edited_at])
    }
    derived = [describe(each[0], Origin(), {x.key: (x.previous, x.value) for x in each}) for each in unlogged.values()]
    newest_first = sorted((*kept, *derived), key=lambda record: record.rank, reverse=True)
    count = _fitting(newest_first)
    # A tombstone is a record without a value. Every node derives the same one, and its later time makes it win.
    dropped = [x._replace(value=None, edited_at=x.edited_at + 1) for x in newest_first[count:] if x.key not in unlogged]
    updates = [*(record for record in newest_first[:count] if record.key in unlogged), *dropped]
    return shared.merged(updates) if updates else shared


def _fitting(newest_first: list[Record]) -> int:
    size = 0
    for count, record in enumerate(newest_first[:MAX_VERSIONS]):
        size += len(record.value or "")
        if size > MAX_BYTES:
            return count
    return min(len(newest_first), MAX_VERSIONS)


def state_after(shared: RecordMap, version: int) -> RecordMap:
    """Return the entries as they were just after the change ``version``. Raises ValueError if it is not in the log."""
    log = changes_of(shared)
    if all(change.record.version != version for change in log):
        raise ValueError(f"version {version} is not in the change log; list the versions with: ddhcpctl config log")
    past: dict[str, Record] = {}
    for change in (each for each in log if each.record.version > version):
        past |= {key: Record(key, before, 1, "") for key, (before, _) in change.difference.items()}
    # The author of a later change may not have seen an earlier one, across a partition.
    for change in (each for each in reversed(log) if each.record.version <= version):
        for key in change.difference.keys() & past.keys():
            past[key] = Record(key, change.difference[key][1], change.record.version, "")
    return RecordMap({**shared.records, **past})


def difference_of(before: RecordMap, changes: Changes) -> Difference:
    """Pair the new values of the changed entries and labels with their old ones."""
    return _edited({key: (before.value_of(key), value) for key, value in changes.items()})
