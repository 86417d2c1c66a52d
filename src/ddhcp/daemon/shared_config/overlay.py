"""Combines the shared configuration with a node's own settings, which take precedence.

A shared entry that is valid alone can clash with the node's file or, after concurrent edits, with another entry. Such
an entry is left out and reported, and the rest still applies. A reservation in the node's file is left out too
("stranded") if the shared subnet or class that it needs is missing.

Only this module decides what is valid. At a start and after a peer's change, the node runs without the entries that
were left out. An edit, a reload and ``--check-config`` fail instead.
"""

from __future__ import annotations

import copy
import re
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import cache, partial
from typing import Any, Final

from ...console.errors import StartError
from ...core import NodeConfig
from ...settings import Entries, Entry, Setting, Settings, combine, dhcp, raise_problems
from ...settings.loader import InvalidSettings
from ...settings.options import code_of, is_option
from ...settings.options6 import option6_key
from ...settings.setting import Ipv6Problem, Problem
from . import dual_stack, entries
from .records import EMPTY, IPV6, RecordMap

SOURCE: Final = "shared configuration"
_MAX_ROUNDS: Final = 16  # of leaving entries out; each round can invalidate entries that depended on them

_OPTION_KEYS: Final[Mapping[str, Callable[[int], str]]] = {
    dhcp.OWN_OPTIONS.name: entries.option_key,
    dhcp.OWN_OPTIONS6.name: lambda code: entries.OPTION6 + option6_key(code),
}

Build = Callable[[Settings], NodeConfig]
Place = tuple[str | int, ...]
Position = tuple[int, bool, str]


@dataclass(frozen=True, slots=True)
class Effective:
    """The result of overlaying the node's ``local`` settings on the ``shared`` configuration."""

    local: Settings
    shared: RecordMap
    settings: Settings
    config: NodeConfig
    overridden: Mapping[str, str]  # by key: the local setting that takes precedence
    rejected: Mapping[str, str]  # by key: why the entry is invalid on this node
    order: Sequence[Position] = ()  # of the shared reservations in ``settings``, which follow the local ones
    is_outdated: bool = False  # the other fields come from earlier records than ``shared``, until the next rebuild
    stranded: Sequence[Problem] = ()  # why reservations of ``local`` are left out

    def stranded_hosts(self) -> dict[str, str]:
        """Return the reasons in ``stranded`` by the name of each reservation."""
        hosts = self.local.all_of(dhcp.RESERVATION)
        return {_label(dhcp.RESERVATION, hosts[int(each.place[1])]): str(each) for each in self.stranded}


def standing_alone(local: Settings, build: Build) -> Effective:
    """Build the configuration from a node's own settings alone. Raises :class:`StartError`.

    Reservations that are invalid without the shared entries are left out, and listed in ``stranded``. All other
    settings must be valid by themselves, so that nothing a peer removes can keep this node from starting.
    """
    settings = local
    stranded = list[Problem]()
    while True:
        try:
            combine(settings, Settings())
            return Effective(local, EMPTY, settings, build(settings), {}, {}, stranded=tuple(stranded))
        except InvalidSettings as error:
            stranded += error.problems
            if any(problem.place[:1] != (dhcp.RESERVATION.name,) for problem in error.problems):
                raise_problems(local, stranded)
            settings = _without(local, stranded)


def _without(local: Settings, problems: Sequence[Problem]) -> Settings:
    places = {problem.place[:2] for problem in problems}
    return local.with_entries(dhcp.RESERVATION, (x for x in local.all_of(dhcp.RESERVATION) if x.place not in places))


def overlay(local: Settings, shared: RecordMap, build: Build) -> Effective:
    """Build the node's configuration. Raises :class:`StartError` only if :func:`standing_alone` does."""
    parsed = {}
    rejected = {}
    for key, value in shared.values.items():
        try:
            parsed[key] = entries.parse(key, value)
        except ValueError as error:
            rejected[key] = str(error)
    alone = cache(partial(standing_alone, local, build))
    rounds = 0
    own = local
    stranded = list[Problem]()
    while parsed:
        merge = _Merge(own, shared, parsed, len(stranded))
        try:
            settings = combine(merge.settings, Settings())
            found = Effective(local, shared, settings, build(settings), merge.overridden, rejected, merge.order)
            return replace(found, stranded=tuple(stranded))
        except StartError as error:
            problems = error.problems if isinstance(error, InvalidSettings) else [Problem(str(error))]
        blamed = merge.blame(problems)
        reason = str(problems[0])
        if not blamed and (baseless := _of_dependent_hosts(problems, alone())):
            stranded += baseless
            own = _without(local, stranded)
            continue
        rounds += 1
        blamed = blamed or dict.fromkeys(_suspects(alone(), shared, parsed, build), reason)
        rejected |= blamed if rounds < _MAX_ROUNDS else dict.fromkeys(parsed, reason)
        parsed = {key: value for key, value in parsed.items() if key not in rejected}
    return replace(alone(), shared=shared, rejected=rejected)


