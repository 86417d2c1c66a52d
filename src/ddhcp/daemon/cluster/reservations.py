"""The list of reservations that all nodes keep: a small map in which the latest change of each entry counts, whichever
nodes it was made at and in whatever order they hear of it. Pure.

Each change has a version, one more than any that its node knew. So of two changes made on both sides of a parted link
one counts, and it is the same on all nodes.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final
from zlib import crc32

from ...core.records import StoredHost

MAX_HOSTS: Final = 4096  # that can be entered; what was entered elsewhere at the same time is taken all the same
MAX_KNOWN: Final = 2 * MAX_HOSTS
MAX_REMOVED: Final = 1024  # removals that are remembered; a node that was away for longer brings the entry back
MAX_LEAP: Final = 1 << 32  # by which a version may be ahead: whoever lies must not have the last word for ever
MAX_VERSION: Final = 1 << 62
BUCKETS: Final = 32


class ReservationMap:
    """The entries by hardware address, those that were removed among them."""

    def __init__(self) -> None:
        self._hosts: dict[bytes, StoredHost] = {}
        self._digests = [0] * BUCKETS
        self._version = 0

    def hosts(self) -> list[StoredHost]:
        """The reservations that there are, by hardware address."""
        return sorted((host for host in self._hosts.values() if not host.is_removed), key=lambda host: host.mac)

    def rows(self) -> list[StoredHost]:
        """All that is to be remembered."""
        return list(self._hosts.values())

    def get(self, mac: bytes) -> StoredHost | None:
        """The reservation of a device, None if it has none."""
        host = self._hosts.get(mac)
        return host if host is not None and not host.is_removed else None

    def of_address(self, address: int) -> StoredHost | None:
        """Whose reservation an address is."""
        return next((host for host in self._hosts.values() if host.address == address and not host.is_removed), None)

    def change(self, mac: bytes, address: int | None, name: bytes, author: bytes, *, is_removed: bool) -> StoredHost:
        """What an operator wants: enter it with :meth:`learn`. Raises ValueError if there is no room."""
        if not is_removed and mac not in self._hosts and len(self.hosts()) >= MAX_HOSTS:
            raise ValueError(f"{MAX_HOSTS} hosts are reserved already; remove some, or write ranges into the files")
        return StoredHost(mac, address, name, self._version + 1, author, is_removed)

    def restore(self, hosts: Iterable[StoredHost]) -> None:
        """Take what this node knew before it was started."""
        known = list(hosts)
        self._version = max((host.version for host in known), default=0)
        for host in known:
            self.learn(host)

    def learn(self, host: StoredHost) -> bool:
        """Take an entry if it is later than what is known; whether it was."""
        before = self._hosts.get(host.mac)
        if before is None and len(self._hosts) >= MAX_KNOWN:
            return False
        highest = self._version + MAX_LEAP if self._version else MAX_VERSION  # a new node cannot know
        if not 0 < host.version <= min(highest, MAX_VERSION):
            return False
        if before is not None:
            if _rank(host) <= _rank(before):
                return False
            self._note(before)
        self._hosts[host.mac] = host
        self._note(host)
        self._version = max(self._version, host.version)
        return True

    def forget_removed(self) -> list[bytes]:
        """Forget the oldest removals beyond those that are remembered; their hardware addresses."""
        removed = sorted((host for host in self._hosts.values() if host.is_removed), key=_rank)
        excess = removed[: max(0, len(removed) - MAX_REMOVED)]
        for host in excess:
            self._note(self._hosts.pop(host.mac))
        return [host.mac for host in excess]

    # --- comparing ------------------------------------------------------------------------------

    @property
    def digests(self) -> tuple[int, ...]:
        """What stands for the entries, a number for each part of them: where they differ, so do the numbers."""
        return tuple(self._digests)

    def differing(self, digests: tuple[int, ...]) -> list[StoredHost]:
        """The entries in those parts in which another node has others."""
        differ = {bucket for bucket, digest in enumerate(digests) if digest != self._digests[bucket]}
        return [host for host in self._hosts.values() if _bucket(host.mac) in differ] if differ else []

    def _note(self, host: StoredHost) -> None:
        """An entry comes, or goes."""
        self._digests[_bucket(host.mac)] ^= crc32(repr(_rank(host)).encode(), crc32(host.mac))


def _bucket(mac: bytes) -> int:
    return crc32(mac) % BUCKETS


def _rank(host: StoredHost) -> tuple[object, ...]:
    """What decides between two entries for one device; the rest only if a node used a version twice, having lost its
    memory."""
    address = -1 if host.address is None else host.address
    return host.version, host.author, host.is_removed, address, host.name
