"""The steps of a release leave the version, the changelogs and the table of releases in agreement."""

import re
import tomllib
from pathlib import Path

import pytest

from ddhcp import __version__
from support import releases
from support.releases import ROOT


def test_the_packages_have_the_version_of_the_source() -> None:
    assert tomllib.loads((ROOT / "pyproject.toml").read_text())["project"]["version"] == __version__
    assert (ROOT / "packaging/debian/changelog").read_text().startswith(f"ddhcp ({__version__}) ")


def test_the_manual_names_the_packages_of_this_version() -> None:
    text = "".join(page.read_text() for page in (ROOT / "README.md", *(ROOT / "docs").rglob("*.md")))
    assert set(re.findall(r"\bddhcp[-_](\d+\.\d+\.\d+)[-_]", text)) == {__version__}


def test_the_previous_version_is_in_the_table_and_every_release_has_its_promises() -> None:
    versions = re.findall(r"^## (\d\S+)", (ROOT / "CHANGELOG.md").read_text(), re.MULTILINE)
    assert versions[:2] == [__version__, releases.LATEST]
    directories = {each for each in (ROOT / "tests/promises").iterdir() if each.is_dir()}
    assert directories == set(map(releases.promises, releases.VERSIONS))


@pytest.mark.parametrize("version", releases.VERSIONS)
def test_each_commit_has_its_version(version: str, tmp_path: Path) -> None:
    sources = releases.extract(version, tmp_path, ("src/ddhcp/__init__.py",))
    assert f'__version__ = "{version}"' in (sources / "ddhcp/__init__.py").read_text()


def test_a_missing_release_is_skipped(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setitem(releases.COMMITS, "0.0.0", "0" * 40)
    with pytest.raises(pytest.skip.Exception, match="git fetch --unshallow"):
        releases.extract("0.0.0", tmp_path)
