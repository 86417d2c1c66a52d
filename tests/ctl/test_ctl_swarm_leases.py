"""Searching and sorting the leases of all nodes; ``ddhcpctl reserve`` and ``history``."""

import json
import time
from pathlib import Path
from typing import Any

import pytest

from ddhcp.control_protocol.client_search import matcher, with_vendor
from ddhcp.control_protocol.explanation import with_location
from ddhcp.control_protocol.lease_columns import SORT_KEYS
from ddhcp.control_protocol.protocol import Request
from ddhcp.control_protocol.ranking import Ranking
from ddhcp.control_protocol.vendors import vendor_of
from support.ctl_answers import Daemon, Run, daemon, encoded, run  # noqa: F401 (fixtures)

PI = "B8:27:EB:00:00:01"
NO_HISTORY: dict[str, Any] = {"history": [], "history6": [], "silent": [], "kept_s": 3600}


def row(address: str, name: str | None, node: str = "roof", heard_s: int | None = 5, **more: Any) -> dict[str, Any]:
    return {
        "address": address, "mac": PI, "hostname": name, "state": "leased", "expires_in_s": 200, "at": None,
        "lessor": "fe80::2", "node": node, "there_s": 60, "heard_ago_s": heard_s, "hardware_address": PI,
    } | more  # fmt: skip


NO_HOSTS = {"hosts": [], "shared": [], "denied": [], "next": None}
ROWS = [row("10.0.0.9", "phone"), row("10.0.0.10", None, "cellar", None), row("10.0.0.2", "Printer", "roof", 1)]


def test_vendor_lookup_skips_locally_administered_macs() -> None:
    assert vendor_of(PI) == "Raspberry Pi"
    assert vendor_of("02:27:EB:00:00:01") is None
    assert vendor_of("00:00:00:00:00:00") is None
    assert vendor_of("00:00:00:00:00:01") == "XEROX"


@pytest.mark.parametrize(
    ("text", "found"),
    [("print", {"Printer"}), ("0.0.1", {None}), ("cellar", {None}), ("raspberry", {"phone", None, "Printer"}),
     ("b827eb0000", {"phone", None, "Printer"}), ("b8-27-eb", {"phone", None, "Printer"}), ("nobody", set()),
     ("", {"phone", None, "Printer"}), ("10.0.0.1", set()), ("10.0.0.10", {None})],
)  # fmt: skip
def test_search_matches_any_client_field(text: str, found: set[str | None]) -> None:
    matches = matcher(text)
    assert {each["hostname"] for each in map(with_vendor, ROWS) if matches(each)} == found


@pytest.mark.parametrize("column", SORT_KEYS)
@pytest.mark.parametrize("is_descending", [False, True])
def test_clients_sort_by_any_column(column: str, is_descending: bool) -> None:
    def first(count: int | None) -> list[str]:
        ranking = Ranking(column, count, is_descending=is_descending)
        for each in ROWS:
            ranking.add([with_vendor(each)])
        assert ranking.total == 3
        return [each["address"] for each in ranking.rows()]

    assert first(2) == first(None)[:2]
    if column == "address":
        assert first(None) == ["10.0.0.2", "10.0.0.9", "10.0.0.10"][:: -1 if is_descending else 1]
    if column in ("name", "heard"):
        assert first(None)[-1] == "10.0.0.10"  # missing values sort last in both directions


def test_explain_omits_local_failure_if_a_peer_granted_the_lease() -> None:
    explained = {"mac": PI, "because": ["asked", "nothing free"], "if_nowhere": ["nothing free"]}
    assert with_location(explained, [])["because"] == ["asked", "nothing free"]
    because = with_location(explained, [with_vendor(ROWS[0])])["because"]
    assert because[0].startswith("phone (Raspberry Pi) has 10.0.0.9. It has been at roof")
    assert because[1:] == ["asked"]


def answering(asked: list[dict[str, Any]], **answers: dict[str, Any]) -> Any:
    def answer(request: Request) -> bytes:
        asked.append(request.arguments)
        return encoded(request, answers[str(request.arguments["command"]).replace("-", "_")])

    return answer


def test_reserve_defaults_to_the_current_address(run: Run, daemon: Daemon) -> None:  # noqa: F811
    asked: list[dict[str, Any]] = []
    leases = {"leases": ROWS[:1], "next": None, "nodes": {"asked": 2, "waiting": 0, "missing": []}}
    daemon.answer = answering(
        asked,
        reservations=NO_HOSTS,
        leases=leases,
        reserve_host={"shared": []},
        refused={"refused": []},
    )
    status, out, _ = run("reserve", "b8-27-eb-0-0-1")
    assert (status, "Reserved 10.0.0.9" in out) == (0, True)
    assert asked[-1] == {"command": "reserve-host", "mac": PI, "address": "10.0.0.9", "limit": 0, "affected": True}
    status, _, err = run("reserve", "02:00:00:00:00:09")
    assert (status, err.count("\n"), "has no address now" in err) == (2, 1, True)


