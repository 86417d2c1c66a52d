"""Reads reservations from, and writes tables to, CSV as spreadsheet programs use it."""

from __future__ import annotations

import csv
import io
import re
import time
import unicodedata
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from itertools import islice
from typing import Any, TextIO

from ..console.durations import date_and_time
from ..control_protocol.client_ids import PREFIX
from ..control_protocol.ipv6_subjects import prefix_text, read_prefix
from ..settings.addresses import read_ipv4, read_mac
from ..settings.options import is_option
from ..settings.toml_syntax import decode
from .connection import CtlError
from .exported_ids import from_cell

MAX_ROWS = 32_768  # the entries of the shared configuration
MAX_ERRORS = 20  # bad rows that are listed
_MAX_HEADING = 40  # characters quoted
_MAX_TITLE_ROWS = 100
_MAX_LABEL = 64  # characters of a name that becomes a label
_DELIMITERS = ",;\t|"
# Column headings, lower-cased and without accents or punctuation. Earlier patterns win.
_HEADINGS = {
    "mac": (r"(client|device|host)?(mac|hw|hardware|ethernet|physical)(ad+r(es+e?)?|id)?|adressemac", "clientid"),
    "client_id": ("clientid(entifier)?",),
    "address": (r"(fixed|static|reserved)?ip(v4)?(ad+r(es+e?)?)?|adresseip", r"(fixed|reserved)?ad+res+e?"),
    "name": (
        "host(name|naam)|nomdh?ote|nomhote|nombredehost|nomehost",
        "(dns|device|client|computer|machine|pc|gerate|geraete|rechner)?name",
        "host|device|client|computer|rechner|gerat|nom|nombre|nome|naam",
    ),
    "label": ("label|(friendly|display)name|bezeichnung|libelle",),
    "subnet": ("subnet",),
    "boot_file": ("boot(file)?(file)?name|bootfile",),
    "next_server": ("nextserver|bootserver",),
    "server_name": ("bootservername",),
    "classes": ("(client)?classes",),
}
# The further columns of an export, each only if a host has a value for it.
_DETAILS = {
    "label": "label", "subnet": "subnet", "boot_file": "boot-file", "next_server": "next-server",
    "server_name": "boot-server-name", "classes": "classes",
}  # fmt: skip
_OPTION = "option "  # with an option's name, the heading of its column
_SUPPRESSED = "(none)"  # an option that the host does not inherit; an empty cell changes nothing
_ENDED = ("released", "expired", "kept")  # states in an export of leases
_LEASE_HEADINGS = ("address", "mac", "name", "state", "node", "vendor", "expires")
_UNUSED = ("declined", "offered")
_HOST_NAME = re.compile(r"[!-~]{0,63}")
_PLACEHOLDER = re.compile(
    r"[*?._/\u2013\u2014-]+|[(<\[]?(#?n/a|n\.a\.|none|null|unknown|no name)[)>\]]?", re.IGNORECASE
)
_MAC_IN_TEXT = re.compile(r"\b[0-9a-f]{2}([:-][0-9a-f]{2}){5}\b", re.IGNORECASE)
_JOINERS = "\u200c\u200d"  # invisible, but part of Persian words and of emoji
_FORMULA_START = "=+-@\uff1d\uff0b\uff0d\uff20"  # also in full width
# A program that splits at another delimiter than ours starts a new cell there.
_FORMULA = re.compile(f'(^|[{_DELIMITERS}])(?=[\\s"]*[{re.escape(_FORMULA_START)}])')
_ESCAPE = re.compile(f"([{_DELIMITERS}])'(?=[\\s\"]*[{re.escape(_FORMULA_START)}])")

Row = tuple[int, list[str]]  # its number in the spreadsheet, and its cells


@dataclass(frozen=True, slots=True)
class Sheet:
    """The reservations in a CSV file, and the columns and rows with content that was not read."""

    hosts: list[dict[str, Any]]
    ignored_columns: list[str]
    ignored_rows: list[str]


@dataclass(frozen=True, slots=True)
class _Layout:
    columns: dict[str, int]  # the position of each field and option
    headings: list[str]
    first_row: int  # the number of the first data row


