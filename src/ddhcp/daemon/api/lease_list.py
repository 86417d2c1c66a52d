"""List, filter and search a node's leases."""

from __future__ import annotations

import re
from collections.abc import Callable
from typing import TYPE_CHECKING

from ...control_protocol import client_ids
from ...core import Node, Pool, dotted
from ...core.records import StoredLease
from ...dhcp import keys
from ...primitives.identifiers import NO_PEER
from ..host_names import HostNames
from ..rows import ETHERNET_SIZE, binding_fields, hostname_text, lease_row

if TYPE_CHECKING:
    from ...control_protocol import replies

LeaseFilter = Callable[[StoredLease], bool]


class LeaseList:
    """A read-only, paginated view of the leases of ``node``. ``clock`` is the node's clock."""

    def __init__(self, node: Node, pool: Pool, names: Callable[[], HostNames], clock: Callable[[], float]) -> None:
        self._node = node
        self._pool = pool
        self._clock = clock
        self.names = names

    def row(self, lease: StoredLease, *, is_replica: bool = False) -> replies.AnyLease:
        """Convert a lease to an API row. ``is_replica``: the lease belongs to a peer's address block."""
        return self._rows([lease], is_replica=is_replica)[0]

    def _rows(self, leases: list[StoredLease], *, is_replica: bool) -> list[replies.AnyLease]:
        inspect, pool, names, now = self._node.inspect, self._pool, self.names(), self._clock()
        rows = []
        for lease in leases:
            block = inspect.block(pool.index_of(lease.address), now) if is_replica else None
            owner = block.owner_address if block is not None else NO_PEER
            seen = inspect.sighting(lease.address) if not is_replica else None
            rows.append(lease_row(lease, pool, now, name=names.of(lease), seen=seen, owner=owner, inspect=inspect))
        return rows

    def page(
        self, first: int, limit: int, *, search: str, state: str, copies: bool, ipv6: bool = False
    ) -> tuple[list[replies.AnyLease], int | None]:
        """Return up to ``limit`` lease rows from address ``first``, and the next cursor (None at the end)."""
        wanted = self._ipv6_filter(search.strip(), state) if ipv6 else _build_filter(search, state, self.names())
        found, following = self._node.inspect.leases(first, limit, wanted, copies=copies, ipv6=ipv6)
        return self._rows(found, is_replica=copies), following

    def _ipv6_filter(self, text: str, state: str) -> LeaseFilter:
        from ...control_protocol.client_search import matcher  # lazy, for less memory

        matches, slots, names = matcher(text), self._node.inspect.slots, self.names()

        def has_text(lease: StoredLease) -> bool:
            return matches({**binding_fields(slots.binding(lease)), "hostname": hostname_text(names.of(lease))})

        return lambda lease: state in ("", lease.state) and (not text or has_text(lease))


def _build_filter(search: str, state: str, names: HostNames) -> LeaseFilter | None:
    """Build a lease filter for a state and search text, or return None to match all.

    A search scans every lease, so it tests only the fields (IP, MAC, name) that could contain the text.
    """
    text = search.strip().lower()
    tests: list[LeaseFilter] = []
    if text and not text.strip("0123456789."):
        tests.append(lambda lease: text in dotted(lease.address))
    digits = re.sub(r"[:\-]", "", text)
    if len(digits) >= 2 and not digits.strip("0123456789abcdef"):
        tests.append(lambda lease: digits in lease.chaddr[:ETHERNET_SIZE].hex())
    if identifier := client_ids.read_identifier(search):
        tests.append(lambda lease: identifier in keys.client_id(lease.identity) or lease.chaddr.startswith(identifier))
    if text:
        tests.append(_name_filter(text, names))

    def wanted(lease: StoredLease) -> bool:
        if state and lease.state != state:
            return False
        return not tests or any(test(lease) for test in tests)

    return tests[0] if len(tests) == 1 and not state else wanted if tests or state else None


def _name_filter(text: str, names: HostNames) -> LeaseFilter:
    if text.isascii() and "\\" not in text and not names.has_any:
        needle = text.encode()
        return lambda lease: needle in lease.hostname.lower()

    def has_name(lease: StoredLease) -> bool:
        name = hostname_text(names.of(lease))
        return name is not None and text in name.lower()

    return has_name
