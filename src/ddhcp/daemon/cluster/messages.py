"""The memos that daemons send each other, as values and as bytes. Pure.

A memo begins with its kind (1 byte). All integers are big-endian, times are durations in seconds. A reader drops a memo
of a kind that it does not know.
"""

from __future__ import annotations

import struct
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Final

from ...core.records import StoredHost
from ...store.history import HistoryRow
from ...swarm import MAX_MEMO_BYTES, MAX_NAME_BYTES
from .reservations import BUCKETS

UNKNOWN_S: Final = 0xFFFFFFFF  # a duration that its sender does not know
STATES: Final = ("offered", "leased", "kept", "released", "expired", "declined")  # of a lease; its number is the place
_ASK_CLIENTS, _CLIENTS, _COMPARE_HOSTS, _HOSTS, _ASK_PAST, _PAST = range(1, 7)
_IS_PRIVATE = 1  # CLIENTS
_WANTS_ANSWER = 1  # COMPARE_HOSTS
_IS_REMOVED, _HAS_ADDRESS = 1, 2  # a host
_NODE_SIZE = 16
_MAC_SIZE = 6
_GROUP = 1  # in the first byte: no device has such a hardware address
_ASKED: Final = struct.Struct("!BII")  # kind, number, first address
_TOLD: Final = struct.Struct("!BIIB")  # kind, number, address to go on with or 0, flags
_CLIENT: Final = struct.Struct("!I6sBiIIBBB")  # then the node that it is at, its client identifier and its name

_COMPARED: Final = struct.Struct(f"!BB{BUCKETS}I")  # kind, flags, digests
_PAST_ASKED: Final = struct.Struct("!BIQ")  # kind, number, Unix time or 0; then an IPv4 address or a hardware address
_PAST_TOLD: Final = struct.Struct("!BI")  # kind, number
_SEEN: Final = struct.Struct("!I6sQQQ")  # address, device, began, heard, ended or 0: in Unix time
_HOST: Final = struct.Struct("!6sBQ8sIB")  # device, flags, version, author, address, size of the name; then that


class MessageError(ValueError):
    """What came is no memo that this version can read."""


@dataclass(slots=True, frozen=True)
class ClientsRequest:
    """Which leases do you have, from address ``first`` on? ``number`` comes back with the answer."""

    number: int
    first: int


@dataclass(slots=True, frozen=True)
class Client:
    """A lease as its node tells it. ``left_s``: until it ends, negative if it has. ``since_s``: for how long its client
    has been where it is, ``heard_s``: since it last renewed; UNKNOWN_S if that is not known. ``at``: the node in whose
    realm it is, b"" for the one that tells it. ``client_id``: what the client sends as such, b"" if nothing. ``name``:
    as its node calls it."""

    address: int
    mac: bytes
    state: str
    left_s: int
    since_s: int
    heard_s: int
    at: bytes
    client_id: bytes
    name: bytes


@dataclass(slots=True, frozen=True)
class ClientsReply:
    """Leases in the order of their addresses. ``following``: where to go on, 0 if that was all. ``is_private``: that
    node does not tell its leases."""

    number: int
    clients: tuple[Client, ...] = ()
    following: int = 0
    is_private: bool = False


@dataclass(slots=True, frozen=True)
class ReservationsDigest:
    """What stands for the reservations that the sender knows. Who has others tells them; if the sender
    ``wants_answer``, it says how it compares as well."""

    digests: tuple[int, ...]
    wants_answer: bool


@dataclass(slots=True, frozen=True)
class ReservationsUpdate:
    """Reservations, and removals of some."""

    hosts: tuple[StoredHost, ...]


@dataclass(slots=True, frozen=True)
class HistoryRequest:
    """Who had an address (an integer), or which ones had a device (6 bytes)? ``at``: in Unix time, 0 for ever."""

    number: int
    subject: int | bytes
    at: int


@dataclass(slots=True, frozen=True)
class HistoryReply:
    """The answer, the latest first, as much of it as fits."""

    number: int
    rows: tuple[HistoryRow, ...]


Memo = ClientsRequest | ClientsReply | ReservationsDigest | ReservationsUpdate | HistoryRequest | HistoryReply
PAST_PER_MEMO: Final = (MAX_MEMO_BYTES - _PAST_TOLD.size) // _SEEN.size
HOSTS_PER_MEMO: Final = (MAX_MEMO_BYTES - 1) // (_HOST.size + MAX_NAME_BYTES)


def client_size(client: Client) -> int:
    """How many bytes a client takes."""
    return _CLIENT.size + len(client.at) + len(client.client_id) + len(client.name)


ROOM: Final = MAX_MEMO_BYTES - _TOLD.size  # for the clients of one memo