def read_reservations(data: bytes, source: str) -> Sheet:
    """Parse CSV rows of MAC address, IP address, name and more. Raises :class:`CtlError` naming the bad rows."""
    layout, rows, outside = _find_table(_text(data, source), source)
    columns = layout.columns
    if (at := columns.get("subnet")) is not None and not any("/" in _cell(cells, at) for _, cells in rows):
        del columns["subnet"]  # many spreadsheets have a mask or a VLAN's name there
    if "client_id" in columns and all(read_mac(_cell(cells, columns["mac"])) for _, cells in rows):
        del columns["client_id"]  # needed only by hosts without a MAC address
    hosts = []
    errors = []
    unread = {*outside, *(number for number, _ in rows)}
    first_use: dict[str, int] = {}
    for number, cells in _current(layout, rows):
        fields = {name: _cell(cells, at) for name, at in columns.items()}
        if not any(fields.values()):
            if _has_mac(cells):
                errors.append(
                    f"{source}: row {number}: the MAC address is not in its column; use the header's delimiter"
                )
            continue
        unread.remove(number)
        try:
            host = _host(fields)
            if host["address"] and (other := first_use.setdefault(host["address"], number)) != number:
                raise ValueError(f"{host['address']} is also in row {other}")
            hosts.append(host | {"place": f"row {number}"})
        except ValueError as error:
            errors.append(f"{source}: row {number}: {error}")
    if errors:
        raise CtlError("\n".join((*errors[:MAX_ERRORS], f"nothing was imported; bad rows: {len(errors)}")))
    return Sheet(hosts, _ignored_columns(layout, rows), _shortened(list(map(str, sorted(unread)))))


def _cell(cells: list[str], at: int) -> str:
    return cells[at] if at < len(cells) else ""


def _has_mac(cells: list[str]) -> bool:
    return any(_MAC_IN_TEXT.search(cell) or (read_mac(cell.lstrip("#")) and not read_ipv4(cell)) for cell in cells)


def _shortened(names: list[str]) -> list[str]:
    return [*names[:MAX_ERRORS], f"{len(names) - MAX_ERRORS} more"] if names[MAX_ERRORS:] else names


def _current(layout: _Layout, rows: list[Row]) -> list[Row]:
    """If the rows are an export of leases, keep the running leases, and the last of each device without one."""
    if tuple(layout.headings[: len(_LEASE_HEADINGS)]) != _LEASE_HEADINGS:
        return rows
    running: list[Row] = []
    ended: dict[tuple[str, bool], Row] = {}
    served = set()
    for row in rows:
        address, mac, _, state = (*row[1], "", "", "")[:4]
        if state in _ENDED:
            ended[mac, ":" in address] = row
        elif state not in _UNUSED and (mac or ":" not in address):  # a DHCPv6 client's MAC address may be unknown
            running.append(row)
            served.add((mac, ":" in address))
    return sorted((*running, *(row for device, row in ended.items() if device[0] and device not in served)))


def _ignored_columns(layout: _Layout, rows: list[Row]) -> list[str]:
    filled = {at for _, cells in rows for at, cell in enumerate(cells) if cell}
    headings = dict(enumerate(layout.headings))
    ignored = sorted(filled - set(layout.columns.values()))
    return _shortened([headings.get(at, "")[:_MAX_HEADING] or f"column {at + 1}" for at in ignored])


def _text(data: bytes, source: str) -> str:
    if data.startswith((b"PK\x03\x04", b"\xd0\xcf\x11\xe0")):
        raise CtlError(f"{source} is a spreadsheet document; save it as CSV first")
    try:
        return decode(data)
    except UnicodeDecodeError:
        return data.decode("cp1252", "replace")  # Excel's plain "CSV"


def _rows(text: str, delimiter: str, source: str) -> Iterator[Row]:
    """Yield the rows that are not empty."""
    reader = csv.reader(io.StringIO(text, newline=""), delimiter=delimiter, skipinitialspace=True)
    try:
        for number, cells in enumerate(reader, 1):
            if any(cells) and any(stripped := [_unescape_formula(cell.strip()) for cell in cells]):
                yield number, stripped
    except csv.Error as error:
        raise CtlError(f"{source}: line {reader.line_num}: {error}; is a quote missing?") from None


