"""Error messages for missing optional dependencies."""

from __future__ import annotations

import sys

_SETUP = "ddhcp.setup"  # left out of the OpenWrt package


def install_hint(error: ModuleNotFoundError) -> str:
    """Return the remedy for a module that an installation may lack; re-raise other import errors."""
    if error.name == _SETUP:
        return "this package has no `init` and `join`; on OpenWrt, set the server up in /etc/config/ddhcpd"
    package = (error.name or "").partition(".")[0]
    if package in ("", "ddhcp"):
        raise error
    if package in sys.stdlib_module_names:
        return f"this Python lacks its standard module {package}; on OpenWrt, install the full package python3"
    name = package.replace("_", "-")
    return f"the Python package {name} is missing; get it with `pip install {name}` or `apt install python3-{name}`"