def _of_dependent_hosts(problems: Iterable[Problem], alone: Effective) -> list[Problem]:
    """Select the problems of local reservations that are also invalid without any shared entries."""
    dependent = {problem.place[:2] for problem in alone.stranded}
    return [problem for problem in problems if problem.place[:2] in dependent]


def position_of(shared: RecordMap, key: str, entry: str) -> Position:
    """Return the sort key of a shared reservation. ``entry``: the key of the record that stands for it.

    Validation blames the later of two entries for one address, so the newer edit goes first.
    """
    return -shared.records[entry].version, entry != key, key


def _suspects(alone: Effective, shared: RecordMap, parsed: Mapping[str, Any], build: Build) -> list[str]:
    """Find the shared configuration entries that cause a validation error, by omitting each group in turn."""
    tables = [[key for key in parsed if key.startswith(f"{name} ")] for name in entries.TABLES]
    scalars = sorted(parsed.keys() & entries.SCALARS, key=lambda key: (-shared.records[key].version, key))
    hosts = (entries.RESERVATION, IPV6 + entries.RESERVATION)
    policy = {key: value for key, value in parsed.items() if not key.startswith(hosts)}
    for group in filter(None, (tables[0], *([key] for key in scalars), scalars, *tables[1:])):
        try:
            rest = {key: policy[key] for key in policy.keys() - group}
            build(combine(_Merge(alone.settings, shared, rest, len(alone.stranded)).settings, Settings()))
        except StartError:
            continue
        return group
    return list(parsed)


