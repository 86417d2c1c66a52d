"""Copies of the leases in other nodes' blocks, by block, by address, and by subnet and client."""

from __future__ import annotations

from collections.abc import Collection, Iterator
from dataclasses import dataclass, field
from typing import Final

from ..records import StoredLease
from .blocks import DRIFT, TRANSIT_S, BlockState, BlockTable
from .context import Context
from .lease import LeaseState
from .leases import LeaseTable

_LEASED: Final = LeaseState.LEASED.value


@dataclass(slots=True)
class CopiedBlock:
    """One foreign block. ``stream`` and ``sequence``: how far its owner's news have come."""

    owner: bytes
    stream: int
    sequence: int = 0
    is_complete: bool = False
    leases: dict[int, StoredLease] = field(default_factory=dict)


class LeaseCopies:
    """The instants in the copies are on this node's clock and on the late side: counted from when the news arrived, and
    with room for a clock that runs slower. So whoever keeps an address closed until then keeps it long enough; what may
    still be granted is told by :meth:`grantable_s`."""

    def __init__(self, context: Context, table: BlockTable, leases: LeaseTable) -> None:
        self._context = context
        self._pool = context.pool
        self._table = table
        self._leases = leases
        self.blocks: dict[int, CopiedBlock] = {}
        self._lease_count = 0
        self.replan()

    def replan(self) -> None:
        """Find clients in the subnets that there are now. This takes time for all of them."""
        zones = range(self._leases.plan.zone_count)
        self._by_identity: list[dict[bytes, int]] = [{} for _ in zones]  # addresses, by zone
        self._by_chaddr: list[dict[bytes, int]] = [{} for _ in zones]
        for block in self.blocks.values():
            for lease in block.leases.values():
                self._index(lease)

    def _index(self, lease: StoredLease) -> None:
        zone = self._zone_of(lease)
        self._by_identity[zone][lease.identity] = lease.address
        self._by_chaddr[zone][lease.chaddr] = lease.address

    def _zone_of(self, lease: StoredLease) -> int:
        return self._leases.plan.zone_of(self._pool.index_of(lease.address))

    def __len__(self) -> int:
        return self._lease_count

    # --- questions ------------------------------------------------------------------------------

    def of_block(self, index: int) -> Collection[StoredLease]:
        """The leases known of block ``index``, ``"leased"`` or ``"declined"``; some may have ended by now."""
        block = self.blocks.get(index)
        return () if block is None else block.leases.values()

    def kept_until(self, index: int) -> float:
        """Up to when a client may come back for an address of block ``index`` whose lease is known; 0 if none is."""
        return max((lease.expires_at + lease.kept_s for lease in self.of_block(index)), default=0.0)

    def is_complete(self, index: int) -> bool:
        """Whether everything that the last known owner of block ``index`` told of it has arrived here."""
        copied = self.blocks.get(index)
        if copied is None or not copied.is_complete:
            return False
        block = self._table.get(index)
        is_owned = block is not None and block.state is BlockState.CLAIMED and any(block.owner_address)
        return block is None or not is_owned or block.owner_address == copied.owner

    def in_zone(self, zone: int, identity: bytes, chaddr: bytes) -> StoredLease | None:
        """This client's lease in a foreign block of one subnet, which may have ended by now."""
        lease = self._at_if_its(self._by_identity[zone].get(identity), identity, chaddr)
        return lease if lease is not None else self._at_if_its(self._by_chaddr[zone].get(chaddr), identity, chaddr)

    def has_client(self, chaddr: bytes, zone: int) -> bool:
        """Whether a client with this hardware address has a lease in a foreign block of a subnet."""
        return chaddr in self._by_chaddr[zone]

    def _at_if_its(self, address: int | None, identity: bytes, chaddr: bytes) -> StoredLease | None:
        lease = self.at(address) if address is not None else None
        return lease if lease is not None and LeaseTable.belongs(lease, identity, chaddr) else None

    def at(self, address: int) -> StoredLease | None:
        """The lease known of ``address``, which lies in the pool."""
        block = self.blocks.get(self._pool.index_of(address))
        return None if block is None else block.leases.get(address)

    def grantable_s(self, lease: StoredLease, now: float) -> int:
        """For how many seconds the owner of a lease, if it is silent, certainly holds the address for its client, the
        time that it keeps it after the lease included; 0 if that is not certain."""
        index = self._pool.index_of(lease.address)
        block = self._table.get(index)
        if lease.state != _LEASED or block is None or not self.is_complete(index):
            return 0
        until = lease.expires_at + lease.kept_s - TRANSIT_S - 2 * DRIFT * (self._context.longest_lease_s + lease.kept_s)
        if block.state is BlockState.CLAIMED:
            until = min(until, block.certain_until)
        return max(0, int(until - now))

    def views(self) -> Iterator[tuple[int, bytes, bool, int]]:
        """``(index, owner's address, is complete, leases)`` of every block, for people."""
        for index, block in self.blocks.items():
            yield index, block.owner, self.is_complete(index), len(block.leases)

    # --- change ---------------------------------------------------------------------------------

    def put(self, block: CopiedBlock, lease: StoredLease) -> None:
        """A lease of ``block`` is known as it stands now."""
        self.discard(block, lease.address)
        block.leases[lease.address] = lease
        self._index(lease)
        self._lease_count += 1

    def discard(self, block: CopiedBlock, address: int) -> None:
        """Nothing is known of ``address``, in ``block``, any more."""
        lease = block.leases.pop(address, None)
        if lease is None:
            return
        self._lease_count -= 1
        zone = self._zone_of(lease)
        if self._by_identity[zone].get(lease.identity) == lease.address:
            del self._by_identity[zone][lease.identity]
        if self._by_chaddr[zone].get(lease.chaddr) == lease.address:
            del self._by_chaddr[zone][lease.chaddr]

    def forget(self, address: int, identity: bytes, chaddr: bytes) -> None:
        """A client gave ``address`` back here: what is known of its lease is history."""
        lease = self.at(address)
        if lease is not None and LeaseTable.belongs(lease, identity, chaddr):
            self.discard(self.blocks[self._pool.index_of(address)], address)

    def doubt_all(self) -> None:
        """What was told may be older than this node's clock says: nothing is granted on the strength of it until the
        owners have told everything again."""
        for block in self.blocks.values():
            block.is_complete, block.stream = False, 0

    def drop_block(self, index: int) -> None:
        """Forget what is known of block ``index``."""
        block = self.blocks.pop(index, None)
        for address in list(block.leases) if block is not None else ():
            assert block is not None
            self.discard(block, address)
