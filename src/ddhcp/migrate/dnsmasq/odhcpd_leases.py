"""Read the lease file of OpenWrt's odhcpd: a hosts file with each lease in a comment (statefiles.c)."""

from __future__ import annotations

import re
from ipaddress import IPv4Address

from ..model import ImportModel, Lease
from ..options import parse_hex

_ETHERNET = 1
_SIGNATURE = re.compile(r"^# \S+ [0-9a-f:]+ (?:ipv4|[0-9a-f]+) \S+ -?[0-9]+ [0-9a-f]+ [0-9]+( |$)", re.MULTILINE)
_LEASE = re.compile(
    r"^# \S+ (?P<mac>[0-9a-f:]+) ipv4 (?P<name>\S+) (?P<end>-?[0-9]+) (?P<address>[0-9a-f]{1,8}) 32( |$)", re.MULTILINE
)
_ESCAPED = re.compile(rb"\\x([0-9a-f]{2})")
_BROKEN = "broken\\x20"  # marks an invalid host name


def is_lease_file(text: str) -> bool:
    """Return whether the text is an odhcpd lease file."""
    return _SIGNATURE.match(text) is not None


def read(text: str, model: ImportModel) -> None:
    """Read the DHCPv4 leases from odhcpd's lease file."""
    for found in _LEASE.finditer(text):
        mac, end = parse_hex(found["mac"]), int(found["end"])
        name = found["name"] if found["name"] != "-" and not found["name"].startswith(_BROKEN) else ""
        hostname = _ESCAPED.sub(lambda char: bytes((int(char[1], 16),)), name.encode())
        if mac is not None and len(mac) == 6:
            lease = Lease(
                IPv4Address(int(found["address"], 16)), _ETHERNET, mac, b"", None if end == -1 else end, hostname
            )
            model.leases[lease.address] = lease
