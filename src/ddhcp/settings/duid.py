"""The value type of a DHCPv6 server's DUID."""

from __future__ import annotations

from .addresses import OCTETS
from .value_types import BadValue

MIN_DUID, MAX_DUID = 3, 130  # bytes: a type code, and 1 to 128 more (RFC 8415 11.1)


class _Duid:
    metavar = "DUID"

    def read(self, value: object) -> bytes:
        data = OCTETS.read(value)
        if not MIN_DUID <= len(data) <= MAX_DUID:
            raise BadValue(f"has {len(data)} bytes; a DUID has {MIN_DUID} to {MAX_DUID}")
        return data

    def parse(self, text: str) -> bytes:
        return self.read(text)

    def describe(self) -> str:
        return f"{MIN_DUID} to {MAX_DUID} bytes in hexadecimal"


DUID = _Duid()
