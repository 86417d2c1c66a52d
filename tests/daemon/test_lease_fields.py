"""Every field of a lease passes through the store, replication and the views, unless an exception here says why not.

The fields come from the dataclasses, so a new one fails each test whose step is missing. Step 2 and the last sentence
of step 6 need your own test. To add a field, follow ``fqdn_flags``:

1. Declare. Add the field last to ``StoredLease`` in ``core/records.py``, with a default in its constructor. In
   ``core/state/lease.py``, add it to the slots and constructor of ``Lease``, and to ``describe`` and ``stored``. Clear
   it for another client in ``bind`` of ``core/state/leases.py``.
2. Read it from the request. Give ``Applicant`` in ``core/bindings/client_request.py`` a method, and override that in
   ``core/clients/replies4.py``; for DHCPv6, in ``core/clients/dhcp6/associations.py``. Limit a text to 32 bytes, since
   a record must fit into a datagram, and enter that limit in ``tests/swarm/test_wide.py``.
   ``core/bindings/granting.py`` calls ``describe`` twice: pass the value in the first call, and an empty one in the
   second.
3. Store. Append a migration to ``store/schema.py``. Extend ``COLUMNS``, ``insert_leases`` and ``_parse_row`` in
   ``store/lease_rows.py``, and ``pack`` and ``_lease_of`` in ``store/changes.py``.
   ``core/bindings/restore.py`` passes the value to ``describe``.
4. Replicate. Add the field to ``AddressRecord`` in ``swarm/sync.py``, and to its ``size``. Write the values at the end
   of the section, after the stamps, and read them only if they are there: older nodes neither read nor send them. Copy
   the field in ``swarm/wide.py``, and fill it in ``core/replication/sync_encoding.py``.
   ``core/bindings/record_merge.py`` passes it to ``describe``.
5. List it for peers. Give it the next tag in ``daemon/cluster/lease_details.py``.
6. Show. Add it to ``LeaseFields`` in ``control_protocol/replies.py``, and to ``lease_row`` in ``daemon/rows.py``.
   Render it with ``plain()`` in ``Lease`` of ``daemon/http/static/pages/device.js``. For a column in the
   lists, see ``control_protocol/lease_columns.py``.
7. Describe step 4 under SYNC, step 5 under "Details in a client list" in the wire formats, and the new store format in
   the changelog. Raise its number in ``tests/daemon/history/test_history.py``, and run ``make docs``.
"""

import contextlib
import math
import sqlite3
from dataclasses import fields, replace
from pathlib import Path

import pytest

from ddhcp.core.effects import SaveLease
from ddhcp.core.ipv6.binding import Binding6
from ddhcp.core.pool import FIRST_SLOT
from ddhcp.core.records import StoredLease, StoredPeriod
from ddhcp.core.state.lease import LEASED
from ddhcp.daemon.cluster import messages
from ddhcp.daemon.cluster.lease_details import FIELDS, lease_of, shortened_end_of
from ddhcp.daemon.cluster.lease_responder import LeaseResponder
from ddhcp.daemon.rows import lease_row
from ddhcp.dhcp import keys
from ddhcp.dhcp.keys import ia_identity
from ddhcp.store.changes import pack, unpack
from ddhcp.store.database import SqliteStore
from ddhcp.store.lease_rows import COLUMNS
from ddhcp.store.schema import PERIOD_COLUMNS
from ddhcp.swarm import sync
from ddhcp.swarm.wide import renumber
from support.dhcp6 import PD
from support.virtual_lan import LEASE_S, VirtualLan

NAMES = [each.name for each in fields(StoredLease)]
OF_HISTORY = {"period", "recorded_until"}  # in the columns of the period
WITHOUT_COLUMN = {
    "is_unsent",  # shares the column is_pending
    "ipv6",  # encoded in relay_info
    "released_at",  # shares the column held_until
    *OF_HISTORY,
}
# What one node knows about its own row and its replicas. Each node has its own values.
OF_ONE_NODE = {
    "left_at",
    "granted_s",
    "held_until",
    "allocator",
    "is_pending",
    "is_unsent",
    "has_agreed",
    "stamp",
    "peer_stamps",
}
NOT_SHOWN = {*WITHOUT_COLUMN, *OF_ONE_NODE, "generation", "term_s", "relay_info", "fqdn_flags"}
NOT_LISTED = NOT_SHOWN - {"fqdn_flags", "relay_info"}  # for peers


