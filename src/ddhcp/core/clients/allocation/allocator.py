"""The allocation stage: choose the address for a client (RFC 2131 4.3.1)."""

from __future__ import annotations

from typing import Final

from ...bindings.granting import Granting
from ...ownership.block_claiming import BlockClaimer
from ...ownership.claim_arbitration import is_late
from ...ownership.grant_authority import Authority
from ...safeguards import Safeguard
from ...state.component import Component, State
from ...state.lease import ASSIGNED, DECLINED, KEPT, OFFERED, SELF, Lease, is_used_by
from ...state.leases import SHORTEST_GRANT_S
from ..conflicts.arp_probe import Callback
from ..conflicts.detector import ConflictDetector
from ..exchange import Exchange
from .address_search import PROBE_PENDING, AddressSearch

_ONE_ADDRESS: Final = Safeguard.ONE_ADDRESS  # enum attribute access is slow in Python 3.11


class Allocator(Component):
    """Chooses among the addresses that this node may grant, and keeps enough of them free."""

    def __init__(
        self,
        state: State,
        authority: Authority,
        claimer: BlockClaimer,
        granting: Granting,
        conflicts: ConflictDetector,
        search: AddressSearch,
    ) -> None:
        super().__init__(state)
        self._authority = authority
        self._claimer = claimer
        self._granting = granting
        self._conflicts = conflicts
        self._search = search

    def choose(self, exchange: Exchange, now: float, then: Callback) -> int | None:
        """Return the client's current, previous or requested address, else a new one; None if there is none.

        ``PROBE_PENDING`` means that a probe is running and ``then`` will be called.
        """
        lease = self.lease_of(exchange, now)
        if lease is not None:
            if lease.state in ASSIGNED:  # no second address while the block of the first is fenced
                return lease.address if self.can_lease(exchange, lease.address, now) else None
            if lease.state is DECLINED:
                if is_used_by(lease, exchange.chaddr) and self.can_lease(exchange, lease.address, now):
                    return lease.address
            elif self.is_grantable(exchange, lease.address, now):
                return lease.address
        wanted = exchange.request.requested_address
        if wanted is not None and self.is_grantable(exchange, wanted, now) and self.is_valid_for(wanted, exchange):
            return wanted
        address = self._search.find(exchange, now, then)
        if address is None or address == PROBE_PENDING or self.can_lease(exchange, address, now):
            return address
        return None

    def lease_of(self, exchange: Exchange, now: float) -> Lease | None:
        """Return the client's current or previous binding, if it can be offered again.

        It cannot if the configuration no longer allows the address, if it belongs to another machine with the same
        identity, or if its block is unavailable.
        """
        lease = self._leases.in_scope(exchange.policy.scope, exchange.key, exchange.chaddr)
        if lease is None or not self._context.has(_ONE_ADDRESS):
            return None
        if lease.state is KEPT and self._leases.is_reserved(lease.address):
            return None
        if self._conflicts.is_duplicate(exchange, lease, now, split=True):
            return None
        if lease.has_agreed or (lease.state is OFFERED and self._authority.node_for(lease.address, now) != SELF):
            return None
        if self._authority.is_lost(self._context.pool.index_of(lease.address)):
            return None
        claimed = self._table.claiming.get(self._context.pool.index_of(lease.address))
        if claimed is not None and is_late(claimed, now):
            return None
        reservation = self._leases.plan.reservation(lease.address)
        is_its_own = (
            reservation is exchange.policy.reservation
            if reservation is not None
            else self.is_valid_for(lease.address, exchange)
        )
        return lease if is_its_own else None

    def _may_have(self, exchange: Exchange, address: int) -> bool:
        """Return whether a local address is free, or reserved for this client and unused by others."""
        reservation = self._leases.plan.reservation(address)
        if reservation is None:
            return self._leases.is_free(address)
        return reservation is exchange.policy.reservation and self._leases.is_available_to(
            address, exchange.key, exchange.chaddr
        )

    def is_grantable(self, exchange: Exchange, address: int, now: float) -> bool:
        """Return whether ``address`` is available to the client and this node can lease it now."""
        if address == exchange.policy.reserved:
            self._authority.open_reserved(address, now)
        return self._may_have(exchange, address) and self.can_lease(exchange, address, now)

    def can_lease(self, exchange: Exchange, address: int, now: float) -> bool:
        """Return whether this node has the authority and a writable store to lease ``address`` now."""
        shortest_s = min(exchange.policy.lease_s, SHORTEST_GRANT_S)
        return self._context.can_commit and self._authority.may_grant(address, shortest_s, now)

    def is_valid_for(self, address: int, exchange: Exchange) -> bool:
        """Return whether ``address`` is in the client's scope, and either dynamic or reserved for it."""
        plan = self._leases.plan
        if plan.scope_at(address) != exchange.policy.scope:
            return False
        reservation = plan.reservation(address)
        return plan.is_in_ranges(address) if reservation is None else reservation is exchange.policy.reservation

    def ensure_supply(self, scope: int, now: float) -> None:
        """Probe a scope's free addresses in advance, and claim more blocks if they run short."""
        self._conflicts.probe_ahead(scope, now)
        self._claimer.ensure_supply(now, scope)

    def refusal(self, exchange: Exchange, address: int, holder: Lease | None, is_selecting: bool) -> str:
        """Return why a client cannot have an unbound address that it requests, "" if it can."""
        if self._granting.has_max_identities(exchange.chaddr, exchange.policy.scope):
            return "too-many-identities"  # its next DISCOVER reclaims one of the others
        if not is_selecting and self._authority.is_renewable(address):
            return ""
        is_free = not self._leases.has_other_lease(address, exchange.key, exchange.chaddr) and self._may_have(
            exchange, address
        )
        return "" if is_free and not self._conflicts.is_suspect(exchange, address, holder) else "not-available"
