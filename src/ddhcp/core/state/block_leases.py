"""The lease records of the addresses of one block."""

from __future__ import annotations

from collections.abc import Sequence

from ...primitives.identifiers import Address, BlockIndex, NodeIdentity
from ..address_set import addresses_between
from .lease import Lease
from .subnet_leases import SubnetLeases


class BlockLeases:
    """One address block of the lease table.

    By offset from address ``first``: ``bindings``, ``generations`` (0 without a record) and ``allocators``.
    ``free``: the addresses that this node may allocate, least recently used first; ``free_elsewhere``: those of other
    nodes, with their allocators. ``subnet``: None if the block spans several scopes.

    ``doubts``: the addresses that a silent node may have leased, with the beginning of its silence.
    ``known_to``: a set that was found to contain all of ``free``, so that a search for others skips the block.
    ``is_own``: this node announces the block. ``is_open``: its free addresses are counted and offered; this
    follows the block's state in ``authority/``.
    """

    __slots__ = (
        "allocators", "bindings", "doubts", "first", "free", "free_elsewhere", "generations", "index", "is_open",
        "is_own", "known_to", "last", "leased", "offered", "subnet", "taken",
    )  # fmt: skip

    def __init__(self, index: BlockIndex, first: Address, size: int, founder: NodeIdentity) -> None:
        self.index = index
        self.first = first
        self.last = first + size - 1
        self.bindings: list[Lease | None] = [None] * size
        self.generations = [0] * size
        self.allocators = [founder] * size
        self.free: dict[Address, None] = {}
        self.free_elsewhere: dict[Address, NodeIdentity] = {}
        self.doubts: dict[Address, float] = {}
        self.known_to: set[Address] | None = None
        self.subnet: SubnetLeases | None = None
        self.is_own = self.is_open = False
        self.offered = self.leased = self.taken = 0

    def addresses(self) -> Sequence[Address]:
        """Return all addresses of the block."""
        return addresses_between(self.first, self.first + len(self.bindings) - 1)

    def leases(self) -> list[Lease]:
        """Return the latest bindings of the block's addresses, of any state."""
        return [lease for lease in self.bindings if lease is not None]

    def recorded(self) -> list[Address]:
        """Return the block's addresses that have a lease record."""
        return [Address(self.first + offset) for offset, generation in enumerate(self.generations) if generation]
