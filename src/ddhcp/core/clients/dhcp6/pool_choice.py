"""Choose the pool that serves an IA, and whether the client's reservation applies to it."""

from __future__ import annotations

from collections import OrderedDict
from typing import Final

from ....dhcp6 import constants as c
from ....primitives.identifiers import Address, ScopeNumber
from ...definitions.slot_plan import SlotPlan
from ...ipv6.binding import read_binding
from ...membership.subnet_exchange import SubnetExchange
from ...state.component import Component, State
from ...state.lease import ASSIGNED, Lease
from ...state.limits import remember
from .transaction import Association, Transaction

MAX_IAS_PER_CLIENT: Final = 16  # with an address, and as many with a prefix, for one DUID
MAX_CLIENTS: Final = 16384  # DUIDs whose IAs are counted; the least recently seen is forgotten


class PoolChoice(Component):
    """Chooses among the pools of a client's link, by what it holds, what it names, and what is free."""

    def __init__(self, state: State, subnet_exchange: SubnetExchange) -> None:
        super().__init__(state)
        self._subnet_exchange = subnet_exchange
        self._slots_of: OrderedDict[bytes, dict[bytes, Address]] = OrderedDict()  # by DUID, then by identity

    @property
    def _slots(self) -> SlotPlan:
        assert self._leases.plan.slots is not None
        return self._leases.plan.slots

    def _scope(self, pool: int) -> ScopeNumber:
        return ScopeNumber(self._leases.plan.ipv4_scopes + pool)

    def reserved(self, transaction: Transaction, association: Association) -> Address | None:
        """Return the slot that is reserved for an IA. Of a client's IAs it goes to its holder, else the first."""
        slot = transaction.client.reserved.get(association.ia.kind)
        if slot is None:
            return None
        holder = self._leases.at(slot)
        is_bound = holder is not None and holder.state in ASSIGNED
        if holder is not None and is_bound and read_binding(holder.identity, b"").duid == transaction.duid:
            return slot if holder.identity == association.identity else None
        first = next(each for each in transaction.associations if each.ia.kind == association.ia.kind)
        return slot if first is association else None

    def binding(self, transaction: Transaction, association: Association) -> Lease | None:
        """Return what an IA is offered or holds in the pools of the client's link."""
        reserved = transaction.client.reserved.get(association.ia.kind)
        lease = self._leases.at(reserved) if reserved is not None else None
        if lease is not None and lease.state in ASSIGNED and lease.identity == association.identity:
            return lease
        for pool in transaction.client.pools[association.ia.kind]:
            lease = self._leases.in_scope(self._scope(pool), association.identity, association.chaddr)
            if lease is not None and lease.state in ASSIGNED and self._leases.plan.is_dynamic(lease.address):
                return lease
        return None

    def for_slot(
        self, transaction: Transaction, association: Association, slot: Address, reserved: Address | None
    ) -> int:
        """Return the pool in which an IA asks for a slot. If that is not the slot's, the request will be refused."""
        pool = self._slots.pool_at(slot)
        pools = transaction.client.pools[association.ia.kind]
        return pool if pool in pools or slot == reserved else pools[0] if pools else 0

    def for_new(
        self, transaction: Transaction, association: Association, hint: Address, reserved: Address | None
    ) -> int | None:
        """Return the pool from which to offer an IA an address or prefix; None if none serves it."""
        slots, pools = self._slots, transaction.client.pools[association.ia.kind]
        if reserved is not None:
            return slots.pool_at(reserved)
        if association.ia.kind == c.OPT_IA_PD and self._peers.partners:
            pools = [pool for pool in pools if not self._is_left_to_partner(pool)]
        if len(pools) < 2:
            return pools[0] if pools else None
        ready = [pool for pool in pools if self._has_room(pool)]
        if of_class := [pool for pool in ready if slots.pools[pool].is_class_range]:
            return of_class[0]
        lease = self.binding(transaction, association)
        known = slots.pool_at(lease.address if lease is not None else hint)
        if known in pools and (lease is not None or known in ready):
            return known
        wanted = next((each.length for each in association.ia.leases if each.length), 0)
        if not wanted:
            return (ready or pools)[0]
        # RFC 8168 3.2: the hinted length, else the closest shorter one, else the closest longer one.
        return min(ready or pools, key=lambda x: (slots.pools[x].length > wanted, abs(slots.pools[x].length - wanted)))

    def _has_room(self, pool: int) -> bool:
        return self._leases.free_in_scope(self._scope(pool)) > 0 or self._scope(pool) not in self._demand.full

    def _is_left_to_partner(self, pool: int) -> bool:
        """Return whether a partner that outranks this node delegates prefixes of other lengths in the pool's subnet.

        Prefixes of different lengths have different slots, so two nodes could delegate overlapping ones.
        """
        network = self._slots.subnets[self._slots.pools[pool].subnet].network
        return any(
            peer.differences
            and not (peer.is_unreachable or peer.has_left)
            and peer.address > self._context.address
            and self._subnet_exchange.delegates_other_lengths(peer, network)
            for peer in self._peers.partners.values()
        )

    def has_too_many(self, transaction: Transaction, association: Association) -> bool:
        """Return whether the client has its limit of other IAs of this type."""
        slots = self._slots_of.get(transaction.duid)
        if slots is None or len(slots) < MAX_IAS_PER_CLIENT:
            return False
        for identity, slot in list(slots.items()):
            lease = self._leases.at(slot)
            if lease is None or lease.identity != identity or lease.state not in ASSIGNED:
                del slots[identity]
        same_type = [identity for identity in slots if identity[:2] == association.identity[:2]]
        return len(same_type) >= MAX_IAS_PER_CLIENT and association.identity not in slots

    def count(self, transaction: Transaction, association: Association) -> None:
        """Count what an IA was offered or granted towards its client's limit."""
        slots = self._slots_of.get(transaction.duid) or {}
        slots[association.identity] = association.slot
        remember(self._slots_of, transaction.duid, slots, MAX_CLIENTS)