class _Merge:
    """One attempt at merging parsed shared configuration entries into the local settings."""

    def __init__(self, local: Settings, shared: RecordMap, parsed: Mapping[str, Any], gaps: int) -> None:
        self._gaps = gaps  # at least the number of reservations left out of ``local``, whose places must stay unused
        self._local = local
        self._parts = parsed
        self._parsed = parsed = dual_stack.join(parsed)
        self._keys: dict[Place, str] = {}
        self.overridden: dict[str, str] = {}
        self.order: list[Position] = []
        self.settings = merged = copy.copy(local)
        merged.given = dict(local.given)
        merged.sources = dict(local.sources)
        merged.entries = dict(local.entries)
        self._add_scalars()
        self._add_options(dhcp.GLOBAL_OPTIONS)
        self._add_options(dhcp.GLOBAL_OPTIONS6)
        if denied := [mac for key, mac in parsed.items() if key.startswith(entries.DENY)]:
            merged.put(dhcp.DENY, (*local[dhcp.DENY], *denied), SOURCE)
        for table in entries.TABLES.values():
            if table is dhcp.RESERVATION:
                hosts = (key for key in parsed if key.startswith(entries.RESERVATION))
                order = sorted(position_of(shared, key, dual_stack.entry_of(key, self._parts)) for key in hosts)
                merged.entries[table.name] = self._reservations(order)
            else:
                keys = [key for key in entries.keys_of(table, shared.values) if key in self._parts]
                merged.entries[table.name] = self._tables(table, keys)
        self.overridden = {dual_stack.entry_of(key, self._parts): why for key, why in self.overridden.items()}

    def _add_scalars(self) -> None:
        for key in self._parsed.keys() & entries.SCALARS:
            setting = entries.SCALARS[key]
            if not self._local.is_given(setting):
                self.settings.put(setting, self._parsed[key], SOURCE)
                self._keys[setting.place] = key
            elif self._local[setting] != self._parsed[key]:
                self.overridden[key] = f"set locally by {self._local.source(setting)}"

    def _add_options(self, table: Setting[Mapping[int, bytes]]) -> None:
        options = dict(self._local[table])
        prefix = f"{table.key}."
        for key in sorted(key for key in self._parsed if key.startswith(prefix)):
            for code, value in self._parsed[key].items():
                if code not in options:
                    options[code] = value
                    self.settings.sources[f"{prefix}{code}"] = SOURCE
                    self._keys[table.key, code] = key
                elif options[code] != value:
                    source = self._local.sources.get(f"{prefix}{code}") or self._local.source(table)
                    self.overridden[key] = f"set locally by {source}"
        self.settings.given[table.key] = options

    def _entry(self, table: Entries, key: str) -> Entry:
        place = (table.name, len(self._local.all_of(table)) + self._gaps + len(self._keys))
        self._keys[place] = key
        return Entry(self._parsed[key], place, is_shared=True)

    def _reservations(self, order: Iterable[Position]) -> tuple[Entry, ...]:
        found = list(self._local.all_of(dhcp.RESERVATION))
        by_mac: dict[bytes, list[Entry]] = {}
        for entry in found:
            for mac in entry.get(dhcp.HOST_MAC):
                by_mac.setdefault(mac, []).append(entry)
        by_key = {entries.table_key(dhcp.RESERVATION, entry): entry.values for entry in found}
        for position in order:
            key = position[-1]
            entry = self._entry(dhcp.RESERVATION, key)
            own = [each for mac in entry.get(dhcp.HOST_MAC) for each in by_mac.get(mac, ())]
            own = own and [each for each in own if _families(each) & _families(entry)]
            if own and not any(_has_addresses_of(each, entry) for each in own):
                self.overridden[key] = f"the local file has this device as {_label(dhcp.RESERVATION, own[0])}"
            elif not own and by_key.get(key) != entry.values:
                found.append(entry)
                self.order.append(position)
        return tuple(found)

    def _tables(self, table: Entries, keys: Iterable[str]) -> tuple[Entry, ...]:
        """Merge shared and local subnets or classes field by field, keeping the order of both lists."""
        own = list(self._local.all_of(table))
        positions: dict[str, int] = {}
        for number, entry in enumerate(own):
            positions[entries.unused_key(entries.table_key(table, entry), positions)] = number
        # The first matching subnet wins, but the last matching class.
        order = dict.fromkeys(range(len(own))) if table is dhcp.SUBNET else {}
        placed = len(order)
        for key in keys:
            position = positions.get(key)
            if position is None:
                order[len(own)] = None
                own.append(self._entry(table, key))
            else:
                own[position] = self._merge_fields(key, own[position])
                order |= dict.fromkeys(range(placed, position + 1))
                placed = max(placed, position + 1)
        return tuple(own[position] for position in order | dict.fromkeys(range(len(own))))

    def _merge_fields(self, key: str, own: Entry) -> Entry:
        shared = self._parsed[key]
        values = {**shared, **own.values}
        differing = [field for field in shared if field not in _OPTION_KEYS and shared[field] != values[field]]
        for name, key_of in _OPTION_KEYS.items():
            if name in shared:
                values[name] = {**shared[name], **values[name]}
                differing += [key_of(code) for code in shared[name] if shared[name][code] != values[name][code]]
        if differing:
            self.overridden[key] = f"the local file sets {', '.join(differing)}"
        self._keys[own.place] = key
        return Entry(values, own.place)

    def blame(self, problems: Iterable[Problem]) -> dict[str, str]:
        """Map validation problems to the shared configuration entries that cause them."""
        labels = {
            f"{name}[{int(entry.place[1]) + 1}]": _label(table, entry)
            for name, table in entries.TABLES.items()
            for entry in self.settings.all_of(table)
        }
        blamed = {}
        for problem in problems:
            place = problem.place[:2]
            if len(place) == 2 and place[0] == dhcp.GLOBAL_OPTIONS.key and is_option(str(place[1])):
                place = (place[0], code_of(str(place[1])))
            if key := self._keys.get(place):
                reason = str(problem).removeprefix(f"{key}: ")
                is_part = isinstance(problem, Ipv6Problem) and IPV6 + key in self._parts
                key = IPV6 + key if is_part else dual_stack.entry_of(key, self._parts)
                blamed[key] = re.sub(r"\w+\[\d+\]", lambda m: labels.get(m[0], m[0]), reason)
        return blamed


def _families(host: Entry) -> set[int]:
    """Return the IP versions that a reservation is about."""
    has_ipv6 = host.has(dhcp.HOST_ADDRESS6) or host.has(dhcp.HOST_PREFIX)
    if not has_ipv6:
        return {4}
    if host.has(dhcp.HOST_ADDRESS):
        return {4, 6}
    return {6}


def _has_addresses_of(own: Entry, shared: Entry) -> bool:
    """Whether a local reservation gives its host all that a shared one would."""
    in_ipv4 = 4 not in _families(shared) or own.get(dhcp.HOST_ADDRESS) == shared.get(dhcp.HOST_ADDRESS)
    return in_ipv4 and all(shared.get(x) in (None, own.get(x)) for x in (dhcp.HOST_ADDRESS6, dhcp.HOST_PREFIX))


def _label(table: Entries, entry: Entry) -> str:
    name = entry.get(dhcp.NAME) or entry.get(dhcp.HOST_HOSTNAME)
    return f"{table.name} {name}" if name else entries.table_key(table, entry)
