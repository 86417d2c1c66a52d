"""With only the standard library, each command either runs or names the missing package."""

from __future__ import annotations

import subprocess
import sys
import tomllib
from pathlib import Path

import pytest

from ddhcp.console.optional_dependencies import install_hint

ROOT = Path(__file__).resolve().parent.parent
COMMANDS = sorted(tomllib.loads((ROOT / "pyproject.toml").read_text())["project"]["scripts"])


def run(*words: str) -> subprocess.CompletedProcess[str]:
    """Run a command from the checkout without site packages."""
    launcher = ROOT / "tools" / "launch.py"
    return subprocess.run(
        [sys.executable, "-S", "-P", str(launcher), *words], capture_output=True, text=True, check=False
    )


@pytest.mark.slow
@pytest.mark.parametrize("name", COMMANDS)
def test_help_needs_no_packages(name: str) -> None:
    result = run(name, "--help")
    assert (result.returncode, result.stderr) == (0, "")
    assert result.stdout.startswith("usage: ")


@pytest.mark.slow
def test_the_planner_and_the_simulator_need_no_packages() -> None:
    assert run("ddhcp-plan", "--nodes", "3", "--clients", "20").returncode == 0
    result = run("ddhcp-sim", "--nodes", "2", "--clients", "2", "--hours", "0.02", "--faults", "none")
    assert (result.returncode, result.stderr) == (0, "")


@pytest.mark.slow
def test_the_daemon_names_the_packages_needed_for_http() -> None:
    assert run("ddhcp", "--print-config", "-N", "10.0.0.0/24").returncode == 0
    result = run("ddhcp", "--http", "8067", "--print-config", "-N", "10.0.0.0/24")
    assert result.returncode == 2
    (line,) = result.stderr.splitlines()
    assert line.endswith("get them with `pip install starlette uvicorn prometheus-client`")


@pytest.mark.slow
@pytest.mark.parametrize("action", ["--print-config", "--foreground"])
def test_the_daemon_needs_a_library_for_etcd(action: str, tmp_path: Path) -> None:
    (tmp_path / "key").write_text("a key for all of these nodes")
    (tmp_path / "key").chmod(0o600)
    registry = ("--registry", "http://127.0.0.1:1", "--key-file", str(tmp_path / "key"))
    result = run("ddhcp", action, *registry, "-c", "lo", "-N", "10.0.0.0/24")
    assert result.returncode == 2
    assert result.stderr.splitlines() == [
        "ddhcp: to use etcd: the Python package etcd3gw is missing; "
        "get it with `pip install etcd3gw` or `apt install python3-etcd3gw`"
    ]


@pytest.mark.parametrize(
    ("words", "package"), [(("network-test", "status"), "pyroute2"), (("ddhcpctl", "-C", "/none", "top"), "rich")]
)
def test_a_missing_package_is_named_in_one_line(words: tuple[str, ...], package: str) -> None:
    result = run(*words)
    assert result.returncode == 2
    assert result.stderr.splitlines() == [
        f"{words[0]}: the Python package {package} is missing; "
        f"get it with `pip install {package}` or `apt install python3-{package}`"
    ]


def test_a_missing_ddhcp_module_gets_no_install_hint() -> None:
    with pytest.raises(ModuleNotFoundError):
        install_hint(ModuleNotFoundError("no", name="ddhcp.core.nonsense"))
