"""A store without a ledger gets one, so that the waits for its lost partners go on."""

import sqlite3
from contextlib import closing
from dataclasses import replace
from math import inf

import pytest

from ddhcp.core.effects import SaveNode, SavePeer
from ddhcp.core.records import StoredNode, StoredPeer
from ddhcp.core.state.ledger import IN_DOUBT, WITNESSED, Ledger, row_id
from ddhcp.core.state.ledger_encoding import read_ledger, write_ledger
from ddhcp.store.database import SqliteStore
from ddhcp.store.migrations.losses import with_losses

NOW = 10_000.0
NODE = StoredNode(b"n" * 16, bytes(8), 1, has_partner=True)
PARTNER = StoredPeer(b"p" * 16, bytes(8), NOW - 100, partner_address=0x0A000002, is_down=True)


def rebuilt(tmp_path, peer, node=NODE, protected_until=None, served_until=None):
    """Return the ledger that a store gets, whose clock is 1,000 s ahead of the time since boot."""
    with closing(SqliteStore(tmp_path / "store")) as store:
        store.commit([SavePeer(peer), SaveNode(node)])
    with closing(sqlite3.connect(tmp_path / "store")) as db:
        db.execute("update peer set protected_until = ?, served_until = ? + 1000", (protected_until, served_until))
        found = with_losses(db, node, [peer], -1000, NOW)
    return read_ledger(found.ledger, node.address, found.ledger_at)


@pytest.mark.parametrize(
    ("fields", "columns", "expected"),
    [
        ({}, {}, (NOW - 100, -inf, WITNESSED)),
        ({}, {"served_until": 500.0}, (500, -inf, WITNESSED)),
        ({"has_resigned": True}, {"served_until": 500.0}, (500, -inf, WITNESSED)),
        ({"known_until": NOW + 50}, {}, (NOW, NOW, IN_DOUBT)),
        ({"is_down": False}, {"served_until": 500.0, "protected_until": 1.0}, (500, 500, IN_DOUBT)),
    ],
    ids=["wait is over", "instant is stored", "stopped and then lost", "wait runs", "has served alone"],
)
def test_a_loss_is_derived_from_the_row_of_its_partner(tmp_path, fields, columns, expected):
    ledger = rebuilt(tmp_path, replace(PARTNER, **fields), **columns)
    (row,) = ledger.rows.values()
    assert (row.loss.at, row.loss.uncovered_until, row.loss.certainty) == expected
    assert (row.is_partner, row.is_stand_in, ledger.is_witness(row), row.has_our_share) == (True, True, True, False)
    assert ledger.own.identifier == row_id(NODE.address)


@pytest.mark.parametrize("fields", [{"is_down": False}, {"has_resigned": True}, {"partner_address": 0}])
def test_only_a_lost_partner_gets_a_row(tmp_path, fields):
    assert rebuilt(tmp_path, replace(PARTNER, **fields)) is None


def test_after_a_clean_stop_the_partner_may_have_used_this_nodes_share(tmp_path):
    assert rebuilt(tmp_path, PARTNER, replace(NODE, has_resigned=True)).present(PARTNER.address).has_our_share


@pytest.mark.parametrize(("cut", "rows"), [(None, 0), (-8, 1)], ids=["intact", "damaged"])
def test_only_a_damaged_ledger_is_replaced(tmp_path, cut, rows):
    node = replace(NODE, ledger=write_ledger(Ledger(b"seed"), NODE.address, NOW)[:cut], ledger_at=NOW)
    assert len(rebuilt(tmp_path, PARTNER, node).rows) == rows
