"""The files and peer messages about host names, as release 0.3 wrote them."""

import sqlite3
from contextlib import closing
from pathlib import Path

from ddhcp.daemon.names import messages
from ddhcp.daemon.names.ddns.journal import Journal
from ddhcp.daemon.names.ddns.records import Registration
from ddhcp.daemon.names.first_use import FirstUseTimes
from ddhcp.daemon.names.leases import NamedLease
from support import releases

RELEASE = releases.promises("0.3.0")
LAPTOP, DESKTOP, LAMP = (bytes((2, 0, 0, 0, 0, number)) for number in (1, 2, 3))


def test_the_dns_journal_loads_completely_and_takes_removals(tmp_path: Path) -> None:
    with closing(sqlite3.connect(tmp_path / "journal")) as database:
        database.executescript((RELEASE / "dns-journal.sql").read_text())
    journal = Journal(tmp_path / "journal")
    expected = [
        Registration("desktop-1.home.example", 0x0A000082, DESKTOP, b"\1" + DESKTOP, forward=False),
        Registration("lamp.iot.example", 0xC0A80109, LAMP, b"\xff\0\0\0\1\0\3\0\1" + LAMP, reverse=False),
        Registration("laptop.home.example", 0x0A000081, LAPTOP),
    ]
    assert sorted(journal.load()) == expected
    journal.write((), expected[1:])
    assert journal.load() == expected[:1]


def test_the_first_use_times_load_completely() -> None:
    times, later_ms = FirstUseTimes((RELEASE / "name-holders.txt").read_text()), 1799000000000
    assert len(times) == 2
    assert times.record("laptop", (LAPTOP.hex(), ""), later_ms) == 1798160000123
    assert times.record("laptop", (DESKTOP.hex(), "00030001" + LAMP.hex()), later_ms) == 1798160500000


def test_peer_messages_keep_their_encoding() -> None:
    released = [bytes.fromhex(line) for line in (RELEASE / "name-messages.txt").read_text().split()]
    released[0] += b"\6"  # a request has since gained this byte
    expected: list[messages.Message] = [
        messages.NamesRequest(7, 1 << 32),
        messages.NamesReply(7, 9, (NamedLease(0x0A000081, "laptop", LAPTOP, b"id", False, 1, 90, 400),)),
        [messages.Ranking(0x0A000081, LAPTOP, 5, 1798160000123, 1798160100)],
    ]
    assert [messages.decode(data, 100) for data in released] == expected
    assert [messages.encode(message, 100) for message in expected] == released
