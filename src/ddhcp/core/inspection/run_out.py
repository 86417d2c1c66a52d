"""Count the records that still run although their last known ACK has run out (``Lease.client_end``).

Lists show these as kept, so the counts for people leave them out too. Their addresses are neither used nor free. No
decision about an address reads these counts.
"""

from __future__ import annotations

from collections import Counter
from typing import Final

from ...primitives.identifiers import BlockIndex, ScopeNumber
from ..instants import LONG_AGO
from ..state.component import Component, State
from ..state.lease import LEASED

RECOUNT_S_PER_LEASE: Final = 1e-4  # a count reads all leases, so it is cached: for two seconds with 20,000


class RunOutLeases(Component):
    """Counts by block and by scope. A count may lag, and so exceed the table's own."""

    def __init__(self, state: State) -> None:
        super().__init__(state)
        self._by_block: Counter[BlockIndex] = Counter()
        self._by_scope: Counter[ScopeNumber | None] = Counter()
        self._counted_at = LONG_AGO

    def by_block(self, now: float) -> Counter[BlockIndex]:
        """Return the count of each block that has any."""
        self._recount(now)
        return self._by_block

    def in_scope(self, scope: ScopeNumber, now: float) -> int:
        """Return the count among the dynamic addresses of a scope."""
        self._recount(now)
        return self._by_scope[scope]

    def _recount(self, now: float) -> None:
        leases = self._leases
        if now < self._counted_at + RECOUNT_S_PER_LEASE * len(leases):
            return
        self._counted_at = now
        old = [lease for lease in leases if lease.last_ack_at + lease.last_ack_s < now and lease.state is LEASED]
        addresses = [lease.address for lease in old if lease.client_end(now) is not None]
        self._by_block = Counter(map(self._context.pool.index_of, addresses))
        self._by_scope = Counter(map(leases.plan.scope_at, filter(leases.plan.is_dynamic, addresses)))
