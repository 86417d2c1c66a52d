"""The replication messages of ddhcp 0.1 and 0.2, with their encoding. Current nodes decode and drop them.

The types remain because they are public names of ``ddhcp.swarm``. In those versions, the one owner
of an address block sent its leases to other nodes: continuously (REPLICATE), or when it gave the block up (HANDOVER).
"""

from __future__ import annotations

import struct
from collections.abc import Callable
from dataclasses import dataclass
from typing import Final

from ..primitives.identifiers import Address, BlockIndex
from . import constants as c
from ._errors import DecodeError
from ._fields import (
    FIELD_HEAD,
    MAX_HOSTNAME_BYTES,
    MAX_IDENTITY_BYTES,
    Encoded,
    Fields,
    all_fields,
    checked_identity,
    read_fields,
)

# Field types.
_LEASE = 2
_SECTION = 4
_PROGRESS = 5
_INDEX: Final = struct.Struct("!I")
_NOTHING: Final = struct.Struct("")
_IS_GIFT = 1  # HANDOVER: the block becomes the receiver's
# Flags of a section of REPLICATE.
_RESET = 1
_MORE = 2
_DROP = 4
_YOURS = 8
_LOST = 16
# Flags of a block in REPLICATE-ACK.
_UNKNOWN = 1
_REFUSED = 2
_PROLONGED = 4
_HANDOVER: Final = struct.Struct("!IHBB")  # block index, promised_s, part, parts
_BLOCK: Final = struct.Struct("!IIIB")  # block index, stream, sequence, flags
_LEASE_HEAD: Final = struct.Struct("!IBIII16s")  # the fields of LeaseRecord up to chaddr
_SIZE: Final = struct.Struct("!H")
PROGRESS_SIZE = FIELD_HEAD.size + _BLOCK.size  # bytes per block in a REPLICATE-ACK
SECTION_OVERHEAD = FIELD_HEAD.size + _BLOCK.size + 1  # bytes of a section beside its leases


@dataclass(slots=True)
class LeaseRecord:
    """A binding in a replication message of ddhcp 0.1 or 0.2 (HANDOVER, REPLICATE).

    ``state``: a ``LEASE_…`` constant. ``remaining_s``: until the lease or probation ends. ``age_s``: since the binding
    began, 0 if unknown. ``kept_s``: the grace period after expiry. ``chaddr`` has 16 bytes, ``identity`` at most 256
    and ``hostname`` at most 255.
    """

    address: Address
    state: int
    remaining_s: int
    age_s: int
    kept_s: int
    chaddr: bytes
    identity: bytes
    hostname: bytes = b""


@dataclass(frozen=True, slots=True)
class HandoverMessage:
    """HANDOVER (ddhcp 0.1): transfers the leases of address block ``index`` to a peer, in ``parts`` messages.

    ``promised_s``: the remaining claim lifetime. ``is_gift``: ownership is transferred too; otherwise the receiver has
    won the block in a dispute.
    """

    index: BlockIndex
    promised_s: int
    part: int
    parts: int
    leases: tuple[LeaseRecord, ...]
    is_gift: bool = True


@dataclass(frozen=True, slots=True)
class HandoverAck:
    """HANDOVER-ACK: confirms that the leases of address block ``index`` are persisted."""

    index: BlockIndex


@dataclass(slots=True)
class Section:
    """The lease changes to one address block in a replication message of ddhcp 0.2 (REPLICATE).

    ``stream``: a random id, new after each reset. ``sequence``: counts the stream's sections from 1.
    ``is_reset``: the receiver first discards its replica. ``has_more``: the replica is still incomplete.
    ``is_dropped``: the receiver is no longer a replica.
    ``is_yours``: the sender is stopping and transfers the block. ``is_lost``: the receiver won it in a dispute.
    """

    index: BlockIndex
    stream: int
    sequence: int
    leases: tuple[LeaseRecord, ...] = ()
    is_reset: bool = False
    has_more: bool = False
    is_dropped: bool = False
    is_yours: bool = False
    is_lost: bool = False


@dataclass(slots=True)
class Replicate:
    """REPLICATE: carries lease changes from an owner to a replica."""

    sections: tuple[Section, ...]


@dataclass(slots=True)
class Progress:
    """A replica's position in the lease replication stream (ddhcp 0.2) of one address block.

    ``is_unknown``: it needs a reset. ``is_refused``: it will not store the block. ``has_prolonged``: it has renewed a
    lease that was reported as ended.
    """

    index: BlockIndex
    stream: int
    sequence: int
    is_unknown: bool = False
    is_refused: bool = False
    has_prolonged: bool = False


@dataclass(slots=True)
class ReplicateAck:
    """REPLICATE-ACK: the answer to one replication message of ddhcp 0.2."""

    blocks: tuple[Progress, ...]


