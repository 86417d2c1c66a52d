"""The table of releases, and their sources from git's history."""

import shutil
import subprocess
from pathlib import Path

import pytest

# Oldest first. Each commit also names a directory of tests/promises.
COMMITS = {
    "0.1.0": "9f28d78",
    "0.2.0": "7812f38",
    "0.3.0": "f7edac8",
    "0.4.0": "2b0f748",
    "0.5.0": "e2968623",
    "0.6.0": "32aa08c1",
    "0.7.0": "4ae3c7fc",
    "0.8.0": "111b5618",
    "0.9.0": "1324bd0f",
    "0.10.0": "7769a99d",
    "0.11.0": "9d68fe54",
    "0.12.0": "7e7a12fc",
    "0.13.0": "057f641e",
    "0.14.0": "6f751358",
    "0.15.0": "85f285f1",
    "0.16.0": "72f5fc1a",
}
VERSIONS = tuple(COMMITS)
LATEST = VERSIONS[-1]
ROOT = Path(__file__).resolve().parents[2]


def promises(version: str) -> Path:
    """Return the directory with a release's stored files."""
    return ROOT / "tests/promises" / COMMITS[version]


def extract(version: str, directory: Path, paths: tuple[str, ...] = ("src",)) -> Path:
    """Unpack a release into ``directory``, and return its ``src``.

    A shallow clone or a source archive lacks the release. The test is then skipped.
    """
    commit = COMMITS[version]
    if not _has_commit(commit):
        pytest.skip("the history lacks earlier releases; use a full clone, or run `git fetch --unshallow`")
    archive = subprocess.check_output(["git", "archive", commit, *paths], cwd=ROOT)
    subprocess.run(["tar", "--no-same-owner", "-xC", directory], input=archive, check=True)
    return directory / "src"


def _has_commit(commit: str) -> bool:
    if not (ROOT / ".git").exists() or shutil.which("git") is None:
        return False
    return subprocess.run(["git", "cat-file", "-e", commit], cwd=ROOT, capture_output=True, check=False).returncode == 0
