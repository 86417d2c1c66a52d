"""What a power cut leaves of the files that this process writes, if the disk keeps only what fsync(2) promises."""

import os
from pathlib import Path

import pytest


class SyncedFiles:
    """Follows the syncs below a directory, whose present files count as synced.

    The sync of a file keeps its contents, and the sync of a directory keeps its names. A rename may reach the disk at
    any time, so the rename of a file with unsynced contents fails the test.
    """

    def __init__(self, root: Path, monkeypatch: pytest.MonkeyPatch) -> None:
        self._contents: dict[int, bytes] = {}  # by inode
        self._names: dict[Path, dict[str, int]] = {}
        for path in (root, *root.rglob("*")):
            self._keep(path)
        self.renamed: list[Path] = []  # the new names, in order
        self._replace = os.replace
        monkeypatch.setattr(os, "fsync", self._sync)
        monkeypatch.setattr(os, "replace", self._rename)
        monkeypatch.setattr(os, "rename", self._rename)

    def after_power_cut(self, path: Path) -> bytes | None:
        """Return the contents that are certain to survive, or None if the file may be missing."""
        inode = self._names.get(path.parent, {}).get(path.name)
        return None if inode is None else self._contents.get(inode, b"")

    def _keep(self, path: Path) -> None:
        if path.is_dir():
            self._names[path] = {each.name: each.lstat().st_ino for each in path.iterdir()}
        elif path.is_file():
            self._contents[path.stat().st_ino] = path.read_bytes()

    def _sync(self, descriptor: int) -> None:
        self._keep(Path(f"/proc/self/fd/{descriptor}").readlink())

    def _rename(self, source: str | Path, target: str | Path) -> None:
        source = Path(source)
        assert self._contents.get(source.stat().st_ino) == source.read_bytes(), f"{source} is renamed before its sync"
        self._replace(source, target)
        self.renamed.append(Path(target))
