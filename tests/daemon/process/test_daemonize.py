"""The pid file."""

from pathlib import Path

import pytest

from ddhcp.daemon.process.daemonize import PidFile


def test_a_pid_file_that_may_not_be_deleted_is_left_empty(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    def refuse(path: Path) -> None:
        raise PermissionError(path)

    path = tmp_path / "ddhcp.pid"
    pid_file = PidFile(path)
    monkeypatch.setattr(Path, "unlink", refuse)
    pid_file.remove()
    assert path.read_text() == ""
