"""Describe a change of the shared configuration, in the same way for its preview, its answer and the change log."""

from collections.abc import Iterator
from typing import Final

from ..health.config_status import HOST_KEYS
from ..shared_config import change_log, entries, labels, order
from ..shared_config.change_log import Change, Difference
from ..shared_config.manager import Edit
from ..shared_config.records import IPV6, LABEL, RecordMap
lazy from ...control_protocol import replies
lazy from .forms.difference import changed_fields

MAX_LISTED: Final = 1000  # changes, conflicts or inactive entries in one reply


def of_edit(edit: Edit) -> replies.Difference:
    """Describe an edit or a dry run."""
    difference = change_log.difference_of(edit.before, edit.changes)
    before = order.part_of(edit.before.values, {}) if order.is_affected(difference) else {}
    return as_json(order.as_shown(before, order.part_of(before, edit.changes), difference), edit.before.version)


def of_log(shared: RecordMap) -> Iterator[tuple[int, Change, Difference]]:
    """Yield the recorded changes, newest first, each with the version just after it and its difference as shown."""
    after = order.part_of(shared.values, {})
    for version, change in change_log.with_versions(shared):
        difference = change.difference
        after = order.part_of(after, {key: new for key, (_, new) in difference.items()})  # it may have lost a conflict
        before = order.part_of(after, {key: old for key, (old, _) in difference.items()})
        yield version, change, order.as_shown(before, after, difference)
        after = before


def replaced_since(version: int | None, edit: Edit) -> Iterator[str]:
    """Warn of each field that an edit changes, and that somebody else has changed since its author saw ``version``."""
    if version is None:
        return
    try:
        past = change_log.state_after(edit.before, version)
    except ValueError:  # the change log does not reach that far back
        return
    subjects = {key.removeprefix(IPV6) for key in edit.changes}
    parts = [part for key in subjects for part in (key, IPV6 + key)]
    seen = {key: past.value_of(key) for key in parts}
    current = {key: edit.before.value_of(key) for key in parts}
    old, theirs, mine = map(entries.joined, (seen, current, {**current, **edit.changes}))
    new_keys = entries.successors(theirs, mine)
    for key in sorted(subjects):
        by_others = {field["name"] for field in changed_fields(key, old.get(key), theirs.get(key))}
        for field in changed_fields(key, theirs.get(key), mine.get(new_keys.get(key, key))):
            if field["name"] in by_others:
                where = key if field["name"] == key else f"{field['name']} of {key}"
                yield f"this replaces somebody else's change to {where}"


def as_json(difference: Difference, version: int, limit: int = MAX_LISTED) -> replies.Difference:
    """Return the reply's fields for a difference from ``order.as_shown``."""
    # The entries of single devices come last, since they may be many and the list is cut off.
    keys = sorted(difference, key=lambda key: (key.startswith((*HOST_KEYS, entries.DENY, LABEL)), key.split(" ")[0]))
    added = sum(before is None for before, _ in difference.values())
    removed = sum(after is None for _, after in difference.values())
    return {
        "version": version,
        "changes": [_row(key, *difference[key]) for key in keys[:limit]],
        "changes_left_out": max(0, len(keys) - limit),
        "counts": {"added": added, "changed": len(keys) - added - removed, "removed": removed},
    }


def _row(key: str, before: str | None, after: str | None) -> replies.ChangedEntry:
    show = labels.display if key.startswith(LABEL) else entries.display
    return {"key": key, "before": show(before), "after": show(after), "fields": changed_fields(key, before, after)}
