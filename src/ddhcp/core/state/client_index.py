"""The bindings of one subnet by client: which address a client has there, and how many the clients behind one hardware
address have. Every answer is a lookup, however many clients there are."""

from __future__ import annotations

from typing import Final

from .lease import HELD, ITS_CLIENTS, OFFERED, Lease, belongs, twin_identity

CROWD: Final = 8  # clients behind one hardware address that make room for others when no address is free


class ClientIndex:
    """A client is found by its identity, or by its hardware address when either side has no client identifier: some
    clients send one only in some messages (rule G2, Q10). Two different client identifiers are two clients.

    A client has one binding. The exception is a client that is offered another address: it has both until it chooses,
    and finds the one that it had again if it does not take the offer.
    """

    __slots__ = ("_by_chaddr", "_by_identity", "_crowds", "_large_crowds", "_several")

    def __init__(self) -> None:
        self._by_identity: dict[bytes, Lease] = {}
        self._by_chaddr: dict[bytes, Lease] = {}
        # By identity, of clients that have several addresses: bindings in a state of ITS_CLIENTS, the latest last.
        self._several: dict[bytes, dict[int, Lease]] = {}
        # Of hardware addresses that have several addresses: their bindings, the longest unused first. Of all others the
        # only binding in a state of ITS_CLIENTS is the one in _by_chaddr.
        self._crowds: dict[bytes, dict[int, Lease]] = {}
        self._large_crowds: dict[bytes, None] = {}

    # --- questions ------------------------------------------------------------------------------

    def of(self, identity: bytes, chaddr: bytes) -> Lease | None:
        """This client's binding, of any state."""
        lease = self._by_identity.get(identity)
        if lease is not None:
            twin = self._by_identity.get(twin_identity(identity, chaddr)) if lease.chaddr != chaddr else None
            return lease if twin is None else twin
        lease = self._by_chaddr.get(chaddr)
        return lease if lease is not None and belongs(lease, identity, chaddr) else None

    def all_of(self, identity: bytes, chaddr: bytes) -> dict[int, Lease]:
        """The bindings of everybody with this identity or this hardware address, by address."""
        found = dict(self._several.get(identity, ()))
        found.update(self._crowds.get(chaddr, ()))
        for lease in (self._by_identity.get(identity), self._by_chaddr.get(chaddr)):
            if lease is not None:
                found[lease.address] = lease
        return found

    def beside(self, address: int, identity: bytes) -> Lease | None:
        """The binding of another address that the client with just this identity has: what it holds comes before
        what it is offered."""
        several = self._several.get(identity)
        if several is None:
            lease = self._by_identity.get(identity)
            return lease if lease is not None and lease.address != address else None
        others = [lease for lease in several.values() if lease.address != address]
        return next((lease for lease in others if lease.state in HELD), others[0])

    def longest_unused(self, chaddr: bytes) -> Lease | None:
        """Of several clients behind one hardware address the binding that was not made or prolonged for longest."""
        crowd = self._crowds.get(chaddr)
        return next(iter(crowd.values())) if crowd is not None else None

    def crowd(self) -> bytes | None:
        """A hardware address behind which there are at least ``CROWD`` clients."""
        return next(iter(self._large_crowds), None)

    def count(self, chaddr: bytes) -> int:
        """How many addresses are offered to, leased to or kept for clients with this hardware address."""
        crowd = self._crowds.get(chaddr)
        if crowd is not None:
            return len(crowd)
        lease = self._by_chaddr.get(chaddr)
        return 1 if lease is not None and lease.state in ITS_CLIENTS else 0

    def has_served(self, chaddr: bytes) -> bool:
        """Whether a client with this hardware address has an address, or had one; an offer is none."""
        lease = self._by_chaddr.get(chaddr)
        return lease is not None and lease.state is not OFFERED

    # --- change ---------------------------------------------------------------------------------

    def bound(self, lease: Lease) -> None:
        """A client got this binding, or another state of it, or prolonged it."""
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
        """Enter a binding that may be older than those that are known: of several the latest one is its client's, and
        any that it holds before one that is over. False if it had another one."""
        before = self._by_identity.setdefault(lease.identity, lease)
        latest = self._by_chaddr.setdefault(lease.chaddr, lease)
        if before is lease and latest is lease:
            return True
        if lease.state in ITS_CLIENTS or before.expires_at <= lease.expires_at:
            self.bound(lease)
        return False

    def ended(self, lease: Lease) -> None:
        """The address is the client's no more, and may still be remembered as its former one."""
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
        """This binding is no more."""
        self.ended(lease)
        if self._by_identity.get(lease.identity) is lease:
            del self._by_identity[lease.identity]
        if self._by_chaddr.get(lease.chaddr) is lease:
            del self._by_chaddr[lease.chaddr]
