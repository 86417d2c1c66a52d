"""``ddhcpctl history --csv`` has the periods that the queries give, wherever its pages end."""

import contextlib
import csv
from datetime import datetime

import pytest

from ddhcp.daemon.history import query
from support.managed_lan6 import ManagedLan6
from support.stores import past


@pytest.fixture
def managed_lan(tmp_path, monkeypatch):
    with contextlib.ExitStack() as resources:
        yield ManagedLan6(tmp_path, monkeypatch, resources)


@pytest.mark.slow
@pytest.mark.parametrize("page_rows", [3, 4, 500])  # a period has up to three rows here
def test_the_export_has_every_period_once(managed_lan, monkeypatch, page_rows):
    monkeypatch.setattr(query, "PAGE_ROWS", page_rows)
    lan = managed_lan
    lan.sent_names[1] = b"=cmd"
    for client in (1, 2, 1):
        assert lan.boot(client, at=0)
        lan.pass_time(30)
        lan.give_back(client, at=0)
        lan.pass_time(30)
    assert lan.boot(3, at=1)
    lan.client().boot()
    server = lan.servers[0]
    rows = list(csv.DictReader(server.ctl("history", "--csv").splitlines()))
    replies = [server.json("history", address) for address in {row["address"] for row in rows}]
    queried = [(x["address"], x["began_at"], x["ended_at"]) for y in replies for x in (*y["history"], *y["history6"])]
    exported = [(row["address"], unix_time(row["from"]), unix_time(row["to"])) for row in rows]
    assert sorted(exported) == sorted(queried)
    assert (len(rows), [row["name"] for row in rows].count("'=cmd")) == (6, 2)


def test_the_export_is_synced_page_by_page(managed_lan, monkeypatch):
    monkeypatch.setattr(query, "PAGE_ROWS", 3)
    for client in range(1, 5):
        assert managed_lan.boot(client, at=0)
    synced = []
    monkeypatch.setattr("os.fdatasync", synced.append)
    managed_lan.servers[0].ctl("history", "--csv")
    assert len(synced) > 1


def test_an_end_that_no_server_has_seen_is_marked_in_every_view(managed_lan):
    server = managed_lan.servers[0]
    managed_lan.run_for(100)
    now = managed_lan.now
    server.store.commit(
        [past(1, bytes(6), now - 90, now - 80, now - 80), past(1, bytes(6), now - 60, now - 50, now - 9)]
    )
    assert [row["at_most"] for row in server.json("history", "0.0.0.1")["history"]] == [True, False]
    assert server.ctl("history", "0.0.0.1").count("at most") == 1
    exported = csv.DictReader(server.ctl("history", "--csv").splitlines())
    assert [row["precision"] for row in exported] == ["exact", "at most"]


def unix_time(text: str) -> float | None:
    return datetime.fromisoformat(text).timestamp() if text else None


def test_the_whole_history_is_only_csv(managed_lan):
    server = managed_lan.servers[0]
    assert "--csv alone" in server.ctl("history", status=2)
    with pytest.raises(ValueError, match="cursor"):
        server.ask("history-page", after="1 x")
