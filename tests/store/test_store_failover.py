"""Failover state in the store: round trips, migrations, clock steps and pool changes."""

import sqlite3
import subprocess
import sys
from contextlib import closing
from dataclasses import replace
from pathlib import Path

import pytest

from ddhcp.core import Pool
from ddhcp.core import effects as f
from ddhcp.core.events import Start
from ddhcp.core.records import StoredLease, StoredMember, StoredNode, StoredPeer, StoredReplicaSet
from ddhcp.core.state.ledger import Ledger
from ddhcp.core.state.ledger_encoding import write_ledger
from ddhcp.store import database
from ddhcp.store.changes import pack, unpack
from ddhcp.store.schema import APPLICATION_ID, MIGRATIONS
from support.releases import LATEST, extract

POOL = Pool(0x0A000100, 24, 32)
WALL = 4_000_000_000.0
PEER = StoredPeer(b"\xfe" * 16, bytes(8), 60.0, "zürich", 0x0A000102, True)
MESH_NODE = replace(PEER, partner_address=0, terms=b"terms")
READ_AND_WRITE = """
import dataclasses, pathlib, sys
from ddhcp.core.effects import SavePeer
from ddhcp.core.state.ledger_encoding import read_ledger
from ddhcp.store.database import SqliteStore
store = SqliteStore(pathlib.Path(sys.argv[1]))
found = store.load()
assert read_ledger(found.node.ledger, b"", 0.0) and found.peers[0].terms
store.commit([SavePeer(dataclasses.replace(found.peers[0], name="renamed"))])
store.close()
"""
NODE = StoredNode(b"\xfd" * 16, bytes(8), 2**40, True)
REPLICAS = StoredReplicaSet(
    3, 2**32 - 1, PEER.address, (StoredMember(PEER.address, 0, 2, 50.0), StoredMember(b"", 1, 1))
)


@pytest.fixture
def path(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    monkeypatch.setattr(database, "wall_minus_boot", lambda: WALL)
    return tmp_path / "leases.sqlite"


def restart(path: Path, *effects: f.StoreEffect, pool: Pool = POOL) -> Start:
    """Commit the effects as the writer process receives them, and return the next start event."""
    with closing(database.SqliteStore(path, pool)) as store:
        store.commit(unpack(pack(effects)))
    with closing(database.SqliteStore(path, pool)) as store:
        return store.load().start_event()


def test_failover_state_is_saved_replaced_and_deleted(path: Path) -> None:
    node = replace(NODE, ledger=write_ledger(Ledger(b""), NODE.address, 0.0))
    found = restart(path, f.SaveReplicaSet(REPLICAS), f.SaveNode(node), f.SavePeer(PEER))
    assert found == Start(peers=(PEER,), replica_sets=(REPLICAS,), node=node)
    smaller = replace(REPLICAS, members=REPLICAS.members[1:])
    assert restart(path, f.SaveReplicaSet(smaller)).replica_sets == (smaller,)
    assert restart(path, f.ForgetReplicaSet(3)).replica_sets == ()


def test_the_terms_of_a_mesh_node_are_saved_and_deleted_with_its_row(path: Path) -> None:
    assert restart(path, f.SavePeer(MESH_NODE)).peers == (MESH_NODE,)
    assert restart(path, f.SavePeer(PEER)).peers == (PEER,)
    restart(path, f.SavePeer(MESH_NODE))
    restart(path, f.ForgetPeer(PEER.address))
    with closing(sqlite3.connect(path)) as db:
        assert db.execute("select * from peer_terms").fetchall() == []


@pytest.mark.slow
def test_the_latest_release_reads_a_store_with_mesh_terms_and_a_ledger_with_revisions(path: Path) -> None:
    node = replace(NODE, ledger=write_ledger(Ledger(b""), NODE.address, 0.0))
    restart(path, f.SavePeer(MESH_NODE), f.SaveNode(node))
    source = extract(LATEST, path.parent)
    subprocess.run([sys.executable, "-S", "-c", READ_AND_WRITE, path], cwd=source, check=True)
    assert [peer.name for peer in restart(path).peers] == ["renamed"]


def test_an_unfinished_merge_is_stored(path: Path) -> None:
    merging = replace(
        REPLICAS, members=(StoredMember(PEER.address, 0, 1), REPLICAS.members[1]), unmerged=(PEER.address,)
    )
    assert restart(path, f.SaveReplicaSet(merging)).replica_sets == (merging,)


def test_a_wall_clock_step_does_not_move_the_time_of_a_loss(path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    restart(path, f.SaveReplicaSet(REPLICAS))
    monkeypatch.setattr(database, "wall_minus_boot", lambda: WALL + 3600)
    assert restart(path, f.SaveNode(NODE)).replica_sets == (REPLICAS,)


def test_the_time_of_a_release_is_stored(path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    kept = StoredLease(0x0A000161, b"\x01", bytes(16), "kept", 500.0)
    released = StoredLease(
        0x0A000162, b"\x02", bytes(16), "kept", 500.0, released_at=100.0, stamp=7, peer_stamps=b"12345678"
    )
    assert restart(path, f.SaveLease(kept), f.SaveLease(released)).leases == (kept, released)
    monkeypatch.setattr(database, "wall_minus_boot", lambda: WALL + 3600)
    assert restart(path, f.SaveNode(NODE)).leases == (kept, released)


def test_a_replica_set_survives_a_new_prefix_but_not_a_new_block_size(path: Path) -> None:
    restart(path, f.SaveReplicaSet(REPLICAS))
    assert restart(path, pool=Pool(0x0A000000, 22, 32)).replica_sets == (replace(REPLICAS, index=11),)
    assert restart(path, pool=Pool(0x0A000000, 22, 16)).replica_sets == ()


@pytest.mark.parametrize("damage", ["node = x'01'", "rank = -1", "state = 3", "lost_at = 'once'"])
def test_a_replica_set_is_never_loaded_without_one_of_its_members(path: Path, damage: str) -> None:
    restart(path, f.SaveReplicaSet(REPLICAS))
    with closing(sqlite3.connect(path)) as db, db:
        db.execute(f"update replica_member set {damage} where position = 0")
    assert restart(path).replica_sets == ()


@pytest.mark.parametrize("version", [4, 5, 6])
def test_rows_of_earlier_formats_get_the_defaults(path: Path, version: int) -> None:
    with closing(sqlite3.connect(path)) as db, db:
        db.executescript("".join(MIGRATIONS[:version]))
        db.executescript(f"pragma application_id = {APPLICATION_ID}; pragma user_version = {version}")
        db.execute("insert into lease values (?, x'01', zeroblob(16), 'leased', ?, x'', 0, 0.0)", (0x0A000161, WALL))
        db.execute("insert into block values (3, ?)", (WALL,))
        db.execute("insert into claim values (0, zeroblob(8), zeroblob(16), ?)", (WALL,))
        db.execute("insert into peer values (zeroblob(16), zeroblob(8), ?)", (WALL,))
        if version == 6:
            db.execute("insert into pool values (1, ?, 24, 32)", (POOL.prefix,))
    found = restart(path)
    assert found.leases == (StoredLease(0x0A000161, b"\x01", bytes(16), "leased", 0.0),)
    assert found.peers == (StoredPeer(bytes(16), bytes(8), 0.0),)
    assert ([row.index for row in (*found.blocks, *found.claims)], found.node) == ([3, 0], None)
    with closing(sqlite3.connect(path)) as db:
        assert db.execute("select first_address from block").fetchall() == [(0x0A000160,)]
