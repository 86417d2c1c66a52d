"""Search and sort client rows, and add vendor names.

This runs in ``ddhcpctl`` and for the dashboard, to keep the work out of the daemon's event loop.
"""

from __future__ import annotations

import heapq
import re
from collections.abc import Callable, Iterable, Mapping, Sequence
from ipaddress import IPv6Network
from socket import AF_INET, AF_INET6, inet_pton
from typing import TYPE_CHECKING, Any, cast

from ..console.durations import duration
from .client_ids import device_of, identifiers_of, read_identifier
from .ipv6_subjects import read_duid, read_prefix
from .vendors import vendor_of

if TYPE_CHECKING:
    from . import replies

Row = dict[str, Any]

MAX_AMBIGUOUS_LISTED = 5  # addresses listed for an ambiguous name

_SEARCHED = ("address", "hostname", "label", "mac", "maker", "node", "at", "lessor")
_SEARCHED_BY_NAME = tuple(name for name in _SEARCHED if name != "address")
_KEPT = "over, but no other client gets the address until the servers agree"
# Letters that Unicode does not split into a base letter and a mark, and the apostrophe of phones' keyboards.
_UNDECOMPOSED = str.maketrans({"ø": "o", "ł": "l", "đ": "d", "ħ": "h", "ı": "i", "æ": "ae", "œ": "oe", "’": "'"})
FIRST_CURSORS = {4: "0.0.0.1", 6: "0"}  # by family; a list without a cursor would query the peers


def folded(text: str) -> str:
    """Return text without case and accents, as it is searched and sorted."""
    if text.isascii():
        return text.lower()
    import unicodedata  # on demand: small systems lack it

    letters = unicodedata.normalize("NFKD", text).casefold().translate(_UNDECOMPOSED)
    return "".join(each for each in letters if not unicodedata.combining(each))


def _text(name: str) -> Callable[[Row], object]:
    return lambda row: None if row[name] is None else str(row[name]).lower()


def address_order(row: Row) -> int:
    """Return the key that sorts leases by address, those of IPv4 first."""
    address: str = row["address"]
    packed = inet_pton(AF_INET6 if "duid" in row else AF_INET, address.partition("/")[0])  # ``ipaddress`` is slow
    return int.from_bytes(packed, "big")


# Sort keys by column. Rows without a value come last in both directions.
COLUMNS: dict[str, Callable[[Row], object]] = {
    "address": address_order,
    "name": lambda row: folded(row.get("label") or row["hostname"] or "") or None,
    "mac": _text("mac"),
    "maker": _text("maker"),
    "state": _text("state"),
    "node": _text("node"),
    "there": lambda row: row["there_s"],
    "heard": lambda row: row["heard_ago_s"],
    "left": lambda row: row["expires_in_s"],
}


def is_in_order(column: str, *, is_descending: bool) -> bool:
    """Return whether the daemon already sorts clients by ``column``, so that rows can be streamed."""
    return column == "address" and not is_descending


def with_vendor(row: Mapping[str, Any]) -> Row:
    """Add the MAC vendor to a client's lease record, and default the fields that older daemons omit."""
    return {"node": None, "there_s": None, "heard_ago_s": None, **row, "maker": row["mac"] and vendor_of(row["mac"])}


def matcher(text: str) -> Callable[[Row], bool]:
    """Build a client filter that searches IP address, name, MAC address, identifier, vendor and node.

    Case, accents and the separators in MAC addresses and DUIDs do not matter. A whole IPv6 address or prefix also
    finds what it overlaps.
    """
    wanted, prefix, duid = folded(text.strip()), read_prefix(text), read_duid(text)
    identifier = read_identifier(text)
    digits = duid.hex() if duid else re.sub(r"[:.-]", "", wanted)
    # Without separators, a few hex digits could be a word: "face", "cafe".
    is_hardware = len(digits) >= (6 if digits == wanted else 4) and not digits.strip("0123456789abcdef")
    # Many IPv6 addresses contain a short name such as "c1" by chance.
    searched6 = _SEARCHED_BY_NAME if len(wanted) < 4 and wanted.isalnum() and not wanted.isdigit() else _SEARCHED

    def matches(row: Row) -> bool:
        searched = searched6 if "duid" in row else _SEARCHED
        if any(wanted in folded(str(row[name])) for name in searched if row.get(name) is not None):
            return True
        if identifier and "client_id" in row and identifier in identifiers_of(row):
            return True
        if prefix is not None:
            return "duid" in row and prefix.overlaps(IPv6Network(row["address"], strict=False))
        return is_hardware and any(digits in (row.get(name) or "").replace(":", "").lower() for name in ("mac", "duid"))

    return matches if wanted else lambda row: True


class Ranking:
    """Sorts the client list by one column, keeping only the first ``count`` rows to bound memory."""

    def __init__(self, column: str, count: int | None, *, is_descending: bool = False) -> None:
        self._key, self._count = COLUMNS[column], count
        self._address = COLUMNS["address"]
        self._is_descending = is_descending
        self._valued: list[Row] = []
        self._others: list[Row] = []
        self.total = 0
        self.last_wanted: Row | None = None  # no client that sorts after it is within the row limit

    def add(self, rows: Iterable[Row]) -> None:
        """Add clients to the list, discarding those that sort beyond the row limit."""
        for row in rows:
            self.total += 1
            (self._others if self._key(row) is None else self._valued).append(row)
        if self._count is not None and len(self._valued) > 2 * self._count:
            self._valued = self._first(self._count)
            self.last_wanted = self._valued[-1] if self._valued else None
        if self._count is not None:
            del self._others[self._count :]

    def _first(self, count: int) -> list[Row]:
        choose = heapq.nlargest if self._is_descending else heapq.nsmallest
        return choose(count, self._valued, key=lambda row: (self._key(row), self._address(row)))

    def rows(self) -> list[Row]:
        """Return the sorted clients, up to the row limit."""
        rows = [*self._first(len(self._valued)), *self._others]
        return rows if self._count is None else rows[: self._count]