def write(memo: Memo) -> bytes:
    """A memo as bytes."""
    if isinstance(memo, ClientsRequest):
        return _ASKED.pack(_ASK_CLIENTS, memo.number, memo.first)
    if isinstance(memo, ReservationsDigest):
        return _COMPARED.pack(_COMPARE_HOSTS, _WANTS_ANSWER * memo.wants_answer, *memo.digests)
    if isinstance(memo, ReservationsUpdate):
        return bytes((_HOSTS,)) + b"".join(map(_write_host, memo.hosts))
    if isinstance(memo, HistoryRequest):
        subject = memo.subject if isinstance(memo.subject, bytes) else memo.subject.to_bytes(4, "big")
        return _PAST_ASKED.pack(_ASK_PAST, memo.number, memo.at) + subject
    if isinstance(memo, HistoryReply):
        rows = (_SEEN.pack(x.address, x.mac, int(x.began_at), int(x.heard_at), int(x.ended_at or 0)) for x in memo.rows)
        return _PAST_TOLD.pack(_PAST, memo.number) + b"".join(rows)
    head = _TOLD.pack(_CLIENTS, memo.number, memo.following, _IS_PRIVATE * memo.is_private)
    return head + _write_clients(memo.clients)


def _write_clients(clients: Sequence[Client]) -> bytes:
    parts = []
    for x in clients:
        sizes = (len(x.at), len(x.client_id), len(x.name))
        parts.append(_CLIENT.pack(x.address, x.mac, STATES.index(x.state), x.left_s, x.since_s, x.heard_s, *sizes))
        parts += (x.at, x.client_id, x.name)
    return b"".join(parts)


def _write_host(x: StoredHost) -> bytes:
    flags = _IS_REMOVED * x.is_removed | _HAS_ADDRESS * (x.address is not None)
    return _HOST.pack(x.mac, flags, x.version, x.author, x.address or 0, len(x.name)) + x.name


def _read_hosts(data: bytes) -> tuple[StoredHost, ...]:
    hosts, position = [], 1
    while position < len(data):
        mac, flags, version, author, address, size = _HOST.unpack_from(data, position)
        position += _HOST.size + size
        has_address, is_removed = bool(flags & _HAS_ADDRESS), bool(flags & _IS_REMOVED)
        name = data[position - size : position]
        is_device = any(mac) and not mac[0] & _GROUP
        if position > len(data) or size > MAX_NAME_BYTES or not is_device or any(not 32 < x < 127 for x in name):
            raise MessageError("a reservation in a memo makes no sense")
        hosts.append(StoredHost(mac, address if has_address else None, name, version, author, is_removed))
    return tuple(hosts)


def read(data: bytes) -> Memo:
    """What the bytes say. Raises :class:`MessageError`."""
    try:
        if data[0] == _ASK_CLIENTS:
            return ClientsRequest(*_ASKED.unpack_from(data)[1:])
        if data[0] == _CLIENTS:
            _, number, following, flags = _TOLD.unpack_from(data)
            return ClientsReply(number, _read_clients(data, _TOLD.size), following, bool(flags & _IS_PRIVATE))
        if data[0] == _COMPARE_HOSTS:
            _, flags, *digests = _COMPARED.unpack_from(data)
            return ReservationsDigest(tuple(digests), bool(flags & _WANTS_ANSWER))
        if data[0] == _HOSTS:
            return ReservationsUpdate(_read_hosts(data))
        if data[0] == _ASK_PAST:
            _, number, at = _PAST_ASKED.unpack_from(data)
            subject = data[_PAST_ASKED.size :]
            if len(subject) not in (4, _MAC_SIZE):
                raise MessageError("a memo asks for neither an address nor a device")
            return HistoryRequest(number, subject if len(subject) == _MAC_SIZE else int.from_bytes(subject, "big"), at)
        if data[0] == _PAST:
            rows = _SEEN.iter_unpack(data[_PAST_TOLD.size :])
            past = (HistoryRow(address, mac, began, heard, ended or None) for address, mac, began, heard, ended in rows)
            return HistoryReply(_PAST_TOLD.unpack_from(data)[1], tuple(past))
    except (struct.error, IndexError):
        raise MessageError("a memo is cut off") from None
    raise MessageError("a memo of an unknown kind")


def _read_clients(data: bytes, position: int) -> tuple[Client, ...]:
    clients = []
    while position < len(data):
        address, mac, state, left_s, since_s, heard_s, *sizes = _CLIENT.unpack_from(data, position)
        position += _CLIENT.size
        texts = []
        for size in sizes:
            texts.append(data[position : position + size])
            position += size
        if position > len(data) or state >= len(STATES) or sizes[0] not in (0, _NODE_SIZE):
            raise MessageError("a client in a memo makes no sense")
        clients.append(Client(address, mac, STATES[state], left_s, since_s, heard_s, *texts))
    return tuple(clients)
