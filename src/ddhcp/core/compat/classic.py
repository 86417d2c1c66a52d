"""Accommodate classic nodes, which run the C daemon ddhcpd: detection, timing, byte order and counter names."""

from __future__ import annotations

import math
from typing import Final

from ...swarm import AddressOrder
from ..pool import Pool

CLASSIC_NEWCOMER_FACTOR: Final = 2.4  # refreshes per block timeout: a starting classic node listens for only one
CLASSIC_LEASE_S: Final = 300  # by default a classic owner holds a renewed address for this long, plus 10 s
CLASSIC_COUNTS_S: Final = 3600.0  # classic nodes are assumed present for this long after the last one was seen
UNKNOWN_COUNTS_S: Final = 120.0  # an unidentified peer counts as classic for this long

# In the order in which the classic control tool prints them.
CLASSIC_COUNTERS = (
    *(f"mcast.{n}" for n in ("recv_pkg", "send_pkg", "recv_byte", "send_byte", "send_updateclaim", "recv_updateclaim")),
    *(f"mcast.{n}" for n in ("send_inquire", "recv_inquire")),
    *(f"direct.{n}" for n in ("recv_pkg", "send_pkg", "recv_byte", "send_byte")),
    *(f"direct.{d}_{n}" for n in ("renewlease", "leaseack", "leasenak", "release") for d in ("recv", "send")),
    *(f"dhcp.{n}" for n in ("recv_pkg", "send_pkg", "recv_byte", "send_byte", "recv_discover", "send_offer")),
    *(f"dhcp.{n}" for n in ("recv_request", "send_ack", "send_nak", "recv_release")),
)


class ClassicPresence:
    """Tracks whether the swarm may contain classic (ddhcpd) nodes. ``seen_at``: when one last sent a message."""

    def __init__(self) -> None:
        self.seen_at = -math.inf
        self._unidentified: dict[bytes, float] = {}  # time of the last message by address, the latest last

    def note_message(self, address: bytes, is_classic: bool, now: float) -> None:
        """Record a message from a peer that has sent no peer discovery message (HELLO).

        ``is_classic``: it has ignored all requests for one.
        """
        self._unidentified.pop(address, None)
        if is_classic:
            self.seen_at = now
        else:
            self._unidentified[address] = now

    def forget(self, address: bytes) -> None:
        """Stop counting a peer as one that may run the C daemon ddhcpd."""
        self._unidentified.pop(address, None)

    def is_present(self, now: float) -> bool:
        """Return whether a classic (ddhcpd) or unidentified peer was seen recently."""
        unidentified_at = next(reversed(self._unidentified.values()), -math.inf)
        return now - self.seen_at < CLASSIC_COUNTS_S or now - unidentified_at < UNKNOWN_COUNTS_S


def guess_byte_order(address: int, pool: Pool, attempt: int) -> AddressOrder:
    """Return the byte order in which to send an address to a peer whose host byte order is unknown.

    Attempts alternate, unless the swapped address is in the pool too and the peer could act on the wrong one.
    """
    is_ambiguous = int.from_bytes(address.to_bytes(4, "little"), "big") in pool
    return AddressOrder.LITTLE if attempt % 2 or is_ambiguous else AddressOrder.BIG


def classic_lease_s(requested_s: int, default_s: int) -> int:
    """Return the lease time covered by a ddhcpd peer's renewal approval (LEASEACK), which only echoes the request."""
    return min(requested_s, default_s, CLASSIC_LEASE_S)
