"""Finds the concurrent edits of one entry that do not clash in any one record, since the entry has several keys.

A rename gives an entry a new key, and its IPv6 part has a key of its own. The result is an ordinary conflict record.
"""

from collections.abc import Iterator
from functools import cache

from .change_log import changes_of
from .entries import joined, successors, try_parse
from .records import IPV6, Record, RecordMap, conflict_record, is_concurrent


def added(before: RecordMap, merged: RecordMap, received: list[Record]) -> RecordMap:
    """Return the ``merged`` records with these conflicts."""
    news = [each for each in received if merged.records.get(each.key) != before.records.get(each.key)]
    conflicts = [*_missed_removals(before, merged, news), *_orphaned_parts(merged, news)]
    return merged.merged(conflicts) if conflicts else merged


def _missed_removals(before: RecordMap, merged: RecordMap, news: list[Record]) -> Iterator[Record]:
    """Yield a conflict for each entry that lives on under a new key, though a concurrent edit has removed its old one.

    Example: during a partition, A renames the class "cams" to "video", and B removes "cams". Both leave a tombstone,
    so they seem to agree, but "video" stays.
    """

    @cache
    def new_keys(version: int, author: str) -> dict[str, str]:
        """Return what one edit has renamed; nothing if it has left the change log."""
        logged = (each for each in changes_of(merged) if (each.record.version, each.record.author) == (version, author))
        rows = [row for change in logged for row in change.difference.items()]
        return successors(joined({key: old for key, (old, _) in rows}), joined({key: new for key, (_, new) in rows}))

    def heir_of(record: Record) -> Record | None:
        """Follow a tombstone through all renames to the entry that exists now."""
        while record.value is None:
            key = new_keys(record.version, record.author).get(record.key.removeprefix(IPV6))
            parts = [merged.records[part] for part in (key, IPV6 + key) if part in merged.records] if key else []
            # Requiring a later tombstone ends a circle of renames.
            later = [each for each in parts if each.value is not None or each.version > record.version]
            if not later:
                return None
            record = max(later, key=lambda each: each.value is not None)
        return record

    for theirs in news:
        ours = before.records.get(theirs.key)
        if ours is None or ours.value is not None or theirs.value is not None or not is_concurrent(theirs, ours):
            continue
        their_heir, our_heir = heir_of(theirs), heir_of(ours)
        if their_heir != our_heir:
            pairs = ((their_heir, ours), (our_heir, theirs))
            yield from (conflict_record(heir, lost._replace(key=heir.key)) for heir, lost in pairs if heir)


def _orphaned_parts(merged: RecordMap, news: list[Record]) -> Iterator[Record]:
    """Yield a conflict for each IPv6 part that one edit has set, while another has removed or renamed its entry."""
    for key in {each.key.removeprefix(IPV6) for each in news}:
        entry, part = merged.records.get(key), merged.records.get(IPV6 + key)
        if entry is None or entry.value is not None or part is None:
            continue
        if try_parse(part.key, part.value) and not joined({part.key: part.value}):
            yield conflict_record(entry, part._replace(key=key))
