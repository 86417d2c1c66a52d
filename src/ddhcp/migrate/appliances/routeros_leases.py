"""Read the output of RouterOS's ``/ip dhcp-server lease print terse``, or of ``print detail``."""

from __future__ import annotations

import re
from ipaddress import IPv4Address

from ..model import Lease
from ..report import Location, Severity
from .context import Context
from .record import Record
from .routeros_syntax import client_id, duration_s, octets, properties
from .values import mac_address

_ROW_START = re.compile(r"^(?= {0,4}\d+ )", re.MULTILINE)
_PROPERTY = re.compile(r'(?<!\S)[\w-]+=(?:"(?:\\.|[^"\\\n])*"|\S*)')


def read(text: str, name: str, context: Context) -> None:
    """Read the bound leases. Remaining times count from now, so a lease may end late, but never early."""
    line = 1
    for row in _ROW_START.split(text):
        record = properties(_PROPERTY.findall(row), Location(name, line), {})
        line += row.count("\n")
        if record.text("status") == "bound":
            with context.reporting(record, f"lease {record.text('address')}", Severity.SERVICE):
                lease = _lease(record, context.now)
                context.model.leases[lease.address] = lease


def _lease(record: Record, now: float) -> Lease:
    address, mac, identifier = (
        record.text(f"active-{key}") or record.text(key) for key in ("address", "mac-address", "client-id")
    )
    left = record.text("expires-after")
    name = octets(record.text("host-name"))
    ends_at = now + duration_s(left) if left else None
    return Lease(IPv4Address(address), 1, mac_address(mac), client_id(identifier), ends_at, name)
