"""The list of modules that ``setup.py`` compiles. ``make test-compiled`` builds and tests them."""

from __future__ import annotations

import runpy
from pathlib import Path

import pytest

ROOT = Path(__file__).resolve().parents[2]


def test_listed_modules_exist(monkeypatch: pytest.MonkeyPatch) -> None:
    """A stale name would make ``pip install`` fall back to pure Python."""
    monkeypatch.chdir(ROOT)
    monkeypatch.setenv("DDHCP_COMPILE", "simulator")
    monkeypatch.setattr("setuptools.setup", lambda **_: None)
    assert "src/ddhcp/core/node.py" in runpy.run_path("setup.py")["compiled_paths"]()
