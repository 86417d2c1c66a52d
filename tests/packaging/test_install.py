"""The installation of the service after pip or pipx, with systemd's own tools working in a directory."""

import os
import re
import shutil
from pathlib import Path

import pytest

from ddhcp import install
from ddhcp.setup import instance

pytestmark = pytest.mark.slow  # the tools need root to give a directory to the service's user

SOURCES = Path(__file__).resolve().parents[2] / "packaging" / "systemd"


@pytest.fixture
def root(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    service = {name: tmp_path / path.relative_to("/") for name, path in install._SERVICE.items()}
    tools = {
        name: f'"{shutil.which(name)}" --root {tmp_path} "$@"' for name in ("systemd-sysusers", "systemd-tmpfiles")
    }
    tools["systemctl"] = f'[ "$1" != cat ] || [ -e {service["ddhcp@.service"]} ]'
    for name, script in tools.items():
        (tmp_path / name).write_text(f"#!/bin/sh\n{script}\n")
        (tmp_path / name).chmod(0o755)
    for path in service.values():
        path.parent.mkdir(parents=True)
    monkeypatch.setenv("PATH", f"{tmp_path}:{os.environ['PATH']}")
    monkeypatch.setattr(instance, "SYSTEMD", tmp_path)
    monkeypatch.setattr(install, "_SYSTEMD", tmp_path)
    monkeypatch.setattr(install, "_SERVICE", service)
    monkeypatch.setattr(install, "_files", lambda: [(SOURCES / name, path) for name, path in service.items()])
    monkeypatch.setattr(install.service_access, "obstacle", lambda: None)
    (tmp_path / "etc/passwd").write_text("root:x:0:0::/root:/bin/sh\n")
    (tmp_path / "etc/group").write_text("root:x:0:\n")
    return tmp_path


def test_the_entries_of_other_packages_are_left_alone(root: Path) -> None:
    (root / "etc/tmpfiles.d/other.conf").write_text("d /run/stale 0755 gone - -\nd /run/other 0755 root - -\n")
    (root / "etc/sysusers.d/other.conf").write_text("u other -\n")
    assert instance.provide_unit()
    assert [path.name for path in (root / "run").iterdir()] == ["ddhcp"]
    assert [line.split(":")[0] for line in (root / "etc/passwd").read_text().splitlines()] == ["root", "ddhcp"]


def test_a_failure_is_explained_and_a_second_run_completes_the_installation(root: Path) -> None:
    warnings: list[str] = []
    (root / "etc/.pwd.lock").mkdir()
    assert not instance.provide_unit(warnings.append)
    assert re.search("NOT start at boot.*systemd-sysusers.*lock", warnings[0])
    (root / "etc/.pwd.lock").rmdir()
    assert instance.provide_unit()
    assert (root / "run/ddhcp/names").is_dir()
