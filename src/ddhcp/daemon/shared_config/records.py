"""The shared configuration: a last-writer-wins map with a record per setting, subnet, class, reservation or denial.

Merging is commutative and idempotent, so nodes converge whatever the order of delivery. A map is immutable, so a
background thread can build the next one while the event loop reads the current one.
"""

from __future__ import annotations

import json
import zlib
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from functools import cached_property
from json.encoder import encode_basestring_ascii as quoted
from typing import Final, NamedTuple

from ...primitives.digests import blake2b
from .stored_keys import from_stored, to_stored

MAX_ENTRIES: Final = 32_768  # that an edit may leave; concurrent edits elsewhere are merged beyond this
MAX_TOMBSTONES: Final = 32_768  # a node that missed more removals brings the oldest entries back
MAX_RECORDS: Final = 2 * MAX_ENTRIES + MAX_TOMBSTONES
# By which a version may be ahead of the clock. The limit moves, so no record can win forever. It leaves room for a node
# that starts in 1970, and stays below the 2^32 by which version 0.3 lets a version leap.
MAX_AHEAD_S: Final = 3 << 30
MAX_ANCESTORS: Final = 8  # authors in a record's version vector
MAX_ENCODED_BYTES: Final = 64 << 20  # uncompressed
BUCKETS: Final = 64
CONFLICT: Final = "conflict "  # prefixes the key of a record that preserves the loser of two concurrent edits
ORDER: Final = "order "  # prefixes the key of a record that lists the order of subnets or classes
CHANGE: Final = "change "  # prefixes the key of a record of the change log
LABEL: Final = "label "  # prefixes a MAC address; the record keeps the name of a reserved or denied device
IPV6: Final = "ipv6 "  # prefixes the key of a record that holds the IPv6 part of another
ANNOTATIONS: Final = (CHANGE, LABEL)  # records for people, which do not affect what clients get
_NO_ENTRIES: Final = (CONFLICT, *ANNOTATIONS)
_MAX_TIME: Final = 1 << 33
_FORMAT: Final = 1
_NODE_ID_SIZE: Final = 8

Values = Mapping[str, str]  # JSON text by key
Changes = Mapping[str, str | None]  # None removes the key


def is_entry(key: str) -> bool:
    """Whether a key belongs to the configuration itself, rather than to a conflict or an annotation."""
    return not key.startswith(_NO_ENTRIES)


class Record(NamedTuple):
    """The latest edit of one configuration key."""

    key: str
    value: str | None  # JSON text; None is a tombstone
    version: int  # hybrid logical clock: Unix time, or more than any version that the author knew
    author: str  # node id in hexadecimal
    author_name: str = ""
    edited_at: int = 0  # Unix time; 0 in records of version 0.2, which also lack the fields below
    previous: str | None = None  # the value that a rollback restores
    ancestors: tuple[tuple[str, int], ...] = ()  # version vector of the edits that this one knowingly replaced

    @property
    def rank(self) -> tuple[int, str, int, str]:
        """The sort key among edits of one configuration entry; the greater wins.

        The value only breaks ties if a node reused a version after losing its disk.
        """
        return self.version, self.author, self.edited_at, self.value or ""


@dataclass(frozen=True)
class RecordMap:
    """All shared configuration records by key, with one digest per bucket of keys for anti-entropy."""

    records: Mapping[str, Record]
    digests: tuple[int, ...] = (0,) * BUCKETS

    @cached_property
    def values(self) -> Values:
        """The entries of the shared configuration that are not deleted."""
        return {k: r.value for k, r in self.records.items() if r.value is not None and is_entry(k)}

    @cached_property
    def annotations(self) -> Mapping[str, Record]:
        """The records of the change log and of device names."""
        return {key: record for key, record in self.records.items() if key.startswith(ANNOTATIONS)}

    @cached_property
    def bare_digests(self) -> tuple[int, ...]:
        """The digests without annotations, which a node of version 0.3 drops unless it has the swarm key."""
        digests = list(self.digests)
        for key, record in self.annotations.items():
            digests[_bucket(key)] ^= _digest(record)
        return tuple(digests)

    @cached_property
    def latest(self) -> Record | None:
        """A record of the most recent configuration edit."""
        edits = [record for key, record in self.records.items() if is_entry(key)]
        version = max((record.version for record in edits), default=0)
        return max((record for record in edits if record.version == version), key=lambda x: x.rank, default=None)

    @property
    def version(self) -> int:
        """The version of the most recent configuration edit, 0 if there is none."""
        return self.latest.version if self.latest else 0

    @cached_property
    def conflicts(self) -> list[tuple[Record, Record]]:
        """The unresolved pairs of concurrent edits to one configuration entry, as (winner, loser)."""
        return [
            (winner, loser._replace(value=loser.previous))
            for key, loser in self.records.items()
            if key.startswith(CONFLICT) and loser.value is not None
            if (winner := self.records.get(key.removeprefix(CONFLICT))) and winner.version == loser.version
        ]

    def differing(self, digests: Sequence[int]) -> list[Record]:
        """Return the shared configuration records of all hash buckets in which another node's digests differ."""
        differs = [ours != theirs for ours, theirs in zip(self.digests, digests, strict=True)]
        return [record for key, record in self.records.items() if differs[_bucket(key)]]

    def next_version(self, at: int) -> int:
        """Return the version of an edit at Unix time ``at``, which outranks every known record."""
        return max(at, 1 + max((record.version for record in self.records.values()), default=0))

    def edited(self, changes: Changes, author: str, author_name: str, at: int) -> RecordMap:
        """Return the records after a local configuration edit at Unix time ``at``.

        Raises ValueError if it would be too large.
        """
        version = self.next_version(at)
        records = []
        for key, value in changes.items():
            old = self.records.get(key)
            history = (old.value, _version_vector(old)) if old else (None, ())
            records.append(Record(key, value, version, author, author_name, max(at, 1), *history))
        result = self.merged(records)
        is_dropped = any(value is not None and key not in result.records for key, value in changes.items())
        if is_dropped or len(result.values) > max(MAX_ENTRIES, len(self.values)):
            raise ValueError(f"the shared configuration is limited to {MAX_ENTRIES} entries; use local files for more")
        return result

    def merged(self, incoming: Iterable[Record]) -> RecordMap:
        """Merge configuration records, keeping the latest edit of each key. Returns ``self`` if nothing changes."""
        records, digests = dict(self.records), list(self.digests)
        pending = [record for record in incoming if record.version > 0]
        while pending:
            record = pending.pop()
            old = records.get(record.key)
            if old is not None:
                if record.rank <= old.rank:
                    continue
                digests[_bucket(old.key)] ^= _digest(old)
                if _is_conflict(record, old):
                    pending.append(_conflict_record(record, old))
            elif len(records) >= MAX_RECORDS:
                continue
            records[record.key] = record
            digests[_bucket(record.key)] ^= _digest(record)
        tombstones = sorted((record.version, key) for key, record in records.items() if record.value is None)
        for _, key in tombstones[:-MAX_TOMBSTONES]:
            digests[_bucket(key)] ^= _digest(records.pop(key))
        return self if tuple(digests) == self.digests else RecordMap(records, tuple(digests))


