"""Looking up one client among many, and waiting for a large change."""

import contextlib
import json
import sys
import threading
import tomllib
import zlib
from pathlib import Path

import pytest

from ddhcp.console import output
from ddhcp.console.errors import SettingsError
from ddhcp.ctl import lease_commands
from ddhcp.ctl.daemon_client import Daemon
from ddhcp.daemon.shared_config.records import Record, decode, encode
from ddhcp.settings import parse
from support.api_host import lease
from support.cluster import PHONE, PRINTER, Cluster, pass_time
from support.ipv6_settings import POOLS, SUBNET
from support.managed_lan6 import ManagedLan6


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


@pytest.mark.first_case_quick
@pytest.mark.parametrize("subject", [PHONE, PHONE.replace(":", ""), "10.0.3.9", "Phone"])
def test_a_list_about_one_host_has_only_its_reservation(subject: str) -> None:
    cluster = Cluster()
    cluster.run(0, "reserve-host", mac=PHONE, address="10.0.3.9", name="phone")
    cluster.run(0, "reserve-host", mac=PRINTER, address="10.0.3.8")
    page = cluster.run(0, "reservations", about=subject)
    assert ([row["address"] for row in page["hosts"]], page["shared"]) == (["10.0.3.9"], [])


def test_reservations_come_in_pages_of_any_size() -> None:
    cluster = Cluster()
    cluster.run(0, "import-hosts", hosts=[{"mac": PHONE, "name": "phone"}, {"mac": PRINTER, "name": "printer"}])
    first = cluster.run(0, "reservations", limit=1)
    pages = first, cluster.run(0, "reservations", skip=first["next"])
    for kind in ("hosts", "shared"):
        assert [[row] for row in cluster.run(0, "reservations")[kind]] == [page[kind] for page in pages]


@pytest.mark.slow
def test_the_first_ipv6_leases_need_no_rows_for_the_others(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    with contextlib.ExitStack() as resources:
        lan = ManagedLan6(tmp_path, monkeypatch, resources)
        server = lan.servers[0]
        server.ask("config-apply", toml=SUBNET + POOLS)
        lan.pass_time(10)
        for number in range(1, 11):
            lan.client(at=number % 2).boot()
        everything = [row["address"] for row in server.json("leases", "-6", "--limit", "0")["clients6"]]
        monkeypatch.setattr(lease_commands, "STREAMING_PAGE_SIZE", 2)
        ranking = lease_commands._lowest_ipv6(Daemon(tmp_path / "ctl0"), 2)
        assert ([row["address"] for row in ranking.rows()], ranking.total) == (everything[:2], 20)
        page = server.ask("leases", everywhere=True, family=6, after="0", up_to=everything[2])
        assert ({row["address"] for row in page["leases"]}, page["left_out"]) == (set(everything[:3]), 17)


@pytest.mark.parametrize("form", ["{} = 1", "[{}]", "[[{}]]", "x = {{ {} = 1 }}"])
@pytest.mark.parametrize("part", ["a", ' "a.b" ', "'a'"])
def test_a_key_of_very_many_parts_is_refused_unparsed(form: str, part: str, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.delattr(tomllib, "loads")
    with pytest.raises(SettingsError, match="file:2: a key has more than 16 parts"):
        parse(("# it's\n" + form.format(".".join([part] * 20_000))).encode(), "file")


def test_many_dots_in_text_and_comments_are_no_key() -> None:
    name = "a." * 40 + "lan"
    assert parse(f'# {name}\noptions.domain-name = "{name}"'.encode(), "file").given


def test_a_saved_record_is_one_line_of_json() -> None:
    author = "00" * 8
    records = [
        Record('class "é\n\\', None, 3, author, "\u2028\0", 5, '"😀"', ((author, 2),)),
        Record("deny 02:00:00:00:00:01", "true", 1, author),
        Record("class a", "{}", 2, author, stamps=(("deny", author, 1),)),
    ]
    lines = zlib.decompress(encode(records)).decode().split("\n")[1:]
    assert lines == [json.dumps(record if record.stamps else record[:-1]) for record in records]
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
