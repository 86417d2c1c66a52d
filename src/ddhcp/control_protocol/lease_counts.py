"""The number of leases that people are shown for a server."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any


def count_leases(found: Mapping[str, Any]) -> tuple[int, int]:
    """Return the numbers of IPv4 and DHCPv6 leases that a node answers for, from its status.

    Partners lease from each other's blocks, so for a partner all stored leases count. For any other node, only the
    leases in its own blocks count.
    """
    if any(peer["partner"] for peer in found.get("redundancy", {}).get("peers", ())):
        return found["redundancy"]["leases"], found["redundancy"].get("leases6", 0)
    ipv6 = found.get("ipv6")
    return found["leases"]["leased"], ipv6["leases"]["leased"] if ipv6 else 0
