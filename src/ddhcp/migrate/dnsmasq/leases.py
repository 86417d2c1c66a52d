"""Read dnsmasq's lease file: expiry, MAC address, IP address, host name and client identifier on each line."""

from __future__ import annotations

import re
from ipaddress import IPv4Address

from ..model import PROGRESS_LINES, ImportModel, Lease
from ..options import is_address, parse_hex
from ..report import Location, Severity
from ..rules import INFINITE_S

_ETHERNET = 1
_EARLIEST_S = 1_000_000_000  # in 2001; smaller values are durations
_NOTHING = "*"
_EXPIRY = re.compile(r"[0-9]{1,20}")
_HARDWARE_TYPE = re.compile(r"[0-9a-fA-F]{1,2}")


def is_lease(line: str) -> bool:
    """Return whether a line looks like one from a dnsmasq lease file."""
    words = line.split()
    return words[:1] == ["duid"] or (4 <= len(words) <= 5 and words[0].isdecimal() and is_address(words[2]))


def read(text: str, name: str, model: ImportModel, now: float) -> None:
    """Read dnsmasq's lease file. ``now`` is wall-clock time."""
    for number, line in enumerate(text.split("\n"), 1):
        words = line.split()
        if words[:1] == ["duid"]:
            return  # DHCPv6 leases follow
        if not words:
            continue
        if number % PROGRESS_LINES == 0:
            model.progress(f"{name}: line {number}")
        lease = _lease(words, now)
        if lease is None:
            model.note(Location(name, number), "", "malformed lease, skipped", Severity.SERVICE)
        else:
            model.leases[lease.address] = lease


def _lease(words: list[str], now: float) -> Lease | None:
    if not 4 <= len(words) <= 5 or not _EXPIRY.fullmatch(words[0]):
        return None
    end, hardware, address, hostname = words[:4]
    client_id = words[4] if len(words) == 5 else _NOTHING
    kind, dash, rest = hardware.rpartition("-")  # a type, in hexadecimal, only where it is not Ethernet
    octets = parse_hex(rest) if rest else b""
    identifier = parse_hex(client_id) if client_id != _NOTHING else b""
    if octets is None or identifier is None or len(octets) > 16 or (dash and not _HARDWARE_TYPE.fullmatch(kind)):
        return None
    seconds = int(end)
    ends_at: float | None = seconds
    if seconds in (0, INFINITE_S):
        ends_at = None
    elif seconds < _EARLIEST_S:
        ends_at = now + seconds  # builds for machines without a clock store the lease time
    try:
        given = IPv4Address(address)
    except ValueError:
        return None
    return Lease(
        given, int(kind, 16) if dash else _ETHERNET, octets, identifier, ends_at,
        b"" if hostname == _NOTHING else hostname.encode(),
    )  # fmt: skip