def distinct_values(kind: type) -> dict[str, object]:
    """Return a value for each field of a dataclass that is neither its default nor the value of another field."""
    values = {}
    for number, field in enumerate(fields(kind), 1):
        by_type = {bytes: field.name.encode().ljust(16, b"."), int: number, float: 100.0 * number, bool: True}
        by_type[str] = field.name
        values[field.name] = by_type.get(type(getattr(BLANKS[kind], field.name)))
        assert values[field.name] or field.name in WITHOUT_COLUMN, f"give {field.name} a value here"
    return values


BLANKS = {
    StoredLease: StoredLease(0, b"", b"", "", 0.0),
    sync.AddressRecord: sync.AddressRecord(0, 0, b""),
    Binding6: Binding6(),
}
SAMPLE = replace(StoredLease(**distinct_values(StoredLease)), state="leased", identity=b"\0identifier")
SAMPLE.recorded_until = -math.inf  # as loaded from a row without a period
SAMPLE.left_at = math.inf
ROWS = [
    replace(SAMPLE, has_agreed=False),
    replace(SAMPLE, state="kept", granted_s=0, held_until=0.0, released_at=50.0, is_pending=False, left_at=40.0),
]


def differing(one: object, other: object) -> set[str]:
    """Return the names of the fields that differ. Times travel as whole seconds."""

    def differs(first: object, second: object) -> bool:
        return second != (pytest.approx(first, abs=2) if isinstance(first, float) else first)

    return {each.name for each in fields(one) if differs(getattr(one, each.name), getattr(other, each.name))}


def pair_with(sample: StoredLease) -> tuple[VirtualLan, StoredLease]:
    """Return a pair whose first server has started from a store with this lease, and the stored row."""
    lan = VirtualLan()
    (client,) = lan.arrive(1, at=0)
    lan.run_for(5)
    granted = lan.disks[0].leases[lan.held[client]]
    kept = {name: getattr(granted, name) for name in (*OF_ONE_NODE, "address", "expires_at")}
    row = replace(sample, **kept, term_s=LEASE_S + 1)
    row.expires_at = row.held_until
    lan.disks[0].leases[row.address] = row
    lan.start(0, 1)  # or the partner would uphold the lease that it has seen granted
    return lan, row


class SentNames:
    def of(self, lease: StoredLease) -> bytes:
        return lease.hostname


def listed(lan: VirtualLan, row: StoredLease) -> bytes:
    """Return the encoded page with which the owner of a lease's block answers a request for its clients."""
    (owner,) = [node for node in lan.nodes if node.inspect.lease(row.address)]
    request = messages.read(messages.write(messages.ClientsRequest(1, 0)))
    return messages.write(LeaseResponder(owner, SentNames).page(request, lan.now))


def test_the_column_list_names_the_columns_of_the_schema_and_the_fields(tmp_path: Path) -> None:
    SqliteStore(tmp_path / "store").close()
    with contextlib.closing(sqlite3.connect(tmp_path / "store")) as db:
        in_schema = {row[1] for row in db.execute("pragma table_info(lease)")}
    assert in_schema - set(PERIOD_COLUMNS) == set(COLUMNS) == set(NAMES) - WITHOUT_COLUMN


@pytest.mark.parametrize("row", ROWS, ids=lambda row: row.state)
def test_every_field_reaches_the_writer_and_returns_from_the_file(tmp_path: Path, row: StoredLease) -> None:
    with contextlib.closing(SqliteStore(tmp_path / "store")) as store:
        store.commit(unpack(pack([SaveLease(replace(row, address=99)), SaveLease(row)])))
        assert differing(row, store.reread().leases[0]) == set()


def test_every_field_of_a_binding_returns_from_the_file(tmp_path: Path) -> None:
    binding = Binding6(**distinct_values(Binding6))
    identity = ia_identity(PD, binding.iaid, binding.duid)
    row = StoredLease(FIRST_SLOT, identity, bytes(16), "leased", 0.0, ipv6=binding)
    with contextlib.closing(SqliteStore(tmp_path / "store")) as store:
        store.commit(unpack(pack([SaveLease(row)])))
        assert differing(binding, store.reread().leases[0].ipv6) == set()


@pytest.mark.parametrize("kind", [StoredLease, Binding6])
def test_equality_compares_every_field(kind: type) -> None:
    """The other tests of stored leases rely on it."""
    for name, value in distinct_values(kind).items():
        changed = replace(BLANKS[kind])
        setattr(
            changed, name, {"ipv6": Binding6(), "released_at": 1.0, "period": StoredPeriod(1, 2, 3)}.get(name, value)
        )
        assert changed != BLANKS[kind], name


