"""The columns of the lists of leases: in the terminal, in CSV files, and as sort keys of ``ddhcpctl`` and the API.

A new column goes into ``_IN_EVERY_LIST``. Programs read these lists, so the other headings and their order stay.
"""

from collections.abc import Mapping
from typing import Any
lazy from datetime import datetime

from .client_search import address_order, folded, port_of
from .columns import VERY_WIDE, WIDE, Cell, Column, sort_keys, value_of
lazy from ..console.durations import date_and_time, duration, expiry, is_endless
lazy from .client_ids import device_of
lazy from .ports import ids_of
lazy from .vendors import vendor_text

Row = Mapping[str, Any]

HERE = "here"
_VENDOR_CHARACTERS = 12
_DUID_END = 14  # characters; the end differs most between clients
_WIDE6 = 150  # an IPv6 address takes half of a usual terminal
_JOINERS = "\u200c\u200d"  # invisible, but part of Persian words and of emoji


def _text_order(*fields: str) -> Cell:
    """Return the key that sorts by the first of these fields that has a value."""
    return lambda row: folded(next(filter(None, map(row.get, fields)), "")) or None


def display_name(label: str | None, hostname: str | None) -> str | None:
    return f"{label} ({hostname})" if label and hostname and label != hostname else label or hostname


def _with_denial(name: str | None, row: Row) -> str | None:
    return f"{name or ''} (denied)".lstrip() if row.get("denied") else name


def _client_name(row: Row) -> str | None:
    return _with_denial(row.get("label") or row["hostname"] or device_of(row), row)


def _both_names(row: Row) -> str | None:
    return _with_denial(display_name(row.get("label"), row["hostname"]), row)


def _exported_name(row: Row) -> str:
    return "".join(char if char.isprintable() or char in _JOINERS else "?" for char in row.get("hostname") or "")


def _vendor(row: Row) -> str | None:
    return vendor_text(row["mac"], row["maker"] and row["maker"][:_VENDOR_CHARACTERS].strip())


def _last_server(row: Row) -> str | None:
    """Name the server at which the client last renewed, or else the server that owns the lease's block."""
    here = HERE if row.get("node") else None
    return row.get("at_name") or row.get("at") or row.get("lessor_name") or row.get("lessor") or here


def _time_left(row: Row) -> str:
    """Format the time until a lease ends, after "<" if that is only an upper limit."""
    return ("<" if row.get("at_most") else "") + expiry(row["expires_in_s"])


def _time_left_if_held(row: Row) -> str | None:
    return _time_left(row) if row["state"] in ("leased", "offered", "kept", "declined") else None


def _time_left_or_state(row: Row) -> str:
    return _time_left(row) if row["state"] == "leased" else str(row["state"])


def _connected(row: Row) -> str:
    return duration(row["there_s"] if row["state"] == "leased" else None)


def precision(row: Row) -> str:
    """Say whether the end of a lease, or of a period of the history, is only an upper limit."""
    return "at most" if row.get("at_most") else "exact"


def _has_end(row: Row) -> bool:
    return "expires_in_s" in row and not is_endless(row["expires_in_s"])


def _end(row: Row) -> str | None:
    if _has_end(row):
        return date_and_time(row["expires_at"])
    return "never" if "expires_in_s" in row else None


def _zone(row: Row) -> str | None:
    return datetime.fromtimestamp(row["expires_at"]).astimezone().strftime("UTC%:z") if _has_end(row) else None


PORT = Column(
    "port",
    port_of,
    is_optional=True,
    in_csv=(
        Column("circuit-id", lambda row: ids_of(port_of(row))[0]),
        Column("remote-id", lambda row: ids_of(port_of(row))[1]),
    ),
)
_IN_EVERY_LIST = (PORT,)
_ADDRESS = Column("address", value_of("address"), 15, sort=("address", address_order))
_MAC = Column("MAC address", value_of("hardware_address"), 17, sort=("mac", _text_order("mac")))
_STATE = Column("state", value_of("state"), 8, sort=("state", value_of("state")))
_EXPIRES = Column("expires", _time_left_or_state, 8, is_number=True, sort=("left", value_of("expires_in_s")))
_DUID = Column("duid", value_of("duid"))
_IAID = Column("iaid", value_of("iaid"))

CLIENTS = (
    _ADDRESS,
    Column("name", _client_name, 16, sort=("name", _text_order("label", "hostname"))),
    Column("vendor", _vendor, 15, gives_way=True, sort=("maker", _text_order("maker"))),
    Column("server", value_of("node"), 12, sort=("node", _text_order("node"))),
    _EXPIRES,
    Column(
        "seen", lambda row: duration(row["heard_ago_s"]), 7, is_number=True, sort=("heard", value_of("heard_ago_s"))
    ),
    _MAC._replace(min_terminal=WIDE),
    Column("connected", _connected, 0, is_number=True, min_terminal=VERY_WIDE, sort=("there", value_of("there_s"))),
    *_IN_EVERY_LIST,
)
OF_THIS_SERVER = (
    _ADDRESS,
    _MAC,
    _STATE,
    _EXPIRES._replace(cell=_time_left_if_held, width=7),
    Column("server", _last_server, 24),
    Column("name", _both_names, 0),
    *_IN_EVERY_LIST,
)
CLIENTS6 = (
    _ADDRESS._replace(heading="address or prefix", width=39),
    Column("client", lambda row: row["hostname"] or row["mac"] or f"..{row['duid'][-_DUID_END:]}", 17),
    Column("server", lambda row: row["node"] or row["lessor_name"] or row["lessor"], 10),
    _EXPIRES,
    Column("MAC address", value_of("mac"), min_terminal=_WIDE6),
    _DUID._replace(heading="DUID", min_terminal=_WIDE6),
    *_IN_EVERY_LIST,
)
SORT_KEYS = sort_keys((*CLIENTS, *OF_THIS_SERVER))

# An import knows an export of leases by these headings.
FIRST_EXPORTED = (
    _ADDRESS,
    Column("mac", value_of("mac")),
    Column("name", _exported_name),
    Column("state", lambda row: "denied" if row.get("denied") else row["state"]),
    Column("node", value_of("node")),
    Column("vendor", value_of("maker")),
    Column("expires", _end),
)


def exported(*, ipv6: bool) -> list[Column]:
    """Return the columns of a CSV file. Its rows need "expires_at", a Unix time, unless they are of no lease."""
    return [
        *FIRST_EXPORTED,
        *((_DUID, _IAID) if ipv6 else ()),
        Column("label", value_of("label"), is_optional=True),
        Column("zone", _zone),
        Column("precision", lambda row: precision(row) if _has_end(row) else None),
        *(each for column in _IN_EVERY_LIST for each in column.in_csv or (column,)),
    ]
