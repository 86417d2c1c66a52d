"""The launchers of a checkout in which nothing is built."""

import ast
import os
import pwd
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from pathlib import Path

import pytest

from support.machine import PYTHON
from support.player import AS_IN_A_CONTAINER, LINK, Player, see_a_roam_and_a_lost_node

ROOT = Path(__file__).resolve().parents[2]
FILES = "LICENSE Makefile README.md ddhcp ddhcpctl network-test packaging pyproject.toml requirements setup.py tools"
LAUNCHER_NEEDS = "basename cmp cp dirname flock id install readlink setpriv sh stat unshare"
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


def add_python(clone: Path) -> None:
    """As on Debian 12 with a second Python: only python3.15 is recent."""
    add_program(clone, "python3", "false")
    (clone.parent / "bin/python3.15").symlink_to(PYTHON)


def test_the_first_command_builds_the_venv_and_a_new_lock_builds_it_again(clone: Path) -> None:
    add_program(clone, "built", 'echo "$@"')
    build = "echo Installing; install -D ../bin/built .venv/bin/ddhcp; cp requirements/runtime.lock .venv/runtime.stamp"
    (clone / "tools/venv").write_text(f"#!/bin/sh\n{build}\n")
    result = type_in(clone, "./ddhcp 1; ./ddhcp 2; echo >>requirements/runtime.lock; ./ddhcp 3")
    assert (result.returncode, result.stdout, result.stderr) == (0, "1\n2\n3\n", "Installing\n" * 2)


@pytest.mark.parametrize("command", ["./ddhcp --version", "./network-test demo"])
def test_a_launcher_without_a_recent_python_says_so_in_one_line(clone: Path, command: str) -> None:
    for name in ("python3", "python3.15"):
        add_program(clone, name, "false")
    result = type_in(clone, command)
    assert (result.returncode, result.stdout) == (2, "")
    (line,) = result.stderr.splitlines()
    assert line.startswith("ddhcp needs Python 3.15 or later; put python3.15 on the PATH")


def test_the_package_refuses_an_older_python_in_one_line() -> None:
    source = (ROOT / "src/ddhcp/__init__.py").read_text()
    ast.parse(source, feature_version=(3, 8))
    program = f"import sys; sys.version_info = (3, 14)\n{source}"
    result = subprocess.run([sys.executable, "-c", program], capture_output=True, text=True, check=False)
    assert result.returncode == 1
    (line,) = result.stderr.splitlines()
    assert line.startswith(f"ddhcp needs Python 3.15 or later, but {sys.executable} is")


@pytest.mark.netns
@pytest.mark.repetition
def test_play_needs_no_privileges_no_user_namespaces_and_no_make(isolated: None, clone: Path) -> None:
    shutil.copytree(ROOT / "src", clone / "src", ignore=shutil.ignore_patterns("__pycache__", "*.egg-info"))
    add_python(clone)
    programs = clone.parent / "bin"
    for name in LAUNCHER_NEEDS.split():
        (programs / name).symlink_to(shutil.which(name))
    environment = {
        "PATH": str(programs),
        "HOME": str(clone.parent),
        "TMPDIR": str(clone.parent),
        "PIP_NO_INDEX": "1",
        "PIP_FIND_LINKS": (ROOT / "build/wheels").as_uri(),
    }
    with Player(clone.parent / "screen", [*AS_IN_A_CONTAINER, clone / "network-test", "play"], environment) as player:
        player.see("Installing into .venv")
        player.see("This mesh is simulated")
        see_a_roam_and_a_lost_node(player, player.see(LINK))


@pytest.mark.netns
@pytest.mark.repetition
def test_the_first_commands_under_sudo_give_a_lease_and_leave_no_file_of_root(isolated: None, clone: Path) -> None:
    shutil.copytree(ROOT / "src", clone / "src", ignore=shutil.ignore_patterns("__pycache__", "*.egg-info"))
    wheels = shutil.copytree(ROOT / "build/wheels", clone.parent / "wheels")
    add_python(clone)
    subprocess.run(["chown", "-R", "nobody:", clone.parent], check=True)
    result = type_in(clone, FIRST_COMMANDS, PIP_NO_INDEX="1", PIP_FIND_LINKS=str(wheels))
    assert result.returncode == 0, result.stdout + result.stderr
    assert result.stderr.count("Installing into .venv") == 1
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