def test_every_field_of_a_record_is_encoded_and_renumbered() -> None:
    record = sync.AddressRecord(0, 0, b"")
    for name, value in (distinct_values(sync.AddressRecord) | {"state": sync.RECORD_LEASED}).items():
        setattr(record, name, value)
    section = sync.BlockSection(0, 1, bytes(16), [])
    empty_size = len(sync.write_block_section(section))
    section.records += (record, record)
    encoded = sync.write_block_section(section)
    assert len(encoded) == empty_size + 2 * record.size()
    assert differing(record, sync.read_block_section(encoded).records[1]) == set()
    moved = renumber(sync.Sync(b"", b"", 1, 1, 0, 0, 0, [section]), lambda first: first + (1 << 32), int)
    assert differing(record, moved.sections[0].records[1]) == {"address"}


def test_every_field_survives_a_restart_and_reaches_the_partners_store() -> None:
    lan, row = pair_with(SAMPLE)
    restored = lan.nodes[0]._leases.row(row.address)
    assert differing(row, restored) <= {"held_until", "is_unsent", *OF_HISTORY}  # it has been sent
    assert differing(*(disk.leases[row.address] for disk in lan.disks)) <= OF_ONE_NODE | OF_HISTORY


def test_the_next_client_of_an_address_inherits_no_field() -> None:
    lan, row = pair_with(SAMPLE)
    chaddr = b"\2other".ljust(16, b"\0")
    expected = StoredLease(row.address, keys.for_chaddr(chaddr), chaddr, "leased", lan.now)
    lease = lan.nodes[0]._leases.bind(row.address, expected.identity, chaddr, LEASED, lan.now)
    assert differing(expected, lease.stored()) <= {*OF_ONE_NODE, "term_s"}  # the former lease may still run


def test_every_field_is_in_the_client_list_for_a_partner() -> None:
    lan, row = pair_with(SAMPLE)
    (client,) = messages.read(listed(lan, row)).clients
    assert differing(row, lease_of(client, lan.now)) <= NOT_LISTED


def test_the_api_shows_every_field() -> None:
    """No exception is shown, so a partner's client looks like a server's own."""
    lan, row = pair_with(SAMPLE)
    node = lan.nodes[0]

    def shown(lease: StoredLease) -> object:
        return lease_row(lease, node.config.pool, 0, name=lease.hostname, seen=None, owner=b"", inspect=node.inspect)

    blank = replace(BLANKS[StoredLease], address=row.address + 1)
    full = replace(SAMPLE, address=row.address)
    assert {name for name in NAMES if shown(replace(full, **{name: getattr(blank, name)})) == shown(full)} == NOT_SHOWN


def test_a_request_keeps_its_wire_format() -> None:
    assert messages.write(messages.ClientsRequest(1, 0)) == b"\1\0\0\0\1\0\0\0\0\1"


def test_the_largest_lease_fits_into_a_page() -> None:
    texts = {name: b"x" * 255 for name in (*FIELDS.values(), "hostname") if isinstance(getattr(SAMPLE, name), bytes)}
    identity = keys.for_clone(keys.for_client_id(b"x" * 255), SAMPLE.chaddr)
    lan, row = pair_with(replace(SAMPLE, **texts | {"chaddr": SAMPLE.chaddr, "identity": identity}))
    (client,) = messages.read(listed(lan, row)).clients
    assert lease_of(client, lan.now).identity == identity


@pytest.mark.parametrize(("size", "end"), [(8, 99.0), (200, None)])
def test_a_shortened_end_is_an_integer_of_eight_bytes(size: int, end: float | None) -> None:
    client = messages.Client(1, bytes(6), "leased", 60, 0, 0, b"", b"", b"", bytes((5, 0, size)) + b"\xff" * size)
    assert shortened_end_of(client, 100.0) == end


@pytest.mark.parametrize("details", [b"\xff\0\2ab\3\0\1\5", b"\3\0\1\5\3\0\2\6", b"\2\0\0\3\0\1\5\3"])
def test_unknown_and_incomplete_details_are_skipped(details: bytes) -> None:
    client = messages.Client(1, bytes(6), "leased", 60, 0, 0, b"", b"", b"", details)
    lease = lease_of(client, 0.0)
    assert (lease.fqdn_flags, lease.chaddr) == (5, bytes(16))
