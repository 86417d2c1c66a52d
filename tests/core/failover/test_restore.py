"""Restoring leases from the store at startup."""

import random

import hypothesis.strategies as st
import pytest
from hypothesis import given

from ddhcp.core import Node, NodeConfig, Pool
from ddhcp.core import events as e
from ddhcp.core.policy import AddressRange, Network, Policy, Reservation, Subnet
from ddhcp.core.records import StoredBlock, StoredLease
from ddhcp.core.state.address_plan import AddressPlan
from ddhcp.core.state.lease import HELD
from ddhcp.sim.disk import Disk

POOL = Pool(0x0A000000, 27, 4)
NOW = 1000.0
LEASE_TIME_S = 60
RESUMED = {0, 1, 2}
CLIENTS = range(4)


def chaddr(client: int) -> bytes:
    return (b"\x02\0\0\0\0" + bytes((client,))).ljust(16, b"\0")


def identity(client: int, identified: bool) -> bytes:
    return b"\0client" + bytes((client,)) if identified else b"\1" + chaddr(client)[:6]


@st.composite
def stored_leases(draw: st.DrawFn) -> StoredLease:
    client, ends_at = draw(st.sampled_from(CLIENTS)), NOW + draw(st.integers(-300, 300))
    granted_s = draw(st.sampled_from((0, LEASE_TIME_S)))
    return StoredLease(
        draw(st.integers(POOL.prefix, POOL.prefix + 15)), identity(client, draw(st.booleans())), chaddr(client),
        draw(st.sampled_from(("leased", "kept", "released", "expired", "declined"))), ends_at,
        draw(st.sampled_from((b"", b"host"))), granted_s, ends_at + draw(st.integers(0, 100)) if granted_s else 0.0,
    )  # fmt: skip


ROWS = st.lists(stored_leases(), max_size=14, unique_by=lambda row: row.address)


def started(event: e.Start) -> Node:
    node = Node(NodeConfig(pool=POOL, lease_time_s=LEASE_TIME_S), random.Random(1))
    node.handle(event, NOW)
    return node


def with_rows(rows: list[StoredLease]) -> Node:
    return started(e.Start(tuple(StoredBlock(index, NOW + 100) for index in RESUMED), tuple(rows)))


@pytest.mark.slow
@given(rows=ROWS)
def test_unexpired_bindings_in_own_blocks_are_restored(rows: list[StoredLease]) -> None:
    node = with_rows(rows)
    table = node._components.leases
    for row in rows:
        lease, ends_at = table.at(row.address), row.latest_end(NOW) if row.state == "leased" else row.expires_at
        if POOL.index_of(row.address) not in RESUMED:
            assert lease is None
        elif row.state in ("leased", "kept", "declined") and ends_at > NOW:
            assert (lease.identity, lease.state.value, lease.expires_at) == (row.identity, row.state, ends_at)
            assert lease.hostname == row.hostname
            assert not table.is_free(row.address)
            if row.state == "leased":
                assert table.of(row.identity, row.chaddr).state in HELD
                assert node.inspect.block(POOL.index_of(row.address), NOW).timeout_s >= row.expires_at - NOW
    addresses = [x for x in range(POOL.prefix + 1, POOL.broadcast) if POOL.index_of(x) in RESUMED]
    assert table.free_count == sum(table.binding(address) is None for address in addresses)


@pytest.mark.slow
@given(rows=ROWS)
def test_a_snapshot_restores_the_same_leases(rows: list[StoredLease]) -> None:
    node, disk = with_rows(rows), Disk()
    for effect in node.snapshot(NOW):
        disk.apply(effect)
    assert started(disk.start_event()).leases() == node.leases()


SUBNET = Subnet(Network(0x0A000100, 24), ranges=(AddressRange(0x0A000110, 0x0A000190),), routers=(0x0A000120,))
HOST = Reservation((b"\2\0\0\0\0\1",), address=0x0A000311)


@pytest.mark.parametrize(
    ("prefix_len", "policy"),
    [
        (24, Policy()),  # small enough for .0 and .255 to be used
        (22, Policy()),
        (22, Policy(reservations=(HOST,), relays=(Network(0x0A000001, 32),))),
        (22, Policy(subnets=(SUBNET,))),
    ],
)
def test_a_block_lists_exactly_its_dynamic_addresses(prefix_len: int, policy: Policy) -> None:
    for block_size in (1, 4, 32, 128):
        pool = Pool(0x0A000000, prefix_len, block_size)
        plan = AddressPlan(pool, policy)
        for index in range(pool.block_count):
            first = pool.first_address(index)
            assert list(plan.dynamic_addresses(index)) == [
                address for address in range(first, first + block_size) if plan.is_dynamic(address)
            ]