EMPTY: Final = RecordMap({})


def is_plausible(record: Record, now: float) -> bool:
    """Whether a record's version is low enough, at Unix time ``now``, for later edits to outrank it on every node."""
    return record.version <= now + MAX_AHEAD_S


def _version_vector(record: Record) -> tuple[tuple[str, int], ...]:
    others = (entry for entry in record.ancestors if entry[0] != record.author)
    return ((record.author, record.version), *others)[:MAX_ANCESTORS]


def _is_conflict(winner: Record, loser: Record) -> bool:
    """Whether the winning configuration edit replaces a different value that its author had not seen."""
    if not is_entry(winner.key) or winner.key.startswith(ORDER) or winner.value == loser.value:
        return False
    is_lineage_known = winner.edited_at and loser.edited_at and len(winner.ancestors) < MAX_ANCESTORS
    return bool(is_lineage_known) and dict(_version_vector(winner)).get(loser.author, 0) < loser.version


def _conflict_record(winner: Record, loser: Record) -> Record:
    """Preserve the losing one of two concurrent configuration edits.

    Every node that notices the conflict derives the same record.
    """
    return loser._replace(key=CONFLICT + loser.key, value="true", version=winner.version, previous=loser.value)


def _bucket(key: str) -> int:
    return zlib.crc32(to_stored(key).encode()) % BUCKETS


def _digest(record: Record) -> int:
    text = "\0".join(map(str, (to_stored(record.key), *record.rank)))
    return int.from_bytes(blake2b(text.encode(), digest_size=8).digest(), "big")


def encode(records: Iterable[Record]) -> bytes:
    """Serialise configuration records for disk or wire: a format number, then one JSON array per line, compressed."""
    return zlib.compress("\n".join((str(_FORMAT), *map(_line, records))).encode(), zlib.Z_BEST_SPEED)


def _line(record: Record) -> str:
    """Format a record as ``json.dumps`` would, in a third of the time: every edit saves all records."""
    key, value, version, author, name, at, previous, ancestors = record
    return (
        f"[{quoted(to_stored(key))}, {'null' if value is None else quoted(value)}, {version}, {quoted(author)}, "
        f"{quoted(name)}, {at}, {'null' if previous is None else quoted(previous)}, "
        f"{json.dumps(ancestors) if ancestors else '[]'}]"
    )


def decode(data: bytes) -> list[Record]:
    """Parse configuration records from the output of :func:`encode`. Raises ValueError."""
    try:
        stream = zlib.decompressobj()
        header, *lines = stream.decompress(data, MAX_ENCODED_BYTES).split(b"\n", MAX_RECORDS)
        if not stream.eof or int(header) != _FORMAT:
            raise ValueError("truncated, too large or in an unknown format")
        return [_record(json.loads(line)) for line in lines]
    except (zlib.error, RecursionError, TypeError, OverflowError) as error:
        raise ValueError(str(error)) from None


def _record(row: object) -> Record:
    match row:
        case [
            str(key), str() | None as value, int(version), str(author), str(name), int(at), str() | None as previous,
            list(ancestors), *_,
        ] if len(bytes.fromhex(author)) == _NODE_ID_SIZE and 0 <= at < _MAX_TIME:  # fmt: skip
            vector = tuple((str(node), int(number)) for node, number in ancestors[:MAX_ANCESTORS])
            return Record(from_stored(key), value, version, author, name, at, previous, vector)
    raise ValueError("malformed record")
