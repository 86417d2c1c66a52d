"""Error messages for missing optional dependencies."""

from __future__ import annotations


def install_hint(error: ModuleNotFoundError) -> str:
    """Return installation advice for a missing third-party package; re-raise other import errors."""
    package = (error.name or "").partition(".")[0]
    if package in ("", "ddhcp"):
        raise error
    name = package.replace("_", "-")
    return f"the Python package {name} is missing; get it with `pip install {name}` or `apt install python3-{name}`"
