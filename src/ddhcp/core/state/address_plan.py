"""Which addresses of the pool are for whom, as far as that follows from the configuration alone."""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from typing import Final

from ...dhcp.constants import OPT_ROUTER
from ...digests import blake2b
from ..policy import AddressRange, Network, Policy, Reservation, Subnet
from ..pool import Pool

DIGEST_SIZE: Final = 8  # bytes; it tells mistakes apart, not forgeries

_SKIPS_EDGES_BELOW = 24  # prefix length; in larger pools .0 and .255 are left out: old clients refuse them (B7, Q21)
_BYTE = 0xFF
_HOST = 32  # prefix length of a single address


@dataclass(frozen=True, slots=True)
class Zone:
    """The addresses of whole blocks that are for the same clients. ``network``: the number of the zone that the rest of
    its network belongs to, itself unless it is a class's. ``subnet``: what is configured there, None outside the
    subnets. ``ranges``: where addresses are given out freely; empty for everywhere. ``only``: the classes of clients
    that get any, empty for all."""

    network: int
    subnet: Subnet | None
    ranges: tuple[AddressRange, ...] = ()
    only: tuple[str, ...] = ()


class _Blocks:
    """Which zone a block is in, of zones that do not overlap."""

    __slots__ = ("_first", "_zones")

    def __init__(self, zones: Iterable[tuple[int, int, int]]) -> None:
        """``zones``: first and last block and number of each."""
        ordered = sorted(zones)
        self._first = [first for first, _, _ in ordered]
        self._zones = [(last, number) for _, last, number in ordered]

    def zone_of(self, index: int) -> int:
        """0 if the block is in none."""
        at = bisect_right(self._first, index) - 1
        if at < 0:
            return 0
        last, zone = self._zones[at]
        return zone if index <= last else 0


