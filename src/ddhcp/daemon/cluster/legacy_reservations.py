"""Exchanges reservations with nodes of version 0.2, which share only MAC address, IP address and host name.

That protocol hashes the reservations ("hosts") into buckets by MAC address. Two nodes exchange a digest of each bucket,
and then send each other the hosts in the buckets that differ. Here those hosts are converted to and from the records of
the shared configuration.
"""

from __future__ import annotations

import json
import random
from collections.abc import Callable, Iterable, Sequence
from typing import Final
from zlib import crc32

from ...core import dotted
from ...core.effects import ForgetHost
from ...core.records import StoredHost
from ...primitives.identifiers import Address, NodeIdentity
from ...settings.addresses import read_mac
from ...swarm import MAX_NAME_BYTES
from ..shared_config.entries import RESERVATION, try_parse
from ..shared_config.manager import ConfigManager
from ..shared_config.records import EMPTY, Record, RecordMap
from .messages import HOST_BUCKETS, HOSTS_PER_MESSAGE, ReservationsDigest, ReservationsUpdate, Send

MAX_HOSTS_SENT: Final = 16 * HOSTS_PER_MESSAGE  # per comparison; the rest follows with later ones
MAX_BUFFERED: Final = 8192  # received hosts waiting for a merge: all that version 0.2 can hold


def migrate_hosts(hosts: Sequence[StoredHost], manager: ConfigManager, store: Callable[[ForgetHost], None]) -> None:
    """Move the reservations that version 0.2 kept in the lease database into the shared configuration."""

    def delete_rows(result: object) -> None:
        if not isinstance(result, Exception) and not manager.save_error:
            for host in hosts:
                store(ForgetHost(host.mac))

    if hosts:
        manager.merge(lambda: map(_to_record, hosts)).then(delete_rows)


def _to_record(host: StoredHost) -> Record:
    """Convert a reservation from the wire or store format of version 0.2."""
    mac = host.mac.hex(":")
    address = None if host.address is None else dotted(host.address)
    fields = {"mac": mac, "address": address, "hostname": host.name.decode("ascii", "replace")}
    value = None if host.is_removed else json.dumps({name: each for name, each in fields.items() if each})
    return Record(RESERVATION + mac, value, host.version, host.author.hex())


def _to_host(record: Record) -> StoredHost | None:
    """Convert a record to a reservation of version 0.2; None unless it is a MAC address's first reservation."""
    mac = read_mac(record.key.removeprefix(RESERVATION)) if record.key.startswith(RESERVATION) else None
    if mac is None or record.key != RESERVATION + mac.hex(":"):
        return None
    fields = try_parse(record.key, record.value)
    author = bytes.fromhex(record.author)
    if fields is None or fields.get("deny"):
        return StoredHost(mac, None, b"", record.version, author, is_removed=True)
    name = fields.get("hostname", "").encode()
    address = fields.get("address")
    name = name if name.isascii() and len(name) <= MAX_NAME_BYTES else b""
    return StoredHost(mac, None if address is None else Address(int(address)), name, record.version, author)


def _digest(hosts: Iterable[StoredHost]) -> int:
    digest = 0
    for host in hosts:
        fields = (host.version, host.author, host.is_removed, -1 if host.address is None else host.address, host.name)
        digest ^= crc32(repr(fields).encode(), crc32(host.mac))
    return digest


class LegacyReservations:
    """Presents the shared reservations in the protocol of version 0.2. ``peers``: the nodes known to speak it."""

    def __init__(self, manager: ConfigManager, send: Send, rng: random.Random) -> None:
        self._manager = manager
        self._send = send
        self._rng = rng
        self.peers: set[NodeIdentity] = set()
        self._received: list[StoredHost] = []
        self._is_merging = False
        self._index(EMPTY)

    def compare(self, peer: NodeIdentity) -> None:
        """Ask a peer for its reservation digests and differing reservations. Newer nodes ignore this."""
        if peer in self.peers:  # indexing a long list is not worth it for a peer that is probably newer
            self._refresh_index()
        self._send(peer, ReservationsDigest(self._digests, wants_reply=True, is_fallback=True))

    def handle(self, source: NodeIdentity, message: ReservationsDigest | ReservationsUpdate) -> None:
        """Merge received reservations, or send those that the peer's digests lack."""
        if isinstance(message, ReservationsUpdate):
            self._received += message.hosts[: MAX_BUFFERED - len(self._received)]
            self._merge()
        elif not message.is_fallback:  # only a node of version 0.2 sends a digest without that flag
            self.peers.add(source)
            self._refresh_index()
            differing = [n for n, digest in enumerate(message.digests) if digest != self._digests[n]]
            # Not all may fit, so each comparison begins with other buckets.
            self._rng.shuffle(differing)
            hosts = [host for number in differing for host in self._buckets[number]][:MAX_HOSTS_SENT]
            for start in range(0, len(hosts), HOSTS_PER_MESSAGE):
                self._send(source, ReservationsUpdate(tuple(hosts[start : start + HOSTS_PER_MESSAGE])))
            if message.wants_reply:
                self._send(source, ReservationsDigest(self._digests, wants_reply=False, is_fallback=True))

    def _merge(self) -> None:
        def done(_: object) -> None:
            self._is_merging = False
            self._merge()

        if self._received and not self._is_merging:
            hosts = self._received
            self._received = []
            self._is_merging = True
            self._manager.merge(lambda: map(_to_record, hosts)).then(done)

    def _refresh_index(self) -> None:
        if self._indexed is not self._manager.shared:
            self._index(self._manager.shared)

    def _index(self, shared: RecordMap) -> None:
        self._indexed: RecordMap = shared
        self._buckets: list[list[StoredHost]] = [[] for _ in range(HOST_BUCKETS)]
        for host in filter(None, map(_to_host, sorted(shared.records.values(), key=lambda each: -each.version))):
            self._buckets[crc32(host.mac) % HOST_BUCKETS].append(host)
        self._digests: tuple[int, ...] = tuple(map(_digest, self._buckets))