def _find_table(text: str, source: str) -> tuple[_Layout, list[Row], list[int]]:
    """Detect the CSV delimiter and the columns from the first rows.

    Return the layout, the data rows, and the numbers of the titles and comments that mention a MAC address.
    """
    layouts = {each: _layout(list(islice(_rows(text, each, source), _MAX_TITLE_ROWS))) for each in _DELIMITERS}
    delimiter, layout = max(layouts.items(), key=lambda each: len(each[1].columns))
    if not layout.columns:
        raise CtlError(f"{source}: found no column of MAC addresses; use the headings mac, address and name")
    body = (row for row in _rows(text, delimiter, source) if _is_data(row, layout))
    rows = list(islice(body, MAX_ROWS))
    if excess := sum(1 for _ in body):
        raise CtlError(f"{source} has {MAX_ROWS + excess:,} rows; the limit is {MAX_ROWS:,}")
    for number, cells in rows:
        if any(read_mac(part) for cell in cells if "\n" in cell for part in re.split(f"[\n{_DELIMITERS}]", cell)):
            raise CtlError(f"{source}: row {number}: a cell contains further rows; is a quote missing?")
    outside = (row for row in _rows(text, delimiter, source) if not _is_data(row, layout))
    return layout, rows, [number for number, cells in outside if _has_mac(cells)]


def _is_data(row: Row, layout: _Layout) -> bool:
    return row[0] >= layout.first_row and not _is_comment(row)


def _is_comment(row: Row) -> bool:
    first = row[1][0]
    return first.startswith("#") and not first[1:].isdigit() and "\n" not in "".join(row[1])


def _layout(rows: list[Row]) -> _Layout:
    """Identify CSV columns by heading, or else by the first data row."""
    layout = _Layout({}, [], 0)
    for position, (number, cells) in enumerate(rows):
        by_content = _columns_by_content(cells)
        if "mac" in by_content:
            if not layout.columns:  # an earlier row with an address in the same column is a data row with a bad MAC
                at = by_content.get("address", -1)
                earlier = (n for n, above in rows[:position] if _columns_by_content(above).get("address") == at)
                return _Layout(by_content, [], next(earlier, number))
            if "address" in by_content and by_content["address"] not in layout.columns.values():
                layout.columns.setdefault("address", by_content["address"])
            break
        if "mac" in (by_heading := _columns_by_heading(cells)):
            layout = _Layout(by_heading, cells, number + 1)
    return layout


def _columns_by_heading(cells: Sequence[str]) -> dict[str, int]:
    headings = [re.sub(r"\(.*\)|[^a-z0-9]", "", unicodedata.normalize("NFKD", cell).lower()) for cell in cells]
    columns: dict[str, int] = {}
    for name, patterns in _HEADINGS.items():
        for pattern in patterns:
            for at, heading in enumerate(headings):
                if re.fullmatch(pattern, heading):
                    columns.setdefault(name, at)
    for at, cell in enumerate(cells):
        if (found := re.fullmatch(r"option[ :_-]+(\S+)", cell.lower())) and is_option(found[1]):
            columns.setdefault(_OPTION + found[1], at)
    return columns


def _columns_by_content(cells: Sequence[str]) -> dict[str, int]:
    columns: dict[str, int] = {}
    for at, cell in enumerate(cells):
        is_address = re.fullmatch(r"\d+(\.\d+){3}", cell) or read_prefix(cell)
        kind = "address" if is_address else "mac" if read_mac(cell) else "name"
        if kind != "name" or not cell.isdigit():
            columns.setdefault(kind, at)
    return columns


def _host(fields: Mapping[str, str]) -> dict[str, Any]:
    identifiers = _identifiers(fields["mac"], fields.get("client_id", ""))
    address = fields.get("address", "")
    name = fields.get("name", "")
    if _PLACEHOLDER.fullmatch(name):
        name = ""
    ipv4 = read_ipv4(address)
    ipv6 = read_prefix(address)
    if address and ipv4 is None and ipv6 is None:
        raise ValueError(f"{address[:40]!r} is not an {'IPv6' if ':' in address else 'IPv4'} address")
    host: dict[str, Any] = {each: fields[each] for each in _DETAILS if fields.get(each)}
    if not _HOST_NAME.fullmatch(name):
        host = {"label": name[:_MAX_LABEL]} | host
        name = ""
    if "classes" in host:
        host["classes"] = [each.strip() for each in re.split("[,;]", host["classes"]) if each.strip()]
    if options := {key.removeprefix(_OPTION): x for key, x in fields.items() if x and key.startswith(_OPTION)}:
        host["set_options"] = {key: "" if value == _SUPPRESSED else value for key, value in options.items()}
    return host | identifiers | {"address": prefix_text(ipv6) if ipv6 else str(ipv4 or ""), "name": name}