def record_size(record: LeaseRecord) -> int:
    """Return the encoded size of a lease record, including the field header."""
    return FIELD_HEAD.size + _LEASE_HEAD.size + _SIZE.size + len(record.identity) + 1 + len(record.hostname)


def _write_lease(lease: LeaseRecord) -> bytes:
    head = _LEASE_HEAD.pack(lease.address, lease.state, lease.remaining_s, lease.age_s, lease.kept_s, lease.chaddr)
    identity = lease.identity
    hostname = lease.hostname
    if not identity or len(identity) > MAX_IDENTITY_BYTES or len(hostname) > MAX_HOSTNAME_BYTES:
        raise ValueError("an identity or host name is too long for a message")
    return b"".join((head, _SIZE.pack(len(identity)), identity, bytes((len(hostname),)), hostname))


def _read_lease(value: bytes) -> LeaseRecord:
    address, state, remaining_s, age_s, kept_s, chaddr = _LEASE_HEAD.unpack_from(value)
    position = _LEASE_HEAD.size
    (size,) = _SIZE.unpack_from(value, position)
    position += _SIZE.size
    identity = checked_identity(value[position : position + size])
    position += size
    end = position + 1 + value[position]
    if end > len(value):
        raise DecodeError("extension-malformed")
    return LeaseRecord(address, state, remaining_s, age_s, kept_s, chaddr, identity, value[position + 1 : end])


def _read_leases(fields: Fields) -> tuple[LeaseRecord, ...]:
    return tuple(_read_lease(value) for value in all_fields(fields, _LEASE))


def _write_section(section: Section) -> bytes:
    flags = _RESET * section.is_reset | _MORE * section.has_more | _DROP * section.is_dropped
    flags |= _YOURS * section.is_yours | _LOST * section.is_lost
    parts = [_BLOCK.pack(section.index, section.stream, section.sequence, flags), bytes((len(section.leases),))]
    for lease in section.leases:
        value = _write_lease(lease)
        parts += (FIELD_HEAD.pack(_LEASE, len(value)), value)
    return b"".join(parts)


def _read_section(value: bytes) -> Section:
    index, stream, sequence, flags = _BLOCK.unpack_from(value)
    fields = read_fields(value, _BLOCK.size + 1, value[_BLOCK.size])
    return Section(
        index, stream, sequence, _read_leases(fields), bool(flags & _RESET), bool(flags & _MORE), bool(flags & _DROP),
        bool(flags & _YOURS), bool(flags & _LOST),
    )  # fmt: skip


def _write_progress(block: Progress) -> bytes:
    flags = _UNKNOWN * block.is_unknown | _REFUSED * block.is_refused | _PROLONGED * block.has_prolonged
    return _BLOCK.pack(block.index, block.stream, block.sequence, flags)


def _read_progress(value: bytes) -> Progress:
    index, stream, sequence, flags = _BLOCK.unpack_from(value)
    return Progress(index, stream, sequence, bool(flags & _UNKNOWN), bool(flags & _REFUSED), bool(flags & _PROLONGED))


def _write_handover(m: HandoverMessage) -> Encoded:
    fixed = _HANDOVER.pack(m.index, m.promised_s, m.part, m.parts)
    return c.HANDOVER, _IS_GIFT * m.is_gift, fixed, [(_LEASE, _write_lease(lease)) for lease in m.leases]


def _read_handover(flags: int, fixed: tuple[BlockIndex, int, int, int], fields: Fields) -> HandoverMessage:
    index, promised_s, part, parts = fixed
    if not part < parts:
        raise DecodeError("extension-malformed")
    return HandoverMessage(index, promised_s, part, parts, _read_leases(fields), bool(flags & _IS_GIFT))


RetiredMessage = HandoverMessage | HandoverAck | Replicate | ReplicateAck
RETIRED_WRITERS: dict[type, Callable[..., Encoded]] = {
    HandoverMessage: _write_handover,
    HandoverAck: lambda m: (c.HANDOVER_ACK, 0, _INDEX.pack(m.index), ()),
    Replicate: lambda m: (c.REPLICATE, 0, b"", [(_SECTION, _write_section(section)) for section in m.sections]),
    ReplicateAck: lambda m: (c.REPLICATE_ACK, 0, b"", [(_PROGRESS, _write_progress(block)) for block in m.blocks]),
}
RETIRED_READERS: dict[int, tuple[struct.Struct, Callable[..., RetiredMessage]]] = {
    c.HANDOVER: (_HANDOVER, _read_handover),
    c.HANDOVER_ACK: (_INDEX, lambda flags, fixed, fields: HandoverAck(fixed[0])),
    c.REPLICATE: (
        _NOTHING,
        lambda flags, fixed, fields: Replicate(tuple(_read_section(value) for value in all_fields(fields, _SECTION))),
    ),
    c.REPLICATE_ACK: (
        _NOTHING,
        lambda flags, fixed, fields: ReplicateAck(
            tuple(_read_progress(value) for value in all_fields(fields, _PROGRESS))
        ),
    ),
}
