"""Detect addresses that two test clients had at once, from the clients' own records rather than the servers'.

A client holds an address from the ACK until the lease expires, or until a NAK, a release or an ACK for another address.
Power and carrier loss do not end a lease.
"""

import re
import time
from collections import defaultdict
from collections.abc import Iterable
from dataclasses import dataclass, replace
from datetime import UTC, datetime
from pathlib import Path
from typing import Protocol

from ddhcp.core.pool import dotted
from ddhcp.dhcp import DecodeError, Message
from ddhcp.testbed.clients import Clients
from ddhcp.testbed.dhcpclient import LeaseChange

from .mesh import GRANTED

ENDED = ("NAK", "RELEASE", "DECLINE")
# Clients record an ACK with some delay, and dhclient rounds to whole seconds.
TOLERANCE_S = 1.5


class Record(Protocol):
    """A lease event recorded by a client; ``reason`` uses dhclient's names."""

    @property
    def at(self) -> float: ...
    @property
    def reason(self) -> str: ...
    @property
    def address(self) -> str | None: ...
    @property
    def lease_s(self) -> int | None: ...


@dataclass(frozen=True, slots=True)
class LeaseRecord:
    """A lease event from a built-in client or a client's lease file. ``at``: seconds since boot."""

    at: float
    reason: str
    address: str | None
    lease_s: int | None


@dataclass(frozen=True, slots=True)
class LeasePeriod:
    """``client`` held ``address`` from ``since`` until just before ``until``, in seconds since boot."""

    client: str
    address: str
    since: float
    until: float

    def __str__(self) -> str:
        return f"{self.client} held {self.address} from {self.since:.1f} to {self.until:.1f}"


def holdings(client: str, records: Iterable[Record]) -> list[LeasePeriod]:
    """Return the periods in which a client held an address, from its chronological records."""
    held: list[LeasePeriod] = []
    for record in records:
        running = held[-1] if held and held[-1].until > record.at else None
        if record.reason in ENDED and running is not None:
            held[-1] = replace(running, until=record.at)
        elif record.reason in GRANTED and record.address is not None and record.lease_s is not None:
            until = record.at + record.lease_s
            if running is not None and running.address == record.address:  # a renewal
                held[-1] = replace(running, until=until)
                continue
            if running is not None:  # the new address ends the lease of the old one
                held[-1] = replace(running, until=record.at)
            held.append(LeasePeriod(client, record.address, record.at, until))
    return held


def duplicate_assignments(held: Iterable[LeasePeriod], tolerance_s: float = TOLERANCE_S) -> list[str]:
    """Describe each overlap longer than ``tolerance_s`` in which two clients held one address."""
    by_address: dict[str, list[LeasePeriod]] = defaultdict(list)
    for holding in held:
        by_address[holding.address].append(holding)
    duplicates = []
    for periods in by_address.values():
        periods.sort(key=lambda holding: holding.since)
        for number, one in enumerate(periods):
            for other in periods[number + 1 :]:
                shared_s = min(one.until, other.until) - other.since
                if one.client != other.client and shared_s > tolerance_s:
                    duplicates.append(f"{one}, and {other}: {shared_s:.1f} s of overlap")
    return duplicates


# --- sources of lease events ---


def builtin_client_records(changes: Iterable[LeaseChange]) -> list[LeaseRecord]:
    """Convert a built-in client's events from monotonic time to boot time."""
    monotonic_to_boot_s = time.clock_gettime(time.CLOCK_BOOTTIME) - time.monotonic()
    return [LeaseRecord(c.at + monotonic_to_boot_s, c.reason, dotted(c.address), c.lease_s) for c in changes]


def client_holdings(clients: Clients) -> list[LeasePeriod]:
    """Return the periods in which each test client held an address, from their hook events and lease files."""
    held = []
    for number in clients.numbers():
        directory = clients.directory(number)
        name = f"client {number}"
        held += holdings(name, clients.events(number))
        held += dhclient_file(name, directory / "dhclient.leases")
        held += dhcpcd_file(name, directory / "dhcpcd" / "eth0.lease")
    return held


_DHCLIENT_LEASE = re.compile(
    r"fixed-address (?P<address>[0-9.]+);.*?option dhcp-lease-time (?P<lease_s>\d+);"
    r".*?expire \d (?P<expire>\d+/\d+/\d+ \d+:\d+:\d+);",
    re.DOTALL,
)


def dhclient_file(client: str, path: Path) -> list[LeasePeriod]:
    """Parse a dhclient lease file (times in UTC). Each lease is held until the next, the last until it expires."""
    if not path.exists():
        return []
    wall_to_boot_s = time.clock_gettime(time.CLOCK_BOOTTIME) - time.time()
    records = []
    for lease in _DHCLIENT_LEASE.finditer(path.read_text()):
        ends_at = datetime.strptime(lease["expire"], "%Y/%m/%d %H:%M:%S").replace(tzinfo=UTC).timestamp()
        lease_s = int(lease["lease_s"])
        records.append(LeaseRecord(ends_at + wall_to_boot_s - lease_s, "BOUND", lease["address"], lease_s))
    return holdings(client, records)


def dhcpcd_file(client: str, path: Path) -> list[LeasePeriod]:
    """Parse a dhcpcd lease file, which contains the last raw ACK."""
    try:
        message = Message.decode(path.read_bytes())
        written_at = path.stat().st_mtime
    except FileNotFoundError, DecodeError:
        return []
    wall_to_boot_s = time.clock_gettime(time.CLOCK_BOOTTIME) - time.time()
    return holdings(
        client, [LeaseRecord(written_at + wall_to_boot_s, "BOUND", dotted(message.yiaddr), message.lease_time_s)]
    )
