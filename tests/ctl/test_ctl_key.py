"""``ddhcpctl key`` writes files that the daemon accepts."""

import io
from pathlib import Path

import pytest

from ddhcp.ctl import join_token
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


SECRET = b"the key of the first server"
TOKEN = join_token.encode(SECRET)


@pytest.mark.parametrize("text", [TOKEN, f"\ufeff {TOKEN[:20]}\r\n{TOKEN[20:]}\r\n"])
def test_a_join_token_yields_its_key(text: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("sys.stdin", io.TextIOWrapper(io.BytesIO(text.encode())))
    assert main(["key", "import", str(tmp_path / "key")]) == 0
    assert (tmp_path / "key").read_bytes().strip() == SECRET


@pytest.mark.parametrize("text", [TOKEN[:-1], TOKEN.upper(), f"ddhcp join 192.168.1.2 {TOKEN}", "\0".join(TOKEN)])
def test_a_damaged_token_is_not_taken_for_a_key(text: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("sys.stdin", io.TextIOWrapper(io.BytesIO(text.encode())))
    assert main(["key", "import", str(tmp_path / "key")]) == 2
    assert not (tmp_path / "key").exists()
