"""The commands that a finding can recommend, and the dashboard offers as buttons."""

from __future__ import annotations

from dataclasses import dataclass
from shlex import quote
from typing import TYPE_CHECKING, Any

from ...control_protocol.commands import Command

if TYPE_CHECKING:
    from ...control_protocol import replies


@dataclass(frozen=True, slots=True)
class Remedy:
    """A command to run on this server, for the server ``node`` if it takes one. As text, it is the command line."""

    command: Command[Any]
    node: str | None = None

    def __str__(self) -> str:
        return f"ddhcpctl {self.command}" + ("" if self.node is None else f" {quote(self.node)}")

    def as_json(self) -> replies.Remedy:
        """Return the remedy in the API's format."""
        return {"command": self.command, "node": self.node}