def test_reserve_takes_the_latest_of_several_leases(run: Run, daemon: Daemon) -> None:  # noqa: F811
    asked: list[dict[str, Any]] = []
    rows = [
        row(f"10.0.0.{host}", "pc", heard_s=heard_s) for host, heard_s in ((20, None), (21, 90), (115, 0), (116, 7))
    ]
    leases = {"leases": rows, "next": None, "nodes": {"asked": 2, "waiting": 0, "missing": []}}
    daemon.answer = answering(
        asked,
        reservations=NO_HOSTS,
        leases=leases,
        reserve_host={"shared": []},
    )
    assert run("reserve", "pc")[0] == 0
    assert asked[-1]["address"] == "10.0.0.115"


def test_an_import_names_the_cells_that_it_leaves_out(run: Run, daemon: Daemon, tmp_path: Path) -> None:  # noqa: F811
    (sheet := tmp_path / "hosts.csv").write_text(f"mac,name,label\n{PI},my pi,Pi")
    daemon.answer = answering(
        [],
        import_hosts={
            "version": 1,
            "changes": [],
            "changes_left_out": 0,
            "counts": {"added": 0, "changed": 0, "removed": 0},
            "nodes": {"confirmed": [], "unconfirmed": []},
        },
    )
    assert "Cells left out: 'my pi' in row 2." in run("reserve", "--import", str(sheet))[1]
    assert json.loads(run("reserve", "--import", str(sheet), "--json")[1])["ignored_cells"] == ["'my pi' in row 2"]


def test_nodes_that_did_not_answer_are_named(run: Run, daemon: Daemon) -> None:  # noqa: F811
    missing = [{"address": "fe80::3", "name": "yard", "why": "silent"}]
    nodes = {"asked": 2, "waiting": 0, "missing": missing, "missing_left_out": 0}
    daemon.answer = answering([], leases={"leases": ROWS, "next": None, "nodes": nodes})
    _, out, err = run("leases", "--sort", "name")
    assert out.index("phone") < out.index("Printer")
    assert "does not answer: yard" in err
    assert json.loads(run("leases", "--json")[1])["nodes"] == nodes


def test_json_field_leases_lists_only_local_leases(run: Run, daemon: Daemon) -> None:  # noqa: F811
    asked: list[dict[str, Any]] = []
    nodes = {"asked": 2, "waiting": 0, "missing": [], "missing_left_out": 0}
    daemon.answer = answering(asked, leases={"leases": ROWS, "next": None, "nodes": nodes})
    found = json.loads(run("leases", "--json")[1])
    assert found["leases"] == ROWS
    assert len(found["clients"]) == len(ROWS)
    assert "everywhere" not in asked[-1]


def test_rows_beyond_the_limit_are_counted_not_fetched(run: Run, daemon: Daemon) -> None:  # noqa: F811
    sent: list[dict[str, Any]] = []

    def answer(request: Request) -> bytes:
        if request.arguments.get("family") == 6:
            return encoded(request, {})
        after = str(request.arguments.get("after", "10.0.0.1"))
        rows = [row(f"10.0.0.{host}", "phone") for host in range(int(after.rpartition(".")[2]), 10)]
        if request.arguments.get("count"):
            return json.dumps({"leases": [], "count": len(rows), "next": None}).encode()
        shown = rows[: int(str(request.arguments["limit"]))]
        sent.extend(shown)
        return encoded(request, {"leases": shown, "next": rows[len(shown)]["address"]})

    daemon.answer = answer
    _, out, err = run("leases", "--limit", "2")
    assert out.count("phone") == 2
    assert "7 more are not shown" in err
    assert len(sent) == 3  # the request that starts the peer query fetches one more


def test_history_at_a_time_of_day(run: Run, daemon: Daemon) -> None:  # noqa: F811
    asked: list[dict[str, Any]] = []
    past = {"address": "10.0.0.9", "mac": PI, "began_at": 1e9, "heard_at": 1e9 + 60, "ended_at": None}
    daemon.answer = answering(asked, history=NO_HISTORY | {"history": [past]})
    status, out, _ = run("history", "10.0.0.9", "--at", "14:12")
    assert (status, PI in out) == (0, True)
    at = asked[0]["at"]
    assert time.time() - 86400 <= at <= time.time()
    assert time.strftime("%H:%M:%S", time.localtime(at)) == "14:12:00"
    assert run("history", "10.0.0.9", "--at", "soon")[0] == 2


def test_history_accepts_a_one_digit_hour_with_seconds(run: Run, daemon: Daemon) -> None:  # noqa: F811
    asked: list[dict[str, Any]] = []
    daemon.answer = answering(asked, history=NO_HISTORY)
    assert run("history", "10.0.0.9", "--at", "9:05:30")[0] == 0
    assert time.strftime("%M:%S", time.localtime(asked[0]["at"])) == "05:30"


@pytest.mark.parametrize("scope", [[], ["--here"], ["--copies"]])
@pytest.mark.parametrize("column", ["heard", "seen"])
def test_sort_applies_to_every_lease_list(run: Run, daemon: Daemon, scope: list[str], column: str) -> None:  # noqa: F811
    daemon.answer = answering([], leases={"leases": ROWS, "next": None})
    status, out, _ = run("leases", *scope, "--sort", column, "--limit", "1")
    assert (status, "Printer" in out, "phone" in out) == (0, True, False)
