"""Measure the CPU time of opening, querying and copying a large lease history.

Usage: python -m bench.history_cost [--periods N]. Most periods are those of guests, spread evenly over 1,000 addresses.
One address is skewed: a laptop has had it once, and then a sensor that leases and releases it every three minutes.
"""

import argparse
import sqlite3
import tempfile
import time
from collections.abc import Callable, Iterator
from contextlib import closing
from functools import partial
from pathlib import Path
from unittest.mock import patch

from ddhcp.core.effects import SavePast
from ddhcp.daemon.cluster.messages import HISTORY_PER_MESSAGE
from ddhcp.primitives.identifiers import Address
from ddhcp.store import history_writer
from ddhcp.store.database import SqliteStore
from ddhcp.store.history import HistoryQuery, read_periods
from ddhcp.system.clock import boot_time

SPAN_S = 28 * 86400
SENSOR_EVERY_S = 180
GUEST_ADDRESSES = 1000
SKEWED = Address(0x0A000001)
SENSOR, LAPTOP = b"sensor", b"laptop"
NO_DETAILS = (b"", b"", b"", b"")
REPEATS = 3

Period = tuple[Address, bytes, bytes, float]  # the address, MAC address, name and beginning of a lease of ten seconds


def _guests(count: int, began_at: float) -> Iterator[Period]:
    for number in range(count):
        name = b"iPad" if number % 97 == 0 else b"guest%d" % number
        address = Address(SKEWED + 1 + number % GUEST_ADDRESSES)
        yield address, (number + 1).to_bytes(6), name, began_at + number * SPAN_S / count


def _sensor(began_at: float) -> list[Period]:
    return [(SKEWED, SENSOR, b"", began_at + offset_s) for offset_s in range(0, SPAN_S, SENSOR_EVERY_S)]


def _fill(path: Path, periods: list[Period]) -> None:
    """Store the periods, and a recent row of each address, as on the first day after a boot."""
    SqliteStore(path).close()
    with closing(sqlite3.connect(path)) as db, db:
        columns = "address, mac, hostname, began_at, heard_at, ended_at"
        db.executemany(f"insert into past ({columns}) values (?, ?, ?, ?, ?4 + 10, ?4 + 10)", periods)
    now = boot_time()
    addresses = {address for address, *_ in periods}
    with closing(SqliteStore(path)) as store:
        store.commit([SavePast((x, SENSOR, now, now, now + 3600, *NO_DETAILS), True) for x in addresses])


def _copy(path: Path, periods: list[Period]) -> None:
    """Commit a peer's periods, one page at a time."""
    copies = [SavePast((address, mac, at, at + 10, at + 10, *NO_DETAILS)) for address, mac, _, at in periods]
    with closing(SqliteStore(path)) as store:
        for first in range(0, len(copies), HISTORY_PER_MESSAGE):
            store.commit(copies[first : first + HISTORY_PER_MESSAGE])


def _report(name: str, action: Callable[[], object], repeats: int = REPEATS) -> None:
    costs_s = []
    for _ in range(repeats):
        began = time.process_time()
        action()
        costs_s.append(time.process_time() - began)
    print(f"{name:40} {1000 * min(costs_s):9.1f} ms", flush=True)


def main() -> None:
    """Run the benchmark and print one line for each action."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--periods", type=int, default=600_000, metavar="N", help="of the guests")
    count = parser.parse_args().periods
    began_at = time.time() - SPAN_S - 3600
    sensor = _sensor(began_at)
    subjects: dict[str, int | bytes | str] = {
        "the laptop": LAPTOP,
        "the skewed address": SKEWED,
        "a rare name": "guest1",
        "a common name": "iPad",
    }
    # The store then behaves as on the day of a boot, whatever this machine's uptime.
    with tempfile.TemporaryDirectory() as folder, patch.object(history_writer, "CORRECTED_WITHIN_S", boot_time() + 1e6):
        path = Path(folder, "full")
        _fill(path, [(SKEWED, LAPTOP, b"", began_at - 3600), *sensor, *_guests(count, began_at)])
        _report("open the store", lambda: SqliteStore(path).close())
        for name, subject in subjects.items():
            _report(f"query {name}", partial(read_periods, path, HistoryQuery(subject)))
        copy = partial(_copy, Path(folder, "new"), sensor)
        _report(f"copy the sensor's {len(sensor):,} periods", copy, 1)
        _report("copy 100 of them again from another peer", partial(_copy, Path(folder, "new"), sensor[:100]), 1)


if __name__ == "__main__":
    main()
