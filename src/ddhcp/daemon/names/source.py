"""What the file of names is told of the leases. Everything here belongs to the loop's thread and is quickly done."""

from __future__ import annotations

from collections.abc import Callable
from ipaddress import IPv4Address
from itertools import islice

from ...core import Node
from ...core.policy import Reservation
from ...core.records import StoredLease
from ..host_names import HostNames

AT_ONCE = 500  # leases told at a time
_LEASED = "leased"
_DUID_AT = 5  # behind type and interface
_LEASE_HOOKS = frozenset({"lease", "release"})

# Of one lease: address, name in raw bytes, whether it is configured, hardware address, client identifier.
Told = tuple[int, bytes, bool, str, str]


class LeaseNames:
    """``names()``: what hosts are called; ``clock``: the node's. ``wake()`` is called when a lease has changed and none
    had before."""

    def __init__(self, node: Node, names: Callable[[], HostNames], clock: Callable[[], float]) -> None:
        self._node = node
        self._names = names
        self._clock = clock
        self._changed: dict[str, None] = {}
        self.wake: Callable[[], None] = lambda: None

    def note(self, arguments: tuple[str, ...]) -> None:
        """A hook is called: these arguments tell of every lease that begins, goes on or ends."""
        if arguments[0] in _LEASE_HOOKS:
            if not self._changed:
                self.wake()
            self._changed[arguments[1]] = None

    def reservations(self) -> tuple[Reservation, ...]:
        """The hosts of the configuration."""
        return self._node.reservations()

    def take_changed(self) -> list[tuple[int, Told | None]]:
        """Some of the addresses whose leases have changed, with what is to be told of them; empty if that was all."""
        texts = list(islice(self._changed, AT_ONCE))
        found = []
        for text in texts:
            del self._changed[text]
            address = int(IPv4Address(text))
            lease = self._node.inspect.lease(address)
            found.append((address, self._told(lease) if lease is not None and self._is_running(lease) else None))
        return found

    def page(self, first: int, copies: bool) -> tuple[list[Told], int | None]:
        """Running leases whose clients have names, from address ``first`` on, and where to go on (None: that was all).
        ``copies``: those of other nodes that are kept here."""
        leases, following = self._node.inspect.leases(first, AT_ONCE, self._is_running, copies=copies)
        return [told for lease in leases if (told := self._told(lease)) is not None], following

    def _is_running(self, lease: StoredLease) -> bool:
        return lease.state == _LEASED and lease.expires_at > self._clock()

    def _told(self, lease: StoredLease) -> Told | None:
        configured = self._names().configured(lease)
        name = configured or lease.hostname
        return (lease.address, name, bool(configured), lease.chaddr[:6].hex(), _client(lease)) if name else None


def _client(lease: StoredLease) -> str:
    """What its client calls itself towards servers, "" for nothing: the DUID, which all its interfaces share (RFC 4361
    6.1), else its whole identifier."""
    client_id = lease.identity[1:] if lease.identity[:1] == b"\0" else b""
    return (client_id[_DUID_AT:] if client_id[:1] == b"\xff" else client_id).hex()
