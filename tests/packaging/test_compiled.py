"""The list of modules that ``setup.py`` compiles. ``make test-compiled`` builds and tests them."""

import runpy
from pathlib import Path

import pytest

from ddhcp.sim.lan.simulation import LanSimulation
from ddhcp.sim.simulation import Simulation

ROOT = Path(__file__).resolve().parents[2]


def test_listed_modules_exist(monkeypatch: pytest.MonkeyPatch) -> None:
    """A stale name would make ``pip install`` fail."""
    monkeypatch.chdir(ROOT)
    monkeypatch.setenv("DDHCP_COMPILE", "simulator")
    monkeypatch.setattr("setuptools.setup", lambda **_: None)
    assert "src/ddhcp/core/node.py" in runpy.run_path("setup.py")["compiled_paths"]()


def test_no_interpreted_class_of_the_simulator_has_a_compiled_base(monkeypatch: pytest.MonkeyPatch) -> None:
    """Such a class would raise TypeError once it is used."""
    monkeypatch.chdir(ROOT)
    monkeypatch.setenv("DDHCP_COMPILE", "simulator")
    monkeypatch.setattr("setuptools.setup", lambda **_: None)
    paths = runpy.run_path("setup.py")["compiled_paths"]()
    compiled = {path.removeprefix("src/").removesuffix(".py").replace("/", ".") for path in paths}
    interpreted = [each for each in Simulation.__mro__ + LanSimulation.__mro__ if each.__module__ not in compiled]
    assert [base for each in interpreted for base in each.__bases__ if base.__module__ in compiled] == []


def test_progress_is_reported_in_steps_up_to_the_end(monkeypatch: pytest.MonkeyPatch, tmp_path: Path, capsys) -> None:
    monkeypatch.chdir(ROOT)
    monkeypatch.setattr("setuptools.setup", lambda **_: None)
    monkeypatch.setattr("os.tcgetpgrp", lambda _: -1)  # not in the foreground of a terminal
    sources = [tmp_path / f"{number}.c" for number in range(100)]
    for source in sources:
        source.write_text("int x;")
    progress = runpy.run_path("setup.py")["Progress"](sources)
    for source in sources:
        progress.note_done(source)
    first, *steps = capsys.readouterr().err.splitlines()
    assert "100 C files" in first
    assert [int(line.split()[2]) for line in steps] == list(range(5, 101, 5))
