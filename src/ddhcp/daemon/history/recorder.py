"""Records the lease history, from the ACKs that this node sends and from every lease that it stores.

Replicas record a lease as its owner does, so the history is as redundant as the leases, without further traffic.

A replica is another server's copy of a lease. An *entry* (``StoredPast``) says that a device had an address at the time
``at``. Its ``until`` is None if a later entry will record the end, equal to ``at`` if this entry is the end, and else
an estimate. The store joins the entries into periods. For DHCPv6, ``address`` is a number from ``FIRST_SLOT`` on, and
``mac`` is a key that also contains the real address and the DUID.
"""

from __future__ import annotations

import math
import time
from collections import OrderedDict
from collections.abc import Callable, Sequence
from dataclasses import replace
from ipaddress import IPv4Address, IPv6Address
from typing import Final

from ...core import Node
from ...core.effects import SaveLease, SavePast, StoreEffect
from ...core.ipv6.holder import holder_key
from ...core.ipv6.prefix import BITS
from ...core.ipv6.slots import slot_of
from ...core.pool import FIRST_SLOT
from ...core.records import StoredLease, StoredPast
from ...core.state.limits import remember, sweep
from ...dhcp import suboptions
from ...primitives.identifiers import Address, NodeIdentity
from ...store.history import HistoryRow
from ..host_names import HostNames
from ..rows import ETHERNET_SIZE
from .lease_scan import LeaseScan

WRITE_INTERVAL_S: Final = 600.0  # minimum interval between history writes for a renewing client
PRUNE_INTERVAL_S: Final = 3600.0
MAX_CACHED_WRITES: Final = 65536  # cached last writes; a miss costs one extra write
LEASES_PER_STEP: Final = 500  # recorded in one iteration of the event loop when the history is turned on
COPY_LASTS_S: Final = 60.0  # a copied period without an end lasts this long, unless this node's own entries continue it
_CIRCUIT_ID, _REMOTE_ID = 1, 2  # RFC 3046 2.0


