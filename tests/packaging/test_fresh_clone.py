"""The launchers of a checkout in which nothing is built, on a Python without libraries."""

import os
import pwd
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from pathlib import Path

import pytest

from support.player import AS_IN_A_CONTAINER, LINK, Player, see_a_roam_and_a_lost_node

ROOT = Path(__file__).resolve().parents[2]
FILES = "LICENSE Makefile README.md ddhcp ddhcpctl network-test packaging pyproject.toml requirements setup.py tools"
FIRST_COMMANDS = """
./network-test net-init 2
trap './network-test net-stop' EXIT
./network-test srv-start 0 ./ddhcp -d -t 3
./network-test clt-start 0 --client dhclient
until ./network-test ctl 0 leases --json | grep '"leased"'; do sleep 1; done
"""


@pytest.fixture
def clone() -> Iterator[Path]:
    """A checkout without its sources. The neighbouring directory bin is first in PATH."""
    with tempfile.TemporaryDirectory(dir="/tmp") as name:  # other users cannot enter pytest's directories
        place = Path(name)
        (place / "clone").mkdir()
        (place / "bin").mkdir()
        subprocess.run(["cp", "-a", *FILES.split(), place / "clone"], cwd=ROOT, check=True)
        yield place / "clone"


def add_program(clone: Path, name: str, script: str) -> None:
    path = clone.parent / "bin" / name
    path.write_text(f"#!/bin/sh\n{script}\n")
    path.chmod(0o755)


def type_in(clone: Path, script: str, **variables: str) -> subprocess.CompletedProcess[str]:
    environment = {"PATH": f"{clone.parent}/bin:{os.environ['PATH']}", **variables}
    return subprocess.run(
        ["sh", "-ec", script], cwd=clone, env=environment, capture_output=True, text=True, timeout=600, check=False
    )


def with_build(clone: Path, script: str, command: str) -> subprocess.CompletedProcess[str]:
    (clone / "src").symlink_to(ROOT / "src")
    add_program(clone, "python3", f'exec "{sys.executable}" -S "$@"')
    (clone / "tools/venv").write_text(f"#!/bin/sh\n{script}\n")
    return type_in(clone, command)


@pytest.mark.parametrize("command", ["network-test status", "ddhcp --print-config --http 8067", "ddhcpctl -C ./no top"])
def test_a_command_that_lacks_a_library_builds_the_venv_and_runs_there(clone: Path, command: str) -> None:
    name, _, arguments = command.partition(" ")
    add_program(clone, "built", 'echo "$@"')
    result = with_build(clone, f"echo Installing; install -D ../bin/built .venv/bin/{name}", f"./{command}")
    assert (result.returncode, result.stdout) == (0, f"{arguments}\n")
    assert f"is missing, so {clone}/.venv is built first" in result.stderr


@pytest.mark.netns
@pytest.mark.slow
def test_play_needs_no_privileges_no_user_namespaces_and_no_make(isolated: None, clone: Path) -> None:
    shutil.copytree(ROOT / "src", clone / "src", ignore=shutil.ignore_patterns("__pycache__", "*.egg-info"))
    add_program(clone, "python3", 'exec /usr/bin/python3 -S "$@"')
    programs = clone.parent / "bin"
    for name in ("basename", "dirname", "id", "readlink", "setpriv", "sh", "stat", "touch", "unshare"):
        (programs / name).symlink_to(shutil.which(name))
    environment = {
        "PATH": str(programs),
        "HOME": str(clone.parent),
        "TMPDIR": str(clone.parent),
        "PIP_NO_INDEX": "1",
        "PIP_FIND_LINKS": (ROOT / "build/wheels").as_uri(),
    }
    with Player(clone.parent / "screen", [*AS_IN_A_CONTAINER, clone / "network-test", "play"], environment) as player:
        player.see(".venv is built first")
        player.see("This mesh is simulated")
        see_a_roam_and_a_lost_node(player, player.see(LINK))


def test_a_failed_build_names_the_command_that_repeats_it(clone: Path) -> None:
    result = with_build(clone, "echo no network; false", "./network-test status")
    assert result.returncode == 2
    assert "no network" in result.stderr
    assert f"run `tools/venv` in {clone}" in result.stderr


def test_a_command_that_needs_no_library_builds_nothing(clone: Path) -> None:
    (clone / ".venv/bin").mkdir(parents=True)  # left by a failed build; its Python would hide the system's packages
    (clone / ".venv/bin/python").symlink_to(shutil.which("false"))
    result = with_build(clone, "false", "./ddhcp --version; ./network-test --help")
    assert (result.returncode, result.stderr) == (0, "")


@pytest.mark.netns
@pytest.mark.slow
def test_the_first_commands_under_sudo_give_a_lease_and_leave_no_file_of_root(isolated: None, clone: Path) -> None:
    shutil.copytree(ROOT / "src", clone / "src", ignore=shutil.ignore_patterns("__pycache__", "*.egg-info"))
    wheels = shutil.copytree(ROOT / "build/wheels", clone.parent / "wheels")
    add_program(clone, "python3", 'exec /usr/bin/python3 -S "$@"')
    subprocess.run(["chown", "-R", "nobody:", clone.parent], check=True)
    result = type_in(clone, FIRST_COMMANDS, PIP_NO_INDEX="1", PIP_FIND_LINKS=str(wheels))
    assert result.returncode == 0, result.stdout + result.stderr
    assert result.stderr.count(".venv is built first") == 1
    owner = pwd.getpwnam("nobody").pw_uid
    assert [path for path in clone.rglob("*") if path.lstat().st_uid != owner] == []


@pytest.mark.slow
def test_make_test_under_sudo_runs_as_root_and_leaves_no_file_of_root_even_if_it_fails(clone: Path) -> None:
    add_program(clone, "pip", "mktemp -p .venv")
    add_program(clone, "tests", "mkdir .pytest_cache; id -u >.pytest_cache/user; false")
    stand_ins = """
        mkdir -p src/ddhcp .venv/bin; touch .venv/runtime.stamp
        for program in .venv/bin/pip .venv/bin/uv tools/unpack; do cp ../bin/pip $program; done
        cp ../bin/tests .venv/bin/python; chown -R nobody: ..
    """
    result = type_in(clone, f"{stand_ins} make test")
    assert result.returncode == 2, result.stderr
    assert (clone / ".pytest_cache/user").read_text() == "0\n"
    assert [path for path in clone.rglob("*") if path.lstat().st_uid == 0] == []
