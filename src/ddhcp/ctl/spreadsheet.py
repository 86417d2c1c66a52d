"""Reads reservations from, and writes tables to, CSV as spreadsheet programs use it."""

from __future__ import annotations

import csv
import io
import re
from collections.abc import Iterable, Sequence
from typing import TextIO

from ..settings.addresses import read_ipv4, read_mac
from ..settings.toml_syntax import decode
from .connection import CtlError

MAX_ERRORS = 20  # bad rows that are listed
_MAX_TITLE_ROWS = 100
_DELIMITERS = ",;\t|"
# Column headings, lower-cased and without punctuation. Earlier patterns win.
_HEADINGS = {
    "mac": (r"(client|device|host)?(mac|hw|hardware|ethernet|physical)(ad+r(es+e?)?|id)?|adressemac", "clientid"),
    "address": (r"(fixed|static|reserved)?ip(v4)?(ad+r(es+e?)?)?|adresseip", r"(fixed|reserved)?ad+res+e?"),
    "name": ("hostname", r"(dns|device|client|computer)?name", "host|device|client|computer"),
}
_HOST_NAME = re.compile(r"[!-~]{0,63}")
_FORMULA_START = "=+-@\uff1d\uff0b\uff0d\uff20"  # also in full width
# A program that splits at another delimiter than ours starts a new cell there.
_FORMULA = re.compile(f'(^|[{_DELIMITERS}])(?=[\\s"]*[{re.escape(_FORMULA_START)}])')

Row = tuple[int, list[str]]  # its number in the spreadsheet, and its cells


def read_reservations(data: bytes, source: str) -> list[dict[str, str]]:
    """Parse CSV rows of MAC address, IP address and host name. Raises :class:`CtlError` naming the bad rows."""
    columns, rows = _find_table(_text(data, source), source)
    hosts, errors = [], []
    first_use: dict[str, int] = {}
    for number, cells in rows:
        fields = {name: cells[at] if at < len(cells) else "" for name, at in columns.items()}
        if not any(fields.values()):
            continue
        try:
            host = _host(**fields)
            if host["address"] and (other := first_use.setdefault(host["address"], number)) != number:
                raise ValueError(f"{host['address']} is also in row {other}")
            hosts.append(host | {"label": f"row {number}"})
        except ValueError as error:
            errors.append(f"{source}: row {number}: {error}")
    if errors:
        raise CtlError("\n".join((*errors[:MAX_ERRORS], f"nothing was imported; bad rows: {len(errors)}")))
    return hosts


def _text(data: bytes, source: str) -> str:
    if data.startswith((b"PK\x03\x04", b"\xd0\xcf\x11\xe0")):
        raise CtlError(f"{source} is a spreadsheet document; save it as CSV first")
    try:
        return decode(data)
    except UnicodeDecodeError:
        return data.decode("cp1252", "replace")  # Excel's plain "CSV"


def _find_table(text: str, source: str) -> tuple[dict[str, int], list[Row]]:
    """Detect the CSV delimiter, and return the column positions and the data rows."""
    tables = []
    for delimiter in _DELIMITERS:
        reader = csv.reader(io.StringIO(text, newline=""), delimiter=delimiter, skipinitialspace=True)
        try:
            rows = [(n, [cell.strip().removeprefix("'") for cell in cells]) for n, cells in enumerate(reader, 1)]
        except csv.Error as error:
            raise CtlError(f"{source}: line {reader.line_num}: {error}; is a quote missing?") from None
        tables.append(_split_heading([row for row in rows if any(row[1])]))
    columns, rows = max(tables, key=lambda table: len(table[0]))
    if not columns:
        raise CtlError(f"{source}: found no column of MAC addresses; use the headings mac, address and name")
    for number, cells in rows:
        if any(read_mac(part) for cell in cells if "\n" in cell for part in re.split(f"[\n{_DELIMITERS}]", cell)):
            raise CtlError(f"{source}: row {number}: a cell contains further rows; is a quote missing?")
    return columns, [row for row in rows if not row[1][0].startswith("#") or row[1][0][1:].isdigit()]


def _split_heading(rows: list[Row]) -> tuple[dict[str, int], list[Row]]:
    """Identify CSV columns by heading, or else by the first data row; return them and the data rows."""
    columns: dict[str, int] = {}
    start = 0
    for position, (_, cells) in enumerate(rows[:_MAX_TITLE_ROWS]):
        by_content = _columns_by_content(cells)
        if "mac" in by_content:
            if not columns:  # an earlier row with an address in the same column is a data row with a bad MAC
                at = by_content.get("address", -1)
                earlier = (n for n in range(position) if _columns_by_content(rows[n][1]).get("address") == at)
                return by_content, rows[next(earlier, position) :]
            if "address" in by_content and by_content["address"] not in columns.values():
                columns.setdefault("address", by_content["address"])
            break
        if "mac" in (by_heading := _columns_by_heading(cells)):
            columns, start = by_heading, position + 1
    return columns, rows[start:]


def _columns_by_heading(cells: Sequence[str]) -> dict[str, int]:
    headings = [re.sub(r"\(.*\)|[^a-z0-9]", "", cell.lower()) for cell in cells]
    columns: dict[str, int] = {}
    for name, patterns in _HEADINGS.items():
        for pattern in patterns:
            for at, heading in enumerate(headings):
                if re.fullmatch(pattern, heading):
                    columns.setdefault(name, at)
    return columns


def _columns_by_content(cells: Sequence[str]) -> dict[str, int]:
    columns: dict[str, int] = {}
    for at, cell in enumerate(cells):
        kind = "address" if re.fullmatch(r"\d+(\.\d+){3}", cell) else "mac" if read_mac(cell) else "name"
        if kind != "name" or not cell.isdigit():
            columns.setdefault(kind, at)
    return columns


def _host(mac: str, address: str = "", name: str = "") -> dict[str, str]:
    octets, ipv4 = None if read_ipv4(mac) else read_mac(mac), read_ipv4(address)
    if octets is None:
        raise ValueError(f"{mac[:40]!r} is not a MAC address; write it as 02:00:5e:10:00:01")
    if address and ipv4 is None:
        raise ValueError(f"{address[:40]!r} is not an IPv4 address")
    if not _HOST_NAME.fullmatch(name):
        raise ValueError(f"{name[:70]!r} is not a host name; use up to 63 letters, digits and hyphens")
    return {"mac": octets.hex(":"), "address": str(ipv4 or ""), "name": name}


def write(file: TextIO, headings: Sequence[str], rows: Iterable[Sequence[object]]) -> None:
    """Write RFC 4180 CSV. Text that a spreadsheet would evaluate as a formula gets a leading apostrophe."""
    writer = csv.writer(file)
    writer.writerow(headings)
    writer.writerows([_escape_formula(cell) if isinstance(cell, str) else cell for cell in row] for row in rows)


def _escape_formula(text: str) -> str:
    return _FORMULA.sub(r"\1'", "".join(char if char.isprintable() else "?" for char in text))
