"""IPv6 prefixes and address ranges. Addresses are 128-bit integers."""

from __future__ import annotations

import struct
from dataclasses import dataclass
from typing import Final

from ..errors import ConfigError

BITS: Final = 128
_GROUPS: Final = struct.Struct("!8H")


def address_text(address: int) -> str:
    """Format an IPv6 address as RFC 5952 recommends."""
    text = ":%x:%x:%x:%x:%x:%x:%x:%x:" % _GROUPS.unpack(address.to_bytes(16, "big"))  # noqa: UP031
    if ":0:0:" not in text:  # ``ipaddress`` takes several times as long, and every lease logs an address
        return text[1:-1]
    zeros = ":0:0:"
    while zeros + "0:" in text:
        zeros += "0:"
    before, _, after = text.partition(zeros)
    return f"{before[1:]}::{after[:-1]}"


def lease_text(address: int, length: int) -> str:
    """Format what an IA holds: an address, or a delegated prefix with its length."""
    return address_text(address) if length == BITS else f"{address_text(address)}/{length}"


@dataclass(frozen=True, slots=True)
class Prefix:
    """An IPv6 prefix; a single address is one of length 128."""

    first: int
    length: int = BITS

    def __post_init__(self) -> None:
        if not 0 <= self.length <= BITS or not 0 <= self.first < 1 << BITS:
            raise ConfigError(f"prefix length /{self.length} is not between /0 and /{BITS}")
        if self.first & ((1 << (BITS - self.length)) - 1):
            raise ConfigError(f"{self} has bits set beyond its length; write the prefix's first address")

    def __contains__(self, address: int) -> bool:
        return not (address ^ self.first) >> (BITS - self.length)

    @property
    def last(self) -> int:
        """The last address of the prefix."""
        return self.first | ((1 << (BITS - self.length)) - 1)

    def overlaps(self, other: Prefix) -> bool:
        """Return whether the two prefixes have an address in common."""
        return other.first in self or self.first in other

    def __str__(self) -> str:
        return lease_text(self.first, self.length)


@dataclass(frozen=True, slots=True)
class Range6:
    """IPv6 addresses from ``first`` to ``last``, both included."""

    first: int
    last: int

    def __post_init__(self) -> None:
        if self.first > self.last:
            raise ConfigError(f"range {self} ends before it begins; write the lower address first")

    def __contains__(self, address: int) -> bool:
        return self.first <= address <= self.last

    def __str__(self) -> str:
        return f"{address_text(self.first)}-{address_text(self.last)}"
