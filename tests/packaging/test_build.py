"""`pip install` of a checkout without a working C compiler."""

from __future__ import annotations

import os
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

pytestmark = pytest.mark.slow

ROOT = Path(__file__).resolve().parents[2]
SOURCES = ("setup.py", "pyproject.toml", "README.md", "requirements-dev.lock")


@pytest.mark.parametrize("compiler", ["/there/is/none", "false"], ids=["none", "broken"])
def test_build_falls_back_to_pure_python_with_a_notice(compiler: str, tmp_path: Path) -> None:
    checkout, target = tmp_path / "checkout", tmp_path / "target"
    shutil.copytree(ROOT / "src", checkout / "src", ignore=shutil.ignore_patterns("__pycache__", "*.egg-info"))
    for name in SOURCES:
        shutil.copy(ROOT / name, checkout)
    environment = {key: value for key, value in os.environ.items() if key != "DDHCP_COMPILE"} | {"CC": compiler}
    built = subprocess.run(
        [sys.executable, "-m", "pip", "install", "-v", "--no-deps", "--no-build-isolation", "-t", target, checkout],
        env=environment, capture_output=True, text=True, check=False,
    )  # fmt: skip
    assert built.returncode == 0, built.stderr
    assert "ddhcp is built as pure Python" in built.stdout + built.stderr
    command = [sys.executable, "-m", "ddhcp.daemon.main", "--version"]
    version = subprocess.run(command, env=environment | {"PYTHONPATH": str(target)}, capture_output=True, text=True)
    assert version.stdout.endswith("(pure Python)\n")
