"""Read dnsmasq's lease file: expiry, MAC address, IP address, host name and client identifier on each line.

For DHCPv6, the IAID and the DUID take the place of the MAC address and the client identifier (lease.c).

Example: ``1700000000 02:00:00:00:00:01 10.0.0.100 laptop *``, where "*" stands for a missing value.
"""

from __future__ import annotations

import re
from ipaddress import IPv4Address, IPv6Network

from ..model import NO_TEMPORARY, PROGRESS_LINES, ImportModel, Lease, Lease6
from ..name_resolution import note_changed_name
from ..options import is_address, parse_hex
from ..report import Location, Severity
from ..rules import INFINITE_S

_ETHERNET = 1
_EARLIEST_S = 1_000_000_000  # in 2001; smaller values are durations
_NOTHING = "*"
_TEMPORARY = "T"  # before the IAID
_OTHER_LINES = ("duid", "vendorclass", "agent-info")
_EXPIRY = re.compile(r"[0-9]{1,20}")
_HARDWARE_TYPE = re.compile(r"[0-9a-fA-F]{1,2}")


def is_lease(line: str) -> bool:
    """Return whether a line looks like one from a dnsmasq lease file."""
    words = line.split()
    has_address = 4 <= len(words) <= 5 and (is_address(words[2]) or words[2].count(":") > 1)
    return words[:1] == ["duid"] or (has_address and words[0].isdecimal())


def read(text: str, name: str, model: ImportModel, now: float) -> None:
    """Read dnsmasq's lease file. ``now`` is wall-clock time."""
    for number, line in enumerate(text.split("\n"), 1):
        words = line.split()
        if not words or words[0] in _OTHER_LINES:
            continue
        if number % PROGRESS_LINES == 0:
            model.progress(f"{name}: line {number}")
        location = Location(name, number)
        if len(words) == 5 and ":" in words[2] and words[1].startswith(_TEMPORARY):
            model.note(location, words[2], NO_TEMPORARY, Severity.SERVICE)
        elif lease := _lease(words, now):
            model.leases[lease.address] = lease
            note_changed_name(model, location, lease.hostname.decode(), is_reserved=False)
        elif lease6 := _lease6(words, location, now):
            model.dhcp6.leases[lease6.leased] = lease6
            note_changed_name(model, location, lease6.hostname.decode(), is_reserved=False)
        else:
            model.note(location, "", "malformed lease, skipped", Severity.SERVICE)


def _lease6(words: list[str], location: Location, now: float) -> Lease6 | None:
    """Parse the words of a DHCPv6 lease. Return None if they are something else."""
    if len(words) != 5 or not _EXPIRY.fullmatch(words[0]):
        return None
    end, iaid, address, hostname, duid = words
    try:
        leased = IPv6Network((address, 128))
        name = b"" if hostname == _NOTHING else hostname.encode()
        return Lease6(location, leased, parse_hex(duid) or b"", int(iaid), _end(int(end), now), name)
    except ValueError:
        return None


def _end(seconds: int, now: float) -> float | None:
    """Convert the first field to Unix time, or to None for an infinite lease."""
    if seconds in (0, INFINITE_S):
        return None
    is_duration = seconds < _EARLIEST_S  # builds for machines without a clock store the lease time
    return now + seconds if is_duration else seconds


def _lease(words: list[str], now: float) -> Lease | None:
    """Parse the words of a DHCPv4 lease. Return None if they are something else."""
    if not 4 <= len(words) <= 5 or not _EXPIRY.fullmatch(words[0]):
        return None
    end, hardware, address, hostname = words[:4]
    client_id = words[4] if len(words) == 5 else _NOTHING
    kind, dash, rest = hardware.rpartition("-")  # a hardware type other than Ethernet is a prefix, as in "06-"
    octets = parse_hex(rest) if rest else b""
    identifier = parse_hex(client_id) if client_id != _NOTHING else b""
    if octets is None or identifier is None or len(octets) > 16 or (dash and not _HARDWARE_TYPE.fullmatch(kind)):
        return None
    try:
        given = IPv4Address(address)
    except ValueError:
        return None
    return Lease(
        given, int(kind, 16) if dash else _ETHERNET, octets, identifier, _end(int(end), now),
        b"" if hostname == _NOTHING else hostname.encode(),
    )  # fmt: skip
