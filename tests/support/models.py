"""Run SPIN on the models in model/."""

import os
import re
import subprocess
from pathlib import Path

MODEL = Path(__file__).parents[2] / "model"


def rules_of(model: str) -> list[str]:
    """Return the rules and assumptions that ``WITHOUT`` can leave out of a model."""
    definitions = (MODEL / f"{model}.pml").read_text().partition("-DWITHOUT=NAME")[2].partition("RULE(")[0]
    rules = re.findall(r"^#define (\w+) \d+ +/\*", definitions, re.MULTILINE)
    assert rules
    return rules


def check(parameters: str, cflags: str) -> subprocess.CompletedProcess[str]:
    command = ["sh", str(MODEL / "check"), *parameters.split()]
    return subprocess.run(command, env=os.environ | {"CFLAGS": cflags}, capture_output=True, text=True)


def assert_safe(parameters: str) -> None:
    """Require that a small model has no counterexample."""
    result = check(parameters, "-O0")
    assert result.returncode == 0, result.stdout + result.stderr


def counterexample(parameters: str) -> str:
    """Return the counterexample that a small model must have."""
    result = check(parameters, "-O0")
    assert result.returncode == 1, result.stdout + result.stderr
    return result.stdout
