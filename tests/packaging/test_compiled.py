"""The modules that ``setup.py`` lists can be compiled."""

from __future__ import annotations

import os
import subprocess
import sys
from pathlib import Path

import pytest

pytestmark = pytest.mark.slow

ROOT = Path(__file__).resolve().parents[2]


def test_mypyc_understands_what_is_to_be_compiled() -> None:
    """It turns all of it into C before setup.py does anything else, and knows less of Python than mypy."""
    command = [sys.executable, "setup.py", "--version"]
    result = subprocess.run(
        command, cwd=ROOT, env={**os.environ, "DDHCP_COMPILE": "1"}, capture_output=True, text=True, check=False
    )
    assert result.returncode == 0, [line for line in result.stdout.splitlines() if "error" in line]
