"""Keeps the IPv6 part of a shared setting, class or reservation in an entry of its own, ``ipv6 KEY``.

A node of version 0.3 rejects a whole entry if it cannot read a part, and would so lose a host's IPv4 address or the
name servers. It never sees the second entry (see ``stored_keys``). An invalid IPv6 part also leaves the rest in force.
"""

from __future__ import annotations

import json
from collections.abc import Callable, Mapping
from typing import Any, Final

from ...dhcp import option_name
from ...settings import dhcp
from ...settings.addresses6 import by_family
from ...settings.options import DUAL_STACK, code_of, is_option
from .records import IPV6, Changes, Values

_LISTS: Final = frozenset((
    dhcp.RANGES.key, dhcp.RELAYS.key, *(f"{dhcp.GLOBAL_OPTIONS.key}.{option_name(code)}" for code in DUAL_STACK),
))  # fmt: skip
_RESERVATION: Final = f"{dhcp.RESERVATION.name} "
_TABLES: Final = (_RESERVATION, f"{dhcp.CLASS.name} ")
_IPV6_FIELDS: Final = frozenset(each.name for each in (dhcp.HOST_PREFIX, dhcp.OWN_OPTIONS6, *dhcp.IPV6_PROFILE))
_LIST_FIELDS: Final = (dhcp.HOST_ADDRESS.name, dhcp.CLASS_RANGES.name, dhcp.IN_SUBNETS.name)
_EFFECTS: Final = frozenset(each.name for each in (dhcp.DENIED, dhcp.OWN_OPTIONS, *dhcp.PROFILE))
_IDENTIFIERS: Final = frozenset(each.name for each in (
    dhcp.HOST_MAC, dhcp.HOST_CLIENT_ID, dhcp.HOST_DUID, dhcp.HOST_CALLED, dhcp.HOST_CIRCUIT_ID, dhcp.HOST_REMOTE_ID,
))  # fmt: skip
_NAMES: Final = _IDENTIFIERS | {dhcp.NAME.name, dhcp.HOST_HOSTNAME.name}


def has_parts(key: str) -> bool:
    """Whether the value of a key can have both an IPv4 and an IPv6 part."""
    return key in _LISTS or key.startswith(_TABLES)


def split(changes: Changes) -> dict[str, str | None]:
    """Split each changed value into two entries: ``KEY`` for its IPv4 part and ``ipv6 KEY`` for its IPv6 part."""
    found = dict(changes)
    for key, value in changes.items():
        if has_parts(key):
            four, six = (None, None) if value is None else _parts(key, json.loads(value))
            found[IPV6 + key] = json.dumps(six) if six else None
            if six:
                found[key] = json.dumps(four) if four else None
    return found


def _parts(key: str, value: Any) -> tuple[object, object]:
    if key in _LISTS:
        return by_family(value)
    four: dict[str, Any] = {}
    six: dict[str, Any] = {}
    for name, given in value.items():
        if name == dhcp.OWN_OPTIONS.name:
            options: tuple[dict[str, object], dict[str, object]] = {}, {}
            for option, each in given.items():
                _divide(option, each, *options, is_list=is_option(option) and code_of(option) in DUAL_STACK)
            four |= {name: options[0]} if options[0] else {}
            six |= {name: options[1]} if options[1] else {}
        elif name in _IPV6_FIELDS:
            six[name] = given
        else:
            _divide(name, given, four, six, is_list=name in _LIST_FIELDS)
    # ``subnets`` lists only IPv6 subnets. An older node does not see that limit, and would apply the class or
    # reservation in all subnets. So the fields that have an effect move into the IPv6 part too.
    is_confined = dhcp.IN_SUBNETS.name in six.keys() - four.keys()
    if not key.startswith(_RESERVATION):
        moved = _EFFECTS & value.keys() if is_confined else frozenset()
        return {name: four[name] for name in four if name not in moved}, six | {x: value[x] for x in sorted(moved)}
    if six and dhcp.HOST_ADDRESS.name not in four and (is_confined or four.keys() <= _NAMES):
        return None, value
    return four, six


def _divide(name: str, given: object, four: dict[str, Any], six: dict[str, Any], *, is_list: bool) -> None:
    own, other = by_family(given) if is_list else ([], [])
    if not other and name != dhcp.HOST_ADDRESS.name:
        four[name] = given
        return
    for part, items in ((four, own), (six, other)):
        if items:
            part[name] = items[0] if len(items) == 1 else items


def join(parsed: Mapping[str, Any]) -> dict[str, Any]:
    """Reverse :func:`split` for parsed values.

    If an older node has removed an entry, its IPv6 part is left out too, unless that part is complete by itself.
    """
    return _join(parsed, lambda four, six: four + six if isinstance(four, tuple) else four)


def join_text(values: Values) -> Values:
    """Like :func:`join`, for the JSON text of valid entries."""
    keys = {each for key in values if key.startswith(IPV6) for each in (key, key.removeprefix(IPV6)) if each in values}
    whole = _join({key: json.loads(values[key]) for key in keys}, lambda four, six: [*_items(four), *_items(six)])
    others = {key: value for key, value in values.items() if key not in keys}
    return others | {key: json.dumps(whole[key]) for key in sorted(whole)}


def _joined(four: Any, six: Any, concatenate: Callable[[Any, Any], object]) -> object:
    if not (isinstance(four, dict) and isinstance(six, dict)):
        return concatenate(four, six)
    # Both parts name the host if an older node has reserved an IPv4 address for one that had IPv6 alone.
    both = {name: _joined(four[name], six[name], concatenate) for name in (four.keys() & six.keys()) - _NAMES}
    return four | {name: each for name, each in six.items() if name not in four} | both


def _join(values: Mapping[str, Any], concatenate: Callable[[Any, Any], object]) -> dict[str, Any]:
    found = dict(values)
    for key in [key for key in values if key.startswith(IPV6)]:
        six = found.pop(key)
        subject = key.removeprefix(IPV6)
        if subject in values:
            found[subject] = _joined(values[subject], six, concatenate)
        elif subject in _LISTS or (subject.startswith(_RESERVATION) and not _IDENTIFIERS.isdisjoint(six)):
            found[subject] = six
    return found


def _items(value: object) -> list[object]:
    if isinstance(value, list):
        return value
    if value:
        return [value]
    return []


def entry_of(key: str, values: Mapping[str, object]) -> str:
    """Return the key under which a value is stored: ``ipv6 KEY`` if it has only an IPv6 part, else ``key``."""
    return key if key in values else IPV6 + key
