"""Claim and release address blocks in etcd transactions, so that no two nodes own the same addresses.

A claim is a key that holds the owner's address and is attached to the owner's etcd lease, so it ends when that node
stops. ddhcp 0.2 used other ("legacy") keys, which are read and written too; see ``keys``. Each write is guarded by the
revision of the read before it, so a delayed request cannot overwrite a later claim.
"""

from __future__ import annotations

from collections.abc import Container
from dataclasses import dataclass
from typing import Final

from ...core.identity.peer import address_text
from ...core.pool import Pool
from ...primitives.identifiers import Address, NodeIdentity
from ..links.routed_link import mac_for
from . import keys
from .endpoint import EtcdError
from .etcd import Entry, Etcd, KeyRange
from .node_address import parse_address

_ATTEMPTS: Final = 3  # a transaction also fails when a neighbouring block is claimed at the same time


@dataclass(frozen=True, slots=True)
class _Snapshot:
    """The etcd entries that concern one address block, read at one revision."""

    revision: int
    guards: list[KeyRange]  # a claim fails if any of these keys has changed since ``revision``
    keys: set[str]  # the keys that a claim must write
    entries: list[Entry]  # the current entries under those keys
    overlapping: list[Entry]  # claimed blocks of other sizes that overlap this one
    mismatched: list[Entry]  # nodes whose pool contains the block, but with another block size


class BlockClaims:
    """Claims and releases address blocks in etcd for the node at ``address``. Blocks are given by first address.

    Methods raise :class:`EtcdError`.
    """

    def __init__(self, etcd: Etcd, pool: Pool, address: bytes) -> None:
        self._etcd = etcd
        self._size = pool.block_size
        self._home = Pool(pool.prefix, pool.prefix_len, pool.block_size)  # the part of the pool that ddhcp 0.2 knows
        self._value = f"{address_text(address)} {mac_for(address).hex()}"

    def claim(
        self, first: Address, previous_owner: NodeIdentity, lease: int, own_leases: Container[int]
    ) -> tuple[bytes, NodeIdentity] | None:
        """Try to claim an address block under the etcd ``lease``. Returns the owner's id and address if it is taken.

        The block must be free, this node's or ``previous_owner``'s. None does not prove success: only :meth:`held`
        confirms a claim.
        """
        for _ in range(_ATTEMPTS):
            block = self._read(first)
            if block.overlapping:
                return _owner(block.overlapping[0])
            # A version 0.2 node that takes a block over rewrites only the legacy key: the newest entry counts.
            newest = max(block.entries, key=lambda entry: entry.revision, default=None)
            if newest is not None and newest.lease not in own_leases:
                owner_id, owner_address = _owner(newest)
                if owner_address != previous_owner:
                    return owner_id, owner_address
            if newest is None and block.mismatched:  # only a new claim is refused for that
                node = block.mismatched[0]
                raise block_size_error(node.key.rpartition("/")[2], node.value, self._size)
            if self._etcd.commit(block.guards, block.revision, dict.fromkeys(block.keys, self._value), lease):
                break
        return None

    def release(self, first: Address, own_leases: Container[int]) -> None:
        """Release an address block by deleting those of its etcd keys that this node still owns."""
        block = self._read(first)
        ours = [entry.key for entry in block.entries if entry.lease in own_leases]
        if ours:
            deletions = dict.fromkeys(ours, None)
            self._etcd.commit(map(KeyRange, ours), block.revision, deletions, lease=0)

    def held(self, lease: int) -> tuple[set[Address], set[Address]]:
        """Return the blocks attached to an etcd lease, and those that a version 0.2 node has taken over from it.

        Such a node rewrites only the legacy key, which thereby leaves the lease, while the block's own key stays.
        """
        attached = set(self._etcd.keys_of(lease))
        blocks = {Address(keys.parse_block_key(key).start) for key in attached if key.startswith(keys.BLOCKS)}
        home = self._home
        taken = {first for first in blocks if first in home and keys.legacy_block_key(home, first) not in attached}
        return blocks - taken, taken

    def _read(self, first: Address) -> _Snapshot:
        """Read a block's own key, its neighbours, and its legacy key in every pool that could contain it.

        A node of version 0.2 names a block by its index in that node's pool, whose size may be any. Example: the block
        10.0.1.0/27 is block 0 of 10.0.1.0/24, block 8 of 10.0.0.0/23, and so on. One registered node of each such pool
        shows whether the pool is in use, and with which block size.
        """
        own_key = keys.block_key(first, self._size)
        around = keys.blocks_around(first)
        pools = keys.legacy_pools(first, self._size)
        legacy = {pool: KeyRange(keys.legacy_block_key(pool, first)) for pool in pools}
        any_node = {pool: KeyRange.below(keys.legacy_nodes_prefix(pool), limit=1) for pool in pools}
        guards = [around, *legacy.values()]
        found, revision = self._etcd.read([*guards, *any_node.values()])
        block = _Snapshot(revision, guards, keys={own_key}, entries=[], overlapping=[], mismatched=[])
        for entry in found[around]:
            other = keys.parse_block_key(entry.key)
            if entry.key == own_key:
                block.entries.append(entry)
            elif other.start < first + self._size and first < other.stop:
                block.overlapping.append(entry)
        for pool in pools:
            nodes = found[any_node[pool]]
            entries = found[legacy[pool]]
            has_other_block_size = bool(nodes) and nodes[0].value != str(self._size)
            if has_other_block_size:
                block.mismatched.extend(nodes)
            elif nodes or entries or pool == self._home:  # the legacy key is needed only in a pool that is in use
                block.keys.add(legacy[pool].start)
                block.entries.extend(entries)
        return block


def block_size_error(node: str, theirs: str, ours: int) -> EtcdError:
    """Build the error about a node in etcd with another address block size."""
    return EtcdError(f"{node} has blocks of {theirs} addresses, this node of {ours}; block-bits must be equal")


def _owner(entry: Entry) -> tuple[bytes, NodeIdentity]:
    """Return the node id and the IP address in a block's entry."""
    address, _, mac = entry.value.partition(" ")
    node_id = bytes.fromhex(mac) + bytes(2)  # the entry has only the first six of its eight bytes
    return node_id, NodeIdentity(parse_address(address))
