"""The file of name holders grows by a line for a new name, and forgets departed devices."""

from pathlib import Path
from types import SimpleNamespace

import pytest

from ddhcp.daemon.host_names import HostNames
from ddhcp.daemon.names import collector
from ddhcp.daemon.names.exchange import NameExchange
from ddhcp.daemon.names.first_use import KEEP_ABSENT_S, KEPT_ABSENT, FirstUseTimes
from ddhcp.daemon.names.leases import LocalLeases
from ddhcp.daemon.runtime.append_log import SPARE_LINES
from ddhcp.dhcp6 import constants as c
from support.dhcp6 import Lan6

FIRST_MS, LATER_MS = 1_800_000_000_000, 1_900_000_000_000
PRINTER = ("printer", ("b1", ""))


@pytest.fixture
def path(tmp_path: Path) -> Path:
    return tmp_path / "names"


def restarted(times: FirstUseTimes, path: Path) -> FirstUseTimes:
    times.save(path)
    return FirstUseTimes(path.read_text())


def test_a_new_name_is_appended_and_a_renewal_writes_nothing(path: Path) -> None:
    times = FirstUseTimes()
    for number in range(3000):
        times.record(f"phone-{number}", (f"{number:012x}", ""), FIRST_MS)
    times = restarted(times, path)
    with path.open() as opened:
        opened.read()
        for seen_ms in (FIRST_MS, LATER_MS):
            times.record(*PRINTER, seen_ms)
            times.record(*PRINTER, seen_ms)
            times.save(path)
        assert opened.read() == f"printer b1  {FIRST_MS}\n"
    assert path.stat().st_mode & 0o777 == 0o600


@pytest.mark.parametrize("has_visited", [False, True])
def test_an_absence_counts_across_restarts_until_the_device_returns(path: Path, has_visited: bool) -> None:
    times = FirstUseTimes()
    times.record(*PRINTER, FIRST_MS)
    for now_s in (0, KEEP_ABSENT_S - 1):
        times.forget_departed((), now_s)
        times = restarted(times, path)
    if has_visited:
        times.record(*PRINTER, LATER_MS)
        times = restarted(times, path)
    times.forget_departed((), KEEP_ABSENT_S)
    assert restarted(times, path).record(*PRINTER, LATER_MS) == (FIRST_MS if has_visited else LATER_MS)


def test_a_crowd_of_visitors_is_forgotten_before_a_resident_on_holiday(path: Path) -> None:
    times = FirstUseTimes()
    times.record(*PRINTER, FIRST_MS)
    for number in range(5 * KEPT_ABSENT):
        now_s = FIRST_MS // 1000 + 7 * 86400 + 60 * number
        times.record(f"phone-{number}", (f"{number:012x}", ""), 1000 * now_s)
        if times.is_crowded(0):
            times.forget_departed((), now_s)
    times = restarted(times, path)
    assert len(times) <= 2 * KEPT_ABSENT
    assert times.record(*PRINTER, LATER_MS) == FIRST_MS


def test_a_line_that_was_cut_off_gives_no_seniority(path: Path) -> None:
    path.write_text(f"laptop c1  {FIRST_MS}\nprinter b1  18")
    times = FirstUseTimes(path.read_text())
    times.record(*PRINTER, LATER_MS)
    times = restarted(times, path)
    assert (len(times), times.record(*PRINTER, LATER_MS + 1)) == (2, LATER_MS)


def test_a_client_that_keeps_renaming_itself_does_not_fill_the_disk(path: Path) -> None:
    times = FirstUseTimes()
    for number in range(3 * SPARE_LINES):
        times.record(f"x{number}", ("b2", ""), FIRST_MS)
        times.save(path)
    assert len(path.read_text().splitlines()) < 2 * SPARE_LINES


def test_a_server_forgets_a_guest_but_not_a_device_with_a_lease(path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    lan = Lan6(1)
    node = lan.nodes[0]
    assert lan.client(options={c.OPT_CLIENT_FQDN: b"\1\6laptop"}).boot()
    path.write_text(f"guest c1  {FIRST_MS}\n")
    leases = LocalLeases(node, HostNames(node).configured, lambda: lan.now)
    exchange = NameExchange(node, leases, lambda memo: None, lambda: True)
    names = collector.NameCollector(node, exchange, lambda work: work(), default_domain="lan", first_use_path=path)
    now = lan.now
    monkeypatch.setattr(collector, "time", SimpleNamespace(time=lambda: FIRST_MS / 1000 + now, monotonic=lambda: now))
    for day in range(33):
        now += 86400
        names.update(now)
        assert "laptop" in path.read_text()
        assert "guest" in path.read_text() or day > 30
    assert "guest" not in path.read_text()
