"""Remembers the names of denied and reserved devices, which would otherwise be lost with their leases.

A label is for people only. Unlike the host name of a reservation, it is never sent to a client or to DNS.
"""

from __future__ import annotations

import json
from collections.abc import Iterable
from itertools import filterfalse
from operator import methodcaller
from typing import Final

from ...settings.addresses import read_mac
from .entries import DENY, RESERVATION
from .records import IPV6, LABEL, Changes, Record, RecordMap

MAX_LENGTH: Final = 64  # characters


def name_of(shared: RecordMap, mac: bytes) -> str | None:
    """Return the remembered name of a device."""
    return _name(shared.records.get(LABEL + mac.hex(":")))


def called(shared: RecordMap, name: str) -> list[bytes]:
    """Return the MAC addresses of the denied or reserved devices with this name, in any case."""
    keys = (key for key, record in shared.labels.items() if name and (_name(record) or "").lower() == name.lower())
    return [mac for key in keys if not _unused(shared, [key]) and (mac := read_mac(key.removeprefix(LABEL)))]


def remember(shared: RecordMap, mac: bytes, name: str) -> Changes:
    """Return the changes that label a device, and drop the labels of those that are neither denied nor reserved."""
    if not name or name[:MAX_LENGTH] == name_of(shared, mac):
        return {}
    unused = dict.fromkeys(_unused(shared, shared.labels))
    return {**unused, LABEL + mac.hex(":"): json.dumps(name[:MAX_LENGTH])}


def _unused(shared: RecordMap, keys: Iterable[str]) -> list[str]:
    """Return the labels of devices that are neither reserved nor denied. No Python code runs for the others."""
    without_entry = filterfalse(shared.values.__contains__, map(methodcaller("replace", LABEL, RESERVATION, 1), keys))
    macs = [key.removeprefix(RESERVATION) for key in without_entry]
    return [LABEL + x for x in macs if DENY + x not in shared.values and IPV6 + RESERVATION + x not in shared.values]


def _name(record: Record | None) -> str | None:
    try:
        name = json.loads(record.value) if record and record.value else None
    except (ValueError, RecursionError):
        return None
    return name[:MAX_LENGTH] if isinstance(name, str) else None