def _identifiers(text: str, client_id: str) -> dict[str, object]:
    """Read a cell of MAC addresses, or else the client identifier, which may be the same cell."""
    parts = [text] if read_mac(text) else re.findall(r"[^\s,;]+", text)
    macs = [mac.hex(":") for each in parts if not read_ipv4(each) and (mac := read_mac(each))]
    if macs and len(macs) == len(parts):
        return _device(macs)
    if not client_id or text not in ("", client_id):
        raise ValueError(f"{text[:40]!r} is not a MAC address; write it as 02:00:5e:10:00:01")
    hardware, client_ids = from_cell(client_id)
    return {"mac": hardware.hex(":")} if hardware else _device([each.hex(":") for each in client_ids], PREFIX)


def _device(names: list[str], prefix: str = "") -> dict[str, object]:
    first, *others = (prefix + each for each in names)
    return {"mac": first, "also": others} if others else {"mac": first}


def write_reservations(file: TextIO, hosts: Iterable[Mapping[str, Any]], families: Collection[int] = (4,)) -> list[str]:
    """Write the ``hosts`` of the control command ``reservations`` as CSV that can be imported again.

    Each address and prefix of one of ``families`` has a row. Return what was left out, for a warning.
    """
    rows: list[dict[str, str | None]] = []
    unfit = unasked = 0
    for host in hosts:
        if not host["macs"] or host["deny"]:
            unfit += 1
            continue
        ipv6 = [host[name] for name in ("address6", "prefix") if host.get(name)]
        by_family = {4: [host["address"]] if host["address"] or not ipv6 else [], 6: ipv6}
        cells = {"mac": host["macs"][0], "name": host.get("hostname"), **_details(host)}
        rows += [cells | {"address": address} for each in families for address in by_family[each]]
        unasked += 0 if 6 in families else len(ipv6)
    used = {heading for row in rows for heading, cell in row.items() if cell}
    options = sorted(each for each in used if each.startswith(_OPTION))
    headings = ("mac", "address", "name", *(each for each in _DETAILS.values() if each in used), *options)
    write(file, headings, sorted((tuple(map(row.get, headings)) for row in rows), key=str))
    omitted = {
        "host(s) that are denied or have no MAC address": unfit,
        "IPv6 reservation(s), as not asked for": unasked,
    }
    return [f"{number} {what}" for what, number in omitted.items() if number]


def _details(host: Mapping[str, Any]) -> dict[str, str | None]:
    """Return the cells of a host's further columns by heading. An address implies its subnet."""
    subnets = () if host["address"] or host.get("address6") else host.get("subnets", ())
    cells = {**host, "subnet": next(iter(subnets), None), "classes": ", ".join(host.get("classes", ()))}
    options = {_OPTION + name: value or _SUPPRESSED for name, value in host.get("options", {}).items()}
    return {heading: cells.get(name) for name, heading in _DETAILS.items()} | options


def write_leases(file: TextIO, leases: Iterable[Mapping[str, Any]], *, ipv6: bool = False) -> None:
    """Write rows of the swarm's client list as CSV. ``ipv6``: add the columns that DHCPv6 leases need."""
    now = time.time()
    fields = ("address", "mac", "hostname", "state", "node", "maker")
    leases = list(leases)
    more = ("duid", "iaid") * ipv6 + ("label",) * any(row.get("label") for row in leases)
    rows = ([*map(row.get, fields), date_and_time(now + row["expires_in_s"]), *map(row.get, more)] for row in leases)
    write(file, (*_LEASE_HEADINGS, *more), rows)


def write(file: TextIO, headings: Sequence[str], rows: Iterable[Sequence[object]]) -> None:
    """Write RFC 4180 CSV. Text that a spreadsheet would evaluate as a formula gets a leading apostrophe."""
    writer = csv.writer(file)
    writer.writerow(headings)
    writer.writerows([_escape_formula(cell) if isinstance(cell, str) else cell for cell in row] for row in rows)


def _escape_formula(text: str) -> str:
    escaped = _FORMULA.sub(r"\1'", "".join(char if char.isprintable() or char in _JOINERS else "?" for char in text))
    return "'" + escaped if text.startswith("'") else escaped


def _unescape_formula(cell: str) -> str:
    return _ESCAPE.sub(r"\1", cell).removeprefix("'") if "'" in cell else cell
