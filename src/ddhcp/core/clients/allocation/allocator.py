"""The allocation stage: choose the address for a client (RFC 2131 4.3.1)."""

from __future__ import annotations

from typing import Final

from ...bindings.granting import Granting
from ...ownership.authority import Authority
from ...ownership.inquirer import Inquirer
from ...ownership.keepers import is_late
from ...remedies import Remedy
from ...state.component import Component, State
from ...state.lease import DECLINED, ITS_CLIENTS, KEPT, OFFERED, SELF, Lease, is_used_by
from ...state.leases import SHORTEST_GRANT_S
from ..conflicts.arp_probe import Then
from ..conflicts.detector import ConflictDetector
from ..exchange import Exchange
from .address_search import LATER, AddressSearch

_ONE_ADDRESS: Final = Remedy.ONE_ADDRESS  # enum attribute access is slow in Python 3.11


class Allocator(Component):
    """Chooses among the addresses that this node may grant, and keeps enough of them free."""

    def __init__(
        self,
        state: State,
        authority: Authority,
        inquirer: Inquirer,
        granting: Granting,
        conflicts: ConflictDetector,
        search: AddressSearch,
    ) -> None:
        super().__init__(state)
        self._authority = authority
        self._inquirer = inquirer
        self._granting = granting
        self._conflicts = conflicts
        self._search = search

    def choose(self, x: Exchange, now: float, then: Then) -> int | None:
        """Return the client's current, previous or requested address, else a new one; None if there is none.

        ``LATER`` means that a probe is running and ``then`` will be called.
        """
        lease = self.lease_of(x, now)
        if lease is not None:
            if lease.state in ITS_CLIENTS:  # no second address while the block of the first is fenced
                return lease.address if self.can_lease(x, lease.address, now) else None
            if lease.state is DECLINED:
                if is_used_by(lease, x.chaddr) and self.can_lease(x, lease.address, now):
                    return lease.address
            elif self.is_grantable(x, lease.address, now):
                return lease.address
        wanted = x.request.requested_address
        if wanted is not None and self.is_grantable(x, wanted, now) and self.is_for(wanted, x):
            return wanted
        address = self._search.find(x, now, then)
        if address is None or address == LATER or self.can_lease(x, address, now):
            return address
        return None

    def lease_of(self, x: Exchange, now: float) -> Lease | None:
        """Return the client's current or previous binding, if it can be offered again.

        It cannot if the configuration no longer allows the address, if it belongs to another machine with the same
        identity, or if its block is unavailable.
        """
        lease = self._leases.in_zone(x.terms.zone, x.key, x.chaddr)
        if lease is None or not self._context.has(_ONE_ADDRESS):
            return None
        if lease.state is KEPT and self._leases.is_reserved(lease.address):
            return None
        if self._conflicts.is_duplicate(x, lease, now, split=True):
            return None
        if lease.has_agreed or (lease.state is OFFERED and self._authority.node_for(lease.address, now) != SELF):
            return None
        if self._authority.is_lost(self._context.pool.index_of(lease.address)):
            return None
        claimed = self._table.claiming.get(self._context.pool.index_of(lease.address))
        if claimed is not None and is_late(claimed, now):
            return None
        reservation = self._leases.plan.reservation(lease.address)
        is_its_own = reservation is x.terms.reservation if reservation is not None else self.is_for(lease.address, x)
        return lease if is_its_own else None

    def _may_have(self, x: Exchange, address: int) -> bool:
        """Return whether a local address is free, or reserved for this client and unused by others."""
        reservation = self._leases.plan.reservation(address)
        if reservation is None:
            return self._leases.is_free(address)
        return reservation is x.terms.reservation and self._leases.is_open_to(address, x.key, x.chaddr)

    def is_grantable(self, x: Exchange, address: int, now: float) -> bool:
        """Return whether ``address`` is available to the client and this node can lease it now."""
        if address == x.terms.reserved:
            self._authority.open_reserved(address, now)
        return self._may_have(x, address) and self.can_lease(x, address, now)

    def can_lease(self, x: Exchange, address: int, now: float) -> bool:
        """Return whether this node has the authority and a working store to lease ``address`` now."""
        shortest_s = min(x.terms.lease_s, SHORTEST_GRANT_S)
        return self._context.can_commit and self._authority.may_grant(address, shortest_s, now)

    def is_for(self, address: int, x: Exchange) -> bool:
        """Return whether ``address`` is in the client's zone, and either dynamic or reserved for it."""
        plan = self._leases.plan
        if plan.zone_count == 1:
            return True
        return plan.zone_at(address) == x.terms.zone and (address == x.terms.reserved or plan.is_in_ranges(address))

    def ensure_supply(self, zone: int, now: float) -> None:
        """Probe a zone's free addresses in advance, and claim more blocks if they run short."""
        self._conflicts.probe_ahead(zone, now)
        self._inquirer.ensure_supply(now, zone)

    def refusal(self, x: Exchange, address: int, holder: Lease | None, is_selecting: bool) -> str:
        """Return why a client cannot have an unbound address that it requests, "" if it can."""
        if self._granting.is_crowded(x.chaddr, x.terms.zone):
            return "too-many-identities"  # its next DISCOVER reclaims one of the others
        if not is_selecting and self._authority.is_renewable(address):
            return ""
        is_free = not self._leases.holds_another(address, x.key, x.chaddr) and self._may_have(x, address)
        return "" if is_free and not self._conflicts.is_suspect(x, address, holder) else "not-available"
