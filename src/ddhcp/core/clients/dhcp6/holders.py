"""Limit how many addresses and prefixes a *holder* can have. Both a DUID and a machine count as holders."""

from __future__ import annotations

from collections import OrderedDict
from typing import Final

from ....dhcp import keys
from ....primitives.identifiers import Address
from ...records import StoredLease
from ...state.component import Component, State
from ...state.lease import ASSIGNED, HELD
from .transaction import Association, Transaction

MAX_IAS_PER_CLIENT: Final = 16  # with an address, and as many with a prefix, for one DUID
MAX_COUNTED: Final = 32768  # IAs, by DUID and again by machine; those of the least recently seen holder are forgotten


class _Tally:
    """The slots of each holder, by identity. Some may have ended since."""

    def __init__(self) -> None:
        self.by_holder: OrderedDict[bytes, dict[bytes, Address]] = OrderedDict()
        self._count = 0

    def add(self, holder: bytes, identity: bytes, slot: Address) -> None:
        slots = self.by_holder.get(holder)
        if slots is None:
            slots = self.by_holder[holder] = {}
        else:
            self.by_holder.move_to_end(holder)
        self._count += identity not in slots
        slots[identity] = slot
        while self._count > MAX_COUNTED:
            self._count -= len(self.by_holder.popitem(False)[1])

    def remove(self, holder: bytes, identity: bytes) -> None:
        slots = self.by_holder[holder]
        del slots[identity]
        self._count -= 1
        if not slots:
            del self.by_holder[holder]


class Holders(Component):
    """Counts what each DUID and each machine is offered or holds, at this server or another on its link."""

    def __init__(self, state: State) -> None:
        super().__init__(state)
        self._of_duids = _Tally()
        self._of_devices = _Tally()

    def restore(self, rows: list[StoredLease]) -> None:
        """Count the stored leases of slots."""
        for row in rows[-MAX_COUNTED:]:
            if row.state == "leased":
                binding = row.binding6
                self._of_duids.add(binding.duid, row.identity, row.address)
                if binding.mac:
                    self._of_devices.add(binding.mac, row.identity, row.address)

    def count(self, transaction: Transaction, association: Association, slot: Address) -> None:
        """Count a slot towards the limits of the IA's DUID and machine."""
        self._of_duids.add(transaction.duid, association.identity, slot)
        if self._context.config.policy.limits.identities_per_mac:
            self._of_devices.add(transaction.sender.device, association.identity, slot)

    def has_too_many(self, transaction: Transaction, association: Association) -> bool:
        """Return whether the DUID or the machine has its limit of other IAs of this type."""
        identity = association.identity
        per_mac = self._context.config.policy.limits.identities_per_mac
        if self._is_full(self._of_duids, transaction.duid, identity, MAX_IAS_PER_CLIENT):
            return True
        return per_mac > 0 and self._is_full(self._of_devices, transaction.sender.device, identity, per_mac)

    def _is_full(self, tally: _Tally, holder: bytes, wanted: bytes, limit: int) -> bool:
        slots = tally.by_holder.get(holder)
        if slots is None or len(slots) < limit:
            return False
        others = 0
        for identity, slot in list(slots.items()):
            lease = self._leases.at(slot)
            if lease is None or lease.identity != identity or lease.state not in ASSIGNED:
                tally.remove(holder, identity)
            elif identity == wanted:
                return False
            else:
                others += keys.ia_kind(identity) == keys.ia_kind(wanted)
        return others >= limit

    def has_lease(self, device: bytes) -> bool:
        """Return whether a machine is known to hold a lease."""
        for identity, slot in self._of_devices.by_holder.get(device, {}).items():
            lease = self._leases.at(slot)
            if lease is not None and lease.identity == identity and lease.state in HELD:
                return True
        return False
