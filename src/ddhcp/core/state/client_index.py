"""Index the bindings of a zone by client identity and hardware address."""

from __future__ import annotations

from typing import Final

from .lease import HELD, ITS_CLIENTS, OFFERED, Lease, belongs, twin_identity

CROWD: Final = 8  # from this many bindings on one MAC, idle ones are reclaimed when the pool is full


class ClientIndex:
    """Finds a client's binding in constant time.

    The hardware address is used if either side lacks a client identifier, since some clients send it only in some
    messages. A client has one binding, except that it keeps its old one while another address is on offer.
    """

    __slots__ = ("_by_chaddr", "_by_identity", "_crowds", "_large_crowds", "_several")

    def __init__(self) -> None:
        self._by_identity: dict[bytes, Lease] = {}
        self._by_chaddr: dict[bytes, Lease] = {}
        # The current bindings of identities that have several, the latest last.
        self._several: dict[bytes, dict[int, Lease]] = {}
        # The current bindings of MACs that have several, least recently used first.
        self._crowds: dict[bytes, dict[int, Lease]] = {}
        self._large_crowds: dict[bytes, None] = {}

    # --- queries ----------------------------------------------------------------------------------

    def of(self, identity: bytes, chaddr: bytes) -> Lease | None:
        """This client's binding, of any state."""
        lease = self._by_identity.get(identity)
        if lease is not None:
            twin = self._by_identity.get(twin_identity(identity, chaddr)) if lease.chaddr != chaddr else None
            return lease if twin is None else twin
        lease = self._by_chaddr.get(chaddr)
        return lease if lease is not None and belongs(lease, identity, chaddr) else None

    def all_of(self, identity: bytes, chaddr: bytes) -> dict[int, Lease]:
        """Return all bindings with this identity or hardware address, by address."""
        found = dict(self._several.get(identity, ()))
        found.update(self._crowds.get(chaddr, ()))
        for lease in (self._by_identity.get(identity), self._by_chaddr.get(chaddr)):
            if lease is not None:
                found[lease.address] = lease
        return found

    def beside(self, address: int, identity: bytes) -> Lease | None:
        """Return a binding of this identity to an address other than ``address``, preferring leases to offers."""
        several = self._several.get(identity)
        if several is None:
            lease = self._by_identity.get(identity)
            return lease if lease is not None and lease.address != address else None
        others = [lease for lease in several.values() if lease.address != address]
        return next((lease for lease in others if lease.state in HELD), others[0])

    def longest_unused(self, chaddr: bytes) -> Lease | None:
        """Return the least recently renewed binding of a hardware address that has several."""
        crowd = self._crowds.get(chaddr)
        return next(iter(crowd.values())) if crowd is not None else None

    def crowd(self) -> bytes | None:
        """Return a hardware address with at least ``CROWD`` bindings, if there is one."""
        return next(iter(self._large_crowds), None)

    def count(self, chaddr: bytes) -> int:
        """How many addresses are offered to, leased to or kept for clients with this hardware address."""
        crowd = self._crowds.get(chaddr)
        if crowd is not None:
            return len(crowd)
        lease = self._by_chaddr.get(chaddr)
        return 1 if lease is not None and lease.state in ITS_CLIENTS else 0

    def has_served(self, chaddr: bytes) -> bool:
        """Return whether a hardware address has or had a lease; offers do not count."""
        lease = self._by_chaddr.get(chaddr)
        return lease is not None and lease.state is not OFFERED

    # --- updates ----------------------------------------------------------------------------------

    def bound(self, lease: Lease) -> None:
        """Index a binding that was created, renewed or changed."""
        identity, chaddr = lease.identity, lease.chaddr
        is_its_clients = lease.state in ITS_CLIENTS
        before = self._by_identity.get(identity)
        if before is None or before is lease or is_its_clients or before.state not in ITS_CLIENTS:
            if is_its_clients and before is not None and before is not lease and before.state in ITS_CLIENTS:
                self._several.setdefault(identity, {before.address: before})
            self._by_identity[identity] = lease
        if is_its_clients and (several := self._several.get(identity)) is not None:
            several.pop(lease.address, None)
            several[lease.address] = lease
        latest = self._by_chaddr.get(chaddr)
        if latest is None or latest is lease or latest.state not in ITS_CLIENTS:
            self._by_chaddr[chaddr] = lease
        elif is_its_clients:
            self._by_chaddr[chaddr] = lease
            crowd = self._crowds.setdefault(chaddr, {latest.address: latest})
            crowd.pop(lease.address, None)
            crowd[lease.address] = lease
            if len(crowd) == CROWD:
                self._large_crowds[chaddr] = None

    def restored(self, lease: Lease) -> bool:
        """Index a binding loaded in any order, preferring current ones. Returns False if its client has another."""
        before = self._by_identity.setdefault(lease.identity, lease)
        latest = self._by_chaddr.setdefault(lease.chaddr, lease)
        if before is lease and latest is lease:
            return True
        if lease.state in ITS_CLIENTS or before.expires_at <= lease.expires_at:
            self.bound(lease)
        return False

    def ended(self, lease: Lease) -> None:
        """Stop counting a binding as current. It can still be found as the client's previous address."""
        several = self._several.get(lease.identity)
        if several is not None and several.pop(lease.address, None) is not None:
            if self._by_identity.get(lease.identity) is lease:
                self._by_identity[lease.identity] = next(reversed(several.values()))
            if len(several) == 1:
                del self._several[lease.identity]
        crowd = self._crowds.get(lease.chaddr)
        if crowd is not None and crowd.pop(lease.address, None) is not None:
            self._by_chaddr[lease.chaddr] = next(reversed(crowd.values()))
            if len(crowd) < CROWD:
                self._large_crowds.pop(lease.chaddr, None)
            if len(crowd) == 1:
                del self._crowds[lease.chaddr]

    def forget(self, lease: Lease) -> None:
        """Remove a binding from the index."""
        self.ended(lease)
        if self._by_identity.get(lease.identity) is lease:
            del self._by_identity[lease.identity]
        if self._by_chaddr.get(lease.chaddr) is lease:
            del self._by_chaddr[lease.chaddr]
