"""The shared configuration's file after crashes, failed writes and a return to an earlier version."""

import errno
import os
import shutil
import zlib
from pathlib import Path

import pytest

from ddhcp.daemon.shared_config import storage
from ddhcp.daemon.shared_config.records import EMPTY, Record, RecordMap, decode
from ddhcp.daemon.shared_config.storage import ConfigFile
from support import releases


class Saved:
    """A released file, and the states and sizes that it has had since."""

    def __init__(self, directory: Path) -> None:
        self.path = Path(shutil.copy(releases.promises("0.3.0") / "store.config", directory))
        self.file = ConfigFile(directory / "store")
        self.states: list[RecordMap] = [self.file.load()]
        self.file.save(self.states[0])
        self.sizes = [self.path.stat().st_size]

    def change(self, value: str | None) -> None:
        state = self.states[-1].edited({"a": value, "b": value}, "00" * 8, "", len(self.states))
        self.file.save(state)
        self.states.append(state)
        self.sizes.append(self.path.stat().st_size)

    def restart(self) -> RecordMap:
        self.file = ConfigFile(self.path.with_suffix(""))
        return self.file.load()


@pytest.fixture
def saved(tmp_path: Path) -> Saved:
    made = Saved(tmp_path)
    for value in ("1", "2", None):
        made.change(value)
    return made


@pytest.mark.parametrize("unwritten", [b"", b"\0"], ids=["cut", "zeros"])
def test_a_crash_at_any_byte_keeps_the_completed_changes_and_no_part_of_another(saved: Saved, unwritten: bytes) -> None:
    data = saved.path.read_bytes()
    for size in range(saved.sizes[0], len(data) + 1):
        saved.path.write_bytes(left := data[:size] + unwritten * (len(data) - size))
        completed = [state for state, end in zip(saved.states, saved.sizes, strict=True) if left[:end] == data[:end]]
        assert (saved.restart(), saved.file.set_aside) == (completed[-1], None)


def test_changes_after_a_crash_are_kept(saved: Saved) -> None:
    os.truncate(saved.path, saved.sizes[-1] - 3)
    saved.states.append(saved.restart())
    saved.change("4")
    saved.change("5")
    assert saved.restart() == saved.states[-1]


def test_damage_before_a_later_change_is_reported(saved: Saved) -> None:
    data = bytearray(saved.path.read_bytes())
    data[saved.sizes[1] - 1] ^= 1
    saved.path.write_bytes(data)
    saved.restart()
    assert saved.file.set_aside is not None
    assert saved.file.set_aside.read_bytes() == data


def test_a_change_that_cannot_be_synced_is_not_in_the_file(saved: Saved, monkeypatch: pytest.MonkeyPatch) -> None:
    def fail(descriptor: int) -> None:
        raise OSError(errno.ENOSPC, "No space left on device")

    with monkeypatch.context() as patch:
        patch.setattr(os, "fsync", fail)
        with pytest.raises(OSError, match="No space"):
            saved.change("refused")
    assert ConfigFile(saved.path.with_suffix("")).load() == saved.states[-1]
    saved.change("4")
    assert saved.restart() == saved.states[-1]


@pytest.mark.parametrize("is_removed", [True, False])
def test_a_file_that_was_removed_or_emptied_is_written_whole(saved: Saved, is_removed: bool) -> None:
    saved.path.unlink() if is_removed else saved.path.write_bytes(b"")
    saved.change("4")
    assert saved.restart() == saved.states[-1]


def test_small_changes_leave_the_snapshot_alone(saved: Saved) -> None:
    assert set(decode(saved.path.read_bytes())) == set(saved.states[0].records.values())


def test_the_appended_changes_are_limited(saved: Saved, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(storage, "MAX_APPENDED", 7)
    saved.change("4")
    stream = zlib.decompressobj()
    stream.decompress(saved.path.read_bytes())
    assert (stream.unused_data, saved.restart()) == (b"", saved.states[-1])


def test_removed_values_count_towards_the_appended_bytes(saved: Saved, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(storage, "MAX_APPENDED_BYTES", 300)
    saved.change("1" * 100)
    saved.change(None)
    assert set(decode(saved.path.read_bytes())) == set(saved.states[-1].records.values())


def test_the_file_has_no_more_records_than_a_start_accepts(saved: Saved, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(storage, "MAX_RECORDS", len(saved.states[-1].records))
    saved.change("4")
    assert set(decode(saved.path.read_bytes())) == set(saved.states[-1].records.values())


def test_a_stop_after_a_refused_change_keeps_the_earlier_ones(saved: Saved) -> None:
    aside = saved.path.rename(saved.path.with_name("aside"))
    saved.path.mkdir()
    with pytest.raises(IsADirectoryError):
        saved.change("refused")
    saved.path.rmdir()
    aside.rename(saved.path)
    assert saved.restart() == saved.states[-1]


@pytest.mark.parametrize(("edited_at", "version"), [(1000, 1000), (0, 1)])
def test_a_version_that_no_edit_could_outrank_is_lowered(tmp_path: Path, edited_at: int, version: int) -> None:
    file = ConfigFile(tmp_path / "store")
    file.save(RecordMap({"a": Record("a", "1", 1 << 50, "00" * 8, "", edited_at)}))
    assert file.load().records["a"].version == version


def test_without_a_store_there_is_nothing_to_read() -> None:
    assert ConfigFile(None).peek() == EMPTY
