"""A daemon runs while its installed files are replaced, and does not start if its user cannot read them."""

import shutil
import subprocess
import sys
from importlib import import_module
from pathlib import Path

import pytest

from ddhcp.ctl.main import EXIT_FAILURE
from ddhcp.ctl.main import main as ddhcpctl
from ddhcp.daemon.process import late_modules
from support.platforms import MAC, ROOT, START, TIMEOUT_S, flags, lease, links, running  # noqa: F401

SOURCES = ROOT / "src" / "ddhcp"
COMMANDS = (
    "status",
    "leases",
    "leases x",
    f"explain {MAC}",
    "explain 00:1b:63:00:00:01",
    "refused",
    "reserve",
    "reload",
)


def command_line(site: Path, directory: Path) -> list[str]:
    (directory / "ddhcp.toml").write_text('dhcp.lease-time = "1h"\n')
    start = f"import sys; sys.pycache_prefix = None; {START.format(str(site))}"  # the copy has its bytecode
    return [sys.executable, "-c", start, *flags(directory), "-F", str(directory / "ddhcp.toml")]


def failing_commands(directory: Path) -> list[str]:
    return [each for each in COMMANDS if ddhcpctl(["-C", str(directory / "ctl"), *each.split()]) == EXIT_FAILURE]


@pytest.mark.slow
@pytest.mark.netns
@pytest.mark.usefixtures("links")
def test_the_daemon_keeps_its_own_modules_during_an_upgrade(tmp_path: Path) -> None:
    installed = shutil.copytree(SOURCES, tmp_path / "site" / "ddhcp")
    with running(command_line(installed.parent, tmp_path), tmp_path / "log"):
        for module in list(installed.rglob("*.py")):
            module.unlink()
            module.write_text("raise RuntimeError('another version')")
        lease()
        assert failing_commands(tmp_path) == []


@pytest.mark.slow
@pytest.mark.netns
@pytest.mark.usefixtures("links")
def test_a_user_who_cannot_read_the_installation_is_refused(tmp_path: Path) -> None:
    installed = shutil.copytree(SOURCES, tmp_path / "site" / "ddhcp")
    subprocess.run(["chmod", "-R", "go=", installed.parent], check=True)
    command = [*command_line(installed.parent, tmp_path), "--user", "nobody"]
    refused = subprocess.run(command, capture_output=True, text=True, timeout=TIMEOUT_S, check=False)
    assert refused.returncode == 2
    assert f"user nobody cannot read {installed}/" in refused.stderr


def test_a_removed_package_is_still_imported(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    package = tmp_path / "removed_package"
    package.mkdir()
    for name, text in {"__init__.py": "from .part import VERSION", "part.py": "VERSION = 1"}.items():
        (package / name).write_text(text)
    found = list(late_modules.late_modules(package.name, str(package)))
    monkeypatch.setattr(late_modules, "late_modules", lambda: found)
    with late_modules.KeptModules():
        shutil.rmtree(package)
        assert import_module(package.name).VERSION == 1
