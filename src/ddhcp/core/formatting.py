"""How addresses are written for people, logs and hooks."""

from __future__ import annotations

from .pool import dotted


def mac_text(chaddr: bytes) -> str:
    """The first six bytes of a chaddr as classic hooks want them: upper-case hexadecimal with colons."""
    return chaddr[:6].hex(":").upper()


def dotted_or_none(address: int) -> str:
    """An IPv4 address, "-" if there is none."""
    return dotted(address) if address else "-"
