"""A daemon runs while its installed files are replaced, or lie where its user cannot read them."""

from __future__ import annotations

import py_compile
import shutil
import subprocess
import sys
from importlib import import_module
from pathlib import Path

import pytest

from ddhcp.ctl.main import EXIT_FAILURE
from ddhcp.ctl.main import main as ddhcpctl
from ddhcp.daemon.process import late_modules
from support import releases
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

# As if Python and every library lay in root's home too.
ONLY_ROOT_IMPORTS = """
import os, sys
class OnlyRoot:
    def find_spec(name, *_):
        if os.geteuid():
            raise ModuleNotFoundError(name, name=name)
sys.meta_path.insert(0, OnlyRoot)
"""


def command_line(site: Path, directory: Path, before: str = "") -> list[str]:
    (directory / "ddhcp.toml").write_text('dhcp.lease-time = "1h"\n')
    start = f"import sys; sys.pycache_prefix = None; {START.format(str(site))}"  # the copy has its bytecode
    return [sys.executable, "-c", before + start, *flags(directory), "-F", str(directory / "ddhcp.toml")]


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
def test_the_daemons_user_need_not_read_the_installation(tmp_path: Path) -> None:
    installed = shutil.copytree(SOURCES, tmp_path / "site" / "ddhcp")
    subprocess.run(["chmod", "-R", "go=", installed.parent], check=True)
    state = Path("/run/unreadable-installation")
    state.mkdir()
    shutil.chown(state, "nobody")
    further = ["--user", "nobody", "--http", f"unix:{state}/http"]
    with running([*command_line(installed.parent, state, ONLY_ROOT_IMPORTS), *further], tmp_path / "log"):
        lease()
        assert failing_commands(state) == []
        curl = ["curl", "-fsSN", "--max-time", str(TIMEOUT_S), "--unix-socket", state / "http"]
        with subprocess.Popen([*curl, "http://localhost/api/v1/events/stream"], stdout=subprocess.PIPE) as stream:
            assert stream.stdout.readline()
            stream.terminate()
        for path in ("/", "/metrics", "/api/v1/leases?search=x", "/api/v1/openapi.json"):
            subprocess.check_output([*curl, f"http://localhost{path}"])
    assert "ModuleNotFoundError" not in (tmp_path / "log").read_text()


@pytest.mark.slow
@pytest.mark.netns
@pytest.mark.usefixtures("links")
@pytest.mark.parametrize("version", ["0.8.0", pytest.param("0.9.0", marks=pytest.mark.repetition)])
def test_a_release_with_replaced_files_is_not_called_classic_and_can_be_drained(
    version: str, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    site = releases.extract(version, tmp_path)
    socket = tmp_path / "ctl"
    with running(command_line(site, tmp_path), tmp_path / "log", allows_errors=True) as daemon:
        shutil.rmtree(site / "ddhcp")
        shutil.copytree(SOURCES, site / "ddhcp")
        (site / "ddhcp/daemon/api/declarations.py").unlink()  # whether this version's would fit is a matter of chance
        lease()
        for command in ("status", "--status", "leases"):
            assert ddhcpctl(["-C", str(socket), command]) != 0
            assert "if ddhcp was upgraded since the daemon started, restart" in capsys.readouterr().err
        assert ddhcpctl(["-C", str(socket), "drain"]) == 0
        assert "SIGTERM" in capsys.readouterr().out
        assert daemon.wait(TIMEOUT_S) == 0


@pytest.mark.parametrize("is_bytecode", [False, True], ids=["sources", "as on OpenWrt"])
def test_a_removed_package_is_still_imported(
    is_bytecode: bool, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    package = tmp_path / f"removed_{is_bytecode}"
    package.mkdir()
    for name, text in {"__init__.py": "from .part import VERSION", "part.py": "VERSION = 1"}.items():
        (package / name).write_text(text)
        if is_bytecode:
            py_compile.compile(str(package / name), f"{package / name}c")
            (package / name).unlink()
    found = list(late_modules.late_modules(package.name, str(package)))
    monkeypatch.setattr(late_modules, "late_modules", lambda: found)
    with late_modules.KeptModules():
        shutil.rmtree(package)
        assert import_module(package.name).VERSION == 1
