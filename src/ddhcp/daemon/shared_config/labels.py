"""Keeps the labels of devices, and the names of denied and reserved ones, which would be lost with their leases.

Both are for people only. Unlike the host name of a reservation, they are never sent to a client or to DNS. A record
holds either a name that the device has sent, as a string, or the operator's label, as an object, which version 0.4
passes on unread. Where it can, a label is kept in the device's reservation instead, and so in backups and the log.
"""

from __future__ import annotations

import json
from collections.abc import Iterable, Mapping
from itertools import filterfalse
from operator import methodcaller
from typing import Final

from ...settings.addresses import read_mac
from .entries import DENY, RESERVATION
from .records import IPV6, LABEL, MAX_ENTRIES, Changes, Record, RecordMap

MAX_LENGTH: Final = 64  # characters
MAX_LABELS: Final = MAX_ENTRIES  # for which records.MAX_RECORDS leaves room


def name_of(shared: RecordMap, mac: bytes) -> str | None:
    """Return the label or the remembered name of a device."""
    return _name(shared.records.get(LABEL + mac.hex(":")))


def label_of(shared: RecordMap, mac: bytes) -> str | None:
    """Return the label that an operator has given to a device."""
    record = shared.labels.get(LABEL + mac.hex(":"))
    return _name(record) if _is_label(record) else None


def give(shared: RecordMap, given: Mapping[bytes, str]) -> Changes:
    """Return the changes that set the labels of devices; "" removes one. Raises ValueError if there are too many."""
    changes = {
        LABEL + mac.hex(":"): json.dumps({"label": text}) if text else None
        for mac, text in given.items()
        if text != (label_of(shared, mac) or "")
    }
    if (added := len(changes.keys() - shared.labels.keys())) and len(shared.labels) + added > MAX_LABELS:
        raise ValueError(f"at most {MAX_LABELS} devices can have a label; remove some first")
    return changes


def called(shared: RecordMap, name: str) -> list[bytes]:
    """Return the MAC addresses of the labelled, denied or reserved devices with this name, in any case."""
    keys = (key for key, record in shared.labels.items() if name and (_name(record) or "").lower() == name.lower())
    return [mac for key in keys if not _unused(shared, [key]) and (mac := read_mac(key.removeprefix(LABEL)))]


def remember(shared: RecordMap, mac: bytes, name: str) -> Changes:
    """Return the changes that keep a device's name, and drop those of devices neither denied nor reserved."""
    if not name or name[:MAX_LENGTH] == name_of(shared, mac) or label_of(shared, mac):
        return {}
    unused = dict.fromkeys(_unused(shared, shared.labels))
    return {**unused, LABEL + mac.hex(":"): json.dumps(name[:MAX_LENGTH])}


def _unused(shared: RecordMap, keys: Iterable[str]) -> list[str]:
    """Return the remembered names of devices that are neither reserved nor denied. No Python runs for the reserved."""
    without_entry = filterfalse(shared.values.__contains__, map(methodcaller("replace", LABEL, RESERVATION, 1), keys))
    macs = [key.removeprefix(RESERVATION) for key in without_entry]
    unlisted = (
        LABEL + x for x in macs if DENY + x not in shared.values and IPV6 + RESERVATION + x not in shared.values
    )
    return [key for key in unlisted if not _is_label(shared.labels[key])]


def _is_label(record: Record | None) -> bool:
    return record is not None and (record.value or "").startswith("{")


def _name(record: Record | None) -> str | None:
    try:
        name = json.loads(record.value) if record and record.value else None
    except (ValueError, RecursionError):
        return None
    name = name.get("label") if isinstance(name, dict) else name
    return name[:MAX_LENGTH] if isinstance(name, str) else None
