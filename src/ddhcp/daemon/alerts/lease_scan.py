"""Read all leases that a node stores in small batches, so that the event loop serves clients in between."""

from ...core import Node
from ...core.pool import FIRST_SLOT
from ...core.records import StoredLease


class LeaseScan:
    """A pass over the node's own leases and its copies of others, first for IPv4 and then for DHCPv6."""

    def __init__(self, node: Node) -> None:
        self._node = node
        self._cursors: list[tuple[int, bool]] = []  # from which address or slot, and whether among the copies

    @property
    def is_running(self) -> bool:
        """Whether a pass has begun, and has more to read."""
        return bool(self._cursors)

    def start(self) -> None:
        """Begin a pass."""
        self._cursors = [(first, copies) for first in (FIRST_SLOT, 0) for copies in (True, False)]

    def cancel(self) -> None:
        """End any pass."""
        self._cursors = []

    def next_batch(self, limit: int) -> list[StoredLease]:
        """Return up to ``limit`` further leases of a running pass. A batch may be empty before the pass ends."""
        first, copies = self._cursors.pop()
        leases, following = self._node.inspect.leases(first, limit, copies=copies, ipv6=first >= FIRST_SLOT)
        if following is not None:
            self._cursors.append((following, copies))
        return leases
