"""The daemon, killed at random moments under load, loses no lease that it acknowledged."""

import dataclasses
import random
from pathlib import Path

import pytest
from bench.kills import Client, Tally, check

from bench import kills
from ddhcp.core.effects import SaveLease
from ddhcp.core.records import StoredLease
from ddhcp.store.database import SqliteStore
from ddhcp.system.clock import boot_time

KILLS = 20


@pytest.mark.netns
@pytest.mark.repetition
def test_no_acknowledged_lease_is_lost_in_twenty_kills(isolated: None) -> None:
    tally = kills.run(KILLS, seed=1, show_progress=False)
    assert tally.failures == 0, tally.summary()
    assert tally.kills == KILLS
    assert tally.acks > kills.CLIENTS
    assert tally.checked > KILLS


def holder(number: int, until: float) -> Client:
    client = Client(b"\x02\xdd\0\0\0" + bytes((number,)), random.Random(number))
    client.address, client.lease_ends_at = 100 + number, until
    return client


def test_the_check_detects_lost_and_shortened_leases(tmp_path: Path) -> None:
    now = boot_time()
    clients = [holder(number, now + 100) for number in range(5)]
    rows = [
        StoredLease(client.address, b"i", client.mac.ljust(16, b"\0"), "leased", now + 100, b"", 120, now + 100)
        for client in clients
    ]
    rows[1] = dataclasses.replace(rows[1], expires_at=now + 50, held_until=now + 50)
    rows[2] = dataclasses.replace(rows[2], state="released")
    rows[3] = dataclasses.replace(rows[3], chaddr=bytes(16))
    clients.append(holder(9, now + 100))
    path = tmp_path / "leases.sqlite"
    store = SqliteStore(path)
    store.commit([SaveLease(row) for row in rows])
    store.close()
    tally = Tally()
    check(path, {client.mac: client for client in clients}, now, tally)
    assert (tally.checked, tally.missing, tally.short, tally.failures) == (6, 3, 1, 4)
