"""The guard against tests that write to the host. A temporary folder stands in for the host's files."""

import sqlite3
from collections.abc import Callable
from pathlib import Path

import pytest

from support import write_guard

WRITES: dict[str, Callable[[Path, Path], object]] = {
    "create": lambda host, own: (host / "new").touch(),
    "overwrite": lambda host, own: (host / "file").write_text("new"),
    "through a link": lambda host, own: (own / "link").write_text("new"),
    "mkdir": lambda host, own: (host / "a/b").mkdir(parents=True),
    "remove": lambda host, own: (host / "file").unlink(),
    "move in": lambda host, own: (own / "link").rename(host / "new"),
    "move out": lambda host, own: (host / "file").rename(own / "new"),
    "chmod": lambda host, own: host.chmod(0o777),
    "database": lambda host, own: sqlite3.connect(f"file:{host}/new?mode=rwc", uri=True),
}


@pytest.mark.parametrize("kind", WRITES)
def test_a_write_to_the_host_is_refused_and_recorded(kind: str, tmp_path: Path) -> None:
    host = tmp_path / "host"
    own = tmp_path / "own"
    host.mkdir()
    own.mkdir()
    (host / "file").write_text("old")
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(write_guard, "_allowed", [own])
        patch.setattr(write_guard, "refused", [])
        (own / "link").symlink_to(host / "file")
        with pytest.raises(PermissionError, match="outside the checkout"):
            WRITES[kind](host, own)
        assert write_guard.refused
        assert [each.read_text() for each in host.iterdir()] == ["old"]