class HistoryRecorder:
    """Writes the lease history through ``save``. ``clock`` is the node's; ``names()`` looks up host names.

    ``retention_s`` is the retention time; 0 disables recording.
    """

    def __init__(
        self, node: Node, save: Callable[[SavePast], None], names: Callable[[], HostNames], clock: Callable[[], float]
    ) -> None:
        self._node = node
        self._save = save
        self._names = names
        self._clock = clock
        self.retention_s = 0
        self._written: OrderedDict[Address, tuple[bytes, float]] = OrderedDict()  # holder and time of the last write
        self._last_ends: dict[Address, float] = {}  # as stored before the start, by the node's clock
        self._started_at = 0.0
        self._prune_at = math.inf
        self._predating = LeaseScan(node)  # of the leases that were running when the history was turned on

    def start(self, retention_s: int, now: float, *, has_history: bool, stored: Sequence[StoredLease] = ()) -> None:
        """Set the retention time after the store is loaded. ``has_history``: an earlier run has left entries.

        ``stored``: the leases as the store had them, before the node allowed for renewals that were not written.
        """
        self._started_at = now
        if retention_s:
            self._last_ends = {row.address: row.expires_at for row in stored if row.state == "leased"}
        if has_history:
            self.retention_s = retention_s
            self._prune_at = now
            for lease in self._node.inspect.kept_leases():  # else a client's return would stretch its ended period
                self.record(lease)
        else:
            self.set_retention(retention_s, now)

    def set_retention(self, retention_s: int, now: float) -> None:
        """Change the lease history's retention time."""
        if retention_s == self.retention_s:
            return
        if not retention_s:
            self._predating.cancel()
            self._last_ends.clear()
            self._written.clear()
        elif not self.retention_s:
            # The history is turned on. Record all running leases, since a client may not be heard for days.
            self._predating.start()
            self._written.clear()
        self.retention_s = retention_s
        self._prune_at = now

    def deadline(self) -> float:
        """Return when :meth:`run` is due to prune the lease history or record current leases; infinity if never."""
        return 0.0 if self._predating.is_running else self._prune_at

    def run(self, now: float) -> None:
        """Prune rows older than the retention time, and record the leases that predate the history."""
        if now >= self._prune_at:
            self._prune(now)
        if self._predating.is_running:
            for lease in self._predating.next_batch(LEASES_PER_STEP):
                if lease.state == "leased":
                    self._save(self._of_lease(lease))

    def _prune(self, now: float) -> None:
        if self.retention_s:
            self._prune_at = now + min(PRUNE_INTERVAL_S, self.retention_s)
            self._save(SavePast(None, kept_since=time.time() - self.retention_s))
        else:  # the history is off, so delete all of it, once
            self._prune_at = math.inf
            self._save(SavePast(None, kept_since=math.inf))

    def on_rows(self, rows: list[StoreEffect]) -> None:
        """Add the history of the leases in a batch of store rows to that batch."""
        if self.retention_s:
            leases = [row.lease for row in rows if isinstance(row, SaveLease)]
            for lease in leases:
                rows += self._of_row(lease)

    def _of_row(self, lease: StoredLease) -> list[SavePast]:
        """Return the entries for a row that the node stores, if the row shows a running grant or an end.

        A lease is also stored as running at its expiry, and after a crash for as long as it might have been renewed.
        """
        if lease.state == "leased":
            ends_at = self._node.inspect.granted_until(lease.address)
            if ends_at is None or min(ends_at, lease.expires_at) <= self._clock():
                return []
            heard_at = self._node.inspect.sighting(lease.address).heard_at
            age_s = 0.0 if heard_at is None else self._clock() - heard_at  # a partner's restart stores old grants again
            return [*self._end_in_outage(lease.address), self._of_lease(lease, age_s)]
        entry = self._of_lease(lease)
        self._last_ends.pop(lease.address, None)
        return [entry]

    def _end_in_outage(self, address: Address) -> list[SavePast]:
        """At the first grant of an address since the start, return the end of a lease that ran out before.

        A stored end omits most renewals. So it counts only if the client has started over, within a lease time.
        """
        ended_at = self._last_ends.pop(address, math.inf)
        lease = self._node.inspect.record(address) if ended_at < self._clock() else None
        if lease is None or self._clock() > self._started_at + lease.term_s:
            return []
        decisions = self._node.decisions.of(lease.chaddr)
        if not any(each.message == "DISCOVER" or each.reason == "other-server-chosen" for each in decisions):
            return []
        return [self._of_lease(replace(lease, state="expired", expires_at=ended_at))]

    def _overdue_s(self, address: Address) -> float:
        """Return how long ago the last known grant of an address ran out; 0 if it still runs, or none is known."""
        ends_at = self._node.inspect.granted_until(address) or self._last_ends.get(address, math.inf)
        return max(0.0, self._clock() - ends_at)

    def with_shortened_end(self, row: HistoryRow) -> HistoryRow:
        """Close a period whose shortened lease has run out. Its end is recorded only when the address is given up."""
        inspect = self._node.inspect
        at = time.time()
        lease = inspect.record(row.address) if row.ended_at is None or row.ended_at > at else None
        if lease is None or self._holder(lease) != row.mac:
            return row
        ends_at = inspect.shortened_end(lease)
        if ends_at is None or ends_at > self._clock():
            return row
        ended_at = at - (self._clock() - ends_at)
        return replace(row, heard_at=ended_at, ended_at=ended_at)

    def record(self, lease: StoredLease) -> None:
        """Record a binding that is not kept in the lease store, such as an address that a host has registered."""
        if self.retention_s:
            self._save(self._of_lease(lease))

    def on_hook(self, arguments: tuple[str, ...]) -> None:
        """Record an ACK of this node, or the end of a lease. ``arguments``: event, address, MAC address, any DUID."""
        event = arguments[0]
        if not self.retention_s or event not in ("lease", "release", "lease6", "release6"):
            return
        at = time.time()
        address, mac = _address_and_holder(*arguments[1:])
        if event.startswith("release"):
            self._written.pop(address, None)
            at -= self._overdue_s(address)
            self._save(_appending(StoredPast(address, mac, at, until=at)))
            return
        written_for, written_at = self._written.get(address, (b"", 0.0))
        if written_for == mac and 0 <= at - written_at < WRITE_INTERVAL_S:  # negative after a step of the clock
            return
        for end in self._end_in_outage(address):
            self._save(end)
        sweep(self._written, lambda _, written: at >= written[1] + WRITE_INTERVAL_S)
        remember(self._written, address, (mac, at), MAX_CACHED_WRITES)
        # This node sees the end of its own leases. For another node's lease, it can only estimate the end.
        is_own = self._node.inspect.lease(address) is not None
        self._save(_appending(StoredPast(address, mac, at, until=None if is_own else self._estimate_end(address, at))))

    def copy(self, peer: NodeIdentity, rows: Sequence[HistoryRow]) -> None:
        """Add periods that a peer has recorded. The store skips those that it has already.

        No time of a copy lies more than ``COPY_LASTS_S`` ahead, since this node might never learn of the period's end.
        """
        if not self.retention_s:
            return
        peer_name = self._node.inspect.name_of(peer).encode()
        latest = time.time() + COPY_LASTS_S
        for row in rows:
            past = StoredPast(
                row.address, row.mac, at=min(row.heard_at, latest), until=min(row.ended_at or math.inf, latest),
                hostname=row.hostname, circuit_id=row.circuit_id, remote_id=row.remote_id, node=row.node or peer_name,
                began_at=min(row.began_at, latest),
            )  # fmt: skip
            self._save(_appending(past))

    def _estimate_end(self, address: Address, at: float) -> float:
        """Estimate a lease's end. Its client may renew for ``WRITE_INTERVAL_S`` without a further entry."""
        return at + self._node.subnets.lease_time_at(address) + WRITE_INTERVAL_S

    def _of_lease(self, lease: StoredLease, age_s: float = 0.0) -> SavePast:
        """Return the entry for a stored lease: its end if it is not running, and else its grant ``age_s`` ago."""
        at = time.time()
        mac = self._holder(lease)
        inspect = self._node.inspect
        port = suboptions(lease.relay_info)
        if lease.address >= FIRST_SLOT:
            held = inspect.slots.binding(lease)
            port = {_CIRCUIT_ID: held.interface_id, _REMOTE_ID: held.remote_id}
        if lease.state != "leased":
            # The lease may have ended while this node was down.
            at -= max(self._overdue_s(lease.address), self._clock() - lease.expires_at)
            return _appending(StoredPast(lease.address, mac, at, until=at))
        # A node may lose its replica before the lease ends, and would then never record the end. So the entry of a
        # replica gets an estimate. ``held_until`` covers the renewals that the replica is not told of.
        is_own = inspect.lease(lease.address) is not None
        left_s = max(lease.expires_at, lease.held_until) - self._clock()
        until = None if is_own else at + max(1.0, left_s)  # later than ``at``, or the entry would record the end
        server = inspect.place(lease.address) or lease.allocator  # ``place``: another node at which the client renewed
        past = StoredPast(
            lease.address, mac, at - age_s, until, self._names().of(lease), port.get(_CIRCUIT_ID, b""),
            port.get(_REMOTE_ID, b""), inspect.name_of(server).encode() if server else b"",
        )  # fmt: skip
        return _appending(past)

    def _holder(self, lease: StoredLease) -> bytes:
        """Return what the history has in place of the MAC address of a lease's client."""
        if lease.address < FIRST_SLOT:
            return lease.chaddr[:ETHERNET_SIZE]
        held = self._node.inspect.slots.binding(lease)
        return holder_key(held.mac, held.address, held.length, held.duid)


def _address_and_holder(address: str, mac: str, duid: str | None = None) -> tuple[Address, bytes]:
    """Read the arguments of a hook call as the history stores them."""
    octets = bytes.fromhex(mac.replace(":", "").strip("-"))  # "-" stands for an unknown MAC address
    if duid is None:
        return Address(int(IPv4Address(address))), octets
    text, _, bits = address.partition("/")
    first = int(IPv6Address(text))
    length = int(bits or BITS)
    return slot_of(first, length), holder_key(octets, first, length, bytes.fromhex(duid.replace(":", "")))


def _appending(past: StoredPast) -> SavePast:
    return SavePast(past, kept_since=0.0)
