"""Read Kea's memfile leases: an append-only CSV log, and the files left by lease file cleanup."""

from __future__ import annotations

import csv
import re
from collections.abc import Iterator
from datetime import datetime
from ipaddress import IPv4Address
from pathlib import Path

from ..model import PROGRESS_LINES, ImportFailed, ImportModel, Lease
from ..options import parse_hex
from ..report import Location, Severity
from ..rules import INFINITE_S

# Spreadsheets add quotes and title rows, change the delimiter and reorder columns.
_HEADER = re.compile(
    r'^(?=.*\baddress\b)(?=.*\b(?:hwaddr|duid)\b)[\w" ]*([,;\t])[\w",;\t ]*$', re.MULTILINE | re.IGNORECASE
)
_HEADER_WITHIN = 2000  # characters from the start of the file
_ROUNDED = re.compile(r"[0-9][.,]?[0-9]*E\+[0-9]+", re.IGNORECASE)
_GROUPED = re.compile(r"[0-9]{1,3}(?:[., ][0-9]{3})+")
_NEEDED = ("address", "hwaddr", "client_id", "valid_lifetime", "expire")
_DECLINED, _ENDED = "1", ("2", "3")  # expired-reclaimed, released
_STATES = {"default": "0", "declined": "1", "expired-reclaimed": "2", "released": "3"}  # in dumps before Kea 2.1
_ESCAPED = re.compile(r"&#x([0-9a-f]{2})", re.IGNORECASE)


def is_lease_file(text: str) -> bool:
    """Return whether the text has the header row of a Kea lease file."""
    return _HEADER.search(text[:_HEADER_WITHIN]) is not None


def older(path: Path) -> Iterator[Path]:
    """Yield the files that Kea's lease file cleanup has moved earlier entries to, oldest first."""
    completed = path.with_name(f"{path.name}.completed")
    names = [completed] if completed.exists() else [path.with_name(f"{path.name}{end}") for end in (".2", ".1")]
    yield from (each for each in names if each.exists())


def read(text: str, name: str, model: ImportModel, now: float) -> None:
    """Read Kea's leases; the last row for an address wins. ``now`` is wall-clock time. Raises :class:`ImportFailed`."""
    header = _HEADER.search(text[:_HEADER_WITHIN])
    if header is None:
        raise ImportFailed(f"{name} has no header row; is it Kea's kea-leases4.csv?")
    columns = [column.strip('" ').lower() for column in header[0].split(header[1])]
    if "duid" in columns:
        raise ImportFailed(f"{name} contains DHCPv6 leases; ddhcp serves IPv4 only")
    if missing := set(_NEEDED) - set(columns):
        raise ImportFailed(f"{name} has no column {', '.join(sorted(missing))}; is it Kea's kea-leases4.csv?")
    for number, line in enumerate(text[header.end() :].split("\n"), text.count("\n", 0, header.end()) + 1):
        if number % PROGRESS_LINES == 0:
            model.progress(f"{name}: line {number}")
        if not line.strip(',;\t" '):
            continue
        try:
            row = dict(zip(columns, map(str.strip, next(csv.reader([line], delimiter=header[1]))), strict=False))
            if damaged := [key for key in _NEEDED if _ROUNDED.fullmatch(row[key])]:
                cause = f"a spreadsheet has rounded {damaged[0]} to {row[damaged[0]]}"
                raise ImportFailed(f"{name}:{number}: {cause}; use the file that Kea wrote")
            lease = _lease(row, now)
        except (ValueError, KeyError, OverflowError, csv.Error):
            cause = "malformed lease, skipped; the row is truncated, or a spreadsheet has reformatted it"
            model.note(Location(name, number), line, cause, Severity.SERVICE)
            continue
        if row["valid_lifetime"] == "0":
            model.leases.pop(lease.address, None)  # it was deleted
        else:
            model.leases[lease.address] = lease


def _lease(row: dict[str, str], now: float) -> Lease:
    hardware, client_id = (parse_hex(row[key]) if row[key] else b"" for key in ("hwaddr", "client_id"))
    if hardware is None or client_id is None or len(hardware) > 16:
        raise ValueError
    state, expire = row.get("state") or "0", row["expire"] or ""
    if _GROUPED.fullmatch(expire):
        expire = re.sub(r"[., ]", "", expire)
    state = _STATES.get(state, state)
    # Until Kea 2.1, kea-admin lease-dump wrote a timestamp, in local time unless it has an offset.
    seconds = float(int(expire)) if expire.isdecimal() else datetime.fromisoformat(expire).timestamp()
    ends_at = None if int(row["valid_lifetime"]) == INFINITE_S else seconds
    if state in _ENDED:
        ends_at = min(seconds, now)
    hostname = _ESCAPED.sub(lambda found: chr(int(found[1], 16)), row.get("hostname") or "")
    return Lease(
        IPv4Address(row["address"]), 1, hardware, client_id, ends_at, hostname.rstrip(".").partition(".")[0].encode(),
        is_declined=state == _DECLINED,
    )  # fmt: skip
