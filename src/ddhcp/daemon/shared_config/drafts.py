"""Applies a *draft*, an edited text of the shared configuration, on top of what others have changed since its start.

Three versions take part: the ``base`` that the author was shown, the ``edited`` one, and the ``current`` one. Where
both sides have changed one thing, the draft wins, except that it brings back no deleted entry. Each such case is named.
"""

import json
from collections import defaultdict
from collections.abc import Mapping
from typing import NamedTuple

from ...settings import Entries
from . import dual_stack, field_merge, order
from .entries import RESERVATION, TABLES, is_equivalent, keys_of, renames, resembling, unused_key
from .records import IPV6, ORDER, Values


class Rebased(NamedTuple):
    """The entries that a draft leads to, and a warning for each change of either side that gives way."""

    values: Values
    warnings: list[str]


def rebased(edited: Values, base: Values, current: Values) -> Rebased:
    """Return the ``current`` entries with the changes that have made ``edited`` of ``base``, field by field."""
    base = with_stored_keys(base, current)
    edited = with_stored_keys(edited, base)
    old, new, present = map(dual_stack.join_text, (base, edited, current))
    theirs, mine = _new_names(old, present), _new_names(old, new)
    removals: dict[str, str | None] = {}
    additions: dict[str, str | None] = {}
    warnings: list[str] = []
    for key in sorted((old.keys() | new.keys()) - set(mine.values())):
        before, after = old.get(key), new.get(mine.get(key, key))
        their_key = theirs.get(key, key)
        value = present.get(their_key)
        if key.startswith(ORDER) or is_equivalent(key, before, after) or is_equivalent(key, after, value):
            continue
        if value is None and field_merge.fields_of(key, before) is not None:
            warnings.append(f"somebody else has deleted or renamed {key}, so your change to it is left out")
            continue
        result = field_merge.rebased(key, before, after, value)
        new_key = mine.get(key, their_key)
        if not is_equivalent(key, before, value) and not field_merge.is_in_force(key, before, value, result):
            warnings.append(f"this replaces somebody else's change to {their_key}")
        if new_key != their_key and new_key in present:
            warnings.append(f"this replaces somebody else's change to {new_key}")
        if result is None or new_key != their_key:
            removals[their_key] = None
        if result is not None:
            additions[new_key] = result
    for key, new_key in _doubtful_renames(old, new, mine, present, theirs).items():
        warnings.append(f"somebody else has deleted, renamed or moved {key}; check {new_key}, which resembles it")
    for key, new_key in _doubtful_renames(old, present, theirs, new, mine).items():
        warnings.append(f"somebody else may have renamed {key} to {new_key}, which you neither delete nor move")
    changed = {**current, **dual_stack.split(removals | additions)}
    values = {key: value for key, value in changed.items() if value is not None}
    final_names = theirs | mine | {theirs[key]: mine[key] for key in theirs.keys() & mine.keys()}
    for table in order.ORDERED:
        drafted, shown, others = (_order_of(table, each, final_names, values) for each in (edited, base, current))
        keys = order.rebased(drafted, shown, others)
        if order.undone_moves(shown, others, keys):
            warnings.append(f"this replaces somebody else's change to the {table.name} order")
        elif others != shown and order.is_reordered(others, keys):
            warnings.append(f"somebody else has changed the {table.name} order too; check the result")
        values |= order.stored(table, keys)
    return Rebased(values, warnings)


def _new_names(before: Values, after: Values) -> dict[str, str]:
    return {old: new for table in TABLES.values() for old, new in renames(table, before, after).items()}


def _doubtful_renames(
    base: Values, version: Values, names: Mapping[str, str], other: Values, other_names: Mapping[str, str]
) -> dict[str, str]:
    """Return the new key of what a ``version`` may have renamed, and the ``other`` one has deleted or moved.

    An entry that is renamed and changed at once counts as removed and added, so that deletion or move misses it.
    ``names`` and ``other_names`` are the certain renames.
    """
    added = version.keys() - base.keys() - other.keys() - set(names.values())
    touched = base.keys() - other.keys() - other_names.keys()
    for table in order.ORDERED:
        shown = keys_of(table, base)
        touched |= order.undone_moves(shown, keys_of(table, other), shown)
    removed = touched - version.keys() - names.keys()
    return resembling({key: base[key] for key in removed}, {key: version[key] for key in added})


def _order_of(table: Entries, version: Values, names: Mapping[str, str], result: Values) -> list[str]:
    """List a version's subnets or classes that are in the ``result``, by the keys that they have there."""
    keys = (key if key in result else names.get(key, key) for key in keys_of(table, version))
    return list(dict.fromkeys(key for key in keys if key in result))


def with_stored_keys(values: Values, stored: Values) -> Values:
    """Give a file's reservations the keys under which they are ``stored``.

    A file numbers the reservations of one device from its top, as in "reservation MAC #2". But a stored one keeps its
    number when another is removed.
    """
    numbered = {_subject(key) for key in (*values, *stored) if " #" in key and _subject(key).startswith(RESERVATION)}
    if not numbered:
        return values
    given, known = (_by_subject(each, numbered) for each in (values, stored))
    renumbered: dict[str, str] = {}
    for subject in given:
        renumbered |= _matched(subject, given[subject], known[subject])
    parts = {key: value for key, value in dual_stack.split(renumbered).items() if value is not None}
    return {key: value for key, value in values.items() if _subject(key) not in numbered} | parts


def _subject(key: str) -> str:
    return key.removeprefix(IPV6).partition(" #")[0]


def _by_subject(values: Values, subjects: set[str]) -> dict[str, dict[str, str]]:
    whole = dual_stack.join_text({key: value for key, value in values.items() if _subject(key) in subjects})
    groups: dict[str, dict[str, str]] = defaultdict(dict)
    for key in sorted(whole):
        groups[_subject(key)][key] = whole[key]
    return groups


def _matched(subject: str, given: Values, known: Values) -> Values:
    """Return one device's reservations by their keys. Unchanged ones choose first, and the others follow in order."""
    keys_by_content = {_content(value): key for key, value in known.items()}
    matched: dict[str, str] = {}
    others = []
    for value in given.values():
        if key := keys_by_content.pop(_content(value), None):
            matched[key] = value
        else:
            others.append(value)
    free = (key for key in known if key not in matched)
    for value in others:
        matched[next(free, None) or unused_key(subject, matched)] = value
    return matched


def _content(value: str) -> str:
    return json.dumps(json.loads(value), sort_keys=True)
