"""Runs one of the project's commands from a checkout in which it is not installed (see ``launch``)."""

from __future__ import annotations

import importlib
import sys
import tomllib
from pathlib import Path

ROOT = Path(__file__).resolve().parent.parent


def main() -> int:
    """Run the command named by the first argument, and return its exit status."""
    name = sys.argv[1]
    sys.path.insert(0, str(ROOT / "src"))
    from ddhcp.console.optional_dependencies import install_hint

    scripts = tomllib.loads((ROOT / "pyproject.toml").read_text())["project"]["scripts"]
    module, _, function = scripts[name].partition(":")
    sys.argv = [name, *sys.argv[2:]]
    try:
        status: int = getattr(importlib.import_module(module), function)()
    except ModuleNotFoundError as error:
        print(f"{name}: {install_hint(error)}, or run `make venv` in {ROOT}", file=sys.stderr)
        return 2
    return status


if __name__ == "__main__":
    sys.exit(main())
