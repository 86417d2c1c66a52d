"""What the daemon has confirmed survives a power cut."""

from __future__ import annotations

import contextlib
from pathlib import Path

import pytest

from ddhcp.daemon.shared_config.records import EMPTY, Record
from ddhcp.daemon.shared_config.storage import ConfigFile
from ddhcp.store.database import SqliteStore, config_path
from support.synced_files import SyncedFiles


def test_the_store_syncs_every_commit(tmp_path: Path) -> None:
    with contextlib.closing(SqliteStore(tmp_path / "store")) as store:
        assert store._connection().execute("pragma synchronous").fetchone() == (2,)


def test_every_saved_configuration_survives_a_power_cut(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """The first change writes a snapshot, the second is appended, and the stop writes a snapshot again."""
    disk = SyncedFiles(tmp_path, monkeypatch)
    file = ConfigFile(tmp_path / "store")
    path = config_path(tmp_path / "store")
    for version in (1, 2):
        file.save(EMPTY.merged([Record("dhcp.lease-time", str(600 * version), version, "00" * 8)]))
        assert disk.after_power_cut(path) == path.read_bytes()
    file.close()
    assert disk.after_power_cut(path) == path.read_bytes()
