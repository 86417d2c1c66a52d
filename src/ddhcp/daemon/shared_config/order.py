"""The order of subnets and classes, which changes only where somebody has moved an entry.

The entry ``order KIND`` lists keys, and those that it lacks follow in sorted order (see ``entries.keys_of``). So one
order has many stored forms, and a new entry can take any place without a change of that list. Whatever compares or
combines orders therefore works on the resulting sequence of keys.
"""

import json
from collections.abc import Container, Iterable, Sequence
from difflib import SequenceMatcher
from itertools import accumulate
from typing import Final

from ...settings import Entries, dhcp
from .change_log import Difference
from .entries import keys_of, renames, successors
from .records import ORDER, Changes, Values

ORDERED: Final = (dhcp.SUBNET, dhcp.CLASS)
_PREFIXES: Final = (ORDER, *(f"{table.name} " for table in ORDERED))


def part_of(values: Values, changes: Changes) -> Values:
    """Return the entries that decide the orders, as they are after ``changes``."""
    part = {key: value for each in (values, changes) for key, value in each.items() if key.startswith(_PREFIXES)}
    return {key: value for key, value in part.items() if value is not None}


def is_affected(keys: Iterable[str]) -> bool:
    """Whether a change of these entries can change an order."""
    return any(key.startswith(_PREFIXES) for key in keys)


def stored(table: Entries, keys: Sequence[str]) -> dict[str, str]:
    """Return the entry that gives subnets or classes this order."""
    return {ORDER + table.name: json.dumps(list(keys))}


def appended(table: Entries, current: Values, keys: Iterable[str]) -> dict[str, str]:
    """Return the entry that puts the new ones among ``keys`` last, as they would be in a file."""
    added = [key for key in keys if key not in current]
    return stored(table, [*keys_of(table, current), *added]) if added else {}


def settled(current: Values, changes: Changes) -> Changes:
    """Make an edit store an order only if it has to, since that would compete with a move on another node."""
    if not is_affected(changes):
        return changes
    result = {key: value for key, value in changes.items() if not key.startswith(ORDER)}
    before, after, as_stored = (part_of(current, each) for each in ({}, changes, result))
    former = {new: old for old, new in successors(before, after).items()}
    for table in ORDERED:
        wanted = keys_of(table, after)
        is_renamed = not former.keys().isdisjoint(wanted)  # a move on another node would not know the new name
        if not wanted:
            result[ORDER + table.name] = None
        elif is_renamed or wanted != keys_of(table, as_stored) or _has_move(keys_of(table, before), wanted):
            # A former name keeps its place, since an edit on another node may bring it back.
            result |= stored(table, [name for key in wanted for name in (key, former.get(key)) if name])
    return result


def _has_move(old: Sequence[str], new: Sequence[str]) -> bool:
    """Whether an order differs by more than removals, and additions at its end."""
    kept = _among(old, set(new))
    return new[: len(kept)] != kept


def as_shown(before: Values, after: Values, difference: Difference) -> Difference:
    """Return a difference as people read it: with an order only if an entry has moved, and the entries in order."""
    shown: dict[str, tuple[str | None, str | None]] = {}
    for table in ORDERED if is_affected(difference) else ():
        old, new = keys_of(table, before), keys_of(table, after)
        shown |= {key: difference[key] for key in (*new, *old) if key in difference}
        new_names = renames(table, before, after)
        if _has_move([new_names.get(key, key) for key in old], new):
            shown[ORDER + table.name] = json.dumps(old), json.dumps(new)
    return shown | {key: difference[key] for key in sorted(difference) if not key.startswith(_PREFIXES)}


def rebased(edited: Sequence[str], base: Sequence[str], current: Sequence[str]) -> list[str]:
    """Return the ``current`` order with the additions and moves that have made ``edited`` of ``base``.

    Such a key stays beside its neighbour, of those that nobody has moved. A key that was added at the end comes last.
    Where that would undo a move, the stretch concerned gets the ``edited`` order.
    """
    if _among(current, set(edited)) == list(edited):
        return list(current)
    result = _beside_neighbours(edited, base, current)
    if undone := undone_moves(base, edited, result):
        places = [at for at, key in enumerate(result) if key in undone]
        stretch = set(result[places[0] : places[-1] + 1]) & set(edited)
        in_order = iter(_among(edited, stretch))
        return [next(in_order) if key in stretch else key for key in result]
    return result


def undone_moves(base: Sequence[str], moved: Sequence[str], result: Sequence[str]) -> set[str]:
    """Return the keys of all pairs that have changed places from ``base`` to ``moved``, but not in ``result``."""
    # Sets of keys are bit masks here, since thousands of subnets make millions of pairs.
    bits = {key: 1 << at for at, key in enumerate(set(base) & set(moved) & set(result))}

    def leading_up_to(order: Sequence[str]) -> dict[str, int]:
        keys = _among(order, bits)
        return dict(zip(keys, accumulate(bits[key] for key in keys), strict=True))

    old, new, final = map(leading_up_to, (base, moved, result))
    undone = 0
    for key, bit in bits.items():
        if fallen_behind := new[key] & ~old[key] & ~final[key]:
            undone |= fallen_behind | bit
    return {key for key, bit in bits.items() if undone & bit}


def _beside_neighbours(edited: Sequence[str], base: Sequence[str], current: Sequence[str]) -> list[str]:
    unmoved = _unmoved(base, edited)
    anchors = unmoved & _unmoved(base, current)
    known = set(base)
    end = max((at + 1 for at, key in enumerate(edited) if key in known), default=0)
    placed = set(edited) - unmoved
    leading: list[str] = []
    following: dict[str, list[str]] = {}
    group = leading
    for key in edited[:end]:
        if key in anchors:
            group = following[key] = []
        elif key in placed:
            group.append(key)
    result: list[str] = []
    for key in (each for each in current if each not in placed):
        if key in known:
            result += leading
            leading = []
        result += [key, *following.get(key, ())]
    return [*result, *leading, *edited[end:]]


def _unmoved(old: Sequence[str], new: Sequence[str]) -> set[str]:
    """Return the keys that have kept their order among each other."""
    kept = _among(old, set(new))
    blocks = SequenceMatcher(None, kept, _among(new, set(old)), autojunk=False).get_matching_blocks()
    return {key for start, _, size in blocks for key in kept[start : start + size]}


def is_reordered(old: Sequence[str], new: Sequence[str]) -> bool:
    """Whether two keys have changed places."""
    return _among(old, set(new)) != _among(new, set(old))


def _among(keys: Iterable[str], wanted: Container[str]) -> list[str]:
    return [key for key in keys if key in wanted]
