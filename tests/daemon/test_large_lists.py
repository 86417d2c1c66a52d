"""Looking up one client among many, and waiting for a large change."""

from __future__ import annotations

import json
import sys
import threading
import zlib

import pytest
from test_api import lease
from test_shared_config import Cluster
from test_shared_reservations import PHONE, PRINTER, pass_time

from ddhcp.console import output
from ddhcp.daemon.shared_config.records import Record, decode, encode


def test_a_list_about_one_client_has_only_its_leases() -> None:
    cluster = Cluster()
    addresses = [
        lease(cluster.swarm, node, number, name) for node, number, name in ((0, 1, b"Till"), (1, 2, b"Tablet"))
    ]
    pass_time(cluster, 2)
    cluster.run(0, "leases", everywhere=True)

    def about(subject: str) -> list[str]:
        page = cluster.run(0, "leases", everywhere=True, after="0.0.0.1", about=subject)
        return [row["address"] for row in page["leases"]]

    assert [about("till"), about(" TABLET"), about(PHONE.replace(":", "-"))] == [addresses[:1], *[addresses[1:]] * 2]
    assert about("tab") == []


@pytest.mark.parametrize("subject", [PHONE, PHONE.replace(":", ""), "10.0.3.9", "Phone"])
def test_a_list_about_one_host_has_only_its_reservation(subject: str) -> None:
    cluster = Cluster()
    cluster.run(0, "reserve-host", mac=PHONE, address="10.0.3.9", name="phone")
    cluster.run(0, "reserve-host", mac=PRINTER, address="10.0.3.8")
    page = cluster.run(0, "reservations", about=subject)
    assert ([row["address"] for row in page["hosts"]], page["shared"]) == (["10.0.3.9"], [])


def test_a_saved_record_is_one_line_of_json() -> None:
    author = "00" * 8
    records = [
        Record('class "é\n\\', None, 3, author, "\u2028\0", 5, '"😀"', ((author, 2),)),
        Record("deny 02:00:00:00:00:01", "true", 1, author),
    ]
    lines = zlib.decompress(encode(records)).decode().split("\n")[1:]
    assert lines == [json.dumps(record) for record in records]
    assert decode(encode(records)) == records


def test_a_long_wait_shows_progress_on_a_terminal_and_erases_it(monkeypatch: pytest.MonkeyPatch) -> None:
    written, is_shown = [], threading.Event()

    class Terminal:
        def isatty(self) -> bool:
            return True

        def write(self, text: str) -> None:
            written.append(text)

        def flush(self) -> None:
            is_shown.set()

    monkeypatch.setattr(output, "PROGRESS_S", 0.01)
    monkeypatch.setattr(sys, "stderr", Terminal())
    with output.showing_wait("Applying"):
        assert is_shown.wait(60)
    assert written[0].startswith("\rApplying: ")
    assert "".join(written).endswith(" \r")