class AddressPlan:
    """Subnets, ranges and reserved addresses, each a lookup.

    Zones are numbered: the subnets of the policy from 1, then ``networks``, which are subnets because a client link is
    in them, then the ranges of classes. Zone 0 has all other blocks.
    """

    def __init__(self, pool: Pool, policy: Policy, networks: tuple[Network, ...] = ()) -> None:
        self._pool = pool
        self._policy = policy
        self.networks = networks
        self._skips_edges = pool.prefix_len < _SKIPS_EDGES_BELOW and pool.block_size > 1
        self._reserved = {r.address: r for r in policy.reservations if r.address is not None}
        self.zones = [Zone(0, None)]
        for number, subnet in enumerate((*policy.subnets, *map(Subnet, networks)), 1):
            self.zones.append(Zone(number, subnet, subnet.ranges, subnet.only))
        index_of = pool.index_of
        self._subnets = _Blocks(
            (index_of(zone.subnet.network.prefix), index_of(zone.subnet.network.last), zone.network)
            for zone in self.zones
            if zone.subnet is not None
        )
        self._classes = _Blocks(self._ranges_of_classes())
        self._has_classes = len(self.zones) > 1 + len(policy.subnets) + len(networks)
        self._of_network = frozenset((*_relays(policy), *_routers(policy)))
        self._excepted: dict[int, list[int]] = {}  # reserved and the network's own addresses, by block
        for address in (*self._reserved, *self._of_network):
            if address in pool:
                self._excepted.setdefault(index_of(address), []).append(address)
        self.zone_count = len(self.zones)
        self.digest = self._digest()

    def _ranges_of_classes(self) -> Iterator[tuple[int, int, int]]:
        """First and last block and number of each range that a class has. Its ranges in one network form a zone."""
        index_of = self._pool.index_of
        for each in self._policy.classes:
            by_network: dict[int, list[AddressRange]] = {}
            for addresses in each.ranges:
                if addresses.first in self._pool and addresses.last in self._pool:
                    by_network.setdefault(self._subnets.zone_of(index_of(addresses.first)), []).append(addresses)
            for network, ranges in by_network.items():
                for addresses in ranges:
                    yield index_of(addresses.first), index_of(addresses.last), len(self.zones)
                self.zones.append(Zone(network, self.zones[network].subnet, tuple(ranges), (each.name,)))

    def _digest(self) -> bytes:
        """What two nodes have in common that agree on who may get which address: reserved addresses with their hosts,
        subnets and classes with their ranges. Options, names and relays may differ, and the order does not matter."""
        made = blake2b(digest_size=DIGEST_SIZE)
        for address, host in sorted(self._reserved.items()):
            if host.is_shared:  # all nodes come to have it by themselves
                continue
            names = sorted(name.lower() for name in host.hostnames)
            ids = (sorted(host.hardware_addresses), sorted(host.client_ids), sorted(host.duids), names, host.deny)
            made.update(repr((address, ids)).encode())
        for subnet in sorted(self._policy.subnets, key=lambda each: each.network.prefix):
            made.update(repr((str(subnet.network), sorted(map(str, subnet.ranges)))).encode())
        for ranges in sorted(sorted(map(str, each.ranges)) for each in self._policy.classes if each.ranges):
            made.update(repr(ranges).encode())
        return made.digest()

    def reserved_otherwise(self, before: AddressPlan) -> set[int] | None:
        """The addresses that are reserved in one of two plans alone; None if there is more between them."""
        if self.zones != before.zones:
            return None
        return (self._reserved.keys() ^ before._reserved.keys()) | (self._of_network ^ before._of_network)

    def zone_of(self, index: int) -> int:
        """The zone of block ``index``."""
        if self.zone_count == 1:
            return 0
        return (self._has_classes and self._classes.zone_of(index)) or self._subnets.zone_of(index)

    def blocks_of(self, zone: int) -> tuple[int, int]:
        """First and last index of the blocks of a zone but 0 from which addresses are given out freely; not every block
        between need be one."""
        found, index_of = self.zones[zone], self._pool.index_of
        if found.ranges:
            return index_of(min(r.first for r in found.ranges)), index_of(max(r.last for r in found.ranges))
        assert found.subnet is not None, "zone 0 has no bounds"
        return index_of(found.subnet.network.prefix), index_of(found.subnet.network.last)

    def is_useful(self, index: int, zone: int) -> bool:
        """Whether block ``index`` has addresses of a zone to give out freely, as far as ranges say."""
        ranges = self.zones[zone].ranges
        first = self._pool.first_address(index)
        last = first + self._pool.block_size - 1
        is_in_ranges = not ranges or any(each.first <= last and first <= each.last for each in ranges)
        return is_in_ranges and self.zone_of(index) == zone

    def subnet(self, zone: int) -> Subnet | None:
        """The subnet that a zone is in, if it is in one."""
        return self.zones[zone].subnet

    def zone_at(self, address: int) -> int | None:
        """The zone of an address; None outside the pool."""
        return self.zone_of(self._pool.index_of(address)) if address in self._pool else None

    def network_at(self, address: int) -> int | None:
        """The zone that stands for the network of an address; None outside the pool."""
        return self.zones[self.zone_of(self._pool.index_of(address))].network if address in self._pool else None

    def zones_of(self, network: int) -> list[int]:
        """The zones with addresses for clients of one network, those of classes first."""
        return [*(at for at, zone in enumerate(self.zones) if zone.network == network != at), network]

    def reservation(self, address: int) -> Reservation | None:
        """Whose address this is, if it is reserved."""
        return self._reserved.get(address)

    def reserved_in(self, index: int) -> list[int]:
        """The reserved addresses of block ``index``."""
        return [address for address in self._excepted.get(index, ()) if address in self._reserved]

    def for_anyone(self, index: int) -> dict[int, None]:
        """The addresses of block ``index`` for which :meth:`is_for_anyone` holds, in their order."""
        first = self._pool.first_address(index)
        last = first + self._pool.block_size - 1
        if self.zone_count > 1:
            return {address: None for address in range(first, last + 1) if self.is_for_anyone(address)}
        free = dict.fromkeys(range(first, last + 1))
        for address in self._excepted.get(index, ()):
            free.pop(address, None)
        if self._skips_edges:  # blocks are smaller than 256 addresses and do not lie across a multiple of that
            if first & _BYTE == 0:
                free.pop(first, None)
            if last & _BYTE == _BYTE:
                free.pop(last, None)
        return free

    def is_for_anyone(self, address: int) -> bool:
        """Whether ``address``, in the pool, may be given to a client without reservation."""
        if address in self._reserved or address in self._of_network:
            return False
        if self._skips_edges and address & _BYTE in (0, _BYTE):
            return False
        return self.is_in_ranges(address)

    def is_in_ranges(self, address: int) -> bool:
        """Whether ``address``, in the pool, may be some client's as far as subnets and ranges say."""
        zone = self.zones[self.zone_of(self._pool.index_of(address))]
        subnet = zone.subnet
        if subnet is not None and (
            address in (subnet.network.prefix, subnet.network.last) or address in subnet.routers
        ):
            return False
        return not zone.ranges or any(address in each for each in zone.ranges)


def _relays(policy: Policy) -> Iterator[int]:
    """The relay agents that are named one by one; their own addresses are no clients' (rule B7)."""
    for relays in (policy.relays, *(subnet.relays for subnet in policy.subnets)):
        yield from (relay.prefix for relay in relays if relay.prefix_len == _HOST)


def _routers(policy: Policy) -> Iterator[int]:
    """The routers that option 3 of some clients names."""
    for group in (policy.subnets, policy.classes, policy.reservations):
        for each in group:
            value = each.profile.options.get(OPT_ROUTER, b"")
            yield from (int.from_bytes(value[at : at + 4], "big") for at in range(0, len(value) - 3, 4))
