"""Detection of duplicate addresses from client events and lease files."""

import time
from datetime import UTC, datetime, timedelta
from pathlib import Path

import pytest

from ddhcp.dhcp import Message
from ddhcp.dhcp import constants as c
from ddhcp.testbed.dhcpclient import LeaseChange
from support.testbed.audit import (
    TOLERANCE_S,
    LeasePeriod,
    LeaseRecord,
    builtin_client_records,
    dhclient_file,
    dhcpcd_file,
    duplicate_assignments,
    holdings,
)

MINE, YOURS = "10.0.0.8", "10.0.0.9"


def boot_time() -> float:
    return time.clock_gettime(time.CLOCK_BOOTTIME)


def spans(*records: tuple[float, str, str | None, int | None]) -> list[tuple[str, float, float]]:
    return [
        (held.address, held.since, held.until) for held in holdings("a", [LeaseRecord(*record) for record in records])
    ]


def test_renewals_extend_a_lease_period() -> None:
    assert spans((100, "BOUND", MINE, 20), (110, "RENEW", MINE, 20), (125, "REBIND", MINE, 20)) == [(MINE, 100, 145)]


def test_an_ack_after_expiry_starts_a_new_period() -> None:
    assert spans((100, "BOUND", MINE, 20), (130, "BOUND", MINE, 20)) == [(MINE, 100, 120), (MINE, 130, 150)]


@pytest.mark.parametrize("reason", ["NAK", "RELEASE", "DECLINE"])
def test_nak_release_and_decline_end_a_period(reason: str) -> None:
    assert spans((100, "BOUND", MINE, 20), (105, reason, None, None)) == [(MINE, 100, 105)]


@pytest.mark.parametrize("reason", ["EXPIRE", "FAIL", "STOP", "DECONFIG"])
def test_carrier_loss_and_timeouts_do_not_end_a_period(reason: str) -> None:
    assert spans((100, "BOUND", MINE, 20), (105, reason, None, None)) == [(MINE, 100, 120)]


def test_a_new_address_ends_the_previous_period() -> None:
    assert spans((100, "BOUND", MINE, 20), (110, "BOUND", YOURS, 20)) == [(MINE, 100, 110), (YOURS, 110, 130)]


def test_an_address_with_two_clients_is_found_however_they_overlap() -> None:
    long = LeasePeriod("a", MINE, 100, 200)
    for since, until in ((90, 110), (110, 120), (190, 300), (90, 300)):
        (line,) = duplicate_assignments([long, LeasePeriod("b", MINE, since, until)])
        assert "a held 10.0.0.8" in line
        assert "b held 10.0.0.8" in line
    middle = [long, LeasePeriod("b", MINE, 110, 120), LeasePeriod("c", MINE, 150, 160)]
    assert len(duplicate_assignments(middle)) == 2


def test_consecutive_or_unrelated_periods_are_not_duplicates() -> None:
    first = LeasePeriod("a", MINE, 100, 200)
    assert duplicate_assignments([first, LeasePeriod("b", MINE, 200, 300), LeasePeriod("b", YOURS, 100, 300)]) == []
    assert duplicate_assignments([first, LeasePeriod("a", MINE, 150, 250)]) == [], (
        "its program and its lease file tell the same"
    )
    assert duplicate_assignments([first, LeasePeriod("b", MINE, 200 - TOLERANCE_S / 2, 300)]) == []


def test_events_of_built_in_clients_are_converted() -> None:
    now = time.monotonic()
    (held,) = holdings("a", builtin_client_records([LeaseChange(now, "BOUND", 0x0A000008, lease_s=20)]))
    assert held.address == MINE
    assert held.since == pytest.approx(boot_time(), abs=5)
    assert held.until - held.since == 20


def test_the_lease_file_of_dhclient(tmp_path: Path) -> None:
    path = tmp_path / "dhclient.leases"
    now = datetime.now(UTC).replace(microsecond=0)
    path.write_text(
        "".join(
            f"""lease {{
  interface "eth0";
  fixed-address {address};
  option subnet-mask 255.255.240.0;
  option dhcp-lease-time {lease_s};
  option dhcp-message-type 5;
  renew 4 {now:%Y/%m/%d %H:%M:%S};
  rebind 4 {now:%Y/%m/%d %H:%M:%S};
  expire 4 {now + timedelta(seconds=lease_s + after_s):%Y/%m/%d %H:%M:%S};
}}
"""
            for address, lease_s, after_s in ((MINE, 60, 0), (MINE, 60, 30), (YOURS, 90, 40))
        )
    )
    mine, yours = dhclient_file("a", path)
    assert (mine.address, yours.address) == (MINE, YOURS)
    assert mine.since == pytest.approx(boot_time(), abs=5)
    assert mine.until == yours.since == pytest.approx(mine.since + 40)
    assert yours.until == pytest.approx(yours.since + 90)


def test_the_lease_file_of_dhcpcd(tmp_path: Path) -> None:
    path = tmp_path / "eth0.lease"
    assert dhcpcd_file("a", path) == []
    options = {c.OPT_MESSAGE_TYPE: bytes((c.ACK,)), c.OPT_LEASE_TIME: (60).to_bytes(4, "big")}
    path.write_bytes(Message(op=c.BOOTREPLY, yiaddr=0x0A000008, options=options).encode())
    (held,) = dhcpcd_file("a", path)
    assert held.address == MINE
    assert held.since == pytest.approx(boot_time(), abs=5)
    assert held.until - held.since == pytest.approx(60)
    path.write_bytes(b"torn")
    assert dhcpcd_file("a", path) == []
