"""Render the table of the HTTP API's paths for the manual."""

import re

from ddhcp.daemon.api.declarations import COMMANDS
from ddhcp.daemon.http.endpoint import Endpoint
from ddhcp.daemon.http.openapi import description
from ddhcp.daemon.http.routes import ENDPOINTS, PREFIX


def _command(endpoint: Endpoint) -> str:
    """Return the control command behind an endpoint, if there is one. A function that wraps a command has its name."""
    handler = endpoint.handler
    name = handler if isinstance(handler, str) else handler.__name__.replace("_", "-")
    return name if name in COMMANDS else ""


def table() -> str:
    """Return a row for each operation, and one for the commands that only the control socket has."""
    commands = {(each.path, each.method): _command(each) for each in ENDPOINTS}
    rows = ["| path | method | command | purpose |", "| --- | --- | --- | --- |"]
    for path, operations in sorted(description()["paths"].items()):
        shown = re.sub(r"\{(\w+)\}", lambda parameter: parameter[1].upper(), path)
        for method, operation in operations.items():
            command = commands.get((path, method.upper()))
            cell = f"`{command}`" if command else ""
            rows.append(f"| `{PREFIX}{shown}` | {method.upper()} | {cell} | {operation['summary']} |")
    others = ", ".join(f"`{name}`" for name in COMMANDS if name not in commands.values())
    rows.append(f"| | | {others} | Only on the control socket |")
    return "\n".join(rows) + "\n"
