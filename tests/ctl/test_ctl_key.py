"""``ddhcpctl key`` writes files that the daemon accepts."""

from __future__ import annotations

import io
from pathlib import Path

import pytest

from ddhcp.ctl.main import main
from ddhcp.daemon.process.swarm_keys import load_keys


def test_a_key_is_generated_copied_and_never_overwritten(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    first, second = tmp_path / "new" / "key", tmp_path / "copy"
    assert main(["key", "generate", str(first)]) == 0
    for data, status in ((b"short", 2), (first.read_bytes(), 0)):
        monkeypatch.setattr("sys.stdin", io.TextIOWrapper(io.BytesIO(data)))
        assert main(["key", "import", str(second)]) == status
    assert main(["key", "generate", str(first)]) == 2
    assert load_keys(first, is_mixed=False) == load_keys(second, is_mixed=False)
