"""Read ISC dhcpd's lease file (dhcpd.leases(5)), an append-only log with times in UTC."""

from __future__ import annotations

from datetime import UTC, datetime
from ipaddress import IPv4Address

from ..model import PROGRESS_LINES, ImportModel, Lease
from ..options import parse_hex
from ..report import Location, Severity
from .syntax import Quoted, Statement, parse

_TYPES = {"ethernet": 1, "token-ring": 6, "fddi": 8, "infiniband": 32}
_ENDED = ("free", "backup", "expired", "released", "reset")


def read(text: str, name: str, model: ImportModel, now: float) -> list[Statement]:
    """Read dhcpd.leases, and return the host declarations added through OMAPI. ``now`` is wall-clock time."""
    hosts: dict[str, Statement] = {}
    for number, statement in enumerate(parse(text, name)):
        if number % PROGRESS_LINES == 0:
            model.progress(f"{name}: line {statement.line}")
        if statement.words[:1] == ["lease"] and statement.block is not None:
            try:
                lease = _lease(statement.words[1], statement.block, now)
            except (ValueError, IndexError, OverflowError):
                model.note(Location(name, statement.line), "", "malformed lease, skipped", Severity.SERVICE)
                continue
            model.leases[lease.address] = lease
        elif statement.words[:1] == ["host"] and len(statement.words) == 2 and statement.block is not None:
            hosts.pop(statement.words[1], None)
            if all(each.words != ["deleted"] for each in statement.block):
                hosts[statement.words[1]] = statement
    return list(hosts.values())


def _lease(address: str, block: list[Statement], now: float) -> Lease:
    hardware, kind, client_id, hostname, state = b"", 1, b"", b"", "active"
    ends_at: float | None = 0.0
    for each in block:
        words = each.words
        if words[0] == "ends":
            ends_at = _parse_expiry(words)
        elif words[:2] == ["binding", "state"]:
            state = words[2]
        elif words[0] == "hardware":
            kind, hardware = _TYPES.get(words[1], 0), parse_hex(words[2]) or b""
        elif words[0] == "uid":
            client_id = words[1].encode("latin-1") if isinstance(words[1], Quoted) else parse_hex(words[1]) or b""
        elif words[0] == "client-hostname":
            hostname = words[1].encode("latin-1", "replace")
    if state in _ENDED:
        ends_at = min(ends_at or 0.0, now)
    return Lease(IPv4Address(address), kind, hardware, client_id, ends_at, hostname, is_declined=state == "abandoned")


def _parse_expiry(words: list[str]) -> float | None:
    """Parse ``ends never``, ``ends epoch SECONDS`` or ``ends WEEKDAY YYYY/MM/DD HH:MM:SS``."""
    if words[1] == "never":
        return None
    if words[1] == "epoch":
        return float(int(words[2]))
    return datetime.fromisoformat(f"{words[2].replace('/', '-')}T{words[3]}").replace(tzinfo=UTC).timestamp()
