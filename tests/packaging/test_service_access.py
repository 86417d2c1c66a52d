"""Which installations the service's user could not start."""

import sys
from pathlib import Path

import pytest

from ddhcp.system.service_access import obstacle


@pytest.fixture
def environment(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """An open environment. Temporary folders are closed to the service, so its programs are said to be elsewhere."""
    for name in ("lib/module.py", "lib/__pycache__/module.pyc", "bin/ddhcp", ".lock"):
        (tmp_path / name).parent.mkdir(exist_ok=True)
        (tmp_path / name).touch()
    for path in tmp_path.rglob("*"):
        path.chmod(0o755 if path.is_dir() or path.name == "ddhcp" else 0o644)
    (tmp_path / "bin/dangling").symlink_to("nothing")
    for name, value in (("executable", "/usr/bin/env"), ("base_prefix", "/usr"), ("prefix", str(tmp_path))):
        monkeypatch.setattr(sys, name, value)
    return tmp_path


@pytest.mark.parametrize(("name", "mode"), [("lib/module.py", 0o640), ("lib", 0o754), ("bin/ddhcp", 0o744)])
def test_a_closed_file_is_named(environment: Path, name: str, mode: int) -> None:
    (environment / name).chmod(mode)
    assert f"cannot access {environment / name}; install ddhcp with" in obstacle()


def test_closed_bytecode_and_the_lock_of_uv_do_no_harm(environment: Path) -> None:
    for name in ("lib/__pycache__", ".lock"):
        (environment / name).chmod(0o700)
    assert obstacle() is None


def test_a_python_in_a_folder_that_the_unit_hides_is_refused(
    environment: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(sys, "base_prefix", "/tmp")
    assert "cannot access /tmp;" in obstacle()
