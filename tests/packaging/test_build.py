"""`pip install` of a checkout without a working C compiler."""

import os
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

import pytest

from support.player import AS_IN_A_CONTAINER, LINK, Player, get, see_a_roam_and_a_lost_node

pytestmark = pytest.mark.slow

ROOT = Path(__file__).resolve().parents[2]
SOURCES = ("setup.py", "pyproject.toml", "README.md")


def install(tmp_path: Path, **variables: str) -> subprocess.CompletedProcess[str]:
    checkout, target = tmp_path / "checkout", tmp_path / "target"
    shutil.copytree(ROOT / "src", checkout / "src", ignore=shutil.ignore_patterns("__pycache__", "*.egg-info"))
    shutil.copytree(ROOT / "requirements", checkout / "requirements")
    for name in SOURCES:
        shutil.copy(ROOT / name, checkout)
    environment = {key: value for key, value in os.environ.items() if key != "DDHCP_COMPILE"} | variables
    return subprocess.run(
        [sys.executable, "-m", "pip", "install", "--no-deps", "--no-build-isolation", "-t", target, checkout],
        env=environment, capture_output=True, text=True, check=False,
    )  # fmt: skip


@pytest.mark.repetition
def test_the_default_build_is_pure_python_and_has_nothing_of_an_earlier_one(tmp_path: Path) -> None:
    stale = tmp_path / "checkout/build/lib/ddhcp/removed.py"
    stale.parent.mkdir(parents=True)
    stale.touch()
    built = install(tmp_path, CC="false")
    assert built.returncode == 0, built.stderr
    assert not (tmp_path / "target/ddhcp/removed.py").exists()
    assert not (tmp_path / "target/ddhcp/sim").exists()
    command = [sys.executable, "-m", "ddhcp.daemon.main", "--version"]
    environment = os.environ | {"PYTHONPATH": str(tmp_path / "target")}
    assert subprocess.check_output(command, env=environment, text=True).endswith("(pure Python)\n")


@pytest.mark.netns
@pytest.mark.repetition
def test_play_runs_from_the_installed_package(isolated: None, tmp_path: Path) -> None:
    assert install(tmp_path).returncode == 0
    command = [*AS_IN_A_CONTAINER, tmp_path / "target/bin/network-test", "play"]
    with tempfile.TemporaryDirectory(dir="/tmp") as files:  # pytest's paths are too long for a socket
        environment = os.environ | {"PYTHONPATH": str(tmp_path / "target"), "TMPDIR": files}
        with Player(tmp_path / "screen", command, environment) as player:
            link = player.see(LINK)
            assert "Picture" in get(link, "/mesh/picture.js")
            see_a_roam_and_a_lost_node(player, link)


def test_compiling_without_a_compiler_fails_at_once_with_the_cure(tmp_path: Path) -> None:
    built = install(tmp_path, CC="/there/is/none", DDHCP_COMPILE="1")
    assert built.returncode != 0
    assert "there is no C compiler (/there/is/none). Install it, or unset DDHCP_COMPILE" in built.stderr
