"""The blocks that a file system keeps for root are no free space, since the daemon has dropped its privileges."""

import contextlib
import os

import pytest

from ddhcp.core.effects import ForgetLease
from ddhcp.store import disk_space
from ddhcp.store.database import SqliteStore

BLOCK_BYTES = 4096
BLOCKS = 1 << 22  # 16 GiB


@pytest.fixture(autouse=True, params=[5, 20])
def _full_but_for_root(request, monkeypatch):
    """Leave ten blocks to users, and this percentage to root. The default of ext4 is 5."""
    free = BLOCKS * request.param // 100 + 10
    disk = os.statvfs_result((BLOCK_BYTES, BLOCK_BYTES, BLOCKS, free, 10, 1000, 900, 900, 0, 255))
    monkeypatch.setattr(os, "statvfs", lambda path: disk)
    monkeypatch.setattr(os, "fstatvfs", lambda descriptor: disk)


def test_the_disk_is_reported_as_full(tmp_path):
    assert disk_space.free_bytes_if_low(tmp_path / "store") == 10 * BLOCK_BYTES
    assert disk_space.is_full(tmp_path / "store")


def test_the_store_preallocates_nothing_and_keeps_its_space_for_the_next_start(tmp_path):
    with contextlib.closing(SqliteStore(tmp_path / "store")) as store:
        store.commit([ForgetLease(1)])
        assert sum(path.stat().st_size for path in tmp_path.iterdir()) < 1 << 20
        log = (tmp_path / "store-wal").stat().st_ino
    assert log in {path.stat().st_ino for path in tmp_path.iterdir()}
