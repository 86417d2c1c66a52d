"""Clients keep their addresses when the pool is reconfigured while the daemon is stopped."""

import random
import sqlite3
from contextlib import closing
from pathlib import Path
from typing import get_args

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from ddhcp.core import Node, NodeConfig, Pool
from ddhcp.core import events as e
from ddhcp.core.effects import SaveBlock, SaveClaim, SendDhcp, StoreEffect
from ddhcp.core.records import StoredBlock, StoredClaim
from ddhcp.dhcp import Message
from ddhcp.dhcp import constants as c
from ddhcp.store.contents import StoreContents
from ddhcp.store.database import SqliteStore
from ddhcp.store.schema import APPLICATION_ID, MIGRATIONS
from support.segment import NODE_ADDRESS, NODE_MAC, Segment, address, request

BEFORE = Pool(address("10.0.1.0"), 24, 32)
PEER = b"\x02\0\0\0\x09\0\0\0", b"\xfe\x80" + bytes(13) + b"\x09"
POOLS = [
    Pool(address(prefix), length, size)
    for prefix, length in (("10.0.0.0", 22), ("10.0.1.0", 24), ("10.0.1.128", 25), ("10.0.1.128", 28), ("10.0.2.0", 24))
    for size in (4, 16)
]


def stored(path: Path, pool: Pool, *effects: StoreEffect) -> StoreContents:
    """Open the store with ``pool``, commit ``effects``, and return the contents from before the commit."""
    store = SqliteStore(path, pool)
    found = store.load()
    if effects:
        store.commit(effects)
    store.close()
    return found


@pytest.mark.parametrize(("prefix_len", "block_size"), [(22, 32), (24, 8), (25, 32)])
def test_a_client_renews_in_the_new_pool(tmp_path: Path, prefix_len: int, block_size: int) -> None:
    segment = Segment(pool=BEFORE, link=e.ClientLink("client0", address("10.0.1.1"), 22, NODE_MAC))
    client = segment.lease(1)
    pool = Pool(client & -(1 << 32 - prefix_len), prefix_len, block_size)
    written = [effect for effect in segment.effects if isinstance(effect, get_args(StoreEffect))]
    stored(tmp_path / "leases.sqlite", BEFORE, *written)

    found = stored(tmp_path / "leases.sqlite", pool)
    node = Node(NodeConfig(pool, learning_phase=False), random.Random(2))
    start = found.start_event()
    for event in (e.ClientLinkUp(segment.link), start, e.ServerLinkUp(NODE_MAC, NODE_ADDRESS)):
        node.handle(event, segment.now)
    renewal = e.DhcpReceived("client0", request(1, ciaddr=client).encode(min_size=300), client, segment.link.address)
    (answer,) = [x for x in node.handle(renewal, segment.now + 1) if isinstance(x, SendDhcp)]
    reply = Message.decode(answer.payload)
    assert (reply.message_type, reply.yiaddr) == (c.ACK, client)


@pytest.mark.slow
@settings(max_examples=40)
@given(st.data())
def test_no_address_changes_its_owner(tmp_path_factory: pytest.TempPathFactory, data: st.DataObject) -> None:
    """This node's addresses stay its own or are withheld; a peer's addresses are never taken."""
    path = tmp_path_factory.mktemp("store") / "leases.sqlite"
    before, pool = data.draw(st.sampled_from(POOLS)), data.draw(st.sampled_from(POOLS))
    own, others = data.draw(st.integers(0, 255)), data.draw(st.integers(0, 255))
    numbers = range(min(8, before.block_count))
    mine = [index for index in numbers if own >> index & 1]
    theirs = [index for index in numbers if others >> index & 1 and index not in mine]
    stored(
        path, before, *(SaveBlock(StoredBlock(index, 500.0 + index)) for index in mine),
        *(SaveClaim(StoredClaim(index, *PEER, 700.0 + index)) for index in theirs),
    )  # fmt: skip
    found = stored(path, pool)

    def addresses(indices: list[int], of: Pool) -> set[int]:
        return {of.first_address(index) + at for index in indices for at in range(of.block_size)}

    owned = addresses([block.index for block in found.blocks], pool)
    closed = addresses([claim.index for claim in found.claims], pool)
    mine_before, theirs_before = addresses(mine, before), addresses(theirs, before)
    assert owned <= mine_before
    assert {x for x in mine_before | theirs_before if x in pool} <= owned | closed
    assert not owned & closed
    for claim in found.claims:
        lies_in = addresses([claim.index], pool)
        assert ((claim.owner_id, claim.owner) == PEER) == (lies_in <= theirs_before)
    again = stored(path, pool)
    assert (again.blocks, again.claims) == (found.blocks, found.claims)


def test_a_store_without_a_pool_row_adopts_the_configured_pool(tmp_path: Path) -> None:
    path = tmp_path / "leases.sqlite"
    with closing(sqlite3.connect(path)) as db, db:
        db.executescript(f"{''.join(MIGRATIONS[:5])} pragma application_id = {APPLICATION_ID}; pragma user_version = 5")
        db.execute("insert into block values (3, 500.0)")
    other = Pool(address("10.0.0.0"), 22, 32)
    assert [block.index for block in stored(path, other).blocks] == [3]
    assert [BEFORE.first_address(block.index) for block in stored(path, BEFORE).blocks] == [other.first_address(3)]
