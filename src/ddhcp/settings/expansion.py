"""Refuse a configuration whose short entries would expand into huge tables, before the policy is built.

Example: a reservation with 64 circuit ids, 64 remote ids and 100 subnets needs 409,600 index entries.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from ipaddress import IPv6Network
from itertools import accumulate
from typing import Final

from ..core.ipv6.prefix import Range6
from ..core.ipv6.slots import MAX_PREFIXES, MAX_RANGE, PAGE_SIZE
from . import dhcp
from .setting import Entry, Problem, Settings

MAX_COMBINATIONS: Final = 200_000  # each takes an entry in an index; two for each reservation of the largest file
MAX_PAGES: Final = 5 * dhcp.MAX_SUBNETS  # of slots, at 2.5 kB each; a subnet with one prefix pool has five
_IDENTIFIERS: Final = (dhcp.HOST_MAC, dhcp.HOST_CLIENT_ID, dhcp.HOST_DUID, dhcp.HOST_CALLED)
_TOO_MANY_COMBINATIONS: Final = (
    f"all reservations together are limited to {MAX_COMBINATIONS} combinations of identifier, circuit-id, remote-id "
    "and subnet; shorten these lists"
)
_TOO_MANY_PAGES: Final = (
    f"all IPv6 ranges and prefix pools together are limited to {MAX_PAGES} parts of up to {PAGE_SIZE} leases; "
    "use fewer or smaller ones"
)


def expansion_problems(settings: Settings) -> list[Problem]:
    """Return a problem for each reservation, subnet or class that takes the tables beyond their limits."""
    multiplying = (dhcp.HOST_REMOTE_ID, dhcp.IN_SUBNETS)
    hosts = {id(entry): entry for key in multiplying for entry in settings.having(dhcp.RESERVATION, key)}
    with_ranges = (*settings.all_of(dhcp.SUBNET), *settings.all_of(dhcp.CLASS))
    return [
        *_beyond(MAX_COMBINATIONS, hosts.values(), _combinations, _TOO_MANY_COMBINATIONS),
        *_beyond(MAX_PAGES, with_ranges, _pages, _TOO_MANY_PAGES),
    ]


def _beyond(most: int, entries: Iterable[Entry], size_of: Callable[[Entry], int], reason: str) -> list[Problem]:
    """If the sizes of the entries add up to more than ``most``, report the largest entries, until the rest fits."""
    in_order = sorted(entries, key=size_of)
    totals = accumulate(map(size_of, in_order))
    return [Problem(reason, entry.place) for entry, total in zip(in_order, totals, strict=True) if total > most]


def _pages(entry: Entry) -> int:
    """Estimate how many pages of IPv6 slots the ranges and prefix pools of a subnet or class need."""
    sizes = [min(x.last - x.first + 1, MAX_RANGE) for x in entry.get(dhcp.SUBNET_RANGES) if isinstance(x, Range6)]
    if not sizes and isinstance(entry.get(dhcp.SUBNET_NETWORK), IPv6Network):
        sizes = [MAX_RANGE]
    sizes += [min(1 << max(0, x.length - x.prefix.prefixlen), MAX_PREFIXES) for x in entry.get(dhcp.PREFIX_POOLS)]
    return sum(-(-size // PAGE_SIZE) for size in sizes)


def _combinations(host: Entry) -> int:
    circuits = len(host.get(dhcp.HOST_CIRCUIT_ID))
    remotes = len(host.get(dhcp.HOST_REMOTE_ID))
    identifiers = sum(len(host.get(each)) for each in _IDENTIFIERS) + max(circuits * remotes, circuits, remotes)
    return identifiers * max(1, len(host.get(dhcp.IN_SUBNETS)))
