"""Forget a departed device once the retention time of the lease history has passed.

A *forgotten* binding has lost its name and its port, and no query shows it (``Lease.is_listed``). It keeps the identity
that lets a returning device have its address.

Each node decides alone, by when it saw the lease end. A member's record has no age, so a binding that this node knows
only as an ended one is forgotten from the start, and no record brings a name back.
"""

from typing import Final

from ...primitives.identifiers import Address
from ..instants import LONG_AGO
from ..state.component import Component, State
from ..state.lease import KEPT, Lease, is_taken
from .record_publisher import Publisher

WITHOUT_HISTORY_S: Final = 86400  # the retention time while the history is off
MAX_INTERVAL_S: Final = 3600.0  # between two passes over all bindings, so that their writes share a commit
PASSES: Final = 10  # within a short retention time
PER_STEP: Final = 500  # bindings, since ACKs wait for their commit
STEP_S: Final = 0.1


def pass_interval_s(retention_s: float) -> float:
    """Return the time between two searches for what is to be forgotten, here and in the history."""
    return min(MAX_INTERVAL_S, retention_s / PASSES)


class Forgetting(Component):
    """The one rule for how long a departed device is known by name and port."""

    def __init__(self, state: State, publisher: Publisher) -> None:
        super().__init__(state)
        self._publisher = publisher
        self._history_s = state.context.config.history_s
        self._turned_off_at = LONG_AGO
        self._run_at = LONG_AGO
        self._due: list[Address] = []  # what is left of a pass

    def deadline(self) -> float:
        """Return when :meth:`run` must next look for departed devices."""
        first_at = self._context.started_at + STEP_S
        if self._history_s != self._context.config.history_s:
            return first_at  # in the past, so at once
        return max(self._run_at, first_at)

    def run(self, now: float) -> None:
        """Forget the next few devices that have been gone for long enough; all, if the history is turned off."""
        if now < self.deadline():
            return
        history_s = self._context.config.history_s
        if history_s != self._history_s:
            self._history_s = history_s
            self._turned_off_at = self._turned_off_at if history_s else now
            self._due = []
        retention_s = history_s or WITHOUT_HISTORY_S
        before = max(now - retention_s, self._turned_off_at)
        if not self._due:
            self._due = [lease.address for lease in self._leases if self._is_due(lease, before)]
            self._decisions.note_retention(before, self._is_known)
        for address in self._due[-PER_STEP:]:
            lease = self._leases.at(address)
            if lease is not None and self._is_due(lease, before):
                lease.forget_details()
                self._publisher.save(address)
        del self._due[-PER_STEP:]
        self._run_at = now + (STEP_S if self._due else pass_interval_s(retention_s))

    def _is_due(self, lease: Lease, before: float) -> bool:
        """Return whether a device has left by a time, and no missing server may have renewed its binding."""
        if not LONG_AGO < lease.left_at <= before:
            return False
        if lease.state is not KEPT or not lease.awaits_return:
            return not is_taken(lease.state)
        replicas = self._replica_sets.at(lease.address)
        is_any_missing = any(peer.is_unreachable for peer in replicas.peers) or bool(replicas.uncovered())
        return not is_any_missing and not replicas.uncompared

    def _is_known(self, chaddr: bytes) -> bool:
        """Return whether a client has an offer or a lease, or may have one at another member."""
        leases = self._leases.all_of(b"", chaddr)
        return any(is_taken(lease.state) and not lease.awaits_return for lease in leases)