def less_complete(nodes: Row, others: Row) -> Row:
    """Choose between the summaries of the lease queries of both families. Either may be empty."""

    def gaps(summary: Row) -> tuple[bool, ...]:
        return (bool(summary), *(bool(summary.get(key)) for key in ("missing", "waiting", "too_many_clients")))

    return max(nodes, others, key=gaps)


def about(explained: replies.LocalExplanation) -> Callable[[Row], bool]:
    """Build a filter for the clients that a ``ddhcpctl explain`` result concerns."""
    if "duid" in explained:
        return name_filter(explained["duid"])
    address, mac = explained.get("address"), explained.get("mac")
    return lambda row: row["mac"] == mac if mac is not None else row["address"] == address


def only_address(explained: replies.LocalExplanation) -> str | None:
    """Return the single address that a ``ddhcpctl explain`` result concerns, or None if there may be others."""
    if explained.get("mac") is None:
        return explained.get("address")
    lease = explained.get("lease")
    return lease["address"] if lease and lease["state"] == "leased" else None


def name_filter(name: str) -> Callable[[Row], bool]:
    """Build a filter for clients with this host name or identifier."""
    if identifier := read_identifier(name):
        return lambda row: identifier in identifiers_of(row)
    wanted = name.strip().lower()
    return lambda row: (row["hostname"] or "").lower() == wanted


def address_of(name: str, called: Sequence[Row]) -> str | None:
    """Return the address of the client named ``name``, or None. Raises ValueError if the name is ambiguous.

    For a client whose lease has ended, that is its MAC address.
    """
    active = [row for row in called if row["state"] == "leased"]
    if called and not active and set(map(device_of, called)) == {called[0]["mac"]}:
        return str(called[0]["mac"])
    called = active or called
    if len(called) > 1:
        raise _ambiguous(name, called)
    return called[0]["address"] if called else None


def duid_of(name: str, called: Sequence[Row]) -> str | None:
    """Return the DUID of the DHCPv6 client named ``name``, or None. Raises ValueError if the name is ambiguous."""
    by_duid = {row["duid"]: row for row in [row for row in called if row["state"] == "leased"] or called}
    if len(by_duid) > 1:
        raise _ambiguous(name, list(by_duid.values()))
    return next(iter(by_duid), None)


def _ambiguous(name: str, called: Sequence[Row]) -> ValueError:
    addresses = ", ".join(row["address"] for row in called[:MAX_AMBIGUOUS_LISTED])
    more = f" and {len(called) - MAX_AMBIGUOUS_LISTED} more" if len(called) > MAX_AMBIGUOUS_LISTED else ""
    return ValueError(f"several clients are called {name!r}: {addresses}{more}; give the address of one")


def ipv6_subjects(subject: str, explained: replies.LocalExplanation, clients: Sequence[Row]) -> list[str]:
    """Return what to look for among the DHCPv6 leases, given the result and IPv4 leases of ``ddhcpctl explain``."""
    exact = explained.get("address6") or explained.get("duid") or explained.get("mac")
    if exact is not None:
        return [exact]
    is_name = subject != explained.get("address")
    return [subject, *(row["mac"] for row in clients)] if is_name else []


def is_own_lease(explained: replies.LocalExplanation) -> bool:
    """Return whether an explanation is about a running lease in the node's own block, to which peers add nothing."""
    lease, block = explained.get("lease"), explained.get("block")
    return bool(lease and block and lease["state"] == "leased" and block["state_name"] == "ours")


def with_location(
    explained: replies.LocalExplanation, clients: Iterable[Row], clients6: Iterable[Row] = ()
) -> replies.Explanation:
    """Add the node that currently serves the client to a ``ddhcpctl explain`` result."""
    found = [row for row in clients if row["node"] is not None or row.get("lessor")]
    found6 = sorted({row["address"]: row for row in clients6}.values(), key=address_order)
    locations = []
    for row in (x for x in (*found, *found6) if not x.get("former_host")):
        who = row.get("label") or row["hostname"] or (row["mac"] or row["duid"] if "duid" in row else device_of(row))
        who += f" ({row['maker']})" if row["maker"] else ""
        if row["state"] != "leased":
            state = _KEPT if row["state"] == "kept" else row["state"]
            locations.append(f"{row['address']} was last leased to {who}; that lease is {state}.")
            continue
        if row["node"] is None:
            lessor = row.get("lessor_name") or row["lessor"]
            locations.append(f"{who} has {row['address']} from {lessor}, which does not report the client's location.")
            continue
        since = "" if row["there_s"] is None else f" for {duration(row['there_s'])}"
        heard = "" if row["heard_ago_s"] is None else f", and was last heard {duration(row['heard_ago_s'])} ago"
        locations.append(f"{who} has {row['address']}. It has been at {row['node']}{since}{heard}.")
    superseded = [
        reason
        for reasons, rows in ((explained.get("if_nowhere", ()), found), (explained.get("if_nowhere6", ()), found6))
        if any(row["state"] == "leased" for row in rows)
        for reason in reasons
    ]
    because = [*locations, *(reason for reason in explained["because"] if reason not in superseded)]
    return {
        **explained,
        "because": because,
        "clients": cast("list[replies.Lease]", found),
        "clients6": cast("list[replies.Lease6]", found6),
    }
